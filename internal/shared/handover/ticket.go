package handover

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
)

// A Ticket stands for changes that another member shall have.
type Ticket struct {
	marks []mark
	done  int // number of marks at the beginning that are confirmed or excused
}

// mark is the latest change of a goal that a ticket stands for.
type mark struct {
	goal    *goal
	changes uint64
}

// Confirm returns a ticket for the unconfirmed changes in spaces of some kinds. Any
// member may confirm them. The caller must Release the ticket.
func (t *Tracker) Confirm(now time.Duration, kinds ...entries.Kind) *Ticket {
	ticket := new(Ticket)
	t.tickets++
	t.updateUnconfirmed(now)
	for _, sp := range t.unconfirmed {
		if slices.Contains(kinds, sp.local.Kind) {
			t.pursue(now, ticket, &sp.anyone)
		}
	}
	return ticket
}

// pursue adds a goal to a ticket, and makes its first round due.
func (t *Tracker) pursue(now time.Duration, ticket *Ticket, g *goal) {
	ticket.marks = append(ticket.marks, mark{g, g.changes})
	g.excused = 0
	if g.round == nil {
		g.round = new(round)
		t.active = append(t.active, g)
		t.checkAt = now
	}
}

// Release is called when nobody waits for a ticket any more.
func (t *Tracker) Release(*Ticket) {
	t.tickets--
	if t.tickets > 0 {
		return
	}
	for _, g := range t.active {
		g.round = nil
	}
	clear(t.sending)
	t.active, t.checkAt = nil, entries.Never
}

// Spaces returns the number of spaces that the ticket stands for.
func (t *Ticket) Spaces() int { return len(t.marks) }

// Waiting returns a space in which changes of the ticket are not confirmed although
// there is a member for them, or nil.
func (t *Ticket) Waiting() *entries.Ref {
	for ; t.done < len(t.marks); t.done++ {
		if first := t.marks[t.done]; !first.goal.isReached(first.changes) {
			return &first.goal.space.local.Ref
		}
	}
	return nil
}

// Unconfirmed yields the spaces in which changes of the ticket are not confirmed,
// whether or not there is a member for them.
func (t *Ticket) Unconfirmed(yield func(*entries.Ref) bool) {
	for _, mark := range t.marks {
		if mark.goal.confirmed < mark.changes && !yield(&mark.goal.space.local.Ref) {
			return
		}
	}
}
