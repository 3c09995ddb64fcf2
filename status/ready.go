package status

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/text"
)

// serveReady answers a readiness probe. Probes read the status code, and people
// the reason.
func (h *handler) serveReady(w http.ResponseWriter) {
	ready, reason := readiness(h.list)
	if reason != "" {
		reason = ": " + text.Printable(reason)
	}
	if !ready {
		http.Error(w, "not ready"+reason, http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, "ready"+reason)
}

// readiness reports whether a node should get requests. reason may be empty.
func readiness(list *memberlist.Memberlist) (ready bool, reason string) {
	err := checkReady(list)
	var refusal *join.RefusedError
	switch {
	case errors.As(err, &refusal): // err also wraps context.Canceled
		return false, refusal.Error()
	case err != nil && !errors.Is(err, context.Canceled):
		return false, err.Error()
	}
	node := cluster.NodeOf(list)
	if node == nil {
		return err == nil, ""
	}
	self := node.Self()
	if self.Status != cluster.Serving {
		reason = self.Status.String()
	}
	if self.CheckError != "" {
		reason += ": " + self.CheckError
	}
	// A seed that has restarted lists the others a moment before it has their
	// statuses. Until then, it does not know that none of them is healthy.
	unsure := self.Status == cluster.Unhealthy && len(node.Members(cluster.Filter{})) == 1 && awaitsStatuses(list)
	return err == nil && self.Serves && !unsure, reason
}

// statusWithin is the time after which a member that has told no status is
// assumed not to use package cluster.
const statusWithin = 10 * time.Second

// awaitsStatuses reports whether there are other members, and all are so new that
// their statuses may still arrive.
func awaitsStatuses(list *memberlist.Memberlist) bool {
	self := list.LocalNode().Name
	return list.NumMembers() > 1 && !slices.ContainsFunc(list.MemberTable(), func(m memberlist.MemberStatus) bool {
		return m.Node.Name != self && m.Node.State <= memberlist.StateSuspect && time.Since(m.Since) >= statusWithin
	})
}

// checkReady returns what WaitReady returns without waiting.
func checkReady(list *memberlist.Memberlist) error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return list.WaitReady(ctx)
}

// stopped reports whether the node has shut down.
func stopped(list *memberlist.Memberlist) bool {
	return errors.Is(checkReady(list), memberlist.ErrShutdown)
}
