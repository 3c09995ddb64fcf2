package status_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
	"github.com/memberlist/memberlist/status"
)

// maliciousText would run a script in a browser, and clear a terminal, if it
// was not escaped.
const maliciousText = "<img src=x onerror=alert(1)></script>\x1b[2J"

// withNodes starts a cluster of the nodes a, b and c in a synctest bubble. It
// passes the nodes and the status handler of node a to f.
func withNodes(t *testing.T, f func(t *testing.T, nodes []*memberlist.Memberlist, h http.Handler), tweaks ...func(*memberlist.Config)) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.New(t)
		var nodes []*memberlist.Memberlist
		for _, name := range []string{"a", "b", "c"} {
			conf := network.Config(name)
			conf.Meta = []byte("role=web")
			if name == "c" {
				conf.Meta = []byte(maliciousText)
			}
			m := network.Create(conf, tweaks...)
			if nodes = append(nodes, m); name != "a" {
				network.Join(m, "a")
				synctest.Wait() // a merges the state of m after it has answered
			}
		}
		rows := func() any { return []map[string]any{{"key": "k", "owner": "b"}} }
		f(t, nodes, status.Handler(nodes[0], status.Section{Name: "Cache", Rows: rows}, status.Section{Name: "Empty"}))
	})
}

// get returns the response to a GET request with an Accept header.
func get(h http.Handler, target, accept string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, target, nil)
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// TestJSON reads the status of node a after node b has failed.
func TestJSON(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes []*memberlist.Memberlist, h http.Handler) {
		time.Sleep(25 * time.Second)
		nodes[1].Shutdown()
		time.Sleep(6 * time.Second) // 31 seconds after the start: there are 3 samples, and 1 for the last second
		w := get(h, "/debug/members/json", "")
		var got struct {
			Node    string
			Ready   bool
			Counts  map[string]int
			Members []struct{ Name, State, Meta string }
			History []struct{ Member, Text string }
			Samples struct {
				Members []int
				Packets []float64
			}
			Sections []struct {
				Name string
				Rows []map[string]string
			}
			Stats struct{ Members map[string]int }
		}
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		if got.Node != "a" || !got.Ready || got.Counts["alive"] != 2 || got.Stats.Members["dead"] != 1 {
			t.Errorf("node %s, ready %v, members %v, %v", got.Node, got.Ready, got.Counts, got.Stats.Members)
		}
		if text := fmt.Sprint(got.Members); !strings.HasPrefix(text, "[{a alive role=web} {b dead role=web} {c alive ") {
			t.Errorf("members: %s", text)
		}
		if len(got.History) < 4 || !strings.Contains(fmt.Sprint(got.History), "{b failed, as reported by ") {
			t.Errorf("history: %v", got.History)
		}
		if s := got.Samples; fmt.Sprint(s.Members) != "[3 3 2 2]" || s.Packets[1] < 10 {
			t.Errorf("samples: %v", s)
		}
		if s := fmt.Sprint(got.Sections); s != "[{Cache [map[key:k owner:b]]} {Empty []}]" {
			t.Errorf("sections: %v", s)
		}
		if strings.ContainsAny(w.Body.String(), "<>\x1b") {
			t.Error("HTML or control characters are not escaped")
		}
	})
}

// The same path returns a page for browsers and a text table for other
// programs, such as curl.
func TestPageAndTable(t *testing.T) {
	withNodes(t, func(t *testing.T, _ []*memberlist.Memberlist, h http.Handler) {
		w := get(h, "/debug/members/", "text/html,application/xhtml+xml")
		if size := w.Body.Len(); size > 60_000 || !strings.HasPrefix(w.Body.String(), "<!doctype html>") {
			t.Errorf("the page has %d bytes and begins with %.20s", size, w.Body)
		}
		if links := regexp.MustCompile(`(src|href)="(https?:)?//`).FindAllString(w.Body.String(), -1); links != nil {
			t.Errorf("the page loads from other hosts: %v", links)
		}
		if p := w.Header().Get("Content-Security-Policy"); !strings.Contains(p, "default-src 'none'") || strings.Contains(p, "unsafe") {
			t.Errorf("policy: %s", p)
		}
		w = get(h, "/debug/members/", "*/*")
		text := w.Body.String()
		for _, want := range []string{"a at 127.0.0.1:20000: 3 alive", "NAME", "role=web", `\x1b[2J`} {
			if !strings.Contains(text, want) {
				t.Errorf("the table has no %q:\n%s", want, text)
			}
		}
	})
}

