package cluster

// This file drives a succession.Machine for each set of shards, so that none starts on
// stale maps after a restart. succession_calls.go carries the machines' messages, and
// waiting.go describes a wait.

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/cluster/succession"
)

// successions has a machine for each set of shards that a node has opened or finds in
// its data directory. The machines read the store, so Node.mu guards them.
type successions struct {
	node      *Node
	isClosing atomic.Bool
	closed    chan struct{} // closed when Close has noted who goes on

	dir      uint64               // the ID of the data directory, or 0
	isNewDir bool                 // no Start of an earlier process has succeeded with it
	sets     map[string]*shardSet // by name
}

// shardSet is a machine and the state of its driver.
type shardSet struct {
	name    string
	machine *succession.Machine
	view    *view         // the latest one that the machine has got
	holds   int           // calls of AwaitNewest that wait
	stepped chan struct{} // closed and replaced after each step
	wake    chan struct{} // holds a token after an input
	driver  sync.WaitGroup
	// isDriven is set by the first input. A node that never starts has none, and
	// so leaves no goroutine behind.
	isDriven bool
}

func (s *successions) init(n *Node) {
	s.node, s.sets, s.closed = n, make(map[string]*shardSet), make(chan struct{})
	_ = standingQuery.Handle(n, s.answer) // the names are valid, and not in use yet
	_ = giveUpQuery.Handle(n, func(_ context.Context, _ string, member []byte) (bool, error) {
		return s.removeHere(string(member)), nil
	})
}

// setLocked returns the set with a name, and adds it if it is new.
func (s *successions) setLocked(name string) *shardSet {
	if n := s.node; s.sets[name] == nil {
		m := succession.New(succession.Options{
			Name: name, Self: n.conf.Name, Process: n.store.Process, ProbeInterval: n.probeInterval(),
			LeaveTimeout: n.opts.LeaveTimeout, Maps: storedMaps{n.store}, Rand: n.rand,
		})
		m.Restore(s.dir, succession.Standing{}, s.isNewDir && !n.givesUpState())
		s.sets[name] = &shardSet{name: name, machine: m, stepped: make(chan struct{}), wake: make(chan struct{}, 1)}
	}
	return s.sets[name]
}

// storedMaps implements succession.Maps.
type storedMaps struct{ *replica.Member }

func (s storedMaps) MayStore(member string, orAny bool) bool {
	a, _ := s.Announcement(member)
	return a.Stores && (s.SharesMaps(member) || orAny && s.HasAnyMap(member))
}

// find returns the set with a name, or nil. The shards that are open have one.
func (s *successions) find(name string) *shardSet {
	s.node.mu.RLock()
	defer s.node.mu.RUnlock()
	return s.sets[name]
}

// all returns the sets, in no order.
func (s *successions) all() []*shardSet {
	s.node.mu.RLock()
	defer s.node.mu.RUnlock()
	return slices.Collect(maps.Values(s.sets))
}

// restore is called before the node joins. Node.mu is held.
func (s *successions) restore(r *dirRecord) {
	s.dir, s.isNewDir = r.ID, r.Unstarted
	for name := range r.Shards {
		s.setLocked(name)
	}
	for name, set := range s.sets {
		standing, wasOpen := r.Shards[name] // a restart does not end the wait of a new directory
		set.machine.Restore(r.ID, standing, (r.Unstarted || wasOpen) && !s.node.givesUpState())
	}
}

// describe is called with each new profile. It passes the offers to the machines, and
// adds their generations.
func (s *successions) describe(p *profile) {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()
	p.Generations = make(map[string]succession.Generation)
	for name, offer := range p.Shards {
		set := s.setLocked(name)
		set.machine.Open(offer.Runs)
		if p.status() == Draining {
			set.machine.Drain()
		}
		if g := set.machine.Generation(); g.Needs > 0 {
			p.Generations[name] = g
		}
		signal(set.wake)
	}
	if len(s.sets) > 0 {
		p.Dir, p.Process = s.dir, s.node.store.Process
	}
}

// read calls f with the lock held, when the machine has the current members.
func (s *successions) read(set *shardSet, f func(*succession.Machine)) {
	s.node.serving.roster.view() // builds it without the lock
	s.node.mu.Lock()
	defer s.node.mu.Unlock()
	if v := s.node.serving.roster.view(); v != set.view {
		set.view = v
		set.machine.SetMembers(v.membersFor(set.name))
	}
	f(set.machine)
}

// input is like read, but a step follows.
func (s *successions) input(set *shardSet, f func(*succession.Machine)) {
	s.read(set, func(m *succession.Machine) {
		f(m)
		if !set.isDriven {
			set.isDriven = true
			set.driver.Go(func() { s.drive(set) })
		}
	})
	signal(set.wake)
}

// membersFor returns the members as the machine of a set needs them.
func (v *view) membersFor(shards string) []succession.Member {
	members := make([]succession.Member, len(v.members))
	for i := range v.members {
		m := &v.members[i]
		offer, isOpen := m.profile.Shards[shards]
		members[i] = succession.Member{
			Name: m.Name, Dir: m.profile.Dir, Process: m.profile.Process, IsStarting: m.Status == Starting, Drains: m.Status == Draining,
			IsOpen: isOpen && m.Status != Visiting, Runs: offer.Runs, HasOffered: isOpen && !offer.Observes,
			Generation: m.profile.Generations[shards],
		}
	}
	return members
}

