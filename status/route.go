package status

// This file decides which route a request gets.

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
)

// route returns the requested path below the path at which the handler is
// mounted, such as "json", or "" for the page. The page itself sends all
// requests to its own address, with the route as the parameter "get". So it
// does not depend on what a proxy or http.StripPrefix does with the path.
func (h *handler) route(r *http.Request) string {
	if get := r.URL.Query().Get("get"); get != "" {
		return get
	}
	below, known := belowPattern(r.Pattern, strings.Trim(r.URL.Path, "/"))
	last := path.Base(r.URL.Path)
	switch isFolder := strings.HasSuffix(r.URL.Path, "/"); {
	case slices.Contains(routes, last) && (below != "" || !isFolder): // also if the handler is mounted at exactly "/ready"
		return last
	case acceptsHTML(r) && (isFolder || !known), isFolder && !known && !h.isRoot(r):
		return "" // another router or a proxy may have removed or added parts of the path
	}
	return below
}

// isRoot reports whether the server passes all requests directly to h, without a
// router that may have changed the path.
func (h *handler) isRoot(r *http.Request) bool {
	server, _ := r.Context().Value(http.ServerContextKey).(*http.Server)
	return server != nil && server.Handler == http.Handler(h)
}

// routes are the paths below that of the page.
var routes = []string{"json", "explain", "compare", "metrics", "ready"}

// belowPattern returns the part of a path below the pattern of an
// http.ServeMux, such as "GET /nodes/{name}/". known is false if the path does
// not match the pattern, or if the pattern matches all paths. The result is
// then the whole path.
func belowPattern(pattern, requested string) (below string, known bool) {
	_, mount, _ := strings.Cut(pattern, "/") // without the method and the host
	if strings.HasSuffix(mount, "...}") {    // such as "nodes/{path...}", which matches the same paths as "nodes/"
		mount = mount[:strings.LastIndexByte(mount, '/')+1]
	}
	if mount = strings.Trim(mount, "/"); mount == "" {
		return requested, false
	}
	below = requested
	for segment := range strings.SplitSeq(mount, "/") {
		var got string
		got, below, _ = strings.Cut(below, "/")
		if got != segment && !strings.HasPrefix(segment, "{") {
			return requested, false
		}
	}
	return below, true
}

// openRoutes are the routes that operators open to probes and scrapers.
var openRoutes = []string{"ready", "metrics"}

// checkOpenRoutes returns an error if a request names an open route, and would
// get another route. A prefix is enough, because proxies match prefixes: nginx's
// "location /ready" also passes on /ready/json and /readyx/json.
func checkOpenRoutes(r *http.Request, route string) error {
	below, _ := belowPattern(r.Pattern, strings.Trim(r.URL.Path, "/"))
	names := append(strings.Split(strings.ToLower(below), "/"), r.URL.Query()["get"]...)
	for _, open := range openRoutes {
		isNamed := slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, open) })
		isLast := strings.HasSuffix(r.URL.Path, "/"+open) // the pattern may include it
		if (isNamed || isLast) && route != open {
			return fmt.Errorf("an address with /%s serves only that route; to mount the whole page there, use http.StripPrefix", open)
		}
	}
	return nil
}
