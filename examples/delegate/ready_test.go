package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestNewMemberServesOnlyWithTheMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t)
		request(t, startCluster(t, network, 1)[0], "PUT /kv/color", "blue", http.StatusNoContent)
		time.Sleep(time.Minute)

		network.Partition([]string{"new"})
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = "new", network.Transport("new"), io.Discard
		conf.StrictBootstrap = true
		s, list, err := start(conf, "http://new")
		if err != nil {
			t.Fatal(err)
		}
		defer list.Shutdown()
		go discover.Run(t.Context(), list, discover.Static(network.Addr("n0")))
		want := func(method, path string, status int, text string) (took time.Duration) {
			t.Helper()
			w, begun := httptest.NewRecorder(), time.Now()
			whenReady(list, s.handler()).ServeHTTP(w, httptest.NewRequest(method, path, nil))
			if w.Code != status || !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s %s: %d %q, want %d with %q", method, path, w.Code, w.Body, status, text)
			}
			return time.Since(begun)
		}

		time.Sleep(2 * time.Minute)
		if took := want("GET", "/ready", http.StatusServiceUnavailable, network.Addr("n0")); took > 0 {
			t.Errorf("the probe has waited for %v", took)
		}
		want("GET", "/kv/color", http.StatusServiceUnavailable, "not ready")
		want("PUT", "/kv/color", http.StatusServiceUnavailable, "not ready")

		time.AfterFunc(readyTimeout/2, func() {
			network.Heal()
			list.Join([]string{network.Addr("n0")})
		})
		want("GET", "/kv/color", http.StatusOK, "blue") // waits for the map
		want("GET", "/ready", http.StatusOK, "ready")
	})
}

// A server cancels the context of a request only after its body has been read.
func TestWaitingRequestReadsItsBodyFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = "new", memberlisttest.NewNetwork(t).Transport("new"), io.Discard
		s, list, err := start(conf, "http://new")
		if err != nil {
			t.Fatal(err)
		}
		defer list.Shutdown()
		body, client := io.Pipe()
		go whenReady(list, s.handler()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("PUT", "/kv/color", body))
		io.WriteString(client, "blue")
		client.Close()
		if list.CheckReady() == nil {
			t.Error("the body is read only when the member is ready")
		}
		time.Sleep(readyTimeout)
		w := httptest.NewRecorder()
		if s.handler().ServeHTTP(w, httptest.NewRequest("GET", "/kv/color", nil)); w.Body.String() != "blue" {
			t.Errorf("the value is %q", w.Body)
		}
	})
}
