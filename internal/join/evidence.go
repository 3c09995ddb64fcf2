package join

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"
)

const (
	// AnswerTime is how long a node waits for the answers to its first attempt
	// before it decides whether it is ready. Nodes accept or refuse a join at
	// once, but an attempt with a silent address takes a whole timeout.
	AnswerTime = time.Second
	// refusalKept is how long a refusal still counts if later attempts do not
	// repeat it: the node that has refused may only be restarting.
	refusalKept = time.Minute
	// maxRefusals is the maximum number of stored refusals.
	maxRefusals = 1024
)

// ErrRefused is memberlist.ErrRefused.
var ErrRefused = errors.New("the seeds have refused this node")

// RefusedError is ErrRefused with its cause.
type RefusedError struct {
	Addr netip.AddrPort
	Err  error
}

// Error implements error.
func (e *RefusedError) Error() string { return fmt.Sprintf("%v: %v: %v", ErrRefused, e.Addr, e.Err) }

// Unwrap returns ErrRefused and the cause.
func (e *RefusedError) Unwrap() []error { return []error{ErrRefused, e.Err} }

// Evidence is what the attempts of a node show about a cluster that it has not
// joined.
type Evidence struct {
	Awaited    bool  // the first attempt is in progress, for less than AnswerTime
	Unresolved bool  // a lookup of the latest attempt has failed or is in progress
	Refusals   int   // number of addresses at which a node has refused the join
	Refusal    error // the *RefusedError of the latest one; nil if there is none
}

// Evidence returns what the attempts so far show.
func (j *Joiner) Evidence() Evidence { return j.evidence.summary() }

// evidence collects the Evidence of attempts. The zero value is that of a node
// that has made none.
type evidence struct {
	mu         sync.Mutex // no other lock is acquired while it is held
	first      time.Time  // when the first attempt began
	answered   bool       // an attempt has ended
	unresolved bool
	refusals   map[netip.AddrPort]*refusal
}

// refusal is the latest refusal at an address.
type refusal struct {
	text     string // what was resolved to the address
	err      error
	at       time.Time
	outdated bool // a later attempt has not repeated it
}

// expired reports whether the refusal does not count any more.
func (r *refusal) expired() bool { return r.outdated && time.Since(r.at) >= refusalKept }

// begin notes that an attempt begins, and returns the time.
func (e *evidence) begin() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	if e.first.IsZero() {
		e.first = now
	}
	e.unresolved = true
	return now
}

// resolved notes that the lookups of an attempt have ended.
func (e *evidence) resolved(all bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unresolved = !all
}

// refused notes that the node at an address of text has refused the join.
func (e *evidence) refused(text string, addr netip.AddrPort, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.refusals == nil {
		e.refusals = make(map[netip.AddrPort]*refusal)
	}
	if e.refusals[addr] != nil || len(e.refusals) < maxRefusals {
		e.refusals[addr] = &refusal{text: text, err: &RefusedError{addr, err}, at: time.Now()}
	}
}

// accepted notes that the node at an address was joined.
func (e *evidence) accepted(addr netip.AddrPort) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.refusals, addr)
}

// end notes that the attempt that has begun at the given time has ended. covers
// reports whether it would have repeated a refusal at an address of text.
func (e *evidence) end(begun time.Time, covers func(text string) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.answered = true
	for addr, r := range e.refusals {
		r.outdated = r.outdated || r.at.Before(begun) && covers(r.text)
		if r.expired() {
			delete(e.refusals, addr)
		}
	}
}

// summary returns the present Evidence.
func (e *evidence) summary() Evidence {
	e.mu.Lock()
	defer e.mu.Unlock()
	sum := Evidence{Unresolved: e.unresolved, Awaited: !e.answered && time.Since(e.first) < AnswerTime}
	var latest time.Time
	for _, r := range e.refusals {
		if r.expired() {
			continue
		}
		sum.Refusals++
		if r.at.After(latest) {
			latest, sum.Refusal = r.at, r.err
		}
	}
	return sum
}
