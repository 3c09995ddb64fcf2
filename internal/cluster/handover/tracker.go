package handover

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/repair"
)

// Space is a copy of a space, with the state of its handovers.
type Space struct {
	local    *repair.Copy
	anyone   goal    // for the changes of this member
	named    []*goal // deliveries for which a ticket waits; one for each receiver
	isListed bool    // it is in Tracker.unconfirmed
}

// goal is that a member has the changes of a space. They are numbered from 1.
// For a named receiver, each call of Deliver counts as one change.
type goal struct {
	space     *Space
	receiver  string   // "": any member
	tickets   int      // number of those that wait for it, and are not released
	changes   uint64   // the latest change
	confirmed uint64   // the latest one that another member has had
	excused   uint64   // the latest one for which there was no other member
	progress  uint64   // number of steps that its attempts have made
	attempt   *attempt // not nil while the goal is in Tracker.active
}

// goals yields all goals of a space.
func (sp *Space) goals(yield func(*goal) bool) {
	if yield(&sp.anyone) {
		slices.Values(sp.named)(yield)
	}
}

// isReached reports whether the changes up to some one need no further attempt.
func (g *goal) isReached(changes uint64) bool { return max(g.confirmed, g.excused) >= changes }

// Tracker knows which changes are confirmed, and runs the attempts for the
// others. Its methods return the messages to send.
type Tracker struct {
	roster     *peers.Roster
	departures *peers.Departures
	random     *rand.Rand

	spaces      []*Space
	unconfirmed []*Space // the spaces that may need a handover
	recheck     bool     // members have changed since updateUnconfirmed
	progress    uint64   // grows whenever a handover comes closer to its end

	active     []*goal                  // those for which a ticket waits
	sending    map[uint64]*goal         // those that wait for receipts, by token
	token      uint64                   // the latest one
	checkAt    time.Duration            // when Tick is due
	answeredAt map[string]time.Duration // by member: when an attempt with it has last made a step
}

// NewTracker returns a tracker without spaces. It only reads roster and
// departures. process is a random number, so that answers to a previous process
// do not count.
func NewTracker(roster *peers.Roster, departures *peers.Departures, random *rand.Rand, process uint64) *Tracker {
	return &Tracker{
		roster: roster, departures: departures, random: random,
		sending: make(map[uint64]*goal), token: process >> 32, checkAt: entries.Never,
		answeredAt: make(map[string]time.Duration),
	}
}

// Add begins to track the changes of a copy.
func (t *Tracker) Add(local *repair.Copy) *Space {
	sp := &Space{local: local}
	sp.anyone.space = sp
	t.spaces = append(t.spaces, sp)
	return sp
}

// NoteChange is called for each change that another member shall have.
func (t *Tracker) NoteChange(sp *Space) {
	sp.anyone.changes++
	t.list(sp)
}

// NoteMembers is called when a member has joined, or has changed its spaces.
func (t *Tracker) NoteMembers() { t.recheck = true }

// NoteEqual is called when a member has the same entries in a space.
func (t *Tracker) NoteEqual(now time.Duration, sp *Space, name string) {
	if p := t.roster.Alive[name]; !sp.local.HasDrafts() && p.Shares() && !p.Closing {
		for g := range sp.goals {
			if g.receiver == "" || g.receiver == name {
				t.confirm(now, g, g.changes)
			}
		}
	}
}

// NoteProgress is called for a step that drafts wait for.
func (t *Tracker) NoteProgress() { t.progress++ }

// Progress returns a number that grows whenever a handover comes closer to its
// end.
func (t *Tracker) Progress() uint64 { return t.progress }

// list adds a space to the unconfirmed ones, unless it is among them.
func (t *Tracker) list(sp *Space) {
	if !sp.isListed {
		sp.isListed = true
		t.unconfirmed = append(t.unconfirmed, sp)
	}
}

// updateUnconfirmed removes the spaces that need no handover from the list:
// those that are confirmed, and, until the members change, those that nobody
// else has. So the cost of a ticket does not grow with their number.
func (t *Tracker) updateUnconfirmed(now time.Duration) {
	if t.recheck {
		t.recheck = false
		for _, sp := range t.spaces {
			sp.anyone.excused = 0
			t.list(sp)
		}
	}
	t.unconfirmed = slices.DeleteFunc(t.unconfirmed, func(sp *Space) bool {
		g, id := &sp.anyone, sp.local.ID
		sp.isListed = g.confirmed < g.changes &&
			(g.excused < g.changes || t.roster.AnyMayHave(id) || len(t.departures.UnreachableHolders(id, now)) > 0)
		return !sp.isListed
	})
}

// confirm records that another member has the changes up to this one.
func (t *Tracker) confirm(now time.Duration, g *goal, changes uint64) {
	if changes > g.confirmed {
		g.confirmed = changes
		g.progress++
		t.progress++
	}
	if g.attempt != nil {
		t.endAttempt(g.attempt, now)
	}
}
