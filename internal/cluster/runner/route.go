package runner

// This file finds the member that admits a request for a shard. A request goes
// to the owner in the assignment. If that does not admit it, the caller surveys
// the owner until it does, and sends the request again. While a move is held
// up, the owner names the member that still runs the shard, and requests take
// that detour. A nested request takes it also to a shard that ends.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// routes is the state of the calls of this member. Shards.mu guards it. The
// zero value is ready for use.
type routes struct {
	detours  map[int]string // the member that has admitted a shard in place of its owner
	surveys  map[surveyID]*survey
	inFlight map[string]int // requests and surveys without an answer, by member; never 0
}

// begin records that a member is called.
func (r *routes) begin(member string) {
	if r.inFlight == nil {
		r.detours = make(map[int]string)
		r.surveys = make(map[surveyID]*survey)
		r.inFlight = make(map[string]int)
	}
	r.inFlight[member]++
}

// avoid forgets that a member has admitted anything. It reports whether all
// calls to it have ended.
func (r *routes) avoid(member string) (isUnused bool) {
	maps.DeleteFunc(r.detours, func(_ int, to string) bool { return to == member })
	maps.DeleteFunc(r.surveys, func(id surveyID, _ *survey) bool { return id.member == member })
	return r.inFlight[member] == 0
}

// endCall follows routes.begin. s.mu is held.
func (s *Shards) endCall(member string) {
	s.routes.inFlight[member]--
	if s.routes.inFlight[member] == 0 {
		delete(s.routes.inFlight, member)
		s.changed.notify()
	}
}

// errNotRun means that no handler has run for a request, and none will.
var errNotRun = errors.New("the request has not run")

// CallError is an error of package rpc, and the member that was called.
type CallError struct {
	Member string
	Err    error
}

// Error implements error.
func (e *CallError) Error() string { return e.Member + ": " + e.Err.Error() }

// Call sends a request to the member that admits it, and returns the response.
// The errors are a *CallError, ErrNotAdmitted and rpc.ErrClosed.
func (s *Shards) Call(ctx context.Context, r Request) ([]byte, error) {
	ctx, cancel := s.host.WithTimeout(ctx)
	defer cancel()
	// The pauses grow slowly, so that a request waits little longer than its
	// shard: from 1 to 100 ms in a LAN.
	pause, maxPause := s.opts.ProbeInterval/1000, s.opts.ProbeInterval/10
	via := ""
	for isPromising := true; ctx.Err() == nil; pause = min(pause*3/2, maxPause) {
		if isPromising {
			if response, err := s.tryCall(ctx, &r, via); !errors.Is(err, errNotRun) {
				return response, err
			}
		}
		select {
		case <-time.After(pause):
			via, isPromising = s.locate(ctx, &r, pause)
		case <-s.host.Closing.Done():
			return nil, rpc.ErrClosed
		case <-ctx.Done():
		}
	}
	return nil, s.notAdmitted(ctx, r.key)
}

// tryCall sends a request to one member: to via, unless that is "".
func (s *Shards) tryCall(ctx context.Context, r *Request, via string) ([]byte, error) {
	member, ok := s.beginCall(r.key, via)
	if !ok {
		return nil, errNotRun
	}
	query, request := r.encodeFor(s.host.Members.View().find(member))
	response, err := s.host.Queries.Call(ctx, member, query, request)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endCall(member)
	switch {
	case err == nil && len(response) > 0:
		return response[1:], nil
	case err == nil || rpc.HasNotRun(err):
		delete(s.routes.detours, s.index(r.key))
		return nil, errNotRun
	case errors.Is(err, rpc.ErrGone) || errors.Is(err, context.DeadlineExceeded):
		s.routes.avoid(member) // it may have failed
	}
	return nil, &CallError{member, err}
}

// beginCall selects the member for a request. ok is false if there is none.
func (s *Shards) beginCall(key, via string) (member string, ok bool) {
	s.lockCurrent()
	defer s.mu.Unlock()
	member = cmp.Or(via, s.routes.detours[s.index(key)])
	if owner := s.Owner(key); member == "" && owner != nil {
		member = owner.Name
	}
	if member == "" || !s.host.Link.Answers(member) { // a request that is not sent can wait for the next owner
		return "", false
	}
	s.routes.begin(member)
	return member, true
}

// locate returns a member that may admit a request. ok is false if there is
// none. It uses answers that are younger than maxAge.
func (s *Shards) locate(ctx context.Context, r *Request, maxAge time.Duration) (member string, ok bool) {
	if s.admitsNested(r) {
		return s.opts.Self, true
	}
	owner := s.Owner(r.key)
	if owner == nil {
		return "", false
	}
	answer := s.survey(ctx, surveyID{owner.Name, r.query}, maxAge)
	if answer.mayAdmit(r) {
		return owner.Name, true
	}
	other := runnerOf(answer.Elsewhere, answer.index(r.key))
	if other == "" {
		return "", false
	}
	answer = s.survey(ctx, surveyID{other, r.query}, maxAge)
	if answer.admits(r.key) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.routes.detours[s.index(r.key)] = other
	}
	return other, answer.mayAdmit(r)
}

// admitsNested reports whether a request is nested, and this member admits it.
// The shard may have no next owner that could be asked.
func (s *Shards) admitsNested(r *Request) bool {
	if r.nestedAt.IsZero() {
		return false
	}
	s.lockCurrent()
	defer s.mu.Unlock()
	return s.gateFor(r.query, r.key, r.nestedAt) != nil
}