// TestExplain requests the explanation of node b after b has failed.
func TestExplain(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes []*memberlist.Memberlist, h http.Handler) {
		begun := time.Now()
		time.Sleep(5 * time.Second)
		nodes[1].Shutdown()
		time.Sleep(5 * time.Second)
		text := get(h, "/explain?member=b", "").Body.String()
		// The history follows an empty line, with local times.
		if !strings.Contains(text, "the process has ended") || !strings.Contains(text, "\n\n"+begun.Format(time.DateOnly)) {
			t.Errorf("got %s", text)
		}
		if w := get(h, "/explain?member=%1b%5b2J", ""); strings.Contains(w.Body.String(), "\x1b") {
			t.Error("control characters of the request are returned")
		}
		if w := get(h, "/explain", ""); w.Code != http.StatusBadRequest {
			t.Errorf("without a member: %d", w.Code)
		}
	})
}

// The network of node a has a fault, so a may see the other members as alive
// although they cannot reach it. Both its page and Explain must name the cause.
func TestOwnNetworkFault(t *testing.T) {
	for _, tc := range []struct {
		name    string
		in, out memberlisttest.Conditions // of the links of a
		from    []string                  // the other ends of these links
		want    string
	}{
		{"receives nothing", memberlisttest.Conditions{Cut: true}, memberlisttest.Conditions{}, []string{"b", "c"}, "This node receives nothing from the other members."},
		{"sends nothing", memberlisttest.Conditions{}, memberlisttest.Conditions{Cut: true}, []string{"b", "c"}, "a firewall or a wrong route blocks what it sends"},
		{"cut off from one member", memberlisttest.Conditions{Cut: true}, memberlisttest.Conditions{}, []string{"b"}, "no answer from b over UDP"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := testbed.Network(t)
				var a *memberlist.Memberlist
				for _, name := range []string{"a", "b", "c"} {
					m, err := memberlist.Create(network.Config(name))
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { m.Shutdown() })
					if a == nil {
						a = m
					} else if _, err := m.Join([]string{network.Addr("a")}); err != nil {
						t.Fatal(err)
					}
				}
				h := status.Handler(a)
				time.Sleep(5 * time.Second)
				if text := get(h, "/json", "").Body.String(); !strings.Contains(text, `"problems":[]`) {
					t.Errorf("before the fault: %s", text)
				}
				for _, other := range tc.from {
					network.Link(other, "a").Set(tc.in)
					network.Link("a", other).Set(tc.out)
				}
				for _, wait := range []time.Duration{2 * time.Second, time.Minute} { // after a minute, a lists only itself if nobody answers
					time.Sleep(wait)
					for _, path := range []string{"/json", "/explain?member=a"} {
						if text := get(h, path, "").Body.String(); !strings.Contains(text, tc.want) {
							t.Errorf("after %v, %s does not contain %q: %s", wait, path, tc.want, text)
						}
					}
				}
			})
		})
	}
}

// If all other processes have ended, the silence is not a fault of the network.
func TestAllOthersEnded(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes []*memberlist.Memberlist, h http.Handler) {
		time.Sleep(5 * time.Second)
		nodes[1].Shutdown()
		nodes[2].Shutdown()
		time.Sleep(time.Minute)
		if text := get(h, "/json", "").Body.String(); !strings.Contains(text, `"problems":[]`) || strings.Count(text, "the process has ended") != 2 {
			t.Errorf("got %s", text)
		}
	})
}

// A node that has left or shut down receives nothing. This is not a fault of its
// network.
func TestEndedNode(t *testing.T) {
	for want, end := range map[string]func(*memberlist.Memberlist) error{
		"it has left": func(m *memberlist.Memberlist) error { return m.Leave(time.Second) },
		"shut down":   (*memberlist.Memberlist).Shutdown,
	} {
		withNodes(t, func(t *testing.T, nodes []*memberlist.Memberlist, h http.Handler) {
			time.Sleep(10 * time.Second)
			if err := end(nodes[0]); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Minute)
			for _, path := range []string{"/", "/json", "/explain?member=a"} {
				if text := get(h, path, "").Body.String(); !strings.Contains(text, want) || strings.Contains(text, "Probable cause") {
					t.Errorf("%s does not say only %q: %s", path, want, text)
				}
			}
		})
	}
}

func TestReadyNamesRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		start := func(name, label string) *memberlist.Memberlist {
			conf := network.Config(name)
			conf.Label = label
			m, err := memberlist.Create(conf)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { m.Shutdown() })
			return m
		}
		start("seed", "production")
		m := start("new", "staging")
		if _, err := m.Join([]string{network.Addr("seed")}); err == nil {
			t.Fatal("Join has succeeded")
		}
		time.Sleep(2 * time.Minute)
		w, want := get(status.Handler(m), "/ready", ""), "not ready: the seeds have refused this node: "+network.Addr("seed")
		if text := w.Body.String(); w.Code != http.StatusServiceUnavailable || !strings.HasPrefix(text, want) || strings.Contains(text, "canceled") {
			t.Errorf("got %d %q, want 503 %q and the cause", w.Code, text, want)
		}
	})
}

// A node that receives nothing from other nodes for 10 seconds is the first one
// of its cluster. It is then ready.
func TestReadyEndpoint(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes []*memberlist.Memberlist, _ http.Handler) {
		alone := testbed.Network(t).Config("alone")
		m, err := memberlist.Create(alone)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Shutdown()
		h := status.Handler(m)
		for _, path := range []string{"/ready", "/ready/"} {
			if w := get(h, path, ""); w.Code != http.StatusServiceUnavailable {
				t.Errorf("at the start, %s: %d", path, w.Code)
			}
		}
		time.Sleep(10 * time.Second)
		if w := get(h, "/ready", ""); w.Code != http.StatusOK {
			t.Errorf("after 10 s: %d", w.Code)
		}
		m.Shutdown()
		if w := get(h, "/ready", ""); w.Code != http.StatusServiceUnavailable {
			t.Errorf("after Shutdown: %d", w.Code)
		}
	})
}

func TestPostIsRefused(t *testing.T) {
	withNodes(t, func(t *testing.T, _ []*memberlist.Memberlist, h http.Handler) {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/json", nil))
		if w.Code != http.StatusMethodNotAllowed {
			t.Errorf("POST: %d", w.Code)
		}
	})
}

