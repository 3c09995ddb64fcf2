package swim

import (
	"cmp"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// Watches. When a process ends, its kernel closes its connections at once. So
// each node keeps an idle stream to the next two members on a ring, which
// orders the members by a hash of their names. If such a stream ends without a
// goodbye, the node checks whether the member has crashed: see crash.go.
//
//	unwatched ──▶ offered ──ack with Watch──▶ opening ──ack──▶ watched
//	    ▲            │                           │              │   │
//	    ├────────────┴───────────────────────────┴───goodbye────┘   │ end
//	    └───────────────────any answer─────────── checked ◀─────────┘
//
// The offer is a ping in a packet. It shows that packets pass between the two
// nodes. And other implementations answer it like any ping, so they get no
// stream. Each neighbor gets one offer even if no watch is needed, so that this
// node knows whom it may check as an orphan.
//
// So only probes detect the crash of a process that joined within the last
// tenth of a second, or whose network disappears with it, unless there is a
// HostTimeout.
const (
	// numWatched is the number of members that a node watches. With two, a
	// member still has a watcher if it crashes together with one of them.
	numWatched = 2
	// numNeighbors is how far along the ring a node looks for members that can
	// be watched. Together with maxOfferPause it limits the offers to members
	// that never agree to one ping per ten probes.
	numNeighbors  = 12
	maxOfferPause = 120 // in probe intervals
	// A node makes an offer 1/offerDelayParts of a probe interval after a
	// change of its neighbors. By then, gossip has introduced a new member.
	offerDelayParts = 10
	// WatchLifetime is the time after which a watch stream is replaced. Nothing
	// is sent on it, and firewalls forget an idle connection after four minutes
	// or more.
	WatchLifetime = 3 * time.Minute
)

// watchState is the state of the watch of one neighbor.
type watchState uint8

const (
	unwatched watchState = iota // the next offer is made at neighbor.due
	offered                     // the ask neighbor.seq is the offer
	opening                     // the caller opens the stream neighbor.seq
	watched                     // that stream is open, until neighbor.due at most
	checked                     // the ask neighbor.seq checks for a crash
)

// consent is the answer of a neighbor to the offer of a watch. One that agrees
// says goodbye when it shuts down.
type consent uint8

const (
	notAsked consent = iota // it has not answered an offer, or has said goodbye since
	agreed
	declined
)

// neighbor is one of the next members on the ring. It is alive or suspect.
type neighbor struct {
	member   *member
	distance uint64 // from this node, along the ring
	state    watchState
	seq      uint32        // of the ask or the stream, see watchState
	due      instant       // of the next offer if unwatched; the latest end of the stream if watched
	openedAt instant       // when the latest stream was opened
	pause    time.Duration // the latest pause before an offer; 0: the next one is short
	rtt      time.Duration // of the latest offer
	consent  consent
	ended    bool       // it has ended its stream or said goodbye, and has not answered since
	intact   bool       // it has not ended its latest stream, or runs nevertheless; false if nearer watches have replaced it
	hostSeq  uint32     // of the ask that checks its host, or 0; it outlasts the replacement of a stream
	hostRTTs roundTrips // of the latest of these checks
}

// roundTrip returns the round-trip time to the neighbor.
func (n *neighbor) roundTrip() time.Duration {
	if p := n.member.place; p != nil && p.rtts.usual() > 0 { // two probes say more than one offer
		return p.rtts.usual()
	}
	return n.rtt
}

// saidGoodbye records that the neighbor may end without a crash.
func (n *neighbor) saidGoodbye() { n.consent, n.ended, n.intact = notAsked, true, false }

// opened records that the stream is open.
func (n *neighbor) opened(now instant) {
	n.state, n.openedAt, n.due = watched, now, now.after(WatchLifetime)
	n.intact = true
}

// closed records that the stream has ended. One that has lasted longer than the
// pause before it was a success.
func (n *neighbor) closed(now instant) {
	if now > n.openedAt.after(n.pause) {
		n.pause = 0
	}
}

// retry schedules the next offer. The pause doubles with each failure in a row.
// unit is the probe interval.
func (n *neighbor) retry(now instant, unit time.Duration) {
	n.pause = min(max(unit/offerDelayParts, multiply(n.pause, 2, 1)), multiply(unit, maxOfferPause, 1))
	n.state, n.due = unwatched, now.after(n.pause)
}

// decline schedules the next offer to a member that does not agree to a watch.
// It may restart with another version.
func (n *neighbor) decline(now instant, unit time.Duration) {
	n.consent, n.pause = declined, multiply(unit, maxOfferPause, 1)
	n.retry(now, unit)
}

// WatchEvidence is what the watch streams of a node show about a member that does
// not answer. A process that exits ends its streams. A firewall leaves them open,
// because nothing is sent on them.
type WatchEvidence uint8

// The kinds of evidence.
const (
	Inconclusive WatchEvidence = iota // a stream is open, or was when its member failed; or there was none
	StreamsEnded                      // its stream has ended; or the last one has, and nobody has answered since
)

// watches are the neighbors of this node.
type watches struct {
	timer                   // for the next offer, or the next replacement of a stream
	neighbors []*neighbor   // at most numNeighbors, the nearest first
	outdated  bool          // another member may be among the nearest ones
	latest    WatchEvidence // of the latest stream that has ended, or whose member has failed
	endedAt   instant       // when a stream has last ended
}

// noteAnswer records that a member has answered any ask. Streams that have ended
// before explain no later silence, unless there was no time to open new ones. unit
// is the probe interval.
func (w *watches) noteAnswer(now instant, unit time.Duration) {
	if now >= w.endedAt.after(unit/offerDelayParts) {
		w.latest = Inconclusive
	}
}

// ringDistance returns how far along the ring one name is behind another one.
func ringDistance(from, to string) uint64 { return hashing.String(to) - hashing.String(from) }

// of returns the neighbor that a member is, or nil.
func (w *watches) of(x *member) *neighbor {
	return w.find(func(n *neighbor) bool { return n.member == x })
}

// covers reports whether this node watches a member, or checks it for a crash.
func (w *watches) covers(x *member) bool {
	n := w.of(x)
	return n != nil && (n.state == watched || n.state == checked || n.hostSeq != 0)
}

// sawEnd reports whether the process of a member has shown this node that it
// ends.
func (w *watches) sawEnd(x *member) bool {
	n := w.of(x)
	return n != nil && n.ended
}

// before returns the neighbors that are nearer than n.
func (w *watches) before(n *neighbor) []*neighbor { return w.neighbors[:slices.Index(w.neighbors, n)] }

// agreedBefore returns the nearest neighbor before n that can be watched, or nil.
func (w *watches) agreedBefore(n *neighbor) *neighbor {
	for _, nearer := range w.before(n) {
		if nearer.consent == agreed {
			return nearer
		}
	}
	return nil
}

// needs reports whether too few watches of nearer neighbors are open or on their
// way to do without that of n.
func (w *watches) needs(n *neighbor) bool {
	count := 0
	for _, nearer := range w.before(n) {
		if nearer.state != unwatched {
			count++
		}
	}
	return count < numWatched
}

// bySeq returns the neighbor to which an ask or a stream belongs, or nil.
func (w *watches) bySeq(seq uint32) *neighbor {
	return w.find(func(n *neighbor) bool { return n.state != unwatched && n.seq == seq })
}

func (w *watches) find(match func(*neighbor) bool) *neighbor {
	if i := slices.IndexFunc(w.neighbors, match); i >= 0 {
		return w.neighbors[i]
	}
	return nil
}

// inReach reports whether a member at that distance is among the nearest ones.
func (w *watches) inReach(distance uint64) bool {
	return len(w.neighbors) < numNeighbors || distance <= w.neighbors[numNeighbors-1].distance
}

// add adds a member if it is among the nearest ones. It returns the neighbor
// that is none any more, or nil.
func (w *watches) add(x *member, distance uint64) (displaced *neighbor) {
	if !w.inReach(distance) || w.of(x) != nil {
		return nil
	}
	if len(w.neighbors) == numNeighbors {
		displaced = w.neighbors[numNeighbors-1]
		w.remove(displaced)
	}
	at, _ := slices.BinarySearchFunc(w.neighbors, distance, func(n *neighbor, d uint64) int { return cmp.Compare(n.distance, d) })
	w.neighbors = slices.Insert(w.neighbors, at, &neighbor{member: x, distance: distance})
	return displaced
}

// remove removes a neighbor.
func (w *watches) remove(n *neighbor) {
	w.neighbors = slices.DeleteFunc(w.neighbors, func(other *neighbor) bool { return other == n })
}

// Watchable reports whether this node agrees to be watched.
func (n *node) Watchable() bool { return n.params.Watches != NoWatches && !n.HasLeft() }

// OfferDelay returns the time from a change of the members to the offers that
// follow from it.
func (n *node) OfferDelay() time.Duration { return n.params.unit() / offerDelayParts }

// IsWatching reports whether a watch stream of this node is open.
func (m *Machine) IsWatching() bool {
	return m.watches.find(func(n *neighbor) bool { return n.state == watched }) != nil
}

// WatchEvidence returns what the watch streams show about a member.
func (m *Machine) WatchEvidence(name string) WatchEvidence {
	x := m.table.find(name)
	switch {
	case m.watches.find(func(n *neighbor) bool { return n.ended && n.member.Name == name }) != nil:
		return StreamsEnded
	case m.watches.find(func(n *neighbor) bool { return n.intact }) != nil:
		return Inconclusive
	case x == nil, x.state == Dead && x.since < m.watches.endedAt: // it has failed before that stream ended
		return Inconclusive
	}
	return m.watches.latest
}

// WatchOpened is called when the member has agreed to one of Output.Watches. If
// it returns false, the caller must close the stream.
func (m *Machine) WatchOpened(now time.Time, seq uint32) (wanted bool) {
	n := m.watches.bySeq(seq)
	if !m.observe(now) || n == nil || n.state != opening {
		return false
	}
	n.opened(m.clock.now)
	m.beginHostCheck(n, m.clock.now, false)
	m.adjustWatches()
	return true
}

// WatchEnded is called when one of Output.Watches has ended, or has not opened.
func (m *Machine) WatchEnded(now time.Time, seq uint32, how WatchEnd) {
	n := m.watches.bySeq(seq)
	if !m.observe(now) || n == nil || n.state != opening && n.state != watched {
		return
	}
	wasOpen := n.state == watched
	if wasOpen {
		n.closed(m.clock.now)
		n.intact = false
		m.watches.latest, m.watches.endedAt = StreamsEnded, m.clock.now
	}
	switch {
	case how == WatchBroken && wasOpen:
		n.ended = true
		m.beginCrashCheck(n, false)
	case how == WatchDeclined:
		n.decline(m.clock.now, m.params.unit())
	case wasOpen:
		m.endHostCheck(n)
		n.saidGoodbye()
		n.retry(m.clock.now, m.params.unit())
	default:
		n.retry(m.clock.now, m.params.unit())
	}
	m.adjustWatches()
}

// neighborChanged is called when the state of another member has changed.
func (m *Machine) neighborChanged(x *member) {
	w := &m.watches
	if !m.Watchable() || !w.inReach(ringDistance(m.self.Name, x.Name)) {
		return
	}
	if n := w.of(x); n != nil && !isPresent(x) {
		if n.intact && x.state == Dead {
			w.latest = Inconclusive
		}
		m.release(n)
		w.remove(n)
	}
	m.findNeighborsSoon()
}

// restartWatches ends all watches from and of this node, because it has left
// or moved. Its streams may then end although no process does.
func (m *Machine) restartWatches() {
	for _, n := range m.watches.neighbors {
		m.release(n)
	}
	m.watches.neighbors = nil
	m.out.Goodbye = true
	m.findNeighborsSoon()
}

// findNeighborsSoon schedules the search for neighbors. One search covers all
// changes until then.
func (m *Machine) findNeighborsSoon() {
	if !m.Watchable() {
		return
	}
	w, soon := &m.watches, m.clock.now.after(m.OfferDelay())
	w.outdated = true
	if !w.isSet() || soon < w.at {
		m.timers.set(&w.timer, w, soon)
	}
}

// watchesDue brings the neighbors and their watches up to date.
func (m *Machine) watchesDue() {
	if m.watches.outdated && m.Watchable() {
		m.findNeighbors()
	}
	m.watches.outdated = false
	m.adjustWatches()
}

// findNeighbors adds the nearest members on the ring to the neighbors.
func (m *Machine) findNeighbors() {
	for _, x := range m.table.order {
		if x == m.self || !isPresent(x) {
			continue
		}
		if displaced := m.watches.add(x, ringDistance(m.self.Name, x.Name)); displaced != nil {
			m.release(displaced)
		}
	}
}

// adjustWatches makes offers until numWatched watches are open or on their way.
// It ends a watch only when enough nearer ones are open, or to replace its
// stream. It also makes the first offer to each neighbor.
func (m *Machine) adjustWatches() {
	w := &m.watches
	if w.outdated { // the timer is set
		return
	}
	open, next := 0, never
	for _, n := range w.neighbors {
		if n.state == watched && (open >= numWatched || n.due <= m.clock.now) {
			m.unwatch(n)
			n.intact = open < numWatched
		}
		unknown := n.consent == notAsked && m.params.Watches == WatchToDeclare
		needed := n.state == unwatched && isAlive(n.member) && (unknown || w.needs(n))
		if needed && n.due <= m.clock.now {
			m.offerWatch(n)
		}
		switch {
		case n.state == watched:
			open++
			next = min(next, n.due)
		case n.state == unwatched && needed:
			next = min(next, n.due)
		}
	}
	m.timers.set(&w.timer, w, next)
}

// unwatch ends the stream or the ask of a neighbor. An offer may follow at
// once.
func (m *Machine) unwatch(n *neighbor) {
	switch n.state {
	case opening, watched:
		m.out.Unwatches = append(m.out.Unwatches, n.seq)
	case offered, checked:
		if a := m.asks.bySeq[n.seq]; a != nil { // nil if it has just found a crash
			m.asks.end(a)
		}
	}
	n.state, n.due = unwatched, m.clock.now
}

// release is unwatch for a neighbor whose host must not be checked either.
func (m *Machine) release(n *neighbor) {
	m.unwatch(n)
	m.endHostCheck(n)
}

// offerWatch asks a neighbor whether it can be watched.
func (m *Machine) offerWatch(n *neighbor) {
	a := m.asks.add(pingWithOffer, n.member, n.member.Identity, 0)
	a.phase = direct
	n.state, n.seq = offered, a.seq
	m.asks.pingNeighbor(a)
	m.timers.set(&a.timer, a, m.clock.now.after(m.params.ProbeTimeout).after(a.extra))
}

// offerAnswered opens the stream to a neighbor, if it has agreed and the watch
// is needed. at is when its ack has arrived.
func (m *Machine) offerAnswered(a *ask, at instant) {
	n := m.watches.bySeq(a.seq)
	n.ended, n.rtt = false, m.clock.between(a.began, at)
	switch {
	case !a.watchable:
		n.decline(m.clock.now, m.params.unit())
	case m.watches.needs(n):
		n.state, n.consent = opening, agreed
		m.out.Watches = append(m.out.Watches, Watch{Peer: n.member.target().Peer, Seq: n.seq})
	default:
		n.state, n.consent = unwatched, agreed
	}
	m.adjustWatches()
}

// offerAgainLater is called when an ask of a neighbor has ended without a
// watch. A process that has ended may restart at any moment, and HostTimeout does
// not cover it until it is watched. So the pause does not grow then.
func (m *Machine) offerAgainLater(a *ask) {
	n := m.watches.bySeq(a.seq)
	if n.ended && m.params.HostTimeout > 0 {
		n.pause = 0
	}
	n.retry(m.clock.now, m.params.unit())
	m.adjustWatches()
}
