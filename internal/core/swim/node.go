package swim

import (
	"math/rand/v2"
	"time"
)

// node is what all parts of a Machine share: the settings, the time, the source
// of randomness, the table and the output. Its methods do not change the
// state of a member.
type node struct {
	params  Params
	rand    *rand.Rand
	clock   clock
	timers  timers
	table   table
	records records
	link    link
	health  int // the health score of Lifeguard: from 0, healthy, to AwarenessMax-1
	out     Output
	merging merging
	dials   dialTimes
	overTCP bool        // see overtcp.go
	told    rateLimiter // the members that were told their state recently

	self      *member   // nil before Start
	selfIP    []byte    // our address as encoded in pings
	seq       uint32    // sequence number of the latest ping
	selection selection // the members that receive gossip
	distances distances
}

// HasLeft reports whether this node has left, or was started with StartLeft,
// and has not rejoined since.
func (n *node) HasLeft() bool { return n.self != nil && n.self.state == Left }

// nextSeq returns the sequence number of a new ping. It is never 0.
func (n *node) nextSeq() uint32 {
	n.seq = max(1, n.seq+1)
	return n.seq
}

// record returns the record of a member, with its present identity and
// incarnation.
func (n *node) record(x *member) *record {
	return n.records.update(x.Identity, x.incarnation, n.clock.now, n.rand)
}

// noteMove records the address of a member before it changes.
func (n *node) noteMove(x *member) {
	r := n.record(x)
	r.former, r.formerTill = x.Addr, n.clock.now.after(removalTime)
}

// silent reports whether this node has received nothing for more than
// silenceLimit probe intervals. For a node that sends no probes that may be
// normal, so it is never silent.
func (n *node) silent() bool {
	return n.params.enabled(Corroboration) && n.clock.since(n.link.received) > n.params.intervals(silenceLimit)
}

// addHealth adds i to the health score, which stays below AwarenessMax. 0 means
// healthy. With a higher score the probes of this node take longer, because a slow
// node would otherwise declare healthy members dead (Lifeguard, section IV-A).
func (n *node) addHealth(i int) {
	was := n.health
	n.health = max(0, min(was+i, n.params.AwarenessMax-1))
	if n.health != was {
		n.emit(Event{Kind: HealthChanged})
	}
}

// emit appends an event to the output. If no member is set, the event is about
// this node.
func (n *node) emit(e Event) {
	if e.Member.Identity == nil {
		e.Member = n.clock.snapshot(n.self)
	}
	e.Health = n.health
	n.out.Events = append(n.out.Events, e)
}

// emitFor appends an event about a member.
func (n *node) emitFor(x *member, e Event) {
	e.Member = n.clock.snapshot(x)
	e.Answered = x.answered || x.proof == aliveForLong
	n.emit(e)
}

// ignore emits an Ignored event for a refused message. name is that of the
// member that the message is about.
func (n *node) ignore(name, reason string, err error) {
	if x := n.table.find(name); x != nil {
		n.emitFor(x, Event{Kind: Ignored, Reason: reason, Err: err})
		return
	}
	n.emit(Event{Kind: Ignored, Reason: reason, Err: err, Member: Member{Identity: noIdentity}, From: truncate(name)})
}

// nameOf returns a name from a message as a string that does not keep the
// message in memory: the string in the table if there is such a member, or else
// a copy.
func (n *node) nameOf(name string) string {
	if x := n.table.find(name); x != nil {
		return x.Name
	}
	return clone(name)
}

// named returns the member with that name, or nil. An empty name means that
// none was stated.
func (n *node) named(name string) *member {
	if name == "" {
		return nil
	}
	return n.table.find(name)
}

// snapshot returns the exported form of a member.
func (c *clock) snapshot(x *member) Member {
	return Member{Identity: x.Identity, State: x.state, Incarnation: x.incarnation, Since: c.time(x.since)}
}

// intern returns the identity to store: id itself, or the equal one that
// Params.Intern returns.
func (n *node) intern(id *Identity) *Identity {
	if n.params.Intern == nil {
		return id
	}
	return n.params.Intern(id)
}

// randomBetween returns a random duration in the given range.
func (n *node) randomBetween(least, most time.Duration) time.Duration {
	if most <= least {
		return least
	}
	return least + time.Duration(n.rand.Int64N(int64(most-least)))
}

// chosenToReact reports whether this node is one of the few that react.
func (n *node) chosenToReact() bool {
	return n.rand.IntN(max(1, n.table.present)) < numReacting
}

// sample returns up to k different random members for which fit returns true.
// It never returns this node or the excluded member. In a large healthy cluster
// a few random tries find enough members. Otherwise the table is searched from
// a random position, so that even a single fitting member is found. The result
// is valid until the next call.
func (n *node) sample(k int, excluded *member, fit func(*member) bool) []*member {
	t := &n.table
	size := len(t.order)
	t.sampled = t.sampled[:0]
	t.samples++
	take := func(x *member) { // adds x to the result if it fits and was not added before
		if x != n.self && x != excluded && x.mark != t.samples && fit(x) {
			x.mark = t.samples
			t.sampled = append(t.sampled, x)
		}
	}
	k = min(k, size)
	// The draws usually suffice if a third of the members fit, also for a small k.
	for draws := 3*k + 8; draws > 0 && len(t.sampled) < k; draws-- {
		take(t.order[n.rand.IntN(size)])
	}
	if len(t.sampled) < k {
		start := n.rand.IntN(size)
		for i := 0; i < size && len(t.sampled) < k; i++ {
			take(t.order[(start+i)%size])
		}
	}
	return t.sampled
}