// TestRoutes mounts the handler in all usual ways. A path that does not exist
// must not return the table, or a misspelled health check would always succeed.
func TestRoutes(t *testing.T) {
	withNodes(t, func(t *testing.T, _ []*memberlist.Memberlist, h http.Handler) {
		mux := http.NewServeMux()
		mux.Handle("/debug/members/", h)
		mux.Handle("/exact", h)
		mux.Handle("GET /nodes/{name}/", h)
		mux.Handle("/stripped/", http.StripPrefix("/stripped", h))
		mux.Handle("/stripped", http.StripPrefix("/stripped", h))
		mux.Handle("/metrics/", h)
		otherRouter := http.NewServeMux()
		otherRouter.HandleFunc("/", h.ServeHTTP)
		server := &http.Server{Handler: h}
		root := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // calls h as the server does
			h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), http.ServerContextKey, server)))
		})
		for _, tc := range []struct {
			router       http.Handler
			path, accept string
			want         string // beginning of the response
		}{
			{mux, "/debug/members/", "", "a at 127.0.0.1"},
			{mux, "/debug/members/", "text/html", "<!doctype html>"},
			{mux, "/debug/members/json", "", "{"},
			{mux, "/debug/members/json/", "", "{"},
			{mux, "/debug/members/?get=json", "text/html", "{"},
			{mux, "/debug/members/healthy", "", "not found"},
			{mux, "/debug/members/healthy/", "", "not found"},
			{mux, "/debug/members/healthy", "text/html", "not found"},
			{mux, "/debug/members/?get=healthy", "", "not found"},
			{mux, "/exact", "", "a at 127.0.0.1"},
			{mux, "/exact", "text/html", "<!doctype html>"},
			{mux, "/exact?get=explain&member=b", "", "b has been alive"},
			{mux, "/nodes/x/", "", "a at 127.0.0.1"},
			{mux, "/nodes/x/ready", "", "not ready"},
			{mux, "/nodes/x/healthy/", "", "not found"},
			{mux, "/stripped", "text/html", "<!doctype html>"},
			{mux, "/stripped", "", "a at 127.0.0.1"},
			{mux, "/stripped/", "", "a at 127.0.0.1"},
			{mux, "/stripped/explain?member=b", "", "b has been alive"},
			{mux, "/stripped/healthy", "", "not found"},
			{mux, "/metrics/", "", "a at 127.0.0.1"},
			{mux, "/metrics/metrics", "", "# HELP"},
			{otherRouter, "/admin/members", "text/html", "<!doctype html>"},
			{otherRouter, "/admin/members/", "", "a at 127.0.0.1"},
			{otherRouter, "/admin/members/json", "", "{"},
			{h, "", "", "a at 127.0.0.1"},
			{h, "//json", "", "{"}, // from nginx with "location /x { proxy_pass http://backend/; }"
			{h, "/healthy", "", "not found"},
			{root, "/", "", "a at 127.0.0.1"},
			{root, "/healthy/", "", "not found"},
			{root, "/json/", "", "{"},
			{root, "/prefix", "text/html", "<!doctype html>"}, // from nginx with "location /prefix { proxy_pass http://backend; }"
			{root, "/prefix/", "text/html", "<!doctype html>"},
		} {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.URL.Path, r.URL.RawQuery, _ = strings.Cut(tc.path, "?")
			r.Header.Set("Accept", tc.accept)
			w := httptest.NewRecorder()
			tc.router.ServeHTTP(w, r)
			if text := w.Body.String(); !strings.HasPrefix(text, tc.want) || tc.want == "not found" != (w.Code == http.StatusNotFound) {
				t.Errorf("%s, Accept: %s: %d %.30q, want %q", tc.path, tc.accept, w.Code, text, tc.want)
			}
		}
	})
}

// A pattern may end with a wildcard for the rest of the path, or be that of a
// single route. The readiness probe must not receive the table instead.
func TestReadyPatterns(t *testing.T) {
	withNodes(t, func(t *testing.T, _ []*memberlist.Memberlist, h http.Handler) {
		exact := http.NewServeMux()
		exact.Handle("/ready", h)
		if text := get(exact, "/ready", "").Body.String(); !strings.HasPrefix(text, "not ready: ") {
			t.Errorf("/ready: %.30q", text)
		}
		for _, mount := range []string{"/", "/nodes/{name}/"} {
			mux := http.NewServeMux()
			mux.Handle("GET "+mount+"{path...}", h)
			for path, want := range map[string]string{"": "a at 127.0.0.1", "ready": "not ready", "json": "{", "healthy": "not found"} {
				if text := get(mux, mount+path, "").Body.String(); !strings.HasPrefix(text, want) {
					t.Errorf("%s%s: %.30q, want %q", mount, path, text, want)
				}
			}
		}
	})
}

