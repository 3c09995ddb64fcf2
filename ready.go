package memberlist

import (
	"context"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/swim"
)

const (
	// firstNodeAfter is the time after which a node that has received nothing
	// from other nodes is assumed to be the first node of its cluster.
	firstNodeAfter = 10 * time.Second
	// firstNodeInDoubt replaces firstNodeAfter if there are signs of other
	// nodes. DNS servers store the answer that a name does not exist, often for
	// 30 s ("cache 30" in "Customizing DNS Service" of Kubernetes), and the next
	// attempt to join may take as long again.
	firstNodeInDoubt = time.Minute
	// readyRecheck is the maximum time between two checks in WaitReady.
	readyRecheck = 100 * time.Millisecond
)

// WaitReady waits until the node is ready, and then returns nil. The node stays
// ready until Leave. It becomes ready in one of two ways:
//
//   - A member has pinged it, which shows that members reach it. The result of
//     Members does not show this: it contains other nodes even if this one
//     cannot be reached.
//   - It is the first node of its cluster: it is alone, and has received nothing
//     for 10 seconds. This takes a minute if a host name in the latest join
//     could not be resolved, or if it has lost all other members.
//
// A node is not ready while its seeds refuse it, for example because of another
// key or label: while more addresses refuse its joins than it has other members.
// A refusal counts until the address is joined, or for a minute if later joins
// do not repeat it.
//
// Errors: ErrShutdown, and the error of ctx, which is wrapped together with
// ErrRefused and its cause if the seeds refuse the node. If ctx is already done,
// WaitReady does not wait: it returns nil if the node is ready, and an error
// otherwise.
func (m *Memberlist) WaitReady(ctx context.Context) error {
	recheck := time.NewTicker(readyRecheck)
	defer recheck.Stop()
	for !m.isShutdown() {
		_, pinged := m.reach.Reached()
		ready, refusal := m.checkReady()
		switch {
		case ready:
			return nil
		case ctx.Err() != nil && refusal != nil:
			return fmt.Errorf("%w (%w)", refusal, ctx.Err())
		case ctx.Err() != nil:
			return ctx.Err()
		}
		select {
		case <-pinged:
		case <-recheck.C:
		case <-m.calls.Closed():
		case <-ctx.Done():
		}
	}
	return ErrShutdown
}

// isReady reports whether WaitReady would return nil at once.
func (m *Memberlist) isReady() bool {
	ready, _ := m.checkReady()
	return ready && !m.isShutdown()
}

// checkReady reports whether the node is ready. If its seeds refuse it, refusal
// is the latest of their errors.
func (m *Memberlist) checkReady() (ready bool, refusal error) {
	r, left := readiness{joins: m.joiner.Evidence()}, false
	r.pinged, _ = m.reach.Reached()
	m.engine.View(func(c *swim.Machine) {
		left, r.others, r.departed = c.HasLeft(), c.NumAlive()-1, c.Len() > 1 || c.NumFailed() > 0
		r.silence, r.age = time.Since(c.LastReceived()), time.Since(c.Self().Since)
	})
	switch {
	case left:
		return false, nil
	case m.ready.Load():
		return true, nil
	case r.joins.Refusals > r.others:
		return false, r.joins.Refusal
	case r.joins.Awaited || !r.pinged && !r.isFirst():
		return false, nil
	}
	m.ready.Store(true)
	return true, nil
}

// readiness has the facts that decide whether a node is ready.
type readiness struct {
	joins    join.Evidence
	pinged   bool          // by a member
	others   int           // number of other living members
	departed bool          // it knows members that have failed or left; valid only if others is 0
	silence  time.Duration // since it has received anything
	age      time.Duration // since it has started, or joined again after Leave
}

// isFirst reports whether the node is taken to be the first one of its cluster.
func (r *readiness) isFirst() bool {
	switch {
	case r.others > 0:
		return false
	case r.departed: // the attempts to join them again may show that they live
		return r.silence >= firstNodeInDoubt
	}
	return r.age >= firstNodeInDoubt || r.silence >= firstNodeAfter && !r.joins.Unresolved
}
