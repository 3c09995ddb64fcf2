package succession

// This file finds out whether the shards go on without a member that closes. If so,
// the member remembers who will have the newer state. If all members stop, it gets
// their last writes instead, so that each can restart without the others.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/majority"
)

// jointTime is the time within which the members of a joint stop begin to drain.
// Signals that an operator or an orchestrator sends together rarely differ by more.
const jointTime = time.Second

// An outlook says what another member does after this one has closed.
type outlook uint8

const (
	ends      outlook = iota // it is gone, or drains and has no writes that this member lacks
	hasMore                  // it drains or is gone, and may have such writes
	observes                 // it stays, but runs no shards
	catchesUp                // it stays, and may run shards when it has fetched from this member
	goesOn                   // it stays, and may run shards
)

func (o outlook) stays() bool { return o >= observes }

// successor is another member that has the shards open.
type successor struct {
	Member
	outlook outlook
	isBusy  bool   // another answer may have another outlook, and it may need this member until then
	answer  Answer // the latest one
}

// survey asks the successors for their outlook, in rounds. Unless the shards go on in
// any case, it repeats that for the busy ones, up to Options.LeaveTimeout.
type survey struct {
	voters     []string
	jointUntil time.Duration // jointTime after this member has begun to drain; 0 before
	digest     uint64        // of the maps when the shards had ended

	successors []*successor
	byProcess  map[uint64]*successor
	next       uint64 // see Request.Next; 0 until the survey begins
	deadline   time.Duration
	pending    int           // successors whose outlook the round still lacks
	roundAt    time.Duration // the beginning of the next round; Never during a round
}

func (m *Machine) stepClose(wall uint64) {
	s := &m.survey
	if s.next == 0 {
		if m.mayBecomeJoint() {
			m.out.Next = min(s.jointUntil, m.now+m.opts.ProbeInterval/20) // no input shows a write
			return
		}
		m.beginSurvey(wall)
	}
	if s.pending == 0 && s.roundAt == Never {
		s.roundAt = m.now + m.opts.ProbeInterval/100
		m.addSuccessors(hasMore) // one that has started meanwhile may already run shards
		if m.now > s.deadline || s.isAny(goesOn) || !slices.ContainsFunc(s.successors, func(o *successor) bool { return o.isBusy }) {
			m.endSurvey()
			return
		}
	}
	if m.now >= s.roundAt {
		m.beginRound()
	}
	m.out.Next = s.roundAt
}

// mayBecomeJoint reports whether the survey should wait, because it would end with a
// note now, but the other members may be about to drain. Once this member has exited,
// it cannot learn that they have written nothing more. A write ends the wait, so that it
// does not slow down the deploys of a busy cluster.
func (m *Machine) mayBecomeJoint() bool {
	isAny := func(wanted func(Member) bool) bool {
		return slices.ContainsFunc(m.members, func(o Member) bool { return o.Name != m.opts.Self && o.IsOpen && wanted(o) })
	}
	return m.now < m.survey.jointUntil && m.state.Self.Dir != 0 && m.state.Has > 0 && !m.state.Waits() &&
		isAny(func(o Member) bool { return o.HasOffered && !o.Drains }) &&
		isAny(func(o Member) bool { return m.opts.Maps.MayStore(o.Name, m.state.Runs) }) &&
		m.opts.Maps.DigestOfMaps() == m.survey.digest
}

func (m *Machine) beginSurvey(wall uint64) {
	s := &m.survey
	s.next, s.deadline = m.state.Next(wall), m.now+m.opts.LeaveTimeout
	s.byProcess = make(map[uint64]*successor)
	m.addSuccessors(ends)
	m.beginRound()
}

// addSuccessors adds the members that the survey lacks, with their outlook until they
// answer. Also a member that is still starting asks, because others may have fetched
// from it.
func (m *Machine) addSuccessors(assumed outlook) {
	s := &m.survey
	matters := m.state.IsLive || m.state.Self.Dir != 0 || slices.Contains(s.voters, m.opts.Self)
	if !matters || !m.hasDirs() {
		return
	}
	for _, o := range m.others(func(o Member) bool { return o.IsOpen && s.byProcess[o.Process] == nil }) {
		s.byProcess[o.Process] = &successor{Member: o, outlook: assumed, isBusy: true}
		s.successors = append(s.successors, s.byProcess[o.Process])
	}
}

