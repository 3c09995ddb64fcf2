package handover

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/repair"
)

// Options are the settings of a Tracker. It only reads Roster and Departures.
type Options struct {
	Self       string
	Zone       string
	Stores     bool   // this member has a data directory
	Process    uint64 // random, so that answers to a previous process do not count
	IsVisitor  bool   // tickets keep standing for changes that no member can take
	Roster     *peers.Roster
	Departures *peers.Departures
	Rand       *rand.Rand

	// HasUnmetHolders reports whether members that only a previous process has known
	// may have the space with an identifier. It may be nil.
	HasUnmetHolders func(id uint32) bool
}

// Tracker knows which changes are confirmed, and runs the pushes and attempts
// for the others. Its methods return the messages to send.
type Tracker struct {
	Options

	spaces   []*Space
	anyone   quorum
	quorums  []*quorum // those with voters
	recheck  bool      // members have changed, so the lists of the quorums may lack goals
	progress uint64    // grows whenever a handover comes closer to its end

	active  []*goal       // those for which a ticket waits
	token   uint64        // the latest one
	checkAt time.Duration // when an active goal has something to do

	pushes       map[uint64]*push // those of all goals, by token
	spares       spares           // the copies of pushes that wait
	paces        map[string]*pace // of the living members
	streamsUntil time.Duration    // pushes take no packets until then
	overtaken    uint64           // token of the push that has set streamsUntil

	sending    map[uint64]*attempt      // those that wait for receipts, by token
	answeredAt map[string]time.Duration // by member: when an attempt with it has last made a step
}

// NewTracker returns a tracker without spaces.
func NewTracker(o Options) *Tracker {
	return &Tracker{
		Options: o, token: o.Process >> 32, checkAt: entries.Never,
		anyone: quorum{receivers: []string{anyMember}, need: 1},
		pushes: make(map[uint64]*push), paces: make(map[string]*pace),
		sending: make(map[uint64]*attempt), answeredAt: make(map[string]time.Duration),
	}
}

// Add begins to track the changes of a copy.
func (t *Tracker) Add(local *repair.Copy) *Space {
	sp := &Space{local: local}
	t.anyone.track(sp)
	for _, q := range t.quorums {
		q.track(sp)
	}
	t.spaces = append(t.spaces, sp)
	return sp
}

// Remove is the reverse of Add, for empty copies. Their tickets stop waiting.
func (t *Tracker) Remove(isRemoved func(*repair.Copy) bool) {
	t.spaces = slices.DeleteFunc(t.spaces, func(sp *Space) bool {
		if !isRemoved(sp.local) {
			return false
		}
		for _, g := range slices.Concat(sp.own, sp.deliveries) {
			g.confirmed = g.latest
		}
		return true
	})
	t.removeNeedless()
}

// NoteChange is called for each change that another member shall have.
func (sp *Space) NoteChange(key string) {
	sp.log.add(entries.KeyHash(key))
	sp.list()
}

// NoteAll is NoteChange for all entries, whoever has written them.
func (sp *Space) NoteAll() {
	sp.log.addWhole()
	sp.list()
}

// Adopt makes the members that confirm the next change get all entries, whoever
// has written them.
func (sp *Space) Adopt() { sp.log.widenNext() }

// NoteMember is called when a member has joined, or has changed its spaces.
func (t *Tracker) NoteMember(name string) {
	t.recheck = true
	for _, q := range t.quorums {
		t.noteVoter(q, name)
	}
	for _, g := range t.active {
		g.without = slices.DeleteFunc(g.without, func(other string) bool { return other == name })
	}
}

// NoteProgress is called for a step that drafts wait for.
func (t *Tracker) NoteProgress() { t.progress++ }

// Progress returns a number that grows whenever a handover comes closer to its
// end.
func (t *Tracker) Progress() uint64 { return t.progress }

// Next returns when Tick is due, or entries.Never.
func (t *Tracker) Next() time.Duration { return min(t.checkAt, t.spares.next()) }

