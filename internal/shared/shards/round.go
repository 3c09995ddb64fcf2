package shards

import (
	"slices"
	"time"
)

// round collects the reports of all participants for some claims.
type round struct {
	ref     uint64 // of its Asks
	shards  Set    // claimed before it began, and ever since
	began   time.Duration
	offset  uint64          // of the epochClock when it began
	runs    map[string]Set  // the shards that run on each participant that has reported
	refused Set             // shards that other participants claim
	vouched []string        // see lease.counts
	silent  map[string]bool // participants that have not answered their latest Ask
}

// add records a report. count is the own number of shards.
func (r *round) add(report *Message, count int, vouches bool) {
	r.runs[report.From] = report.Shards
	r.refused = r.refused.union(report.Claims)
	if report.Count != count && !report.Shards.union(report.Claims).Empty() {
		r.refused = r.shards // its shards have other keys
	}
	if vouches && !slices.Contains(r.vouched, report.From) {
		r.vouched = append(r.vouched, report.From)
	}
}

// unasked returns the claims that wait for a round, or for its end.
func (m *Machine) unasked() Set { return m.claims.minus(m.granted) }

// mustAsk reports whether this member needs reports. One that has not settled
// asks even without claims, and so learns the clock of the epochs.
func (m *Machine) mustAsk() bool { return !m.unasked().Empty() || !m.settled && len(m.view) > 1 }

// pursueClaims begins, continues and concludes rounds.
func (m *Machine) pursueClaims() {
	if m.round != nil && m.isOutdated(m.round) {
		m.round = nil
	}
	m.concludeRound()
	if !m.mustAsk() {
		m.round, m.askTimer = nil, backoff{}
		return
	}
	if !m.askTimer.fire(m.now, m.opts.ProbeInterval) {
		return
	}
	if !m.settled {
		m.askOne()
		return
	}
	if m.round == nil {
		m.round = &round{
			ref: m.newRef(), shards: m.unasked(), began: m.now, offset: m.clock.offset,
			runs: make(map[string]Set), silent: make(map[string]bool),
		}
	}
	insists := m.askTimer.insists(m.opts.ProbeInterval)
	for name := range m.late { // all are late while views differ, which no stream repairs
		m.send(name, Message{Kind: Ask, Ref: m.round.ref, Insists: insists && m.round.silent[name]})
		m.round.silent[name] = true
	}
	m.concludeRound() // this member may be the only one
}

// isOutdated reports whether a round must begin again. That is so if it is too
// old for the argument in lease.go, or if the clock has moved ahead of that in
// its Asks: the participants must know the time of each epoch.
func (m *Machine) isOutdated(r *round) bool {
	return r.shards.Empty() || m.hasJumped(r.offset) ||
		len(m.lease.voters) > 0 && m.now-r.began > m.lease.duration/2
}

// hasJumped reports whether the clock has moved ahead since it had this offset.
func (m *Machine) hasJumped(offset uint64) bool {
	return m.clock.offset-offset > uint64(m.opts.ProbeInterval/10/time.Microsecond)
}

// late yields the participants from which the round needs a report.
func (m *Machine) late(yield func(name string) bool) {
	r := m.round
	for _, p := range m.view {
		_, reported := r.runs[p.Name]
		mustVouch := slices.Contains(m.lease.voters, p.Name) && !slices.Contains(r.vouched, p.Name)
		if p.Name != m.opts.Self && (!reported || mustVouch) && !yield(p.Name) {
			return
		}
	}
}

// concludeRound ends a round that has all reports, and grants the claims that no
// other participant has refused.
func (m *Machine) concludeRound() {
	r := m.round
	if r == nil || len(r.runs) < len(m.view)-1 {
		return
	}
	vouched := len(r.vouched)
	if own := m.report(0); m.lease.counts(&own) {
		vouched++
	}
	if !m.lease.isMajority(vouched) {
		return
	}
	m.round = nil
	if granted := r.shards.minus(r.refused); !granted.Empty() {
		m.askTimer = backoff{}
		m.grant(granted, r.runs)
	}
}

// report returns the report of this member.
func (m *Machine) report(ref uint64) Message {
	return Message{
		Kind: Report, From: m.opts.Self, Ref: ref, View: m.viewHash, Shards: m.runs, Claims: m.claims,
		Settled: m.settled, Vouches: m.grants.allListed(m.now, m.view), Span: min(m.now-m.created, maxSpan),
	}
}

// receiveReport handles the report of another participant.
func (m *Machine) receiveReport(msg *Message) {
	m.noteEnded(msg)
	if m.round != nil {
		delete(m.round.silent, msg.From)
	}
	if msg.View != m.viewHash {
		return // it is asked again
	}
	if msg.Settled {
		m.settle()
	}
	if m.round != nil && msg.Ref == m.round.ref {
		m.round.add(msg, m.opts.Count, m.lease.counts(msg))
	}
}

// SettleIntervals is the number of probe intervals after which a new member
// concludes that it knows all participants.
const SettleIntervals = 5

// settle permits rounds. A new member may be a restarted seed that the cluster
// has not found yet, or have joined one. So it settles only when it has the view
// of a settled participant, or SettleIntervals after Start.
func (m *Machine) settle() {
	if !m.settled {
		m.settled, m.askTimer = true, backoff{}
	}
}

// askOne asks one other participant, each time another, whether it has settled.
// Asking all would flood a cluster whose members all start at once.
func (m *Machine) askOne() {
	for range 2 {
		if p := m.view[m.newRef()%uint64(len(m.view))]; p.Name != m.opts.Self {
			m.send(p.Name, Message{Kind: Ask})
			return
		}
	}
}
