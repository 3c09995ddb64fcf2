package main

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/status"
)

func TestIsURL(t *testing.T) {
	for _, arg := range []string{
		"http://a", "a/", "a:8080/members", "10.0.0.7/members", "[::1]:80/members", "a/debug/members", "a:8080?get=json", "user:pw@a:80/m",
	} {
		if !isURL(arg) {
			t.Errorf("%q is taken for the address of a node", arg)
		}
	}
	for _, arg := range []string{"a", "a:7946", "::1", "web/a", "web/a:7946", "shop/web-0/10.0.0.7", "shop/web-0/a:7946", "a:1/[::1]:7946"} {
		if isURL(arg) {
			t.Errorf("%q is taken for a URL", arg)
		}
	}
}

// serve starts an HTTP server, and returns its address.
func serve(t *testing.T, handler http.Handler) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// Every URL that shows the page in a browser works with the command.
func TestURLsOfPage(t *testing.T) {
	t.Parallel()
	page := status.Handler(startNode(t, "a"))
	mux := http.NewServeMux()
	mux.Handle("/exact", page)
	mux.Handle("/folder/", page)
	mux.HandleFunc("/private/", func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "secret" && r.FormValue("token") != "secret" {
			http.Error(w, "no", http.StatusUnauthorized)
			return
		}
		page.ServeHTTP(w, r)
	})
	mux.HandleFunc("/no-query/", func(w http.ResponseWriter, r *http.Request) {
		r.URL.RawQuery = strings.NewReplacer("get=json", "", "get=explain", "").Replace(r.URL.RawQuery)
		page.ServeHTTP(w, r)
	})
	host, root := serve(t, mux), serve(t, page)
	for _, url := range []string{
		host + "/exact", host + "/folder", "http://" + host + "/folder/?get=json", host + "/folder/#a", host + "/folder/json",
		"user:secret@" + host + "/private/", host + "/private/?token=secret", host + "/no-query/", root, " " + root + "/\n",
	} {
		if text := output(t, "members", "-timeout", "2s", url); !strings.Contains(text, "\na  ") {
			t.Errorf("members %s: %s", url, text)
		}
		if text := output(t, "explain", "-timeout", "2s", url, "a"); !strings.HasPrefix(text, "a is this node") {
			t.Errorf("explain %s: %s", url, text)
		}
	}
	err := run(t.Context(), []string{"members", "user:wrong@" + host + "/private/"}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "needs a password") || strings.Contains(err.Error(), "wrong") {
		t.Errorf("with a wrong password: %v", err)
	}
}

// answering returns a handler that answers every request with a body.
func answering(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) }
}

// An invalid URL says nothing about a host, so its error has no hint about one.
func TestInvalidURLNamesCause(t *testing.T) {
	const scheme = "it must start with http:// or https://"
	for _, c := range []struct{ command, url, cause string }{
		{"ready", "htp://user:secret@127.0.0.1:8080/", scheme},
		{"members", "tcp://127.0.0.1:7946", scheme + "\nFor the port of a node, pass only HOST:PORT."},
		{"ready", "127.0.0.1:65536", "the port 65536 is not between 1 and 65535"},
		{"members", "127.0.0.1:65536/", "the port 65536 is not between 1 and 65535"},
		{"watch", "http://user:secret@[::1]:0/", "the port 0 is not between 1 and 65535"},
		{"problems", "user:secret@127.0.0.1:80a/", `invalid port ":80a" after host`},
	} {
		err := run(t.Context(), []string{c.command, c.url}, io.Discard, io.Discard)
		if want := "the URL of the page is invalid: " + c.cause; err == nil || err.Error() != want {
			t.Errorf("%s %s: got %v, want %s", c.command, c.url, err, want)
		}
	}
}

