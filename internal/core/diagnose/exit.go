package diagnose

// This file decides whether the process of a member has exited. Without the
// verdict of a watcher, that takes a refused connection. But a firewall refuses
// connections, too, and it may be this node's own. What it leaves alone is an
// idle stream, so the proof is the end of a watch stream.
//
// A connection that is accepted and then closed shows nothing: this node's own
// proxy does that when it has no network, and may end its streams as well.

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// Exit says how certain it is that the process of a member has exited.
type Exit uint8

// The degrees of certainty.
const (
	MayRun Exit = iota
	// ProbablyExited means that its host refuses connections, and that it may have
	// had no watcher. That is enough for eviction, or each such crash would stop
	// the writes to a full store.
	ProbablyExited
	// Exited is what Sync and Close rely on.
	Exited
)

// ExitOf returns what is known about the process of a member. dial sends a stream
// ping to the member, and records the result. It is called only if a refusal
// would mean something.
func (l *History) ExitOf(member string, watches swim.WatchEvidence, dial func()) Exit {
	member = truncateName(member)
	if l.contactOf(member).crashed {
		return Exited
	}
	exit := l.meaningOfRefusal(member, watches)
	if exit == MayRun {
		return MayRun
	}
	dial()
	if c := l.contactOf(member); c.stream != Refused || c.runs() {
		return MayRun
	}
	return exit
}

// contactOf returns a copy of the contact with a member, or the zero value.
func (l *History) contactOf(member string) contact {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.contacts.peek(member); c != nil {
		return *c
	}
	return contact{}
}

// meaningOfRefusal returns what it shows if the host of a member refuses a
// connection.
func (l *History) meaningOfRefusal(member string, watches swim.WatchEvidence) Exit {
	c := l.contactOf(member)
	l.mu.Lock()
	defer l.mu.Unlock()
	networkWorks := !c.since.IsZero() && l.answeredAt.After(c.since)
	hasNeverAnswered := !c.since.IsZero() && !c.answered // as a process that is killed while it starts
	switch {
	case watches == swim.StreamsEnded || c.ended:
		return Exited
	case (networkWorks || hasNeverAnswered) && l.mayBeUnwatched(member):
		return ProbablyExited
	}
	return MayRun
}

// mayBeUnwatched reports whether a member that has just failed was too new to be
// watched, or may have lost its watchers. The lock must be held.
func (l *History) mayBeUnwatched(member string) bool {
	const detectionTime = time.Minute // when most of 100 members exit at once
	for n := l.entries.count; n > l.entries.oldest(); n-- {
		switch e := l.entries.at(n - 1); {
		case time.Since(e.Time) > detectionTime:
			return false
		case e.Crashed || e.Ended || e.Kind == Joined && e.Member == member:
			return true
		}
	}
	return false
}
