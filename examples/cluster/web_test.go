package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// serve runs a cluster of two nodes, and a server with its page.
func serve(t *testing.T) *httptest.Server {
	t.Helper()
	s := newApp(newNetwork(), newScreen(new(strings.Builder), false), nil, nil, 0)
	server := httptest.NewServer(s.web.handler())
	done := make(chan error)
	go func() { done <- s.run(t.Context(), 2) }()
	t.Cleanup(func() {
		server.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
		s.cluster.close()
	})
	return server
}

// TestCommandsOfOtherSites checks that other web sites cannot make the browser
// send commands to this program. The program's own page may send commands, and
// so may clients that are not browsers. These send no Origin header.
func TestCommandsOfOtherSites(t *testing.T) {
	server := serve(t)
	for _, test := range []struct {
		name, host, origin, command string
		want                        int
	}{
		{"the page", "", server.URL, "kill 1", http.StatusOK},
		{"a program", "", "", "restart 1", http.StatusOK}, // node1 was killed by the page
		{"another site", "", "http://example.com", "kill 1", http.StatusForbidden},
		{"a name that points here", "example.com", "http://example.com", "kill 1", http.StatusForbidden}, // DNS rebinding
		{"a wrong command", "", server.URL, "kill 9", http.StatusBadRequest},
		{"a command without its node", "", server.URL, "kill", http.StatusBadRequest},
		{"a command that is too long", "", server.URL, "kill 1" + strings.Repeat(" ", 1000) + "2", http.StatusRequestEntityTooLarge},
	} {
		r, err := http.NewRequest("POST", server.URL+"/command", strings.NewReader(test.command))
		if err != nil {
			t.Fatal(err)
		}
		r.Host = test.host
		if test.origin != "" {
			r.Header.Set("Origin", test.origin)
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != test.want {
			t.Errorf("%s: %s, want %d", test.name, response.Status, test.want)
		}
	}
}
