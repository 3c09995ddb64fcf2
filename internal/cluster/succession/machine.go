package succession

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Options are the settings of a Machine.
type Options struct {
	Name          string // of the shards
	Self          string
	Process       uint64 // see Member.Process
	ProbeInterval time.Duration
	LeaveTimeout  time.Duration // the longest wait for other members that close
	Maps          Maps
	Rand          *rand.Rand
}

// Maps describes the maps of this member, and compares them with another member's.
type Maps interface {
	// HasAllMaps reports whether this member has maps, and the other lists them all.
	HasAllMaps(member string) bool
	// MayStore reports whether the other member has a data directory, and may
	// have a map of this one. With orAny, every map that it may have counts.
	MayStore(member string, orAny bool) bool
	// DigestOfMaps returns a number that changes with the entries of this member.
	DigestOfMaps() uint64
}

// Member is what a living member announces about itself and the shards.
type Member struct {
	Identity
	Process    uint64 // random; another one after a restart
	IsStarting bool
	Drains     bool
	IsOpen     bool // it has opened the shards, and is no visitor
	Runs       bool // it offers to run them now
	HasOffered bool // it does, or its process has done so before
	Generation Generation
}

// Time is the time of a step.
type Time struct {
	Now  time.Duration // on a monotonic clock
	Wall uint64        // microseconds since 1970
}

// Never is a time that does not come.
const Never = time.Duration(math.MaxInt64)

// Output is what the caller of Step must do.
type Output struct {
	// Publish tells the caller to store Standing, and to announce Generation.
	Publish bool
	Asks    []Ask   // each must be followed by a call of Answered or Unanswered
	Fetches []Fetch // each must be followed by a call of Fetched

	Next     time.Duration // when Step must be called without an input, or Never
	IsIdle   bool          // SetMembers alone needs no further step
	IsClosed bool          // the standing is final
}

// Ask tells the caller to send a request to a member.
type Ask struct {
	To      Member
	Request Request
}

// Fetch tells the caller to get all entries of the maps that a member shares with
// this one. If that does not finish, another Fetch continues it.
type Fetch struct {
	From  Member
	Until time.Duration // when to give up, or Never

	purpose purpose
	report  Report // of that member, from before the fetch
	needed  uint64 // Needs at that time
}

// purpose says which part of the machine waits for a fetch.
type purpose uint8

const (
	toFollow purpose = iota
	toClose
	toAnswer
)

// phase is the progress of a process. It only grows.
type phase uint8

const (
	starting  phase = iota // it only answers
	following              // it also asks, until it is live
	closing                // only the survey changes the standing
	closed
)

// Machine runs the succession of one set of shards for one process. Step must
// follow each input, or several of them.
type Machine struct {
	opts    Options
	state   state
	phase   phase
	members []Member // sorted by name; empty unless this one is among them
	isOpen  bool     // otherwise the standing is not announced, and makes no other member wait
	drains  bool

	seeds    seeds
	follower follower
	survey   survey
	final    map[uint64]bool // closing processes whose last writes this member has

	now       time.Duration // of the latest step
	out       Output
	stored    Standing
	announced Generation
}

// New returns the machine of a member without a data directory.
func New(opts Options) *Machine {
	return &Machine{opts: opts, state: state{Self: Identity{Name: opts.Self}}, follower: follower{consulted: make(map[string]visit)}}
}

// Restore gives the machine the ID of a data directory, and the standing in it.
// It must precede Follow and all requests. isNew says that the seeds may have
// state of which the directory has never heard.
func (m *Machine) Restore(dir uint64, s Standing, isNew bool) {
	m.seeds.areAwaited = isNew
	m.stored, s.Runs = s, s.Runs || m.state.Runs
	m.state.Self.Dir, m.state.Standing = dir, s
	m.updateAnnounced()
}

// Open records that this member has opened the shards, and whether it offers to
// run them now.
func (m *Machine) Open(runs bool) {
	if runs && !m.state.Runs {
		m.follower.pollAt = 0 // it could not become live before
	}
	m.isOpen, m.state.Runs = true, m.state.Runs || runs
}

// SetMembers replaces the members, which must be sorted by name.
func (m *Machine) SetMembers(members []Member) { m.members, m.follower.retryAt = members, 0 }

// Follow records that this member has started, and so can fetch maps.
func (m *Machine) Follow() { m.phase = max(m.phase, following) }

// NoteStart records that a shard starts on this member.
func (m *Machine) NoteStart() {
	if m.phase < closing {
		m.state.NoteStart()
	}
}

// Remove gives up a member's state. It reports whether this member has waited for it.
func (m *Machine) Remove(name string) bool { return m.phase < closing && m.state.Remove(name) }

// Drain records that this member takes no shards any more.
func (m *Machine) Drain() { m.drains = true }