// surveyQuery asks a member which of its shards admit a ShardQuery.
const surveyQuery = "\x00survey"

type surveyRequest struct {
	Shards string `json:"s"`
	Query  string `json:"q"`
}

// surveyAnswer is the response to a surveyRequest. The zero value admits
// nothing.
type surveyAnswer struct {
	Count     uint16                `json:"n"` // the member's number of shards
	Admitting shards.Set            `json:"a,omitempty"`
	Nested    shards.Set            `json:"x,omitempty"` // they end, and admit only some nested requests
	Elsewhere map[string]shards.Set `json:"e,omitempty"` // what runs on other members, as far as it knows
}

func (a surveyAnswer) index(key string) int { return shards.Index(key, int(a.Count)) }

func (a surveyAnswer) admits(key string) bool { return a.Admitting.Has(a.index(key)) }

// mayAdmit reports whether it is worth sending a request to the member.
func (a surveyAnswer) mayAdmit(r *Request) bool {
	return a.admits(r.key) || !r.nestedAt.IsZero() && a.Nested.Has(a.index(r.key))
}

// answerSurvey handles surveyQuery.
func (g *Group) answerSurvey(_ context.Context, from string, r surveyRequest) (surveyAnswer, error) {
	s := g.find(r.Shards)
	if s == nil {
		return surveyAnswer{}, nil
	}
	s.lockCurrent()
	defer s.mu.Unlock()
	all, nested := s.admitting(r.Query)
	answer := surveyAnswer{Count: uint16(s.opts.Count), Admitting: all}
	if knowsNested(s.host.Members.View().find(from)) {
		answer.Nested = nested
	}
	if !s.machine.Waiting().Empty() {
		answer.Elsewhere = s.sightings.recent()
	}
	return answer, nil
}

type surveyID struct{ member, query string }

// survey is a call of surveyQuery. All requests that wait for a member share
// it, so their number does not add to the load of a member whose shards do not
// start.
type survey struct {
	done       chan struct{}
	answer     surveyAnswer // valid when done is closed
	answeredAt time.Time    // zero until then; guarded by Shards.mu
}

// isOlder reports whether the survey has an answer of at least this age.
func (v *survey) isOlder(age time.Duration) bool {
	return !v.answeredAt.IsZero() && time.Since(v.answeredAt) >= age
}

// survey returns an answer of a member that is younger than maxAge, or the zero
// value if there is none in time.
func (s *Shards) survey(ctx context.Context, id surveyID, maxAge time.Duration) surveyAnswer {
	s.mu.Lock()
	v := s.routes.surveys[id]
	if v == nil || v.isOlder(maxAge) {
		v = &survey{done: make(chan struct{})}
		s.routes.begin(id.member)
		s.routes.surveys[id] = v
		go s.carryOut(id, v)
	}
	s.mu.Unlock()
	select {
	case <-v.done:
		return v.answer
	case <-ctx.Done():
		return surveyAnswer{}
	}
}

// carryOut calls the member of a survey. It gives up after a probe interval,
// because the shards may have another owner by then.
func (s *Shards) carryOut(id surveyID, v *survey) {
	ctx, cancel := context.WithTimeout(context.Background(), s.opts.ProbeInterval)
	defer cancel()
	answer, err := callJSON[surveyAnswer](ctx, s.host.Queries, id.member, surveyQuery, surveyRequest{s.opts.Name, id.query})
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		v.answer = answer
	}
	maps.DeleteFunc(s.routes.surveys, func(_ surveyID, old *survey) bool { return old.isOlder(s.opts.ProbeInterval) })
	v.answeredAt = time.Now()
	s.endCall(id.member)
	close(v.done)
}

// sightings are the shards that other members have lately said to run, in their
// messages to this one. A member that runs a shard of this one says so in each
// probe interval.
type sightings map[string][]sighting

type sighting struct {
	shards shards.Set // not empty
	until  time.Time
}

// noteSighting records a message of another member. s.mu is held.
func (s *Shards) noteSighting(msg *shards.Message) {
	if msg.Kind != shards.Report && msg.Kind != shards.Notice {
		return
	}
	if msg.Kind == shards.Report { // it has all shards, but a notice only those of one epoch
		delete(s.sightings, msg.From)
	}
	if msg.Shards.Empty() || msg.Count != s.opts.Count || s.view.find(msg.From) == nil {
		return
	}
	until := time.Now().Add(2 * s.opts.ProbeInterval) // one message may be lost
	s.sightings[msg.From] = append(s.sightings[msg.From], sighting{msg.Shards, until})
}

// recent returns the shards by member, and forgets the sightings that are too
// old.
func (s sightings) recent() map[string]shards.Set {
	byMember := make(map[string]shards.Set, len(s))
	now := time.Now()
	for name, list := range s {
		s[name] = slices.DeleteFunc(list, func(seen sighting) bool { return !now.Before(seen.until) })
		for _, seen := range s[name] {
			byMember[name] = byMember[name].Union(seen.shards)
		}
		if len(s[name]) == 0 {
			delete(s, name)
		}
	}
	return byMember
}

// runnerOf returns a member that has a shard, or "".
func runnerOf(byMember map[string]shards.Set, shard int) string {
	for name, set := range byMember {
		if set.Has(shard) {
			return name
		}
	}
	return ""
}
