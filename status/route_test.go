package status_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/memberlist/memberlist"
)

// Operators open /ready and /metrics to callers who must not see the rest. A
// proxy often opens all paths with that prefix.
func TestOpenPathsServeNothingElse(t *testing.T) {
	withNodes(t, func(t *testing.T, _ []*memberlist.Memberlist, h http.Handler) {
		mux := http.NewServeMux()
		mux.Handle("/members/", h)
		mux.Handle("/stripped/", http.StripPrefix("/stripped", h))
		mux.Handle("/exact/ready", h)
		mux.Handle("/exact/metrics", h)
		for mount, router := range map[string]http.Handler{"/": h, "/prefix/": h, "/members/": mux, "/stripped/": mux, "/exact/": mux} {
			for open, other := range map[string]string{"ready": "metrics", "metrics": "ready"} {
				want := map[string]string{"ready": "not ready: ", "metrics": "# HELP"}[open]
				for _, rest := range []string{"", "?get=" + open, "?token=1"} {
					if text := get(router, mount+open+rest, "text/html").Body.String(); !strings.HasPrefix(text, want) {
						t.Errorf("%s%s%s: %.30q, want %q", mount, open, rest, text, want)
					}
				}
				for _, rest := range []string{
					"?get=json", "?get=explain&member=b", "?get=compare", "?get=" + other, "/?get=json",
					"/json", "/" + other, "/x/", "/x?get=json", "/%2e%2e/json", "x/json", "x?get=json", ";x/",
				} {
					for _, path := range []string{mount + open + rest, mount + strings.ToUpper(open) + rest} {
						if w := get(router, path, "text/html"); w.Code != http.StatusNotFound {
							t.Errorf("%s: %d %.30q, want 404", path, w.Code, w.Body)
						}
					}
				}
			}
		}
		// A proxy has added its parameter to those of the caller.
		if w := get(h, "/?get=json&get=ready", ""); w.Code != http.StatusNotFound {
			t.Errorf("two routes in the query: %d %.30q, want 404", w.Code, w.Body)
		}
	})
}

// A program may mount the whole page below a path that looks like a probe's.
func TestPageBelowOpenName(t *testing.T) {
	withNodes(t, func(t *testing.T, _ []*memberlist.Memberlist, h http.Handler) {
		mux := http.NewServeMux()
		mux.Handle("/metrics/", h)
		mux.Handle("/ready/members/", h)
		mux.Handle("/metrics-app/", http.StripPrefix("/metrics-app", h))
		for _, mount := range []string{"/metrics/", "/ready/members/", "/metrics-app/"} {
			for rest, want := range map[string]string{"": "<!doctype", "json": "{", "?get=json": "{", "?get=metrics": "# HELP", "ready": "not ready"} {
				if text := get(mux, mount+rest, "text/html").Body.String(); !strings.HasPrefix(text, want) {
					t.Errorf("%s%s: %.30q, want %q", mount, rest, text, want)
				}
			}
		}
	})
}