// Situation is what Tick must know about this member.
type Situation struct {
	MoreMembers   bool // another member may be about to announce itself
	MayBeOutdated bool // it was absent, and only a comparison tells for how long
}

// Tick begins the pushes and attempts that are due.
func (t *Tracker) Tick(now time.Duration, s Situation) (msgs []format.Message) {
	if s.MayBeOutdated {
		t.spares = nil
	}
	msgs = t.tickSpares(now)
	asked := questions{token: t.newToken()}
	for _, g := range t.active {
		if g.hasVoters() && !t.needsVoters(g) {
			g.waived = g.latest
		}
		if g.isReached(g.requested) {
			continue
		}
		if s.MayBeOutdated {
			g.compareUpTo = g.latest
		}
		msgs = t.tickPushes(msgs, now, g)
		for _, a := range g.attempts {
			t.tickAttempt(now, a, &asked, s.MoreMembers)
		}
	}
	for _, p := range asked.members {
		t.paceOf(now, p.Name).noteRequest(now, asked.token, 0)
	}
	t.removeNeedless()
	return append(msgs, asked.msgs...)
}

// removeNeedless stops working for the goals that nobody waits for, and sets the
// timer for the others.
func (t *Tracker) removeNeedless() {
	t.checkAt = entries.Never
	t.active = slices.DeleteFunc(t.active, func(g *goal) bool {
		if g.tickets > 0 && !g.isReached(g.requested) {
			t.checkAt = min(t.checkAt, g.next())
			return false
		}
		t.removePushes(g, g.latest)
		for _, a := range g.attempts {
			delete(t.sending, a.to.Token)
			a.comparison = comparison{}
		}
		g.isActive, g.without, g.silent = false, nil, nil
		return true
	})
	if len(t.active) == 0 {
		clear(t.answeredAt)
	}
}

func (t *Tracker) newToken() uint64 {
	t.token++
	return t.token
}

// ReceiveReceipt counts the receipt for a message with entries or a floor.
func (t *Tracker) ReceiveReceipt(now time.Duration, msg *format.Message) []format.Message {
	if !msg.Flags.Has(format.IsRefused) { // a member that refuses quickly is no good choice
		t.noteAnswer(now, msg.Back())
	}
	if msg.Token == t.overtaken && msg.Push && !msg.Stream { // the packet was only late
		t.streamsUntil = 0
	}
	if p := t.pushes[msg.Token]; p != nil {
		t.receiveForPush(now, p, msg)
	} else if a := t.sending[msg.Token]; a != nil && a.to.To == msg.From {
		return t.receiveForAttempt(now, a, msg)
	}
	return nil
}

// RetryWith stops waiting for a member that is gone or cannot be reached. Others
// are asked at the given time, unless that is due before: each message for a
// silent member is a reason for this call.
func (t *Tracker) RetryWith(name string, next time.Duration) {
	if t.Roster.Alive[name] == nil {
		delete(t.paces, name)
	}
	for _, g := range t.active {
		for _, p := range g.pushes {
			p.giveUp(name, next)
		}
		for _, a := range g.attempts {
			if a.to.To == name {
				t.failAttempt(a, min(next, a.until))
				a.timeout = 0
			}
		}
		t.checkAt = min(t.checkAt, g.next())
	}
}

// confirm records that enough members have the changes up to this one.
func (t *Tracker) confirm(now time.Duration, g *goal, changes uint64) {
	if changes <= g.confirmed {
		return
	}
	g.confirmed = changes
	g.progress++
	t.progress++
	if g.hasVoters() {
		t.confirm(now, g.space.anyone(), changes)
	}
	g.space.trimLog()
	if !g.isActive {
		return
	}
	t.checkAt = now
	for _, a := range g.attempts {
		if !a.isNeeded() {
			t.endAttempt(a, now)
		}
	}
	t.removePushes(g, changes)
	t.confirmFirstPush(now, g)
}
