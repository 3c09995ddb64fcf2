package shards

import (
	"cmp"
	"slices"
	"time"
)

// Most renewals are spares, which keep a lease through lost packets and stalls. While
// no request is in progress, the end of a lease only delays the next one: the shards start
// again when the voters answer. So with Options.Quiesces, a voter without requests does
// without most spares:
//
//   - It asks only as many voters as a majority needs.
//   - It skips each second renewal, if the previous one was confirmed.
//
// A request or an unconfirmed renewal ends that at once, with time for two further
// renewals. To the other members, all this looks like lost messages. They remember
// the lease no longer than otherwise, so no failover takes longer.
//
// An idle KV keeps its lease, or its next call would need the reports of all voters,
// and wait for any that has just failed. One lease for all of a node's KVs would cost
// less CPU time, but KVs may have different voters, and come and go in deploys.

// activeTime is how long a member sends all renewals after a request or a lost renewal.
// It is as long as a request usually may take.
const activeTime = 30 * time.Second

// NoteRequest records that a request has arrived. While they keep arriving, one call in
// each probe interval suffices.
func (m *Machine) NoteRequest(t Time) *Output {
	m.begin(t)
	if m.isQuiescent() {
		m.lease.renewAt = m.now
	}
	m.lease.activeUntil = m.now + m.opts.ProbeInterval + activeTime
	return m.finish()
}

// isQuiescent reports whether this member does without spare renewals.
func (m *Machine) isQuiescent() bool {
	l := &m.lease
	return m.opts.Quiesces && m.now >= l.activeUntil && l.state == leaseInUse && m.isRecorded()
}

// noteLostRenewal ends the quiescence if a renewal has not been confirmed in time.
func (m *Machine) noteLostRenewal() {
	if l := &m.lease; m.isQuiescent() && l.until-m.now < l.duration/2 {
		l.activeUntil = m.now + activeTime
	}
}

// skipRenewal is called after a confirmation. All machines with the same clock and lease
// skip the same renewals.
func (m *Machine) skipRenewal() {
	if l := &m.lease; m.isQuiescent() {
		period, confirmed := 2*(l.duration/renewals), l.until-l.duration
		l.renewAt = max(l.renewAt, confirmed-confirmed%period+period)
	}
}

// votersToAsk returns the voters that get a renewal. A quiescent member prefers the
// listed ones that have confirmed last, and among those its successors in the list.
func (m *Machine) votersToAsk() []string {
	l := &m.lease
	self := slices.Index(l.voters, m.opts.Self)
	if !m.isQuiescent() || self < 0 {
		return l.voters
	}
	voters := slices.Concat(l.voters[self:], l.voters[:self])
	voters = slices.DeleteFunc(voters, func(name string) bool { return m.members.find(name) == nil })
	slices.SortStableFunc(voters[1:], func(a, b string) int { return cmp.Compare(l.ends[b], l.ends[a]) })
	return voters[:min(len(voters), l.voters.Needed())]
}
