package main

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
)

//go:embed page
var pageFiles embed.FS

// web serves a page that shows the cluster and has buttons for its commands.
type web struct {
	calls chan func(*app) // run by the goroutine that owns the app
}

func newWeb() *web { return &web{calls: make(chan func(*app))} }

// listen starts the server at an address. It runs until the program ends.
// listen returns the URL of the page.
func (w *web) listen(addr string) (url string, err error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "", fmt.Errorf("page: %w", err)
	}
	go http.Serve(l, w.handler())
	return "http://" + l.Addr().String(), nil
}

func (w *web) handler() http.Handler {
	files, err := fs.Sub(pageFiles, "page")
	if err != nil {
		panic(err) // the folder is embedded in the program
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(files))
	mux.HandleFunc("GET /cluster", w.serveCluster)
	mux.HandleFunc("GET /nodes/{name}/", w.serveStatus)
	mux.Handle("POST /command", http.NewCrossOriginProtection().Handler(http.HandlerFunc(w.serveCommand)))
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		out.Header().Set("Content-Security-Policy", "default-src 'self'; img-src data:; frame-ancestors 'none'")
		mux.ServeHTTP(out, r)
	})
}

// do runs f on the goroutine that owns the app, and waits until f returns. If
// ctx ends before that goroutine is ready, f is not run.
func (w *web) do(ctx context.Context, f func(*app)) {
	done := make(chan struct{})
	select {
	case w.calls <- func(s *app) { defer close(done); f(s) }:
		<-done
	case <-ctx.Done():
	}
}

// serveCommand runs the command in the body of the request.
func (w *web) serveCommand(out http.ResponseWriter, r *http.Request) {
	if !hostAllowed(r.Host) {
		http.Error(out, "commands are accepted only if the page was opened by an IP address or as localhost", http.StatusForbidden)
		return
	}
	const maxCommand = 1000 // bytes; a command has a few words
	text, err := io.ReadAll(http.MaxBytesReader(out, r.Body, maxCommand))
	if err != nil { // after any other error, the client is gone
		http.Error(out, err.Error(), http.StatusRequestEntityTooLarge)
		return
	}
	cmd, err := parseCommand(string(text))
	if err == nil && cmd.incomplete() {
		err = fmt.Errorf("%s: which node?", cmd.verb)
	}
	if err == nil {
		w.do(r.Context(), func(s *app) { err = s.execute(cmd) })
	}
	if err != nil {
		http.Error(out, err.Error(), http.StatusBadRequest)
	}
}

// hostAllowed reports whether the host of a request is an IP address or
// localhost. Other names are refused because of DNS rebinding: the owner of a
// web site could change the DNS record of the site to the address of this
// program. The pages of the site could then send commands to this program.
func hostAllowed(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	_, err := netip.ParseAddr(host)
	return err == nil || host == "localhost"
}

// serveStatus serves the status page of a node.
func (w *web) serveStatus(out http.ResponseWriter, r *http.Request) {
	var page http.Handler
	w.do(r.Context(), func(s *app) {
		i := slices.IndexFunc(s.cluster.nodes, func(n *node) bool { return n.name == r.PathValue("name") })
		if i >= 0 && s.cluster.nodes[i].list != nil {
			page = s.cluster.nodes[i].page
		}
	})
	if page == nil {
		http.Error(out, "this node is not running", http.StatusNotFound)
		return
	}
	page.ServeHTTP(out, r)
}

// serveCluster serves the data of the page as JSON. The parameter "after" is the
// number of the last packet that the page has.
func (w *web) serveCluster(out http.ResponseWriter, r *http.Request) {
	var data clusterView
	after, _ := strconv.Atoi(r.FormValue("after")) // without a number, it has none
	w.do(r.Context(), func(s *app) {
		data = s.pageData()
		data.Packets = s.cluster.net.traffic.after(after)
	})
	out.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(out).Encode(data) // fails only if the browser has disconnected
}
