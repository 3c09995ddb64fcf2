package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/browsertest"
)

// serve runs a cluster of two nodes, and a server with its page.
func serve(t *testing.T) *httptest.Server {
	t.Helper()
	s := newApp(newScreen(new(strings.Builder), false), nil, nil, 0)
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
	} {
		r, err := http.NewRequest("POST", server.URL+"/command", strings.NewReader(test.command))
		if err != nil {
			t.Fatal(err)
		}
		if r.Host = test.host; test.origin != "" {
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

func TestPageInBrowser(t *testing.T) {
	b := browsertest.Open(t, serve(t).URL)
	// cell returns a JavaScript expression for a cell of the table: the state
	// in which the node of this row sees the node of this column. Both are
	// numbers from 0.
	cell := func(row, column string) string {
		return "document.querySelectorAll('#nodes tr')[" + row + "].querySelectorAll('.state')[" + column + "].textContent"
	}
	// press clicks the button with this text in a row of the table.
	press := func(row, text string) {
		b.Eval("[...document.querySelectorAll('#nodes tr')[" + row + "].querySelectorAll('button')].find(x => x.textContent === '" + text + "').click()")
	}
	b.Await("document.querySelectorAll('#nodes tr').length === 2 && " + cell("0", "1") + " === 'alive'")
	b.Eval("document.querySelector('#add').click()")
	b.Await("document.querySelectorAll('#nodes tr').length === 3 && " + cell("0", "2") + " === 'alive'")
	press("2", "Leave")
	b.Await(cell("0", "2") + " === 'left'")
	press("2", "Restart")
	b.Await(cell("0", "2") + " === 'alive'")
	b.Eval("document.querySelectorAll('#nodes input')[2].click()") // selects the third node for the partition
	b.Eval("document.querySelector('#partition').click()")
	b.Await("!document.querySelector('#heal').disabled")
	if os.Getenv("MEMBERLIST_SCREENSHOTS") != "" {
		time.Sleep(5 * time.Second) // until the screenshots can show failed nodes
	}
	b.Screenshot("demo", 1180, 700, "light")
	b.Screenshot("demo-dark-narrow", 420, 700, "dark")
	b.Eval("document.querySelector('#heal').click()")
	b.Eval("document.querySelector('#nodes a').click()")
	b.Await("location.pathname === '/nodes/node1/' && document.querySelectorAll('#members tr').length === 3")
	b.WantNoErrors()
}
