package outbox

// This file chooses the members that get the bundles.

import (
	"math"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// maxSuspects is the number of suspects that get bundles on the way to each
// forwarder. It limits the copies while many members are suspected.
const maxSuspects = 3

// lateAfter is lazyDelay, and the three round trips of a first bundle between
// regions. A message that then goes around a receiver still arrives within a second.
const lateAfter = 600 * time.Millisecond

// A Role is what a member does with bundles, according to its latest answer.
type Role uint8

// The roles.
const (
	Unknown  Role = iota // it has not answered; until then it counts as a forwarder
	Forwards             // it has an Outbox, keeps the state, and stays
	Receives             // it only passes the messages to its Delegate
	Plain                // it runs hashicorp/memberlist, which reads no bundles, so it depends on gossip
)

// A receiver is a member that gets the bundles.
type receiver struct {
	peer        swim.Peer
	incarnation uint32
	role        Role
	acked       Seq       // it needs no message up to this one
	isLate      bool      // as of the latest Tick; see Machine.markLate
	isBusy      bool      // a bundle is on its way; there is at most one
	pausedUntil time.Time // it gets no bundle before
	behindSince time.Time // when it got its first bundle since it last caught up; zero before that
}

// chooseReceivers returns the receivers on a ring. Those in former keep their
// state.
func chooseReceivers(ring swim.Ring, former []*receiver) []*receiver {
	c := choice{receivers: make(map[swim.Peer]*receiver, len(former))}
	for _, r := range former {
		c.receivers[r.peer] = r
	}
	shortcut := int(math.Ceil(math.Sqrt(float64(len(ring.Seats) + 1)))) // the next member is 1 place ahead
	c.walk(ring.Seats)
	c.walk(ring.Seats[shortcut-1:])
	c.walk(ring.Preferred)
	return c.chosen
}

// A choice is the progress of chooseReceivers.
type choice struct {
	receivers map[swim.Peer]*receiver // the former ones; nil for each chosen member
	chosen    []*receiver
}

// walk chooses further members, up to a forwarder that is not suspected. It passes
// only one that is late: the next one begins with the same backlog.
func (c *choice) walk(seats []swim.Seat) {
	suspects, passedLate := 0, false
	for _, seat := range seats {
		if seat.IsSuspect {
			suspects++
		}
		if seat.IsSuspect && suspects > maxSuspects {
			continue
		}
		switch r := c.choose(seat); {
		case r == nil, seat.IsSuspect, r.role == Receives, r.role == Plain:
		case r.isLate && !passedLate:
			passedLate = true
		default:
			return
		}
	}
}

// choose makes a member a receiver. It returns nil if it is one already.
func (c *choice) choose(seat swim.Seat) *receiver {
	peer := seat.Peer()
	r, isKnown := c.receivers[peer]
	switch {
	case !isKnown:
		r = &receiver{peer: peer}
	case r == nil:
		return nil
	case r.role == Plain && r.incarnation != seat.Incarnation: // it may have migrated to this library
		r.role = Unknown
	}
	if !r.isBusy { // otherwise the answer may be that of the previous process
		r.incarnation = seat.Incarnation
	}
	c.receivers[peer], c.chosen = nil, append(c.chosen, r)
	return r
}

// markLate finds the receivers that have lacked a message for lateAfter, and sets
// m.lateAt. If that holds for all, none is late: the cause may be this node's link,
// which further copies would fill.
func (m *Machine) markLate(now time.Time) {
	m.lateAt = time.Time{}
	late := 0
	for _, r := range m.receivers {
		at, lacks := m.log.firstAddedAfter(r.acked)
		at = at.Add(lateAfter)
		r.isLate = lacks && !now.Before(at)
		if r.isLate {
			late++
		} else if lacks && (m.lateAt.IsZero() || at.Before(m.lateAt)) {
			m.lateAt = at
		}
	}
	for _, r := range m.receivers {
		r.isLate = r.isLate && late < len(m.receivers)
	}
}

// ackedByPrompt returns the latest message that only late receivers may still need.
func (m *Machine) ackedByPrompt() Seq {
	acked := m.safety.saved
	for _, r := range m.receivers {
		if !r.isLate {
			acked = min(acked, r.acked)
		}
	}
	return acked
}
