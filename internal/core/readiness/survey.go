package readiness

// This file asks other nodes whether they have the state. A node asks its members,
// and with StrictBootstrap also its seeds. Most nodes never do, because their
// first join brings the state.

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

const (
	// maxAsking is the number of open questions. It also limits those that are
	// repeated after each pause, so a large cluster asks no more often than a
	// small one.
	maxAsking = 16
	// The pause before questions are repeated is a quarter of the time that the
	// survey has taken, within these limits.
	minAskPause = 10 * time.Millisecond
	maxAskPause = time.Second
	// The pause after a failed load doubles within these limits. Each load costs
	// its holder a call of LocalState.
	minLoadPause = 250 * time.Millisecond
	maxLoadPause = 30 * time.Second
	// maxFailedLoads in a row are more than the crash of a holder explains.
	maxFailedLoads = 3
	// maxExpected is how long a node waits for members that expect the state. A
	// source of seeds and the slowest transfer take less together. A member that
	// expects it for longer may be failing to load that of this node.
	maxExpected = 3 * time.Minute
)

// survey is what a node that lacks the state knows about the others. The zero
// value is empty.
type survey struct {
	peers  []*peer // in the order in which they are asked
	byAddr map[netip.AddrPort]*peer

	readAt  time.Time // of the members
	version uint64    // Facts.Version then

	begun     time.Time // zero before the first question
	nextRound time.Time // when questions are repeated
	asking    int       // number of open questions
	isBrief   bool      // a node has said that it lacks the state: see width

	isLoading   bool
	loadErr     error         // of the latest load
	loadPause   time.Duration // after it
	failedLoads int
	nextLoad    time.Time
}

// peer is a node that is or was asked.
type peer struct {
	Peer
	isMember, isSeed bool      // now; a peer that is neither is not asked
	listedAt         time.Time // when it has become a member; zero if it never was one
	isNew            bool      // its latest word was that it lacks the state
	isAsked          bool      // a question is open
	hasAnswer        bool      // a question has ended
	answer           Answer    // the latest; Holds with Founded only for a cluster founded since Verdict.Met
}

// Introduced records that a node without members or state has joined this one. It
// is not awaited then if it answers no question, as behind a firewall.
func (m *Machine) Introduced(p Peer) {
	if m.needsState() {
		m.survey.peer(p).isNew = true
	}
}

// Departed records that the member at addr has failed or left. One that has failed
// is still awaited for a while: it may be a holder that is only cut off.
func (m *Machine) Departed(now time.Time, addr netip.AddrPort, left bool) {
	if m.needsState() {
		p := m.survey.peer(Peer{Addr: addr})
		p.listedAt = earliest(p.listedAt, now)
		if left {
			p.listedAt = time.Time{}
		}
	}
	m.Tried(addr, true)
}

// Answered records the result of a question in Output.Ask.
//
// A cluster that was founded since this node has had members has no write that
// it has missed. So the nodes of a first start need not join the founder again.
func (m *Machine) Answered(now time.Time, addr netip.AddrPort, a Answer) {
	s := &m.survey
	p := s.byAddr[addr]
	if p == nil || !p.isAsked { // the node has left or become ready meanwhile
		return
	}
	if met := m.verdict.Met; met.IsZero() || a.Founded.Before(met) {
		a.Founded = time.Time{}
	}
	s.asking--
	p.isAsked, p.hasAnswer, p.answer = false, true, a
	switch a.Holding {
	case Lacks, Expects:
		p.isNew, s.isBrief = a.Holding == Lacks, true
	case Holds:
		p.isNew = false
	}
	if p.mustLoad() {
		m.holderSeen = now
	}
}

// Loaded records the end of the join in Output.Load.
func (m *Machine) Loaded(now time.Time, from Peer, err error) {
	s := &m.survey
	if !s.isLoading {
		return
	}
	s.isLoading, s.loadErr, m.holderSeen = false, nil, now
	s.peer(from).answer = Answer{} // it is asked again, because it may have restarted
	s.loadPause = min(max(2*s.loadPause, minLoadPause), maxLoadPause)
	s.nextLoad = now.Add(s.loadPause)
	if err != nil {
		s.failedLoads++
		s.loadErr = fmt.Errorf("this node could not load the state of the member %v: %w", from.Addr, err)
	}
}

// peer returns the entry of an address, which it creates if needed.
func (s *survey) peer(of Peer) *peer {
	p := s.byAddr[of.Addr]
	if p == nil {
		if s.byAddr == nil {
			s.byAddr = make(map[netip.AddrPort]*peer)
		}
		p = &peer{Peer: of}
		s.byAddr[of.Addr], s.peers = p, append(s.peers, p)
	}
	return p
}

// readMembers records the other living members, and reports whether the survey
// has all. A packet can add hundreds, one by one, so it waits between two reads.
func (s *survey) readMembers(f *Facts, c *clock) (isCurrent bool) {
	if !s.readAt.IsZero() && s.version == f.Version {
		return true
	}
	if c.isBefore(s.readAt.Add(minAskPause)) {
		return false
	}
	s.readAt, s.version = c.now, f.Version
	for _, p := range s.peers {
		p.isMember = false
	}
	for _, member := range f.Members() {
		p := s.peer(member)
		p.Name, p.isMember, p.listedAt = member.Name, true, earliest(p.listedAt, c.now)
	}
	return true
}

