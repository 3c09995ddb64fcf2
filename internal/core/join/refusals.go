package join

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

const (
	// refusalKept is how long a refusal still counts if later attempts do not
	// repeat it: the node that has refused may only be restarting.
	refusalKept = time.Minute
	// maxRefusals limits the memory of refusals. The verdict of a node with
	// more members does not depend on further ones.
	maxRefusals = 1024
)

// ErrRefused is memberlist.ErrRefused.
var ErrRefused = errors.New("the seeds have refused this node")

// refusals are the latest refusals of a node that is not ready, by address. A
// state that has arrived only in part is kept and checked like a refusal. Both
// end when the address is joined, or after refusalKept if no seed leads to that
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

// add records that the node at an address of text has refused a join.
func (all refusals) add(text string, addr netip.AddrPort, cause error, now time.Time) {
	all.put(addr, &refusal{text: text, err: fmt.Errorf("%w: %v: %w", ErrRefused, addr, cause), at: now, seen: now})
}

// addInterruption records that the state of the node at an address has arrived
// only in part.
func (all refusals) addInterruption(addr netip.AddrPort, cause error, now time.Time) {
	err := fmt.Errorf("this node could not load the state of the seed %v: %w", addr, cause)
	all.put(addr, &refusal{text: addr.String(), err: err, at: now, seen: now, isInterruption: true})
}

func (all refusals) put(addr netip.AddrPort, r *refusal) {
	if all[addr] != nil || len(all) < maxRefusals {
		all[addr] = r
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

// confirm records that a seed still leads to a node that has refused a join.
func (all refusals) confirm(addr netip.AddrPort, now time.Time) {
	if r := all[addr]; r != nil {
		r.seen, r.outdated = now, false
	}
}

// outdate records the end of an attempt. covers reports whether it would have
// found a node that still runs at an address of text.
func (all refusals) outdate(begun time.Time, covers func(text string) bool) {
	for _, r := range all {
		if r.seen.Before(begun) && covers(r.text) {
			r.outdated = true
		}
	}
}

// expire removes the refusals that do not count any more. It returns when the
// next one expires, or the zero time.
func (all refusals) expire(now time.Time) (next time.Time) {
	for addr, r := range all {
		switch end := r.at.Add(refusalKept); {
		case !r.outdated:
		case now.Before(end):
			next = earliest(next, end)
		default:
			delete(all, addr)
		}
	}
	return next
}

// latest returns the error of the latest refusal or interruption, or nil if there
// is none.
func (all refusals) latest(interruption bool) error {
	var latest refusal
	for _, r := range all {
		if r.isInterruption == interruption && r.at.After(latest.at) {
			latest = *r
		}
	}
	return latest.err
}

// toVerify returns the texts for an attempt in mode Verify; the refusals of all
// others become outdated. A new lookup shows whether a host name still leads to
// the refusing node. Nothing shows that for an IP address, which may stem from
// an outdated lookup of the application. So its refusal lasts only while the
// node has no cluster.
func (all refusals) toVerify(alone bool) (texts []string) {
	for _, r := range all {
		if alone || hasHostName(r.text) {
			texts = append(texts, r.text)
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}
