package memberlisttest

// This file has what one situation of TestDelegate learns for the later ones, and
// decides which mistake the user hears first.
//
// Missing forwarding only delays data, but forwarding with a wrong merge makes messages
// circulate. So such a failure is postponed: its situation starts again without the
// checks that need the forwarding, and the failure is reported if all others pass.

import (
	"runtime"
	"slices"
)

// A forwarder is a method of the Delegate that must forward what is new to it.
type forwarder int

const (
	notifyMsg forwarder = iota
	mergeRemoteState
)

// findings are what the test has learned about a program.
type findings struct {
	postponed      []postponement // at most one for each forwarder
	writesDirectly bool           // a write has caused a direct message
	// comparesAtOnce is true if the data is short-lived, and members merge and expire it
	// without a delay. Waiting long for them to agree would only hide mistakes.
	comparesAtOnce bool
}

// A postponement is the failure of a forwarder.
type postponement struct {
	*failure
	by       forwarder
	hasSent  bool // a wrong message, instead of none
	hasQueue bool // instead of an Outbox
}

// forwards reports whether the test still relies on a forwarder.
func (f *findings) forwards(by forwarder) bool {
	return !slices.ContainsFunc(f.postponed, func(p postponement) bool { return p.by == by })
}

func (f *findings) forwardsEverywhere() bool { return len(f.postponed) == 0 }

// suspects describes the wrong forwarded messages, which can cause other failures.
func (f *findings) suspects() (facts []string) {
	for _, p := range f.postponed {
		if p.hasSent {
			facts = append(facts, alsoWrongForward+p.String())
		}
	}
	return facts
}

// reportPostponed ends a test whose other checks have passed.
func (f *findings) reportPostponed(w *watchdog) {
	first := f.postponed[0]
	facts := slices.Clone(first.facts)
	for _, p := range f.postponed[1:] {
		facts = append(facts, p.String())
	}
	if first.hasQueue {
		facts = append(facts, queueTerms, queueLimits)
	}
	w.report(first.advice, append(facts, allElsePassed)...)
}

// postpone ends the situation because of a forwarder.
func (s *stage) postpone(by forwarder, f *failure, hasSent bool) {
	s.checkRead()
	s.found.postponed = append(s.found.postponed, postponement{failure: f, by: by, hasSent: hasSent, hasQueue: !s.hasOutbox()})
	runtime.Goexit()
}
