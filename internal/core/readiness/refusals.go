package readiness

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

const (
	// RefusalKept is how long a refusal still counts if later attempts do not
	// repeat it: the node that has refused may only be restarting.
	RefusalKept = time.Minute
	// maxRefusals limits the memory of refusals. The verdict of a node with
	// more members does not depend on further ones.
	maxRefusals = 1024
)

// refusals are the latest refusals of a node that is not ready, by address. A
// state that has arrived only in part is kept and checked like a refusal. Both
// end when the address is joined, or after RefusalKept if no seed leads to that
// node any more.
type refusals map[netip.AddrPort]*refusal

// refusal is the latest refusal at an address.
type refusal struct {
	text     string    // what was resolved to the address
	err      error     // wraps the cause, and ErrRefused unless it is an interruption
	at       time.Time // when the join was refused
	seen     time.Time // when a node was last found at the address; not before at
	outdated bool      // a later attempt has not found it

	isInterruption bool
}

// Refused records that the node at an address of text has refused a join.
func (m *Machine) Refused(now time.Time, text string, addr netip.AddrPort, cause error) {
	m.refusals.put(addr, &refusal{text: text, err: fmt.Errorf("%w: %v: %w", ErrRefused, addr, cause), at: now, seen: now})
}

// Interrupted records that the state of the node at an address has arrived only
// in part. So there is a cluster, even if that node restarts without the state.
func (m *Machine) Interrupted(now time.Time, addr netip.AddrPort, cause error) {
	err := fmt.Errorf("%w %v: %w", errInterrupted, addr, cause)
	m.refusals.put(addr, &refusal{text: addr.String(), err: err, at: now, seen: now, isInterruption: true})
	m.holderSeen = now
}

// Accepted records that the node at an address was joined.
func (m *Machine) Accepted(addr netip.AddrPort) { delete(m.refusals, addr) }

// StillRuns records that a seed still leads to a node that has refused a join.
func (m *Machine) StillRuns(now time.Time, addr netip.AddrPort) {
	if r := m.refusals[addr]; r != nil {
		r.seen, r.outdated = now, false
	}
}

// OutdateRefusals records the end of an attempt. covers reports whether it would
// have found a node that still runs at an address of text.
func (m *Machine) OutdateRefusals(begun time.Time, covers func(text string) bool) {
	for _, r := range m.refusals {
		if r.seen.Before(begun) && covers(r.text) {
			r.outdated = true
		}
	}
}

// RefusingSeeds returns the texts that have led to refusals, sorted.
func (m *Machine) RefusingSeeds() (texts []string) {
	for _, r := range m.refusals {
		texts = append(texts, r.text)
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func (all *refusals) put(addr netip.AddrPort, r *refusal) {
	if *all == nil {
		*all = make(refusals)
	}
	if (*all)[addr] != nil || len(*all) < maxRefusals {
		(*all)[addr] = r
	}
}

// count returns the number of refusals, without the interruptions.
func (all refusals) count() (n int) {
	for _, r := range all {
		if !r.isInterruption {
			n++
		}
	}
	return n
}

// expire removes the refusals that do not count any more.
func (all refusals) expire(c *clock) {
	for addr, r := range all {
		if r.outdated && !c.isBefore(r.at.Add(RefusalKept)) {
			delete(all, addr)
		}
	}
}

// latest returns the error of the latest refusal or interruption, or nil if there
// is none.
func (all refusals) latest(interruption bool) error {
	var latest refusal
	var latestAddr netip.AddrPort // decides a tie, because a map has no order
	for addr, r := range all {
		if r.isInterruption == interruption && cmp.Or(r.at.Compare(latest.at), addr.Compare(latestAddr)) > 0 {
			latest, latestAddr = *r, addr
		}
	}
	if latest.outdated && !interruption {
		return fmt.Errorf("%w; no seed leads to that node now, but it may be restarting, so its refusal counts for %v", latest.err, RefusalKept)
	}
	return latest.err
}
