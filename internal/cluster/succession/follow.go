package succession

// This file finds and fetches the newest generation. A member that is not live
// repeats consultations: it asks a few members, and fetches from at most one.

import (
	"cmp"
	"slices"
	"time"
)

// maxConsulted is the number of members that are asked at once. Usually the first
// answer makes the others needless.
const maxConsulted = 8

// follower is the state of a member that looks for the newest generation.
type follower struct {
	consulted map[string]visit // the latest finished consultation of each member
	source    string           // the member whose maps would end the wait, while they are fetched
	pollAt    time.Duration    // when to ask a member that may be live
	retryAt   time.Duration    // the end of the pause after a consultation without progress

	// The consultation in progress:
	isConsulting  bool
	pending       int     // asks and fetches without a result
	reports       []heard // not yet taken in
	hasProgressed bool
}

// heard is a member's report.
type heard struct {
	from Member
	Report
}

// visit has what a consultation depends on. If that changes, it is repeated.
type visit struct {
	process, theirHas, theirNeeds, needs uint64
	runs                                 bool
}

func (m *Machine) visitOf(o Member) visit {
	return visit{o.Process, o.Generation.Has, o.Generation.Needs, m.state.Needs, m.state.Runs}
}

func (m *Machine) hasConsulted(o Member) bool {
	latest, ok := m.follower.consulted[o.Name]
	return ok && latest == m.visitOf(o)
}

// unconsulted returns the members that may have or know of a newer generation.
func (m *Machine) unconsulted() []Member {
	if m.state.IsLive {
		return nil
	}
	missing := m.state.Missing()
	return m.others(func(o Member) bool {
		return (o.Generation.Needs > m.state.Has || slices.ContainsFunc(missing, o.Matches)) && !m.hasConsulted(o)
	})
}

// noteAnswer records the result of an ask. r is nil if it has failed.
func (f *follower) noteAnswer(from Member, r *Report) {
	f.pending--
	if r != nil {
		f.reports = append(f.reports, heard{from, *r})
	}
}

func (f *follower) noteFetch(isComplete bool) {
	f.pending--
	f.hasProgressed = f.hasProgressed || isComplete
}

func (m *Machine) stepFollow() {
	f := &m.follower
	if f.pending == 0 && len(f.reports) > 0 {
		m.takeReports()
	}
	if f.pending > 0 {
		return
	}
	if f.isConsulting && !f.hasProgressed { // a member has failed to answer, or has only been polled
		f.retryAt = m.now + m.opts.ProbeInterval/10
	}
	f.isConsulting, f.hasProgressed = false, false
	switch {
	case m.state.IsLive, m.IsObsolete():
	case m.now < f.retryAt:
		m.out.Next = f.retryAt
	default:
		m.consult()
	}
}

// consult begins a consultation, if there is a member to ask.
func (m *Machine) consult() {
	f, members := &m.follower, m.mostPromising(m.unconsulted())
	if (m.state.Runs && m.isOpen || m.state.Waits()) && m.hasDirs() {
		if m.now >= f.pollAt {
			members, f.pollAt = m.withRunner(members), m.now+m.opts.ProbeInterval
		}
		m.out.Next = f.pollAt
	}
	for _, o := range members {
		m.ask(o, 0)
	}
	f.isConsulting, f.pending = len(members) > 0, len(members)
}

// mostPromising returns a few of the members, and prefers those with the newest state.
func (m *Machine) mostPromising(members []Member) []Member {
	m.opts.Rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	slices.SortStableFunc(members, func(a, b Member) int { return cmp.Compare(b.Generation.Has, a.Generation.Has) })
	return members[:min(len(members), maxConsulted)]
}

// withRunner adds a random member that offers to run the shards. No announcement shows
// that a member is live, or that it knows of a removal.
func (m *Machine) withRunner(members []Member) []Member {
	runners := m.others(func(o Member) bool {
		return o.Runs && !slices.ContainsFunc(members, func(asked Member) bool { return asked.Name == o.Name })
	})
	if len(runners) == 0 {
		return members
	}
	return append(members, runners[m.opts.Rand.IntN(len(runners))])
}

// takeReports takes in the answers of a consultation, and fetches from the member
// with the newest maps that this one needs.
func (m *Machine) takeReports() {
	f := &m.follower
	for _, r := range f.reports {
		m.state.Hear(r.from.Identity, r.Report)
	}
	var best *heard
	for _, r := range f.reports {
		switch {
		case !m.state.Wants(r.from.Identity, r.Report):
			f.hasProgressed = f.hasProgressed || !m.hasConsulted(r.from)
			f.consulted[r.from.Name] = m.visitOf(r.from)
		case best == nil || !best.IsLive && (r.IsLive || r.Has > best.Has):
			best = &r
		}
	}
	f.reports, f.source = nil, ""
	if best == nil {
		return
	}
	if best.IsLive || best.Has >= m.state.Needs {
		f.source = best.from.Name
	}
	f.pending++
	m.out.Fetches = append(m.out.Fetches, m.newFetch(toFollow, best.from, best.Report, Never))
}
