package browsertest

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

// proxyTo returns a reverse proxy that removes a prefix from the path.
func proxyTo(t *testing.T, target, prefix string) http.Handler {
	u, err := url.Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	return http.StripPrefix(prefix, &httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(u) },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
}

// The proxy changes the path, and requires a token in the query.
func TestLinksBehindProxy(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("/debug/members/", status.Handler(startWith(t, "")[0]))
	proxy := proxyTo(t, serve(t, mux)+"/debug/members/", "/pods/web-1")
	front := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("token") != "1" {
			http.Error(w, "no token", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	b := open(t, "about:blank")
	for _, path := range []string{"/pods/web-1", "/pods/web-1/"} {
		for link, want := range map[string]string{"#json": `"node":"web-1"`, "#metrics": `memberlist_members{state="alive"} 1`} {
			b.navigate(front + path + "?token=1")
			b.awaitText("#summary", "This node is alone.")
			b.click(link)
			b.awaitText("pre", want)
		}
	}
}

// Tags are text, can be filtered and grouped, and follow SetTags.
func TestTagsBehindProxy(t *testing.T) {
	t.Parallel()
	network := testbed.Network(t)
	var nodes []*cluster.Node
	for _, name := range []string{"a", "b"} {
		conf := network.Config(name)
		conf.SuspicionMult = suspicionMult
		node := cluster.New(conf, cluster.Options{Tags: map[string]string{"role": "web"}})
		t.Cleanup(func() { node.Close() })
		if err := node.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, node)
	}
	if _, err := nodes[1].Memberlist().Join([]string{network.Addr("a")}); err != nil {
		t.Fatal(err)
	}
	b := open(t, serve(t, proxyTo(t, serve(t, status.Handler(nodes[0].Memberlist())), "/a"))+"/a/")
	b.press("/role=web")
	b.await(namesInTable + " === 'a,b'")
	if err := nodes[1].SetTags(map[string]string{"role": "cold storage", "note": maliciousText}); err != nil {
		t.Fatal(err)
	}
	b.await(namesInTable + " === 'a'")
	b.eval("($('group').value = 'role', $('group').onchange())")
	b.click("#map div:first-child > button")
	b.await(namesInTable + ` === 'b' && $('filter').value === 'role="cold storage"'`)
	b.click("#members tr")
	b.awaitText("#d-text", "b has been alive")
	b.awaitText("#d-facts", "note<img src=x onerror=alert(1)></script>")
	b.awaitCount("img", 0)
	b.wantNoErrors()
}