// Close records that the shards of this member have ended for good. voters are
// those of the shards, if they have a quorum.
func (m *Machine) Close(voters []string) {
	if m.phase < closing {
		m.phase, m.survey.voters, m.survey.digest = closing, voters, m.opts.Maps.DigestOfMaps()
	}
}

// Answered passes on the answer to an Ask.
func (m *Machine) Answered(ask Ask, a Answer) {
	if ask.Request.IsOfClose() {
		m.surveyAnswered(ask.To.Process, a)
	} else {
		m.follower.noteAnswer(ask.To, &a.Report)
	}
}

// Unanswered records that an Ask has failed. isGone says that the member has
// exited or is about to. It matters only if the request is that of a close.
func (m *Machine) Unanswered(ask Ask, isGone bool) {
	if ask.Request.IsOfClose() {
		m.surveyUnanswered(ask.To.Process, isGone)
	} else {
		m.follower.noteAnswer(ask.To, nil)
	}
}

// Fetched records the end of a Fetch, and whether all entries have arrived.
func (m *Machine) Fetched(f Fetch, isComplete bool) {
	if isComplete && (m.phase < closing || f.purpose == toClose) {
		m.state.Fetched(f.From.Identity, f.report, f.needed)
		m.follower.source = ""
	}
	switch {
	case f.purpose == toFollow:
		m.follower.noteFetch(isComplete)
	case f.purpose == toClose:
		m.surveyFetched(f.From.Process, isComplete)
	case isComplete:
		m.noteFinal(f.From.Process)
	}
}

// Step returns what the inputs so far and the time call for.
func (m *Machine) Step(t Time) Output {
	m.now, m.out.Next = t.Now, Never
	m.stepSeeds()
	if m.drains && m.survey.jointUntil == 0 {
		m.survey.jointUntil = m.now + min(jointTime, m.opts.LeaveTimeout)
	}
	switch m.phase {
	case following:
		m.stepFollow()
	case closing:
		m.stepClose(t.Wall)
	}
	out := m.out
	out.Publish = m.updateAnnounced() || !m.stored.equal(m.state.Standing)
	out.IsIdle, out.IsClosed = m.phase == following && m.state.IsLive, m.phase == closed
	m.out, m.stored = Output{}, m.state.Standing
	return out
}

// Standing returns what this member must store.
func (m *Machine) Standing() Standing { return m.state.Standing }

// Generation returns what this member must announce, unless its Needs is 0.
func (m *Machine) Generation() Generation { return m.announced }

// IsObsolete reports whether the program has dropped the shards, and no wait is
// left to remember.
func (m *Machine) IsObsolete() bool { return !m.isOpen && !m.state.Waits() }

// updateAnnounced reports whether it has changed the announcement. That of a live or
// closing member changes only to end a wait, because each change goes to all members.
func (m *Machine) updateAnnounced() bool {
	old, s := m.announced, &m.state
	if !s.IsLive && m.phase < closing || old.Waits() && !s.Waits() {
		awaited := namesOf(s.Missing())
		m.announced = Generation{s.Has, s.Needs, awaited[:min(len(awaited), maxAwaited)]}
	}
	return old.Has != m.announced.Has || old.Needs != m.announced.Needs || !slices.Equal(old.Awaited, m.announced.Awaited)
}

// Report returns this member's report for another one.
func (m *Machine) Report(to string) Report {
	return Report{Standing: m.state.Standing, IsLive: m.state.IsLive, HasAllMaps: m.opts.Maps.HasAllMaps(to)}
}

func (m *Machine) ask(to Member, next uint64) {
	m.out.Asks = append(m.out.Asks, Ask{to, Request{m.opts.Name, m.opts.Process, m.Report(to.Name), next}})
}

func (m *Machine) newFetch(p purpose, from Member, r Report, until time.Duration) Fetch {
	return Fetch{From: from, Until: until, purpose: p, report: r, needed: m.state.Needs}
}

// find returns the member with a name, or nil.
func (m *Machine) find(name string) *Member {
	i, found := slices.BinarySearchFunc(m.members, name, func(o Member, name string) int { return strings.Compare(o.Name, name) })
	if !found {
		return nil
	}
	return &m.members[i]
}

// others returns the other members for which wanted returns true.
func (m *Machine) others(wanted func(Member) bool) (members []Member) {
	for _, o := range m.members {
		if o.Name != m.opts.Self && wanted(o) {
			members = append(members, o)
		}
	}
	return members
}

// hasDirs reports whether a member with shards has a data directory. Otherwise no
// state outlasts the processes, and no message is needed.
func (m *Machine) hasDirs() bool {
	return slices.ContainsFunc(m.members, func(o Member) bool { return o.Dir != 0 })
}
