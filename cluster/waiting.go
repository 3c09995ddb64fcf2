package cluster

// This file says why a node or its shards wait. Each reason is a function of present
// facts. The problems and the errors of the calls that fail meanwhile all have it from
// here. Problems, Explain and MemberTable of the Memberlist call these functions, so
// they must not call those.

import (
	"context"
	"fmt"

	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// startWait returns what keeps Start from returning. It is nil in an ordinary start,
// and before and after it.
func (n *Node) startWait() error {
	if n.Memberlist() == nil || n.started.Err() != nil {
		return nil
	}
	switch verdict, _ := n.joiner().Verdict(); {
	case n.numMembers.Load() > 1 && !n.foundMember() && !verdict.Reached:
		return n.unreachedReason()
	case verdict.IsStuck, verdict.IsUnheard(), n.conf.StrictBootstrap && !verdict.Ready():
		return verdict.Reason
	}
	return n.replicasWait()
}

// replicasWait returns the living members with maps for which Start waits in vain, or nil.
func (n *Node) replicasWait() error {
	n.mu.Lock()
	names := n.store.SilentReplicas()
	n.mu.Unlock()
	if len(names) == 0 {
		return nil
	}
	const maxNamed = 10
	return fmt.Errorf("this node lacks maps, and does not start without them while the members %.64q do not answer: "+
		"check the firewalls, stop those members, or set Config.MayStartEmpty if the maps refill themselves", names[:min(len(names), maxNamed)])
}

// reportWaits updates the problems of all waits.
func (n *Node) reportWaits() {
	n.reportReadiness()
}

// reportReadiness updates the problem of a node whose Memberlist is ready. Otherwise the
// Memberlist has that problem itself.
func (n *Node) reportReadiness() {
	if list := n.Memberlist(); list == nil || list.CheckReady() != nil {
		n.problems.Clear(diagnose.NotReady, "")
	} else if err := n.replicasWait(); err != nil {
		n.problems.Warn(diagnose.NotReady, "", diagnose.NotReadyText(err))
	} else if err := n.checkServes(); err != nil {
		n.problems.Set(diagnose.NotReady, "", diagnose.NotReadyText(err))
	} else {
		n.problems.Clear(diagnose.NotReady, "")
	}
}

// interrupted returns the error of a call that waits for Start, or nil unless ctx is done.
func (n *Node) interrupted(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return withWait(ctx.Err(), n.startWait())
}

// withWait adds the reason of a wait to the error of a call that has failed meanwhile.
// It returns err itself if either is nil.
func withWait(err, reason error) error {
	if err == nil || reason == nil {
		return err
	}
	return fmt.Errorf("cluster: %w (%w)", reason, err)
}