func (m *Machine) beginRound() {
	s := &m.survey
	s.roundAt = Never
	for _, o := range s.successors {
		if o.isBusy {
			m.ask(o.Member, s.next)
			s.pending++
		}
	}
}

// note records the outlook of a successor in this round.
func (s *survey) note(o *successor, outlook outlook, isBusy bool) {
	o.outlook, o.isBusy = outlook, isBusy
	s.pending--
}

func (m *Machine) surveyAnswered(process uint64, a Answer) {
	s, o := &m.survey, m.survey.byProcess[process]
	o.answer, o.HasOffered = a, o.HasOffered || a.Report.Runs
	if !m.state.IsLive {
		m.state.Hear(o.Identity, a.Report)
	}
	switch {
	case a.Drains && a.Writes:
		s.note(o, hasMore, true)
	case a.Drains && m.state.Self.Dir != 0 && (m.state.Wants(o.Identity, a.Report) || m.lacksLastWrites(o.Member, a.Report)):
		m.out.Fetches = append(m.out.Fetches, m.newFetch(toClose, o.Member, a.Report, s.deadline))
	case a.Drains:
		s.note(o, ends, a.Fetches)
	case !o.HasOffered && !o.IsStarting:
		s.note(o, observes, a.Fetches)
	case a.Fetches:
		s.note(o, catchesUp, true)
	default:
		s.note(o, goesOn, false)
	}
}

// lacksLastWrites reports whether this member and another one that stops are live, and
// this one has not fetched from the other since the other's shards have ended.
func (m *Machine) lacksLastWrites(o Member, r Report) bool {
	return m.state.IsLive && r.IsLive && !m.final[o.Process]
}

func (m *Machine) surveyFetched(process uint64, isComplete bool) {
	if s, o := &m.survey, m.survey.byProcess[process]; isComplete {
		s.note(o, ends, o.answer.Fetches)
	} else {
		s.note(o, hasMore, true)
	}
}

func (m *Machine) surveyUnanswered(process uint64, isGone bool) {
	switch s, o := &m.survey, m.survey.byProcess[process]; {
	case m.final[o.Process], o.Drains && !o.HasOffered:
		s.note(o, ends, false)
	case isGone && o.outlook == hasMore:
		s.note(o, hasMore, false)
	case isGone:
		s.note(o, ends, false)
	case o.Drains:
		s.note(o, hasMore, true)
	case o.HasOffered || o.IsStarting:
		s.note(o, goesOn, false)
	default:
		s.note(o, observes, false)
	}
}

// isAny reports whether a successor has an outlook, and the shards of those that stay
// can confirm writes.
func (s *survey) isAny(outlook outlook) bool {
	stays := func(voter string) bool {
		return slices.ContainsFunc(s.successors, func(o *successor) bool { return o.Name == voter && o.outlook.stays() })
	}
	return slices.ContainsFunc(s.successors, func(o *successor) bool { return o.outlook == outlook }) && !AreOutvoted(s.voters, stays)
}

// AreOutvoted reports whether the voters that do not stay are a majority. They could
// restart the shards without any write that the others confirm from now on.
func AreOutvoted(voters majority.Voters, stays func(string) bool) bool {
	return voters.Most(func(name string) bool { return !stays(name) })
}

// endSurvey notes the successors that may get newer state than this member has.
func (m *Machine) endSurvey() {
	s := &m.survey
	var ids []Identity
	var generation uint64
	if m.state.IsLive {
		generation = s.next
	}
	continues := s.isAny(goesOn) || s.isAny(catchesUp)
	for _, o := range s.successors {
		if (o.outlook == hasMore || continues && o.outlook.stays()) && m.keepsState(o) {
			ids = append(ids, o.Identity)
		}
		if o.outlook.stays() {
			generation = max(generation, o.answer.Report.Has)
		}
	}
	if generation > 0 || !m.AwaitsSeeds() { // otherwise the note would invent a generation, and so end the wait
		m.state.LeaveTo(ids, generation)
	}
	m.phase = closed
}

// keepsState reports whether a successor stores the state of the shards. One that runs
// none of them must have all maps for that.
func (m *Machine) keepsState(o *successor) bool {
	return m.opts.Maps.MayStore(o.Name, m.state.Runs) && (o.HasOffered || m.opts.Maps.HasAllMaps(o.Name))
}