// setSeeds records the addresses of the seeds.
func (s *survey) setSeeds(seeds []Peer, self netip.AddrPort) {
	for _, p := range s.peers {
		p.isSeed = false
	}
	for _, seed := range seeds {
		p := s.peer(seed)
		p.isSeed = true
		if p.Addr == self {
			p.hasAnswer, p.answer = true, Answer{Holding: Self}
		}
		if !p.isMember { // a failed member may have a successor with another name
			p.Name = seed.Name
		}
	}
}

// holding returns the latest answer of a peer that is still asked.
func (p *peer) holding() Holding {
	if !p.isMember && !p.isSeed {
		return Silent
	}
	return p.answer.Holding
}

// mustLoad reports whether the peer has a state that this node lacks.
func (p *peer) mustLoad() bool { return p.holding() == Holds && p.answer.Founded.IsZero() }

// isMember reports whether a living member has an address.
func (s *survey) isMember(addr netip.AddrPort) bool {
	return s.byAddr[addr] != nil && s.byAddr[addr].isMember
}

// isSeed reports whether one of the seeds is this node.
func (s *survey) isSeed() bool {
	return slices.ContainsFunc(s.peers, func(p *peer) bool { return p.isSeed && p.holding() == Self })
}

// founded returns when another node has founded a cluster in which this one takes
// part, or the zero time.
func (s *survey) founded() (at time.Time) {
	for _, p := range s.peers {
		at = earliest(at, p.answer.Founded)
	}
	return at
}

// awaitedSeeds returns the seeds that have not answered that they have no cluster.
func (s *survey) awaitedSeeds() (addrs []string) {
	for _, p := range s.peers {
		if h := p.holding(); p.isSeed && h != Lacks && h != NoProcess && h != Self {
			addrs = append(addrs, p.Addr.String())
		}
	}
	slices.Sort(addrs)
	return addrs
}

// awaitedMembers returns the present and former members that may have the state.
func (s *survey) awaitedMembers(c *clock, isStrict bool) (addrs []string) {
	for _, p := range s.peers {
		if !p.listedAt.IsZero() && s.awaits(p, c, isStrict) {
			addrs = append(addrs, p.Addr.String())
		}
	}
	slices.Sort(addrs)
	return addrs
}

// awaits reports whether a present or former member may have the state.
func (s *survey) awaits(p *peer, c *clock, isStrict bool) bool {
	switch p.holding() {
	case Lacks, Self:
		return false
	case Holds:
		return true
	case Expects: // each new node says so at first, so those that keep coming must not count
		return isStrict || !p.listedAt.After(s.begun) && c.isBefore(s.begun.Add(maxExpected))
	}
	if p.isMember && !p.hasAnswer {
		return true
	}
	return !p.isNew && (isStrict && p.isMember || c.isBefore(p.listedAt.Add(FirstInDoubt)))
}

// proceed loads the state from a holder, or else asks for one.
func (s *survey) proceed(c *clock, mayLoad bool, out *Output) {
	i := slices.IndexFunc(s.peers, (*peer).mustLoad)
	switch {
	case s.isLoading:
	case i < 0:
		s.ask(c, out)
	case mayLoad && !c.isBefore(s.nextLoad):
		holder := s.peers[i]
		s.peers = append(slices.Delete(s.peers, i, i+1), holder) // after a failure, another one is next
		s.isLoading, out.Load = true, &Peer{holder.Name, holder.Addr}
	}
}

// ask asks each peer once, and then again in turn.
func (s *survey) ask(c *clock, out *Output) {
	idle := slices.DeleteFunc(slices.Clone(s.peers), func(p *peer) bool {
		return p.isAsked || !p.isMember && !p.isSeed || p.holding() == Self
	})
	if len(idle) == 0 {
		return
	}
	s.begun = earliest(s.begun, c.now)
	isRound := !c.isBefore(s.nextRound)
	if isRound {
		s.nextRound = c.now.Add(min(minAskPause+c.now.Sub(s.begun)/4, maxAskPause))
		c.wakeAt(s.nextRound)
	}
	slices.SortStableFunc(idle, func(a, b *peer) int { return a.rank() - b.rank() })
	for _, p := range idle {
		if s.asking >= s.width(c.now) || p.hasAnswer && !isRound {
			break
		}
		s.asking++
		p.isAsked, out.Ask = true, append(out.Ask, p.Peer)
	}
	slices.SortStableFunc(s.peers, func(a, b *peer) int { return count(a.isAsked) - count(b.isAsked) })
}

// rank is lowest for the peers whose answer matters most.
func (p *peer) rank() int { return count(p.hasAnswer) + count(p.holding() == Lacks) }

// width returns the limit of open questions. hashicorp/memberlist sends its whole
// state in each answer. So the limit is one, and one more in each second, until a
// node has shown that it answers briefly.
func (s *survey) width(now time.Time) int {
	if s.isBrief {
		return maxAsking
	}
	return min(1+int(now.Sub(s.begun)/time.Second), maxAsking)
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