// Section.Rows may return each of these forms.
func TestSectionForms(t *testing.T) {
	type tea struct {
		Name string `json:"name"`
		Cups int
	}
	forms := []struct {
		rows any
		want string // the rows or the error, as JSON
	}{
		{[]tea{{"green", 2}}, `[{"name":"green","Cups":2}]`},
		{[]*tea{{"green", 2}}, `[{"name":"green","Cups":2}]`},
		{[]string{"green"}, `["green"]`},
		{map[string]int{"green": 2}, `{"green":2}`},
		{map[string]tea{"x": {"green", 2}}, `{"x":{"name":"green","Cups":2}}`},
		{tea{"green", 2}, `{"name":"green","Cups":2}`},
		{[]tea(nil), `null`},
		{nil, `null`},
		{"green", `"the program returned a string instead of rows: return a slice or a map"`},
		{2, `"the program returned a int instead of rows: return a slice or a map"`},
	}
	synctest.Test(t, func(t *testing.T) {
		list, err := memberlist.Create(testbed.Network(t).Config("a"))
		if err != nil {
			t.Fatal(err)
		}
		defer list.Shutdown()
		var sections []status.Section
		for _, form := range forms {
			sections = append(sections, status.Section{Name: "teas", Rows: func() any { return form.rows }})
		}
		var got struct {
			Sections []struct{ Rows, Error json.RawMessage }
		}
		if err := json.Unmarshal(get(status.Handler(list, sections...), "/json", "").Body.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		for i, form := range forms {
			if s := got.Sections[i]; string(s.Rows) != form.want && string(s.Error) != form.want {
				t.Errorf("%T: got the rows %s and the error %s, want %s", form.rows, s.Rows, s.Error, form.want)
			}
		}
	})
}

// One section panics, another one contains values that JSON cannot represent,
// and a third one never returns. The page must show the members, and as much of
// the sections as possible.
func TestBadSections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list, err := memberlist.Create(testbed.Network(t).Config("a"))
		if err != nil {
			t.Fatal(err)
		}
		defer list.Shutdown()
		type ratio struct {
			Name string `json:"name"`
			Hits float64
			next *ratio //lint:ignore U1000 sections may have unexported fields
		}
		blocked := make(chan struct{})
		var calls atomic.Int32
		var missing map[string]int
		h := status.Handler(list,
			status.Section{Name: "panic", Rows: func() any { missing["x"]++; return missing }},
			status.Section{Name: "NaN", Rows: func() any { return []any{ratio{Name: "cache", Hits: math.NaN()}, map[string]any{"f": func() {}}} }},
			status.Section{Name: "blocked", Rows: func() any { calls.Add(1); <-blocked; return []int{1} }},
			status.Section{Name: "good", Rows: func() any { return []int{1, 2} }},
		)
		read := func() string {
			var got struct {
				Members  []struct{ Name string }
				Sections []struct {
					Rows  any
					Error string
				}
			}
			if err := json.Unmarshal(get(h, "/json", "").Body.Bytes(), &got); err != nil || len(got.Members) != 1 {
				t.Fatalf("%v: %v", err, got)
			}
			return fmt.Sprint(got.Sections)
		}
		text := read()
		for _, want := range []string{"panicked while it returned these rows: assignment to entry in nil map", "map[Hits:NaN name:cache]", "unsupported type: func()", "within 1s", "{[1 2] }"} {
			if !strings.Contains(text, want) {
				t.Errorf("no %q in %s", want, text)
			}
		}
		read()
		if n := calls.Load(); n != 1 {
			t.Errorf("Rows was called %d times, although the first call has not returned", n)
		}
		close(blocked)
		synctest.Wait()
		if text := read(); !strings.Contains(text, "{[1] }") {
			t.Errorf("a section that was blocked must return: %s", text)
		}
	})
}

// A failed member remains in the table, in the data of the page and in the
// metrics until the node ceases to reach it.
func TestFailedMemberStays(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes []*memberlist.Memberlist, h http.Handler) {
		time.Sleep(5 * time.Second)
		nodes[1].Shutdown()
		for _, dead := range []int{1, 0} { // after a minute, and after ReconcileTimeout
			time.Sleep(time.Minute)
			for path, want := range map[string]string{
				"/": "2 alive, 0 suspect, %d dead", "/json": `"Members":{"alive":2,"dead":%d`, "/metrics": `memberlist_members{state="dead"} %d`,
			} {
				if dead == 0 {
					want = strings.Replace(want, `,"dead":%d`, "%.0d}", 1)
				}
				if text, want := get(h, path, "").Body.String(), fmt.Sprintf(want, dead); !strings.Contains(text, want) {
					t.Errorf("%s has no %q: %s", path, want, text)
				}
			}
		}
	}, func(c *memberlist.Config) { c.ReconcileTimeout = 90 * time.Second })
}

// metricLine matches a line with a metric and its value in the Prometheus text
// format.
var metricLine = regexp.MustCompile(`^([a-z_]+)(\{[a-z]+="[^"]+"(,[a-z]+="[^"]+")*\})? [0-9.e+-]+$`)