func TestUnusualURLsAreValid(t *testing.T) {
	for _, url := range []string{"host", "host:/", "host:1/", "[::1]:65535/", "host:08080/", "HTTP://host", "Https://host:443"} {
		if _, err := newPage(url, tlsFiles{}, defaultTimeout); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestForeignDataIsNoPage(t *testing.T) {
	for _, body := range []string{`{"status":"ok"}`, `{"members":[]}`, `null`, `[]`, `<html>`, ``} {
		url := serve(t, answering(body)) + "/"
		for _, args := range [][]string{{"members", url}, {"explain", url, "a"}, {"problems", url}} {
			if err := run(t.Context(), args, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "is no status page") {
				t.Errorf("%s of %q: %v", args[0], body, err)
			}
		}
	}
}

// The page and the port of a node give the same members, with the same bytes.
func TestPageAndNodeAgree(t *testing.T) {
	for _, meta := range []string{"", "role=web", "{\"role\":\"web\"}\n", `"quoted\n"`, "\xff\x00"} {
		node := startNode(t, "shop/web-1", func(c *memberlist.Config) { c.Meta, c.SecretKey, c.Label = []byte(meta), nil, "" })
		var rows [2][]row
		for i, source := range []string{node.LocalNode().Address(), statusPage(t, node)} {
			if err := json.Unmarshal([]byte(output(t, "members", "-json", "-name", "shop*", source)), &rows[i]); err != nil || len(rows[i]) != 1 {
				t.Fatalf("%s: %v, %v", source, rows[i], err)
			}
			m := rows[i][0]
			rows[i][0] = row{Name: m.Name, Address: m.Address, State: m.State, Meta: m.Meta, MetaText: m.MetaText}
		}
		if !reflect.DeepEqual(rows[0], rows[1]) || string(rows[0][0].Meta) != meta {
			t.Errorf("%q: the node has %+v, the page %+v", meta, rows[0], rows[1])
		}
	}
}

// Whatever a page says, no control character reaches the terminal, and JSON
// keeps its value.
func TestControlCharactersAreEscaped(t *testing.T) {
	const evil = "\x1b[2J\u009b2J\x7f\u202e\U000e0001"
	quoted, _ := json.Marshal(evil)
	url := serve(t, answering(strings.ReplaceAll(`{"node":"a","members":[{"name":X,"addr":X,"state":X,"meta":X,"cause":X,"zone":X,"tags":{X:X}},{"state":"alive","status":X,"check":X}],
		"problems":[{"text":X,"code":X,"severity":X}]}`, "X", string(quoted)))) + "/"
	for _, args := range [][]string{{"members", url}, {"problems", url}, {"explain", url, evil}} {
		for _, format := range []string{"-json=false", "-json"} {
			var out strings.Builder
			err := run(t.Context(), append(args, format), &out, &out)
			if err != nil || strings.ContainsFunc(out.String(), func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
				t.Errorf("%s %s: %q, %v", args[0], format, out.String(), err)
			}
		}
	}
	var rows []row
	if err := json.Unmarshal([]byte(output(t, "members", "-json", url)), &rows); err != nil || rows[1].Name != evil {
		t.Errorf("got %+v, %v", rows, err)
	}
}

// One connection serves all requests to a page. The authority is read like that
// of a member, here with the byte order mark of Notepad.
func TestHTTPSKeepsOneConnection(t *testing.T) {
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(status.Handler(startNode(t, "a")))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca")
	if err := os.WriteFile(ca, append([]byte("\ufeff"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})...), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := newPage(server.URL, tlsFiles{ca: ca}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	for range 20 {
		if _, err := p.view(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("%d connections for 20 requests", n)
	}
}

func TestDirectWayAfterProxyHasWorked(t *testing.T) {
	const body = `{"node":"a","members":[]}`
	proxy := httptest.NewServer(answering(body))
	defer proxy.Close()
	p := &page{url: &url.URL{Scheme: "http", Host: serve(t, answering(body))}, timeout: time.Minute}
	p.addWays(&url.URL{Scheme: "http", Host: proxy.Listener.Addr().String()}, nil)
	p.addWays(nil, nil)
	defer p.close()
	for _, when := range []string{"with the proxy", "after the end of the proxy"} {
		if _, err := p.view(t.Context()); err != nil {
			t.Errorf("%s: %v", when, err)
		}
		proxy.Close()
	}
}

func TestWatchPrintsEachProblemOnce(t *testing.T) {
	disk, key := problem{Code: "disk_full", Text: "for 1 s"}, problem{Code: "wrong_key", Text: "from a"}
	later, other := problem{Code: "disk_full", Text: "for 2 s"}, problem{Code: "wrong_key", Text: "from b"}
	if got := newProblems([]problem{disk, key}, []problem{later, other, key}); !reflect.DeepEqual(got, []problem{other}) {
		t.Errorf("got %v", got)
	}
}

func TestStatusZoneAndTags(t *testing.T) {
	url := serve(t, answering(`{"node":"a","members":[
		{"name":"a","addr":"10.0.0.1:7946","state":"alive","status":"serving","zone":"eu","tags":{"role":"web","v":"2"},"meta":"x"},
		{"name":"b","addr":"10.0.0.2:7946","state":"alive","status":"unhealthy","check":"no database","rtt":250,"meta":"y"}]}`)) + "/"
	const want = `NAME  ADDRESS        STATE                           RTT    ZONE  TAGS          METADATA
a     10.0.0.1:7946  alive                           -      eu    role=web,v=2  x
b     10.0.0.2:7946  alive (unhealthy: no database)  250µs  -     -             y
`
	if got := output(t, "members", url); got != want {
		t.Errorf("got\n%s", got)
	}
	if got := output(t, "members", "-meta", "role=web", url); !strings.Contains(got, "\na ") || strings.Contains(got, "\nb ") {
		t.Errorf("selected by a tag:\n%s", got)
	}
}
