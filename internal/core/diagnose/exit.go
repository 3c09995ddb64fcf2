package diagnose

// This file decides whether the process of a member has exited. Eviction, Sync
// and Close rely on that, so a guess is not enough. It takes the verdict of a
// watcher, or a refused connection together with a reason why there is no
// verdict: a firewall refuses connections, too, and it may be this node's own.
// A connection that is accepted and then closed proves nothing, because this
// node's own proxy does that when it has no network.

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// HasExited reports whether the process of a member is known to have exited. dial
// sends a stream ping to the member, and records the result. It is called only
// if a refusal would be proof.
func (l *History) HasExited(member string, watches swim.WatchEvidence, dial func()) bool {
	member = truncateName(member)
	if l.contactOf(member).crashed {
		return true
	}
	if !l.mayLackVerdict(member, watches) {
		return false
	}
	dial()
	c := l.contactOf(member)
	return c.stream == Refused && !c.runs()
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

// mayLackVerdict reports whether this node is not cut off, and the member may
// have exited without a watcher's verdict.
func (l *History) mayLackVerdict(member string, watches swim.WatchEvidence) bool {
	if watches == swim.StreamsEnded { // this node is the last survivor
		return true
	}
	c := l.contactOf(member)
	if c.since.IsZero() { // only a sign of its failure records whether it has answered
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	networkWorks := l.answeredAt.After(c.since)
	noTimeToWatch := watches == swim.NeverWatched && !c.answered
	return (networkWorks || noTimeToWatch) && l.mayBeUnwatched(member)
}

// mayBeUnwatched reports whether a member that has just failed was too new to be
// watched, or whether watch streams have ended: then it has said goodbye, or its
// watchers are gone. The lock must be held.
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
