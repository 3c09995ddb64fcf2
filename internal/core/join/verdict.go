package join

// This file decides whether a node is the first of its cluster, refused, or
// joined.

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

const (
	// answerTime is how long a new node waits for the answers to its first
	// attempt. Nodes accept or refuse a join at once, but an attempt with a
	// silent address takes a whole timeout.
	answerTime = time.Second
	// FirstAfter is the time after which a node that has received nothing is
	// taken for the first one. A cluster that still lists it has probed it by
	// then.
	FirstAfter = 10 * time.Second
	// FirstInDoubt replaces FirstAfter if there are signs of other nodes. DNS
	// servers store the answer that a name does not exist, often for 30 s
	// ("cache 30" in "Customizing DNS Service" of Kubernetes), and the next
	// attempt to join may take as long again.
	FirstInDoubt = time.Minute
)

// ErrUnreached is the reason of the state Unreached.
var ErrUnreached = errors.New("this node knows other members, but none has reached it yet")

// State says whether a node is ready, and why.
type State uint8

// The states. First and Joined are the ready ones, and last until Left or
// Stopped.
const (
	Awaiting    State = iota // its first attempt may still be refused
	Searching                // it is alone, but not for long enough to be the first node
	Deserted                 // the same, after all its members have gone
	Unreached                // it has members, but none has pinged it
	Loading                  // it would be ready, but the state of the application is on its way
	Interrupted              // it is alone, and the state of a seed that still runs has arrived only in part
	Refused                  // more addresses refuse it than it has other members
	Left                     // it has left, or was not admitted
	Stopped                  // it has shut down
	First                    // it has been alone for long enough
	Joined                   // a member has pinged it
)

// Verdict says whether a node is ready.
type Verdict struct {
	State      State
	Since      time.Time // when the node has started, left or joined again
	Met        time.Time // since when it has had other members; zero while it has none
	Reached    bool      // a member has pinged it; that can be false for a node that was First and has members now
	Refusal    error     // the reason for the states Interrupted and Refused; in the latter it wraps ErrRefused
	Unresolved bool      // a lookup is in progress, or one of the latest attempt has failed
	Search     Search
}

// Ready reports whether the node is ready.
func (v Verdict) Ready() bool { return v.State == First || v.State == Joined }

// IsKeptOut reports whether a node runs at a seed, but this one cannot join it.
func (v Verdict) IsKeptOut() bool { return v.State == Interrupted || v.State == Refused }

// Err returns why the node is not ready, or nil if it is.
func (v Verdict) Err() error {
	switch v.State {
	case Awaiting:
		return errors.New("this node has just started")
	case Searching:
		return v.searchError()
	case Deserted:
		return fmt.Errorf("this node has lost all other members, and goes on alone after %v without a message", FirstInDoubt)
	case Unreached:
		return ErrUnreached
	case Loading:
		return errors.New("this node is receiving the state of a member, or Delegate.MergeRemoteState has not returned yet")
	case Interrupted, Refused:
		return v.Refusal
	case Left:
		return errors.New("this node is not a member")
	case Stopped:
		return errors.New("this node has shut down")
	}
	return nil
}

// searchError is Err for the state Searching.
func (v Verdict) searchError() error {
	text := fmt.Sprintf("this node has found no other member, and is the first one after %v without a message", FirstAfter)
	switch {
	case v.Unresolved:
		text = fmt.Sprintf("this node has not resolved all its seeds, and is the first one after %v", FirstInDoubt)
	case !v.Search.answerDue.IsZero():
		text = fmt.Sprintf("the source of its seeds has not answered yet, and this node waits for that for up to %v", lookupTimeout)
	}
	if v.Search.Err == nil {
		return errors.New(text)
	}
	return fmt.Errorf("%s: %w", text, v.Search.Err)
}

// TimedOut reports whether a caller that has looked for members since begun has
// waited long enough. A timeout of 0 means as long as a node waits before it is
// the first one. No timeout ends the wait for the first answer of a source.
func (v Verdict) TimedOut(begun, now time.Time, timeout time.Duration) bool {
	if timeout == 0 && v.Unresolved && now.Sub(begun) < FirstInDoubt {
		return false
	}
	timeout = cmp.Or(timeout, FirstAfter)
	return now.Sub(begun) >= timeout && !now.Before(v.Search.busyUntil(timeout))
}

// readiness is the verdict of a node with its evidence. Only review changes the
// verdict.
type readiness struct {
	verdict Verdict
	recheck time.Time // when time alone may change the verdict; zero if it cannot

	reached      bool      // a member has pinged the node since it has joined
	attempted    bool      // it has begun an attempt
	awaitedUntil time.Time // the end of the state Awaiting
	lookups      int       // number of attempts that are resolving their seeds
	unresolved   bool      // a lookup of the latest attempt, or of its source, has failed
	refusals     refusals  // empty while the node is ready or no member
	transfers    transfers
}

// newReadiness returns that of a new node. Its first attempt may begin a moment
// after another node has joined and pinged it.
func newReadiness(now time.Time) readiness {
	return readiness{awaitedUntil: now.Add(answerTime), refusals: make(refusals)}
}

// expectAnswer records that an attempt begins, or that a polled source is about
// to begin one. The node waits only for the first attempt.
func (r *readiness) expectAnswer(now time.Time) {
	if !r.attempted {
		r.awaitedUntil = now.Add(answerTime)
	}
}

// answered records that an attempt has ended.
func (r *readiness) answered() { r.awaitedUntil = time.Time{} }

// review brings the verdict up to date.
func (r *readiness) review(s *Status, search Search, now time.Time) {
	expiry := r.refusals.expire(now)
	v := Verdict{Since: s.Since, Reached: r.reached, Unresolved: r.unresolved || r.lookups > 0, Search: search}
	if s.Living > 1 {
		v.Met = earliest(r.verdict.Met, now)
	}
	var until time.Time
	v.State, until = r.judge(s, &v, now)
	if v.Ready() && !r.verdict.Ready() && r.transfers.delays(v.State) {
		v.State = Loading
	}
	switch {
	case v.IsKeptOut():
		v.Refusal = r.refusals.latest(v.State == Interrupted)
	case v.Ready():
		clear(r.refusals)
	case !s.isMember():
		clear(r.refusals)
		r.reached = false
		r.transfers.ended, r.transfers.merged = false, false
	}
	r.verdict, r.recheck = v, earliest(until, expiry)
}

// judge returns the state of the node, and when it ends without an event. v is
// the next verdict, without its state.
func (r *readiness) judge(s *Status, v *Verdict, now time.Time) (state State, until time.Time) {
	others := s.Living - 1
	switch {
	case s.Stopped:
		return Stopped, until
	case s.Left:
		return Left, until
	case r.verdict.Ready():
		return r.verdict.State, until
	case r.refusals.count() > others:
		return Refused, until
	case now.Before(r.awaitedUntil):
		return Awaiting, r.awaitedUntil
	case r.reached:
		return Joined, until
	case others > 0:
		return Unreached, until
	case len(r.refusals) > 0:
		return Interrupted, until
	case s.HadMembers: // the attempts to join them again may show that they live
		state, until = Deserted, s.Received.Add(FirstInDoubt)
	case v.Unresolved:
		state, until = Searching, s.Since.Add(FirstInDoubt)
	default:
		state, until = Searching, earliest(s.Received.Add(FirstAfter), s.Since.Add(FirstInDoubt))
	}
	until = latest(until, v.Search.busyUntil(FirstAfter))
	if now.Before(until) {
		return state, until
	}
	return First, time.Time{}
}
