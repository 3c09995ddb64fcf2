// Package status serves a live page about a node and its cluster, the same data
// as JSON, and metrics for Prometheus:
//
//	mux.Handle("/debug/members/", status.Handler(list))
//
// Mount the handler where only operators have access: it shows the addresses
// and metadata of all members, and with [SharedData] also the keys and values of
// maps. It shows no encryption keys. All requests are read-only.
package status

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/util/text"
)

// handler serves the page of a node.
type handler struct {
	list     *memberlist.Memberlist
	sections *sections
	samples  *sampler
	members  *memberTable
	examiner *examiner

	comparing sync.Mutex // held while other members are asked
}

// Handler returns a handler that serves, below the path at which it is mounted:
//
//	/                  a live page, or a plain table for clients that do not accept HTML, such as curl
//	/json              the data of the page
//	/explain?member=b  what has happened to member b, see Memberlist.Explain
//	/compare           whether the members see the same members, as JSON
//	/metrics           metrics in the Prometheus text format
//	/ready             200 if the node is ready, else 503, see Memberlist.WaitReady
//
// A node of package cluster is ready only while it serves: see cluster.Member.
//
// /ready and /metrics may be opened to callers who must not see the rest. A path
// with a segment that begins with one of these words serves no other route,
// whatever its query is. Segments that an http.ServeMux pattern matches, or that
// http.StripPrefix removes, do not count. So use those to mount the whole page at
// such a path, and do not open that path: the pattern "/readyz" mounts the page.
//
// The handler works at any path, with or without a slash at the end, with
// http.StripPrefix, and behind a proxy that changes the path. The plain table
// is an exception: if the proxy passes on a prefix, mount the handler at the
// prefix. At a path such as /debug/metrics, it serves that route instead of the
// page. For the plots on the page, the handler records statistics every 10
// seconds until the node shuts down.
//
// Behind a proxy that changes the path, "?get=json" and "?get=explain&member=b"
// select the same routes. Durations in the JSON are in microseconds, but in
// nanoseconds below "stats". All times are in the node's time zone.
// /compare asks up to 100 members, and its field "agree" is true only if all
// members have answered and none has failed. For the page and the JSON, the node
// asks the voters of its KVs, and waits up to 1.5 seconds for one that has just
// failed.
//
// The page filters and groups the members by zone, by tags, and by metadata
// that is a JSON object or has the form "role=web zone=a". If names collide,
// tags take precedence, then metadata, then the zone. These filters select members:
//
//	web                 with this text in name, address, state, status, zone, tags or metadata
//	web-1               only with this name or IP address, if a member has it
//	role=web            with this whole value; quote one with spaces
//	place.rack=7        with the metadata {"place": {"rack": 7}}
//	role=               with any role
//	!role               without one
func Handler(list *memberlist.Memberlist, sections ...Section) http.Handler {
	if list == nil {
		panic("status: Handler needs a Memberlist: create it first")
	}
	members := &memberTable{list: list}
	return &handler{
		list: list, sections: newSections(sections), members: members, samples: startSampler(list, members),
		examiner: newExaminer(list),
	}
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	_, policy := page()
	header.Set("Content-Security-Policy", policy)
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "the status page is read-only", http.StatusMethodNotAllowed)
		return
	}
	route := h.route(r)
	if err := checkOpenRoutes(r, route); err != nil {
		http.Error(w, "not found: "+err.Error(), http.StatusNotFound)
		return
	}
	switch route {
	case "":
		h.servePage(w, r)
	case "json":
		h.serveJSON(w, r)
	case "explain":
		h.serveExplanation(w, r.FormValue("member"))
	case "metrics":
		header.Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		writeMetrics(w, Metrics(h.list))
	case "ready":
		h.serveReady(w)
	case "compare":
		h.serveComparison(w, r)
	default:
		http.Error(w, "not found: there are only /, /json, /explain?member=NAME, /compare, /metrics and /ready", http.StatusNotFound)
	}
}

// acceptsHTML reports whether the client is a browser.
func acceptsHTML(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

func (h *handler) servePage(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if acceptsHTML(r) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		document, _ := page()
		_, _ = io.WriteString(w, document)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	s := h.snapshot(r.Context())
	s.writeTable(w)
}

func (h *handler) serveJSON(w http.ResponseWriter, r *http.Request) {
	s := h.snapshot(r.Context())
	s.Sections, s.Page = h.sections.current(), pageOfMember(r)
	if node := cluster.NodeOf(h.list); node != nil {
		s.Shards, s.Store = shardsOf(node, s.KVs), storeOf(node)
	}
	writeJSON(w, s)
}

// serveComparison asks other members for their lists. It serves one request at a
// time, because each one opens connections to many members.
func (h *handler) serveComparison(w http.ResponseWriter, r *http.Request) {
	h.comparing.Lock()
	defer h.comparing.Unlock()
	writeJSON(w, compare(r.Context(), h.list))
}

// writeJSON sends a value as JSON.
func writeJSON(w http.ResponseWriter, value any) {
	text, err := json.Marshal(value)
	if err != nil {
		http.Error(w, fmt.Sprintf("encode the status: %v", err), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(text)
}

// pageOfMember returns the URL at which another member probably serves its page:
// the port and path are those at which this node has received the request. HOST
// stands for the IP address of the member.
func pageOfMember(r *http.Request) string {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok {
		return ""
	}
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	requested, _, _ := strings.Cut(r.RequestURI, "?") // with the prefix that http.StripPrefix has removed
	return fmt.Sprintf("%s://HOST:%d%s", scheme, local.Port, strings.TrimSuffix(requested, "json"))
}

func (h *handler) serveExplanation(w http.ResponseWriter, member string) {
	if member == "" {
		http.Error(w, "usage: explain?member=NAME, or the address of a node that could not join", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, text.Printable(h.list.Explain(member)))
	for i, e := range h.list.History(member) {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, e.Time.Format("2006-01-02 15:04:05.000"), "", text.Printable(e.String()))
	}
}
