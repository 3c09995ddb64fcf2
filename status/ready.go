package status

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/util/text"
)

// serveReady answers a readiness probe. Probes read the status code, and people
// the reason.
func (h *handler) serveReady(w http.ResponseWriter) {
	check, remark := h.list.CheckReady, ""
	if node := cluster.NodeOf(h.list); node != nil {
		check = node.CheckReady
		if self := node.Self(); self.Status == cluster.Unhealthy { // it is ready if no member is healthy
			remark = fmt.Sprintf(": %v: %s", self.Status, self.CheckError)
		}
	}
	if err := check(); err != nil {
		http.Error(w, "not ready: "+text.Printable(err.Error()), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, "ready"+text.Printable(remark))
}

// stopped reports whether the node has shut down.
func stopped(list *memberlist.Memberlist) bool {
	return errors.Is(list.CheckReady(), memberlist.ErrShutdown)
}
