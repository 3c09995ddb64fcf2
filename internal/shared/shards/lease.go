package shards

import (
	"maps"
	"slices"
	"time"
)

// With voters, a member claims and runs shards only while it has a lease: more
// than half of the voters have confirmed, within the last Options.Lease, that
// they list it. A voter remembers each confirmation for twice that time. It
// vouches for its view only if the view has all processes that it remembers, and a
// round needs more than half of the voters to vouch.
//
// The two majorities share a voter. So a round includes each member that had a
// lease when the round began, and a member that has lost its lease earlier has had
// Options.Lease to end its shards. Only the rates of the clocks must be similar.

// MaxLease is the maximum of Options.Lease.
const MaxLease = time.Hour

// renewals is the number of times that a lease is renewed within its duration.
const renewals = 5

// lease is the lease of this member. Without voters it never ends.
type lease struct {
	voters   []string
	duration time.Duration
	ends     map[string]time.Duration // when the confirmation of each voter ends
	until    time.Duration            // when a majority of them has ended
	renewAt  time.Duration
}

func (l *lease) isHeld(now time.Duration) bool { return len(l.voters) == 0 || now < l.until }

func (l *lease) isMajority(n int) bool { return len(l.voters) == 0 || n > len(l.voters)/2 }

// memory is how long a voter remembers a confirmation. It is sent in whole
// milliseconds.
func (l *lease) memory() time.Duration { return 2 * l.duration.Round(time.Millisecond) }

// confirm records that a voter has confirmed the Renew that was sent at a time.
func (l *lease) confirm(voter string, sent time.Duration) {
	if !slices.Contains(l.voters, voter) {
		return
	}
	l.ends[voter] = max(l.ends[voter], sent+l.duration)
	if ends := slices.Sorted(maps.Values(l.ends)); l.isMajority(len(ends)) {
		l.until = ends[len(ends)-1-len(l.voters)/2]
	}
}

// process identifies a process of a member.
type process struct {
	name string
	id   uint64
}

// grants are the confirmations of this member as a voter: until when it
// remembers each.
type grants map[process]time.Duration

// allListed reports whether a view has all processes that may have a lease from
// this member. It forgets those that cannot.
func (g grants) allListed(now time.Duration, v view) bool {
	g.forget(now)
	for p := range g {
		if !v.lists(p.name, p.id) {
			return false
		}
	}
	return true
}

func (g grants) forget(now time.Duration) {
	maps.DeleteFunc(g, func(_ process, until time.Duration) bool { return until <= now })
}

// needsLease reports whether this member renews its lease.
func (m *Machine) needsLease() bool {
	self := m.view.find(m.opts.Self)
	return len(m.lease.voters) > 0 && !m.closed && self != nil && (self.Willingness != Unwilling || !m.runs.Empty())
}

// renewLease asks the voters for confirmations when it is time.
func (m *Machine) renewLease() {
	l := &m.lease
	if m.now < l.renewAt || !m.needsLease() {
		return
	}
	l.renewAt = m.now + l.duration/renewals
	for _, voter := range l.voters {
		if voter == m.opts.Self {
			l.confirm(voter, m.now) // its own views always have it, so it needs no grant
		} else if m.view.find(voter) != nil {
			missed := l.ends[voter]-m.now < l.duration/2 // two renewals
			m.send(voter, Message{Kind: Renew, Ref: m.opts.Process + uint64(m.now), Span: l.memory(), Insists: missed})
		}
	}
}

// receiveRenew confirms that this member lists the sender.
func (m *Machine) receiveRenew(msg *Message) {
	sender := process{msg.From, msg.Process}
	m.grants[sender] = max(m.grants[sender], m.now+msg.Span)
	m.send(msg.From, Message{Kind: Confirm, Ref: msg.Ref, Insists: msg.Insists})
}

// receiveConfirm extends the lease. A Ref of an earlier process is no valid time.
func (m *Machine) receiveConfirm(msg *Message) {
	if sent := msg.Ref - m.opts.Process; sent <= uint64(m.now) {
		m.lease.confirm(msg.From, time.Duration(sent))
	}
}

// releaseLease lets the voters forget this process, so that the next round need
// not wait for its lease.
func (m *Machine) releaseLease() {
	for _, voter := range m.lease.voters {
		if voter != m.opts.Self {
			m.send(voter, Message{Kind: Release})
		}
	}
}

// counts reports whether a report is that of a voter which vouches. After a
// restart, a voter has forgotten its grants, so these must have ended.
func (l *lease) counts(report *Message) bool {
	return report.Vouches && report.Span >= l.memory() && slices.Contains(l.voters, report.From)
}
