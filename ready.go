package memberlist

import (
	"context"
	"time"

	"github.com/memberlist/memberlist/internal/swim"
)

// firstNodeAfter is the time after which a node that has received nothing from
// other nodes is assumed to be the first node of its cluster.
const firstNodeAfter = 10 * time.Second

// firstNodeUnresolved replaces firstNodeAfter while host names cannot be looked
// up. DNS servers store the answer that a name does not exist, often for 30 s
// ("cache 30" in "Customizing DNS Service" of Kubernetes), and package discover
// may need as long for its next attempt.
const firstNodeUnresolved = time.Minute

// WaitReady waits until the node is ready, and then returns nil. The node is
// ready when another node has pinged it at its advertised address. If it has
// received nothing from other nodes for 10 seconds, it is assumed to be the
// first node of its cluster, and is also ready. This takes a minute if a host name
// in the latest Join could not be resolved, because the other nodes may be found
// later. The node stays ready until Leave.
//
// The result of Members does not show whether the node is ready: it contains
// other nodes even if this one advertises a wrong address and cannot be
// reached.
//
// Errors: ErrShutdown and the error of ctx. If ctx is already done, WaitReady
// does not wait: it returns nil if the node is ready, and an error otherwise.
func (m *Memberlist) WaitReady(ctx context.Context) error {
	for {
		if m.isShutdown() {
			return ErrShutdown
		}
		becameReady := m.reach.BecomesReady()
		wait := m.untilReady()
		if wait <= 0 {
			return nil
		}
		timer := time.NewTimer(wait)
		select {
		case <-becameReady:
		case <-timer.C:
		case <-m.calls.Closed():
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
		timer.Stop()
	}
}

// untilReady returns 0 if the node is ready, else the time after which to check
// again.
func (m *Memberlist) untilReady() time.Duration {
	var left bool
	var last time.Time
	var alone bool
	m.engine.View(func(c *swim.Machine) { left, last, alone = c.HasLeft(), c.LastReceived(), c.NumAlive() <= 1 })
	silence := time.Since(last)
	switch {
	case left: // not ready unless it joins again
		return firstNodeAfter
	case m.reach.IsReady():
		return 0
	case alone && m.unresolved.Load() && silence < firstNodeUnresolved:
		return time.Second // the names may be resolved in the meantime
	case silence >= firstNodeAfter && alone:
		m.reach.SetReady()
		return 0
	case silence >= firstNodeAfter: // it has joined, but receives nothing
		return firstNodeAfter
	}
	return firstNodeAfter - silence
}
