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
	case verdict.IsStuck, n.conf.StrictBootstrap && !verdict.Ready():
		return verdict.Reason
	}
	return nil
}

// reportWaits updates the problems of all waits.
func (n *Node) reportWaits() {
	n.reportReadiness()
}

// reportReadiness updates the problem for the reasons of checkServes. The Memberlist
// reports its own reasons.
func (n *Node) reportReadiness() {
	if list := n.Memberlist(); list != nil && list.CheckReady() == nil {
		if err := n.checkServes(); err != nil {
			n.problems.Set(diagnose.NotReady, "", diagnose.NotReadyText(err))
			return
		}
	}
	n.problems.Clear(diagnose.NotReady, "")
}

// interrupted returns the error of a call whose ctx is done while it waits for Start.
func (n *Node) interrupted(ctx context.Context) error { return withWait(ctx.Err(), n.startWait()) }

// withWait adds the reason of a wait to the error of a call that has failed meanwhile.
// It returns err itself if either is nil.
func withWait(err, reason error) error {
	if err == nil || reason == nil {
		return err
	}
	return fmt.Errorf("cluster: %w (%w)", reason, err)
}