// TestMetrics checks the format of the metrics, and that the first scrape
// contains the same ones as a later scrape.
func TestMetrics(t *testing.T) {
	withNodes(t, func(t *testing.T, _ []*memberlist.Memberlist, h http.Handler) {
		before := get(h, "/metrics", "").Body.String()
		time.Sleep(time.Minute)
		after := get(h, "/metrics", "").Body.String()
		// names returns the names and labels of all metrics, without their
		// values.
		names := func(text string) (names string) {
			for line := range strings.Lines(text) {
				line = strings.TrimSuffix(line, "\n")
				if strings.HasPrefix(line, "# ") {
					continue
				}
				if !metricLine.MatchString(line) {
					t.Errorf("invalid line %q", line)
				}
				if !strings.HasPrefix(line, "memberlist_problems") { // a new node is not ready
					names += line[:strings.LastIndex(line, " ")] + "\n"
				}
			}
			return names
		}
		if names(before) != names(after) {
			t.Errorf("the first scrape has\n%s\na later one\n%s", names(before), names(after))
		}
		for _, want := range []string{`memberlist_members{state="alive"} 3`, `memberlist_members{state="dead"} 0`, "memberlist_ready 1", `memberlist_rtt_seconds_bucket{le="5e-05"} `} {
			if !strings.Contains(after, want) {
				t.Errorf("no %q in\n%s", want, after)
			}
		}
	})
}

// hangingStreams is a transport whose streams to the members x0, x1 and so on
// cannot be opened.
type hangingStreams struct{ memberlist.NodeAwareTransport }

func (h hangingStreams) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if strings.HasPrefix(to.Name, "x") {
		time.Sleep(timeout)
		return nil, os.ErrDeadlineExceeded
	}
	return h.NodeAwareTransport.DialAddressTimeout(to, timeout)
}

// A firewall blocks TCP to 20 of 30 members. The comparison must contain the
// lists of the others.
func TestComparisonWithSilentMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		t.Cleanup(func() { time.Sleep(time.Minute) }) // until all dials have returned
		var first *memberlist.Memberlist
		for i := range 30 {
			conf := network.Config(fmt.Sprint("x", i))
			if i < 10 {
				conf.Name = fmt.Sprint("a", i)
			}
			if i == 0 {
				conf.Transport, conf.TCPTimeout = hangingStreams{conf.Transport.(memberlist.NodeAwareTransport)}, 10*time.Second
			}
			m, err := memberlist.Create(conf)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { m.Shutdown() })
			if i == 0 {
				first = m
			} else if _, err := m.Join([]string{first.LocalNode().Address()}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		var result struct {
			Groups []struct {
				Members []string
				Alive   int
			}
			Silent []string
		}
		text := get(status.Handler(first), "/compare", "").Body.Bytes()
		if err := json.Unmarshal(text, &result); err != nil || len(result.Groups) != 1 || len(result.Groups[0].Members) != 10 || result.Groups[0].Alive != 30 || len(result.Silent) != 20 {
			t.Errorf("want 10 members that list all 30, and 20 silent ones: %v %s", err, text)
		}
	})
}

func TestBacklogsAreShown(t *testing.T) {
	var queue memberlist.TransmitLimitedQueue
	queue.QueueBroadcast(oversized{})
	app := &nodetest.App{Broadcasts: queue.GetBroadcasts, Msg: func([]byte) { time.Sleep(time.Second) }}
	withNodes(t, func(t *testing.T, nodes []*memberlist.Memberlist, h http.Handler) {
		for range 3 {
			_ = nodes[1].SendBestEffort(nodes[0].LocalNode(), []byte("work"))
		}
		time.Sleep(time.Second / 2)
		for path, want := range map[string]string{
			"/":        "broadcasts to send: 1, messages to handle: 3",
			"/json":    `"messages":3,"user_broadcasts":1`,
			"/metrics": `memberlist_queue_length{queue="messages"} 3` + "\n" + `memberlist_queue_length{queue="user_broadcasts"} 1`,
		} {
			if body := get(h, path, "").Body.String(); !strings.Contains(body, want) {
				t.Errorf("%s lacks %s:\n%s", path, want, body)
			}
		}
		time.Sleep(3 * time.Second) // for NotifyMsg
	}, func(c *memberlist.Config) {
		if c.Name == "a" {
			c.Delegate = app
		}
	})
}

// oversized is a broadcast that stays in its queue.
type oversized struct{}

func (oversized) Message() []byte                       { return make([]byte, 2000) }
func (oversized) Invalidates(memberlist.Broadcast) bool { return false }
func (oversized) Finished()                             {}
