package cluster

// This file says why a node or its shards wait. Each reason is a function of present
// facts. The problems and the errors of the calls that fail meanwhile all have it from
// here. Problems, Explain and MemberTable of the Memberlist call these functions, so
// they must not call those.

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/memberlist/memberlist/internal/cluster/runner"
	"github.com/memberlist/memberlist/internal/core/diagnose"
)

// startWait returns what keeps Start from returning. It is nil in an ordinary join,
// and before and after Start.
func (n *Node) startWait() error {
	if n.Memberlist() == nil || n.started.Err() != nil {
		return nil
	}
	switch verdict, _ := n.joiner().Verdict(); {
	case n.numMembers.Load() > 1 && !n.foundMember() && !verdict.Reached:
		return n.unreachedReason()
	case verdict.IsStuck, verdict.IsUnheard(), verdict.IsYoung(), n.conf.StrictBootstrap && !verdict.Ready():
		return verdict.Reason
	}
	return n.replicasWait()
}

// notStarted says that Start has not returned, and why. It is nil afterwards.
func (n *Node) notStarted() error {
	switch {
	case n.started.Err() != nil:
		return nil
	case n.Memberlist() == nil:
		return errors.New("this node has not started: call Start")
	}
	if reason := n.startWait(); reason != nil {
		return fmt.Errorf("this node's Start still waits: %w", reason)
	}
	return errors.New("this node's Start still waits for other members or their data")
}

// failedReplicas returns the failed members with maps for which Start waits.
func (n *Node) failedReplicas() []string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.store.FailedReplicas()
}

// replicasWait returns the members with maps for which Start waits in vain, or nil.
func (n *Node) replicasWait() error {
	if failed := n.failedReplicas(); len(failed) > 0 {
		return fmt.Errorf("this node lacks maps, and does not start without them while their replicas are %s", n.adviseOnUnreachable(failed))
	}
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
	for _, s := range n.serving.opened() {
		subject := "\x00wait " + s.runner.Options().Name // package runner uses the name alone
		if problem := n.shardsProblem(s); problem != "" {
			n.problems.Set(diagnose.ShardStuck, subject, problem)
		} else {
			n.problems.Clear(diagnose.ShardStuck, subject)
		}
	}
}

// shardsWait returns why shards wait for newer state, or nil if they do not. isHeld says
// that some would start on this node otherwise.
func (n *Node) shardsWait(s *Shards) (isHeld bool, reason error) {
	name := s.runner.Options().Name
	of := runner.Subject(name)
	waits := fmt.Sprintf("the %v %s", of, of.Say("wait", "waits"))
	switch h, isHeld := n.serving.successions.holdupOf(name); {
	case len(h.Absent) > 0:
		return isHeld, fmt.Errorf("%s for members that ran longer and may have newer state: %s. "+
			"Start these members, or check the network to them. To give their state up instead, %s",
			waits, someNames(h.Absent), adviseRemoval(&n.conf, n.Self().Addr.String(), h.Absent))
	case len(h.Sources) > 0:
		return isHeld, fmt.Errorf("%s until the newer maps of %s have arrived "+
			"(if that does not end, check the network and Options.MaxBytes)", waits, someNames(h.Sources))
	case len(h.Seeds) > 0:
		return isHeld, fmt.Errorf("%s for a majority of the seeds, because this member's data directory is new, "+
			"and a stopped seed may have their state. No member runs at %s. Start these seeds, or remove them from Options.Seeds. "+
			"To give their state up instead, set Config.MayStartEmpty without StrictBootstrap", waits, someNames(h.Seeds))
	}
	return false, nil
}

// shardsProblem returns the text of the problem for shardsWait, or "". It does not add a
// period, because it may end with a command.
func (n *Node) shardsProblem(s *Shards) string {
	isHeld, reason := n.shardsWait(s)
	if !isHeld {
		return ""
	}
	return "T" + strings.TrimPrefix(reason.Error(), "t")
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
