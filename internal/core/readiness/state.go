package readiness

// This file decides whether a node that lacks the state loads it, waits for it,
// or founds its cluster.

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

const (
	// stuckAfter is the age from which a node should have the state, or be
	// receiving it. With StrictBootstrap, a first start takes FirstAfter.
	stuckAfter = FirstAfter * 3 / 2
	// maxNamed is the number of addresses that a reason names.
	maxNamed = 10
)

var (
	errReceiving  = errors.New("this node is receiving the state of a member, or Delegate.MergeRemoteState has not returned yet")
	errSearching  = errors.New("this node lacks the state, and waits for the answers of its seeds")
	errAsking     = errors.New("this node lacks the state, and asks its members for it")
	errNoSeedsYet = errors.New("the source of its seeds has not answered yet")
	errHolderSeen = errors.New("this node waits for the state, which another node has or has just had")
	errTooYoung   = fmt.Errorf("with StrictBootstrap, this node starts a cluster only %v after its start", FirstAfter)
)

// Holding is what is known about the application's state at a node.
type Holding uint8

// A node says Lacks, Expects or Holds about itself.
const (
	Silent    Holding = iota // it has not answered
	NoProcess                // its host refuses the connection
	Self                     // it is this node
	Lacks                    // it lacks the state, and knows of none
	Expects                  // it lacks the state, but one may be on its way
	Holds                    // it has the state, or cannot say, like hashicorp/memberlist
)

// Answer is the answer to the question whether a node has the state.
type Answer struct {
	Holding Holding
	Founded time.Time // with Holds: see Verdict
}

// Answer returns what this node says about the state. It does not expect the state
// because another node does, or both would wait for each other.
func (m *Machine) Answer(now time.Time) Answer {
	switch {
	case m.hasState, m.verdict.Ready():
		return Answer{Holds, m.founded}
	case m.facts.Left, m.isRefused(), m.expectation(&clock{now: now}) == nil:
		return Answer{Holding: Lacks}
	}
	return Answer{Holding: Expects}
}

// needsState reports whether the node has a Delegate, and is not ready for lack of
// its state.
func (m *Machine) needsState() bool { return m.facts.HasDelegate && !m.hasState && !m.verdict.Ready() }

// expectation returns why the state may be on its way to this node, or nil.
func (m *Machine) expectation(c *clock) error {
	switch {
	case m.transfers[arriving] > 0, m.survey.isLoading:
		return errReceiving
	case c.isBefore(m.holderSeen.Add(FirstInDoubt)):
		return errHolderSeen
	case m.isSearching(c):
		return errSearching
	}
	return nil
}

// pursueState does the next step towards the state. It returns why the node still
// lacks it, or nil. hasContact is false while the node is Joining.
func (m *Machine) pursueState(v *Verdict, hasContact bool, out *Output) error {
	f, isAlone := &m.facts, m.facts.Others == 0
	switch {
	case m.hasState, !f.HasDelegate && (m.reached || !isAlone):
		return nil
	case !m.attempts.hasNoSeeds && m.clock.isBefore(m.attempts.awaitedUntil): // the first attempt usually brings it
		return ErrJustStarted
	case m.transfers[arriving] > 0: // the node fetches no second copy
		return errReceiving
	case f.HasDelegate && !m.survey.readMembers(f, &m.clock):
		return errAsking
	}
	founded, reason := m.conclude()
	v.MayBeFirst = reason == nil && !m.isStrict
	if reason == nil && (hasContact || !isAlone) {
		m.found(founded, out)
		return nil
	}
	mayLoad := m.transfers[requested] == 0 || !m.clock.isBefore(f.Since.Add(FirstInDoubt))
	m.survey.proceed(&m.clock, mayLoad, out)
	return reason
}

// isLate reports whether the node should have the state by now.
func (m *Machine) isLate() bool { return !m.clock.isBefore(m.facts.Since.Add(stuckAfter)) }

// explain reports whether a node that lacks the state is stuck, and adds the
// latest failure to load it to the reason.
func (m *Machine) explain(reason error) (isStuck bool, _ error) {
	failure := cmp.Or(m.survey.loadErr, m.refusals.latest(true))
	if failure != nil {
		reason = fmt.Errorf("%w (%v)", reason, failure)
	}
	return reason != errReceiving && m.isLate(), reason
}

// conclude returns when it was found that nobody has the state, which may be now,
// or why that is not known.
func (m *Machine) conclude() (founded time.Time, _ error) {
	if err := m.expectation(&m.clock); err != nil {
		return founded, err
	}
	if founded = m.survey.founded(); !founded.IsZero() {
		return founded, nil
	}
	if err := m.strictReason(); err != nil {
		return founded, err
	}
	if awaited := m.survey.awaitedMembers(&m.clock, m.isStrict); len(awaited) > 0 {
		return founded, fmt.Errorf("this node lacks the state, and waits for members that may have or get it: %s", list(awaited))
	}
	return m.clock.now, nil
}

// strictReason returns why StrictBootstrap forbids this node to found a cluster,
// or nil.
func (m *Machine) strictReason() error {
	if !m.isStrict {
		return nil
	}
	const prefix = "with StrictBootstrap, this node "
	awaited := append(m.seeds.unresolved(), m.survey.awaitedSeeds()...)
	switch source := m.facts.Source; {
	case source.Failure != nil:
		return fmt.Errorf(prefix+"waits for the source of its seeds: %w", source.Failure)
	case len(awaited) > 0:
		return fmt.Errorf(prefix+"waits for an answer from the seeds %s: are their hosts up, and their ports open?", list(awaited))
	case !m.seeds.isEmpty() && !m.survey.isSeed():
		return fmt.Errorf(prefix+"is no seed, and waits for a cluster at the seeds %s", list(m.seeds.texts()))
	case m.clock.isBefore(m.facts.Since.Add(FirstAfter)): // a cluster that still lists this node finds it by then
		return errTooYoung
	}
	return nil
}

// found makes the node's own state that of the cluster.
func (m *Machine) found(at time.Time, out *Output) {
	m.hasState, m.founded = true, at
	if at.Equal(m.clock.now) && !m.isStrict { // otherwise another node has founded it, or all seeds have answered
		m.unheard = m.seeds.silent(func(addr netip.AddrPort) bool { return addr == m.facts.Self || m.survey.isMember(addr) })
		out.Unheard = m.unheard
	}
}

// list returns the first maxNamed texts, and the number of the others.
func list(texts []string) string {
	if more := len(texts) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(texts[:maxNamed], ", "), more)
	}
	return strings.Join(texts, ", ")
}
