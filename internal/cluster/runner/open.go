package runner

// This file opens shards, and announces them to the other members.

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// Group is all Shards of a node. Its exported methods are safe for concurrent
// use, except that calls of Open must not overlap.
type Group struct {
	host   *Host
	shards atomic.Pointer[[]*Shards] // all that are open; the slice is replaced, never modified
}

// NewGroup returns a Group without shards, and registers its queries.
func NewGroup(h Host) *Group {
	g := &Group{host: &h}
	h.Queries.Handle(drainQuery, maxOwnHandlers, jsonHandler(g.answerDrain))
	h.Queries.Handle(fetchQuery, maxShardHandlers, jsonHandler(g.answerFetch))
	h.Queries.Handle(surveyQuery, maxOwnHandlers, jsonHandler(g.answerSurvey))
	h.Queries.Handle(shardQueryName, maxShardHandlers, g.serveShardRequest)
	h.Queries.Handle(nestedQueryName, maxShardHandlers, g.serveNestedRequest)
	return g
}

// Open opens shards with valid options and a new name, and announces them. grace
// is the time that requests get in a planned move. now is the clock of the
// shards, which need not be safe for concurrent use.
func (g *Group) Open(opts shards.Options, grace time.Duration, now func() shards.Time) *Shards {
	s := newShards(g.host, opts, now)
	s.jobs.grace = grace
	all := append(slices.Clone(g.opened()), s)
	g.shards.Store(&all)
	s.announce(false)
	return s
}

// opened returns all Shards of the node. The slice must not be modified.
func (g *Group) opened() []*Shards {
	if all := g.shards.Load(); all != nil {
		return *all
	}
	return nil
}

// find returns the Shards with this name, or nil.
func (g *Group) find(name string) *Shards {
	for _, s := range g.opened() {
		if s.opts.Name == name {
			return s
		}
	}
	return nil
}

// Offer is what a member announces about Shards that it has opened.
type Offer struct {
	Count       int  `json:"n"`
	Runs        bool `json:"r,omitempty"` // Shards.Run is in progress
	Observes    bool `json:"o,omitempty"` // this process has never called Shards.Run
	FewestMoves bool `json:"m,omitempty"` // it has the option WithFewestMoves

	// These are set only with WithQuorum, and lag by up to a probe interval.
	Idle  bool `json:"i,omitempty"` // no shard runs on the member
	Young bool `json:"y,omitempty"` // it is a voter that does not count for moves yet
}

// announce tells the other members that this one has opened the shards, and
// whether it runs them.
func (s *Shards) announce(runs bool) {
	s.changeOffer(func(o *Offer) {
		o.Runs = runs
		o.Observes = o.Observes && !runs
	})
}

// changeOffer changes what this member announces about the shards.
func (s *Shards) changeOffer(change func(*Offer)) {
	s.host.Members.Announce(s.opts.Name, func(o *Offer) {
		if o.Count == 0 {
			*o = Offer{
				Count: s.opts.Count, FewestMoves: s.opts.Method == shards.Rendezvous, Observes: true,
				Idle: len(s.opts.Voters) > 0, Young: slices.Contains(s.opts.Voters, s.opts.Self),
			}
		}
		change(o)
	})
}
