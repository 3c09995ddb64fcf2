package shards

import "slices"

// A process that was paused may have been declared dead. It ends its shards when
// it wakes, unless no other participant can have run them:
//
//   - With voters, that is so while its lease lasts.
//   - Without voters, it must be the only participant. Another one may have
//     joined through an observer meanwhile. So the shards are in doubt until all
//     observers have reported that they list no other.

// pauseIntervals is the number of probe intervals without an input after which
// the process counts as paused. Other members need longer to declare it dead.
// The process may not notice that its host was suspended, because its clock can
// stop as well, or that another participant came and went during the pause.
const pauseIntervals = 3

// doubt collects the reports of the observers after a pause.
type doubt struct {
	ref      uint64   // of its Asks
	reported []string // the observers that list only this participant
	timer    backoff
}

// wake is called before the first input after a pause.
func (m *Machine) wake() {
	m.setBids(nil)
	if m.lease.isSoleVoter(m.opts.Self) && !m.runs.Empty() {
		m.lease.confirm(m.opts.Self, m.now)
	}
	switch {
	case !m.lease.isConfirmed(m.now), !m.lease.hasVoters() && len(m.participants) > 1:
		m.abandon(Paused)
	case !m.lease.hasVoters() && !m.active().Empty():
		m.doubt = &doubt{ref: m.newRef()}
		m.side = recentSide{until: m.now + m.sideTime()} // any other copy has stayed in service
	}
}

// resolveDoubt ends the doubt if it can. It returns the observers that must
// still report.
func (m *Machine) resolveDoubt() (missing []string) {
	if m.doubt == nil {
		return nil
	}
	if len(m.participants) != 1 {
		m.abandon(Paused)
	}
	for _, p := range m.members {
		if p.Name != m.opts.Self && !slices.Contains(m.doubt.reported, p.Name) {
			missing = append(missing, p.Name)
		}
	}
	if len(missing) == 0 || m.active().Empty() {
		m.doubt = nil
		return nil
	}
	return missing
}

// pursueDoubt asks the observers that have not reported.
func (m *Machine) pursueDoubt() {
	missing := m.resolveDoubt()
	if len(missing) == 0 || !m.doubt.timer.fire(m.now, m.opts.ProbeInterval) {
		return
	}
	for _, name := range missing {
		m.send(name, Message{Kind: Ask, Ref: m.doubt.ref, AlsoByStream: m.doubt.timer.isLongest(m.opts.ProbeInterval)})
	}
}

// add records a report that has the view of this member. d may be nil.
func (d *doubt) add(report *Message) {
	if d != nil && report.Ref == d.ref && !slices.Contains(d.reported, report.From) {
		d.reported = append(d.reported, report.From)
	}
}

// InDoubt reports whether this member has woken from a pause, and does not know
// yet whether it keeps its shards. They must admit no requests meanwhile.
func (m *Machine) InDoubt() bool { return m.doubt != nil }
