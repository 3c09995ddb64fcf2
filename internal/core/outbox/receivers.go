package outbox

// This file chooses the members that get the bundles.

import (
	"cmp"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/tokens"
)

// maxSuspects is the number of suspects that get bundles on the way to each
// forwarder. It limits the copies while many members are suspected.
const maxSuspects = 3

// lateAfter is lazyDelay, and the three round trips of a first bundle between
// regions. A message that then goes around a receiver still arrives within a second.
const lateAfter = 600 * time.Millisecond

const (
	// bundleGap is the sustained time between a receiver's bundles that are not full.
	// A shorter one costs CPU time, because fewer messages share the system calls.
	bundleGap = 3 * time.Millisecond
	// bundleBurst is how many unused bundles are saved. Writes at random times then
	// rarely wait, until they nearly reach the sustained rate.
	bundleBurst = 10
	// maxBundleGap limits the longer gap of receivers that do not forward.
	maxBundleGap = 20 * time.Millisecond
	// maxHurried is the number of receivers up to which those that do not forward get a
	// gossiped message at once. With more, they would take too much CPU time.
	maxHurried = 16
)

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
	acked       Seq           // it needs no message up to this one
	isRemote    bool          // it is a shortcut into another zone, or the preferred member
	isLate      bool          // as of the latest Tick; see Machine.markLate
	isBusy      bool          // a bundle is on its way; there is at most one
	bundles     tokens.Bucket // pays for those that are not full
	pausedUntil time.Time     // it gets no bundle before
	behindSince time.Time     // when it got its first bundle since it last caught up; zero before that
}

// isHurried reports whether r gets a gossiped message at once, among so many receivers.
func (r *receiver) isHurried(receivers int) bool {
	return !r.isRemote && r.role != Plain && (r.role != Receives || receivers <= maxHurried)
}

// gap returns the sustained time between r's bundles, among so many receivers. A node
// may have any number of receivers that do not forward, so these share a rate.
func (r *receiver) gap(receivers int) time.Duration {
	if r.role != Receives {
		return bundleGap
	}
	return min(bundleGap*time.Duration(max(1, receivers/2)), maxBundleGap)
}

// noteBundle records that a bundle is on its way, to one of so many receivers.
func (r *receiver) noteBundle(now time.Time, isFull bool, receivers int) {
	r.isBusy, r.behindSince = true, cmp.Or(r.behindSince, now)
	if !isFull {
		r.bundles.Spend(now, r.gap(receivers), bundleBurst*bundleGap)
		r.pausedUntil = r.bundles.PaidAt()
	}
}

// chooseReceivers returns the receivers on a ring. Those in former keep their
// state.
func chooseReceivers(ring swim.Ring, former []*receiver) []*receiver {
	c := choice{receivers: make(map[swim.Peer]*receiver, len(former))}
	for _, r := range former {
		c.receivers[r.peer] = r
	}
	c.walk(ring.Seats, func(swim.Seat) bool { return false })
	c.walk(ring.Seats[shortcut(ring):], func(s swim.Seat) bool { return s.Zone != ring.Zone })
	c.walk(ring.Preferred, func(swim.Seat) bool { return true })
	return c.chosen
}

// A choice is the progress of chooseReceivers.
type choice struct {
	receivers map[swim.Peer]*receiver // the former ones; nil for each chosen member
	chosen    []*receiver
}

// walk chooses further members, up to a forwarder that is not suspected. It passes
// only one that is late: the next one begins with the same backlog.
func (c *choice) walk(seats []swim.Seat, isRemote func(swim.Seat) bool) {
	suspects, passedLate := 0, false
	for _, seat := range seats {
		if seat.IsSuspect {
			suspects++
		}
		if seat.IsSuspect && suspects > maxSuspects {
			continue
		}
		switch r := c.choose(seat, isRemote(seat)); {
		case r == nil, seat.IsSuspect, r.role == Receives, r.role == Plain:
		case r.isLate && !passedLate:
			passedLate = true
		default:
			return
		}
	}
}

// choose makes a member a receiver. It returns nil if it is one already.
func (c *choice) choose(seat swim.Seat, isRemote bool) *receiver {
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
	r.isRemote = isRemote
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
