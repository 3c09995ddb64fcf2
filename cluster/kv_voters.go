package cluster

// This file asks the voters of the KVs for their state, and answers that query.

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/memberlist/memberlist/internal/cluster/admin"
	"github.com/memberlist/memberlist/internal/util/task"
)

var reportQuery = Query[struct{}, admin.VoterReport]{Name: admin.Report}

// votersAtOnce is the number of voters that are asked or pinged at a time. It is more
// than the KVs of a program usually have together.
const votersAtOnce = 32

// AskVoters implements admin.KVs.
func (d *delegate) AskVoters(ctx context.Context) (all []admin.KVVoters) {
	ctx, cancel := context.WithTimeout(ctx, admin.AskTimeout)
	defer cancel()
	stores := d.node.openedKVs()
	names := votersOf(stores)
	answers := make([]voterAnswer, len(names))
	task.ForEach(names, votersAtOnce, func(i int, name string) {
		answers[i].VoterReport, answers[i].err = reportQuery.Call(ctx, d.node, name, struct{}{})
	})
	for _, s := range stores {
		k := admin.KVVoters{Name: s.name}
		for _, name := range s.opts.Voters {
			a := answers[slices.Index(names, name)]
			k.Voters = append(k.Voters, admin.Voter{Name: name, State: a.stateIn(s), Reaches: a.Reaches})
		}
		all = append(all, k)
	}
	return all
}

// votersOf returns the voters of some KVs, each once.
func votersOf(stores []*kvStore) (names []string) {
	for _, s := range stores {
		names = append(names, s.opts.Voters...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// voterAnswer is a result of reportQuery.
type voterAnswer struct {
	admin.VoterReport
	err error
}

// stateIn returns the state of the voter in a KV.
func (a voterAnswer) stateIn(s *kvStore) string {
	switch vote, isOpen := a.KVs[s.name]; {
	case errors.Is(a.err, ErrMemberGone):
		return "absent"
	case errors.Is(a.err, ErrNoHandler): // it runs an earlier release, or has only just joined
		return "unknown"
	case a.err != nil:
		return "no answer"
	case !isOpen:
		return admin.NotOpen
	case !slices.Equal(vote.Voters, s.opts.Voters):
		return "other voters"
	default:
		return vote.State
	}
}

// reportAsVoter is the handler of reportQuery.
func (n *Node) reportAsVoter(ctx context.Context, _ string, _ struct{}) (admin.VoterReport, error) {
	stores := n.openedKVs()
	report := admin.VoterReport{KVs: make(map[string]admin.Vote), Reaches: n.pingAll(ctx, votersOf(stores))}
	for _, s := range stores {
		state := "starting"
		if n.started.Err() != nil {
			state = cmp.Or(s.shards.runner.VoterLack(), admin.Ready)
		}
		report.KVs[s.name] = admin.Vote{Voters: s.opts.Voters, State: state}
	}
	return report, nil
}

// pingAll returns those of some other members that answer a ping.
func (n *Node) pingAll(ctx context.Context, names []string) (reached []string) {
	ctx, cancel := context.WithTimeout(ctx, admin.PingTimeout)
	defer cancel()
	var mu sync.Mutex
	task.ForEach(names, votersAtOnce, func(_ int, name string) {
		m, isMember := n.Member(name)
		if !isMember || name == n.conf.Name || n.Memberlist() == nil {
			return
		}
		if _, err := n.Memberlist().PingContext(ctx, name, net.UDPAddrFromAddrPort(m.Addr)); err == nil {
			mu.Lock()
			defer mu.Unlock()
			reached = append(reached, name)
		}
	})
	return reached
}
