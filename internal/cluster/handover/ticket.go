package handover

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

// A Ticket stands for changes that another member shall have.
type Ticket struct {
	marks []mark
	done  int // number of marks at the beginning that are confirmed or waived
}

// mark is the latest change of a goal that a ticket stands for.
type mark struct {
	goal    *goal
	changes uint64
}

// Confirm returns a ticket for the unconfirmed changes in spaces of some kinds.
// Any member may confirm them. The caller must Release the ticket.
func (t *Tracker) Confirm(now time.Duration, kinds ...entries.Kind) *Ticket {
	ticket := new(Ticket)
	for _, g := range t.unconfirmed(&t.anyone) {
		if slices.Contains(kinds, g.space.local.Kind) {
			t.pursue(now, ticket, g)
		}
	}
	return ticket
}

// ConfirmBy returns two tickets for all unconfirmed changes. byVoters is for the
// maps that the voters open, and needs a majority of them, in which this member
// may be. It stops waiting if they close, or turn out not to open a map. Any
// member may confirm the rest. The caller must Release both tickets, and must not
// modify voters.
func (t *Tracker) ConfirmBy(now time.Duration, voters []string) (byVoters, rest *Ticket) {
	byVoters, rest = new(Ticket), new(Ticket)
	q := t.quorumOf(voters)
	if q != nil {
		for _, g := range t.unconfirmed(q) {
			t.pursue(now, byVoters, g)
		}
	}
	isForVoters := func(g *goal) bool { return g.quorum == q && g.isListed }
	for _, g := range t.unconfirmed(&t.anyone) {
		if !slices.ContainsFunc(g.space.own, isForVoters) {
			t.pursue(now, rest, g)
		}
	}
	return byVoters, rest
}

// ConfirmMapBy returns a ticket for the unconfirmed changes of one map, which only a
// majority of the voters can confirm. The caller must Release it.
func (t *Tracker) ConfirmMapBy(now time.Duration, sp *Space, voters []string) *Ticket {
	return t.confirmMap(now, sp, t.quorumOf(voters))
}

// ConfirmMapByOthers is like ConfirmMapBy, but the majority must not include this
// member. It returns nil if the other voters are too few for that.
func (t *Tracker) ConfirmMapByOthers(now time.Duration, sp *Space, voters []string) *Ticket {
	q := t.quorumOf(voters)
	switch {
	case q != nil && !slices.Contains(voters, t.Self):
		return t.confirmMap(now, sp, q)
	case q == nil || q.need == len(q.receivers):
		return nil
	}
	return t.confirmMap(now, sp, t.withoutSelf(q))
}

func (t *Tracker) confirmMap(now time.Duration, sp *Space, q *quorum) *Ticket {
	ticket := new(Ticket)
	for _, g := range sp.own {
		if g.quorum == q && g.confirmed < g.latest {
			t.pursue(now, ticket, g)
		}
	}
	return ticket
}

// Deliver returns a ticket for all entries, whoever has written them, of some
// maps. Only the receiver can confirm them. The caller must Release the ticket.
func (t *Tracker) Deliver(now time.Duration, receiver string, maps []*Space) *Ticket {
	ticket := new(Ticket)
	for _, sp := range maps {
		i := slices.IndexFunc(sp.deliveries, func(g *goal) bool { return g.attempts[0].receiver == receiver })
		if i < 0 {
			i, sp.deliveries = len(sp.deliveries), append(sp.deliveries, newGoal(sp, nil, receiver))
		}
		g := sp.deliveries[i]
		g.latest++
		g.compareUpTo = g.latest
		t.pursue(now, ticket, g)
	}
	return ticket
}

// pursue adds a goal to a ticket, and sets the timer for it.
func (t *Tracker) pursue(now time.Duration, ticket *Ticket, g *goal) {
	ticket.marks = append(ticket.marks, mark{g, g.latest})
	g.requested, g.waived = g.latest, 0
	g.tickets++
	if !g.isActive {
		g.isActive = true
		t.active = append(t.active, g)
	}
	t.checkAt = min(t.checkAt, max(now, g.next()))
}

// Release is called once, when nobody waits for a ticket any more. It ends the
// pushes and attempts that no other ticket needs.
func (t *Tracker) Release(ticket *Ticket) {
	for _, mark := range ticket.marks {
		g := mark.goal
		g.tickets--
		if g.tickets == 0 {
			g.space.deliveries = slices.DeleteFunc(g.space.deliveries, func(other *goal) bool { return other == g })
		}
	}
	t.removeNeedless()
}

// Progress returns a number that grows whenever the ticket comes closer to its
// end.
func (t *Ticket) Progress() (steps uint64) {
	for _, mark := range t.marks {
		steps += mark.goal.progress
	}
	return steps
}

// IsConfirmed reports whether all changes of the ticket are confirmed.
// Otherwise it is waiting, or there was no member for some of them.
func (t *Ticket) IsConfirmed() bool {
	for range t.Unconfirmed {
		return false
	}
	return true
}

// Spaces returns the number of spaces that the ticket stands for.
func (t *Ticket) Spaces() int { return len(t.marks) }

// Waiting returns a space in which changes of the ticket are not confirmed
// although there is a member for them, or nil.
func (t *Ticket) Waiting() *entries.Ref {
	for ; t.done < len(t.marks); t.done++ {
		if first := t.marks[t.done]; !first.goal.isReached(first.changes) {
			return &first.goal.space.local.Ref
		}
	}
	return nil
}

// Unconfirmed yields the spaces in which changes of the ticket are not
// confirmed, whether or not there is a member for them.
func (t *Ticket) Unconfirmed(yield func(*entries.Ref) bool) {
	for _, mark := range t.marks {
		if mark.goal.confirmed < mark.changes && !yield(&mark.goal.space.local.Ref) {
			return
		}
	}
}
