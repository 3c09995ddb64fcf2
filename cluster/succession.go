package cluster

// This file keeps shards from starting on stale maps after a restart. Package
// succession has the rule, and this file its state for each set of shards. A member
// that has started catches up in succession_follow.go, and one that closes notes
// who goes on in succession_close.go. waiting.go describes a wait.

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/memberlist/memberlist/internal/cluster/succession"
	"github.com/memberlist/memberlist/internal/util/task"
)

// maxAwaited is the number of names in a generation. They are only for texts.
const maxAwaited = 3

// generation is the part of a standing that a member announces. It tells the others
// whom to ask. A live member does not keep it up to date.
type generation struct {
	Has     uint64   `json:"h,omitempty"`
	Needs   uint64   `json:"n,omitempty"`
	Awaited []string `json:"a,omitempty"`
}

// successions has a node's state for each set of shards that it has opened or finds
// in its data directory.
type successions struct {
	node *Node

	following     context.Context // done when Close begins
	stopFollowing context.CancelFunc
	closed        chan struct{} // closed when Close has noted who goes on

	mu       sync.Mutex // guards the fields below and the sets; no other lock is taken while it is held
	self     succession.Keeper
	sets     map[string]*shardSet
	isFrozen bool          // Close has begun, and only it changes the standings
	changed  chan struct{} // closed and replaced after each change
}

// shardSet is the state of the succession of one set of shards.
type shardSet struct {
	succession.State
	name       string
	isOpen     bool // otherwise it is not announced, and so makes no other member wait
	isFollowed bool
	announced  generation

	consulted map[string]visit // the latest finished consultation of each member
	source    string           // the member whose maps would end the wait, while they are fetched
	holds     int              // calls of AwaitNewest that wait
	final     map[uint64]bool  // closing processes whose last writes this member has
}

// visit has what a consultation depends on. If that changes, it is repeated.
type visit struct {
	process, theirHas, theirNeeds, needs uint64
	runs                                 bool
}

func (s *successions) init(n *Node) {
	s.node, s.self.Name = n, n.conf.Name
	s.sets, s.changed, s.closed = make(map[string]*shardSet), make(chan struct{}), make(chan struct{})
	_ = standingQuery.Handle(n, s.answer) // the names are valid, and not in use yet
	_ = giveUpQuery.Handle(n, func(_ context.Context, _ string, member []byte) (bool, error) {
		return s.removeHere(string(member)), nil
	})
	s.following, s.stopFollowing = context.WithCancel(n.closing)
}

// setLocked returns the set with a name, and adds it if it is new.
func (s *successions) setLocked(name string) *shardSet {
	if s.sets[name] == nil {
		s.sets[name] = &shardSet{
			Self: s.self, name: name, consulted: make(map[string]visit), final: make(map[uint64]bool),
		}
	}
	return s.sets[name]
}

// restore is called before the node joins.
func (s *successions) restore(r *dirRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.self.Dir = r.ID
	for name, standing := range r.Shards {
		set := s.setLocked(name)
		standing.Runs = standing.Runs || set.Runs
		set.Standing = standing
	}
	for _, set := range s.sets {
		set.Self = s.self
	}
}

// describe is called with each new profile. It takes the open sets from the offers, and
// adds their generations.
func (s *successions) describe(p *profile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, offer := range p.Shards {
		set := s.setLocked(name)
		set.isOpen, set.Runs = true, set.Runs || offer.Runs
	}
	if len(s.sets) == 0 {
		return
	}
	p.Dir, p.Process, p.Generations = s.self.Dir, s.node.store.Process, make(map[string]generation)
	for name, set := range s.sets {
		if g := &set.announced; !set.IsLive && !s.isFrozen || g.Has < g.Needs && !set.Waits() {
			awaited := keeperNames(set.Missing())
			*g = generation{set.Has, set.Needs, awaited[:min(len(awaited), maxAwaited)]}
		}
		if set.isOpen && set.announced.Needs > 0 {
			p.Generations[name] = set.announced
		}
	}
}

func keeperNames(keepers []succession.Keeper) (names []string) {
	for _, k := range keepers {
		names = append(names, k.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// locked calls f with s.mu held.
func (s *successions) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// update calls change with s.mu held, unless Close has begun, and publishes the result.
func (s *successions) update(change func()) {
	s.locked(func() {
		if !s.isFrozen {
			change()
		}
	})
	s.publish()
}

// publish stores and announces the standings, and wakes those who wait for them.
func (s *successions) publish() {
	s.node.updateRecord(func(r *dirRecord) {
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Shards = make(map[string]succession.Standing)
		for name, set := range s.sets {
			r.Shards[name] = set.Standing
		}
	})
	s.node.serving.announce(func(*profile) {})
	s.locked(func() {
		close(s.changed)
		s.changed = make(chan struct{})
	})
}

// all returns the sets, in no order.
func (s *successions) all() []*shardSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.sets))
}