// drive makes the steps of a machine, until that or the node is closed.
func (s *successions) drive(set *shardSet) {
	for s.node.closing.Err() == nil {
		s.countSeeds(set)
		out, now, outdated := s.step(set)
		if out.Publish {
			s.publish()
		}
		if out.IsClosed {
			return
		}
		s.carryOut(set, out, now)
		var due <-chan time.Time
		if out.Next != succession.Never {
			due = time.After(out.Next - now)
		}
		if out.IsIdle {
			outdated = nil
		}
		select {
		case <-set.wake:
		case <-outdated:
		case <-due:
		case <-s.node.closing.Done():
		}
	}
}

// countSeeds tells a machine that waits for the seeds which ones are missing, unless the
// announcement of a member may still be on its way. No event shows a change of the seeds,
// but such a machine makes a step in each probe interval.
func (s *successions) countSeeds(set *shardSet) {
	n, awaitsSeeds := s.node, false
	s.read(set, func(m *succession.Machine) { awaitsSeeds = m.AwaitsSeeds() })
	if !awaitsSeeds || n.started.Err() == nil {
		return
	}
	missing, total := n.joiner().MissingSeeds()
	n.host.Load().AwaitEvents(n.closing)
	if len(shardsHost{n}.Newcomers()) == 0 {
		s.read(set, func(m *succession.Machine) { m.SetSeeds(missing, total) })
	}
}

// step makes a step. It also returns its time, and a channel that is closed when the
// members have changed.
func (s *successions) step(set *shardSet) (out succession.Output, now time.Duration, outdated <-chan struct{}) {
	s.read(set, func(m *succession.Machine) {
		if set.holds > 0 && s.node.givesUpState() {
			for _, member := range m.Absent() {
				m.Remove(member)
			}
		}
		t := s.node.clock.now()
		out, now, outdated = m.Step(succession.Time{Now: t.Now, Wall: t.Wall}), t.Now, set.view.outdated
		close(set.stepped)
		set.stepped = make(chan struct{})
	})
	return out, now, outdated
}

// givesUpState reports whether the program prefers old state to a wait.
func (n *Node) givesUpState() bool { return n.conf.MayStartEmpty && !n.conf.StrictBootstrap }

// publish stores and announces the standings.
func (s *successions) publish() {
	s.node.updateRecord(func(r *dirRecord) {
		r.Shards = make(map[string]succession.Standing)
		for name, set := range s.sets {
			r.Shards[name] = set.machine.Standing()
		}
	})
	s.node.serving.announce(func(*profile) {})
}

// start is called when the node has started, and for each set that is opened later.
func (s *successions) start() {
	sets := s.all()
	for _, set := range sets {
		s.input(set, (*succession.Machine).Follow)
	}
	if len(sets) > 0 {
		s.publish() // the directory remembers the open sets, even without a standing
	}
}

// close is called when the node's shards have ended. Further calls wait for the first.
func (s *successions) close() {
	if s.isClosing.Swap(true) {
		<-s.closed
		return
	}
	defer close(s.closed)
	n, sets := s.node, s.all()
	if len(sets) == 0 {
		return
	}
	for _, set := range sets {
		voters := n.serving.group.Voters(set.name)
		s.input(set, func(m *succession.Machine) { m.Close(voters) })
	}
	for _, set := range sets {
		set.driver.Wait()
	}
	if n.started.Err() != nil { // otherwise the program may not have opened all its shards yet
		n.mu.Lock()
		maps.DeleteFunc(s.sets, func(_ string, set *shardSet) bool { return set.machine.IsObsolete() })
		n.mu.Unlock()
	}
	s.publish()
	signal(n.disk.urgent) // the rest of Close may not fit into a grace period
}

// NoteStart implements runner.Succession.
func (n shardsHost) NoteStart(name string) {
	s := &n.serving.successions
	s.input(s.find(name), (*succession.Machine).NoteStart)
}

// AwaitsNewest implements runner.Succession.
func (n shardsHost) AwaitsNewest(name string) (waits bool) {
	s := &n.serving.successions
	s.read(s.find(name), func(m *succession.Machine) { waits = m.Waits() })
	return waits
}

// AwaitsSeeds implements runner.Succession.
func (n shardsHost) AwaitsSeeds(name string) bool {
	h, _ := n.serving.successions.holdupOf(name)
	return len(h.Seeds) > 0
}

// AwaitNewest implements runner.Succession.
func (n shardsHost) AwaitNewest(ctx context.Context, name string) bool {
	s := &n.serving.successions
	set := s.find(name)
	s.input(set, func(*succession.Machine) { set.holds++ })
	defer s.read(set, func(*succession.Machine) { set.holds-- })
	for ctx.Err() == nil {
		var waits bool
		var stepped <-chan struct{}
		s.read(set, func(m *succession.Machine) { waits, stepped = m.Waits(), set.stepped })
		if !waits {
			return true
		}
		select {
		case <-stepped:
		case <-ctx.Done():
		}
	}
	return false
}

// holdupOf describes the wait of a set. isHeld says that shards would start on this
// node otherwise.
func (s *successions) holdupOf(name string) (h succession.Holdup, isHeld bool) {
	set := s.find(name)
	s.read(set, func(m *succession.Machine) { h, isHeld = m.Holdup(), set.holds > 0 && m.Waits() })
	return h, isHeld
}
