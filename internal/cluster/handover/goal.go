package handover

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/repair"
)

// Space is a copy of a space, with the state of its handovers.
type Space struct {
	local      *repair.Copy
	log        changeLog
	own        []*goal // for the changes in log: Space.anyone, then one for each quorum
	deliveries []*goal // those for which a ticket waits; one for each receiver
	isTwoWay   bool    // see SetTwoWay

	holders map[*peers.Peer]holder // the members that are known to have it; nil unless it is a late map
}

// anyone returns the goal that any member can confirm.
func (sp *Space) anyone() *goal { return sp.own[0] }

// attempts yields the attempts of all goals of the space.
func (sp *Space) attempts(yield func(*attempt) bool) {
	for _, goals := range [...][]*goal{sp.own, sp.deliveries} {
		for _, g := range goals {
			for _, a := range g.attempts {
				if !yield(a) {
					return
				}
			}
		}
	}
}

// trimLog forgets the keys that no goal needs any more.
func (sp *Space) trimLog() {
	confirmed := sp.log.latest
	for _, g := range sp.own {
		confirmed = min(confirmed, g.confirmed)
	}
	sp.log.trim(confirmed)
}

// goal tracks the replication of a space: it is reached when enough other members
// have each change. They need not be the same members for all changes.
type goal struct {
	space  *Space
	quorum *quorum // who counts; nil for a delivery

	// These are sequence numbers of changes, as in Space.log. In a delivery, each
	// call of Deliver counts as one change. Invariants:
	//
	//   - Each is at most latest.
	//   - latest, requested and confirmed never decrease.
	//   - A ticket for change n is over when max(confirmed, waived) >= n. It has
	//     succeeded only if confirmed >= n.
	latest    uint64 // the newest change
	requested uint64 // the newest change for which a ticket was issued
	confirmed uint64 // enough members have had all changes up to this one
	// waived is the newest change for which there were not enough members. A new
	// ticket or member resets it to 0, so that they are sought again.
	waived uint64
	// While confirmed < compareUpTo, pushing the log is not enough, and attempts
	// compare the whole space with a member's replica.
	compareUpTo uint64

	tickets  int    // number of those that wait for it, and are not released
	progress uint64 // number of steps that it has made
	isListed bool   // it is in quorum.unconfirmed
	isActive bool   // it is in Tracker.active

	pushes   []*push    // for consecutive changes after confirmed; none unless isActive
	attempts []*attempt // one for each named receiver, or one for any member
	without  []string   // the members that have turned out not to have the space
	silent   []string   // those that have failed an attempt for a late map
	quickest string     // the member whose receipt has completed the latest push

	pushedAt time.Duration // when a push was last sent
}

// anyMember is the receiver of an attempt that may choose one.
const anyMember = ""

func newGoal(sp *Space, q *quorum, receivers ...string) *goal {
	g := &goal{space: sp, quorum: q}
	for _, name := range receivers {
		g.attempts = append(g.attempts, &attempt{goal: g, receiver: name})
	}
	return g
}

func (g *goal) isDelivery() bool { return g.quorum == nil }

func (g *goal) hasVoters() bool { return !g.isDelivery() && len(g.quorum.voters) > 0 }

// need returns the number of other members that must have a change.
func (g *goal) need() int {
	if g.isDelivery() {
		return 1
	}
	return g.quorum.need
}

// accepts reports whether a member, which may be nil, can hold the changes.
func (g *goal) accepts(p *peers.Peer) bool {
	mayHave := g.space.HasHolder(p)
	if !g.space.IsLate() || g.isDelivery() {
		mayHave = mayHave || p.MayHave(g.space.local.ID)
	}
	return mayHave && p.IsReplica() && !slices.Contains(g.without, p.Name)
}

// isReached reports whether nobody need wait for the changes up to some one.
func (g *goal) isReached(changes uint64) bool { return max(g.confirmed, g.waived) >= changes }

func (g *goal) isComparing() bool { return g.confirmed < g.compareUpTo }

// compared returns the latest change that enough attempts have confirmed.
func (g *goal) compared() uint64 {
	var confirmed []uint64
	for _, a := range g.attempts {
		confirmed = append(confirmed, a.confirmed)
	}
	slices.Sort(confirmed)
	return confirmed[len(confirmed)-g.need()]
}

// next returns when an active goal has something to do.
func (g *goal) next() time.Duration {
	at := entries.Never
	if g.isComparing() {
		for _, a := range g.attempts {
			if a.isNeeded() {
				at = min(at, a.until)
			}
		}
		return at
	}
	for _, p := range g.pushes {
		at = min(at, p.until)
	}
	return min(at, g.nextPush())
}