// remove gives up a member's state, and reports whether shards are known to have waited
// for it. A node that has not waited tells the members that do, in the background.
func (s *successions) remove(member string) (wasAwaited bool) {
	if s.removeHere(member) {
		return true
	}
	var waiting []string
	for _, m := range s.node.view().members {
		for _, g := range m.profile.Generations {
			if g.Has < g.Needs {
				waiting, wasAwaited = append(waiting, m.Name), wasAwaited || slices.Contains(g.Awaited, member)
			}
		}
	}
	s.node.tasks.Go(func() {
		task.ForEach(slices.Compact(waiting), maxCalls, func(_ int, name string) {
			_, _ = giveUpQuery.Call(s.node.closing, s.node, name, []byte(member)) // one member suffices, and tells the others
		})
	})
	return wasAwaited
}

// giveUpQuery calls removeHere with a member's name.
var giveUpQuery = Query[[]byte, bool]{Name: "\x00give up"}

func (s *successions) removeHere(member string) (wasAwaited bool) {
	s.update(func() {
		for _, set := range s.sets {
			wasAwaited = set.Remove(member) || wasAwaited
		}
	})
	return wasAwaited
}

// NoteStart implements runner.Succession.
func (n shardsHost) NoteStart(name string) {
	s := &n.serving.successions
	s.mu.Lock()
	defer s.mu.Unlock()
	if set := s.sets[name]; !set.IsLive && !s.isFrozen {
		set.NoteStart()
		go s.publish()
	}
}

// AwaitsNewest implements runner.Succession.
func (n shardsHost) AwaitsNewest(name string) bool {
	s, v := &n.serving.successions, n.serving.roster.view()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.setLocked(name).waitsIn(v)
}

func (set *shardSet) waitsIn(v *view) bool { return set.Waits() || len(set.unconsulted(v)) > 0 }

// unconsulted returns the members that may have or know of a newer generation.
func (set *shardSet) unconsulted(v *view) (members []*listed) {
	if set.IsLive {
		return nil
	}
	missing := set.Missing()
	for i := range v.members {
		m := &v.members[i]
		mayKnow := m.profile.Generations[set.name].Needs > set.Has || slices.ContainsFunc(missing, m.keeper().Matches)
		if mayKnow && m.Name != set.Self.Name && set.consulted[m.Name] != set.visitOf(m) {
			members = append(members, m)
		}
	}
	return members
}

func (set *shardSet) visitOf(m *listed) visit {
	g := m.profile.Generations[set.name]
	return visit{m.profile.Process + 1, g.Has, g.Needs, set.Needs, set.Runs} // never the zero value
}

func (m *listed) keeper() succession.Keeper {
	return succession.Keeper{Name: m.Name, Dir: m.profile.Dir}
}

// AwaitNewest implements runner.Succession.
func (n shardsHost) AwaitNewest(ctx context.Context, name string) bool {
	s := &n.serving.successions
	for ctx.Err() == nil {
		v := s.node.serving.roster.view()
		if s.node.givesUpState() {
			s.removeAbsent(name, v)
		}
		s.mu.Lock()
		set, changed := s.sets[name], s.changed
		if !set.waitsIn(v) {
			s.mu.Unlock()
			return true
		}
		set.holds++
		s.mu.Unlock()
		select {
		case <-changed:
		case <-v.outdated:
		case <-ctx.Done():
		}
		s.locked(func() { set.holds-- })
	}
	return false
}

// givesUpState reports whether the program prefers old state to a wait.
func (n *Node) givesUpState() bool { return n.conf.MayStartEmpty && !n.conf.StrictBootstrap }

// removeAbsent gives up the state of the awaited members that are not in a view.
func (s *successions) removeAbsent(name string, v *view) {
	var absent []string
	s.locked(func() { absent = s.sets[name].absent(v) })
	if len(absent) > 0 {
		s.update(func() {
			for _, member := range absent {
				s.sets[name].Remove(member)
			}
		})
	}
}

// absent returns the names of the awaited members that are not in a view.
func (set *shardSet) absent(v *view) []string {
	return keeperNames(slices.DeleteFunc(set.Missing(), func(k succession.Keeper) bool {
		return slices.ContainsFunc(v.members, func(m listed) bool { return m.keeper().Matches(k) })
	}))
}

// A holdup says what a set of shards waits for on this node.
type holdup struct {
	isHeld  bool     // shards would start now
	absent  []string // members that must return or be removed
	sources []string // members whose answer or maps have not arrived
}

// holdupOf describes the wait of a set. A node that does not wait repeats what a
// member announces that runs the shards.
func (s *successions) holdupOf(name string) (h holdup) {
	v := s.node.view()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch set := s.sets[name]; {
	case !set.Runs || !set.waitsIn(v):
		h.absent = announcedAbsent(name, v)
	case v.find(set.source) != nil:
		h = holdup{isHeld: set.holds > 0, sources: []string{set.source}}
	default:
		h = holdup{isHeld: set.holds > 0, absent: set.absent(v)}
		for _, m := range set.unconsulted(v) {
			h.sources = append(h.sources, m.Name)
		}
	}
	return h
}

// announcedAbsent returns some members for which those in a view wait, unless one of
// these has the newest generation.
func announcedAbsent(name string, v *view) []string {
	var newest generation
	var has uint64
	for _, m := range v.members {
		g := m.profile.Generations[name]
		if has = max(has, g.Has); m.profile.Shards[name].Runs && g.Needs > newest.Needs {
			newest = g
		}
	}
	if has >= newest.Needs {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(newest.Awaited), func(member string) bool { return v.find(member) != nil })
}
