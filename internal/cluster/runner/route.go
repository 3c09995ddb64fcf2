package runner

// This file finds the member that admits a request for a shard. A request goes
// to the owner in the assignment. If that does not admit it, the caller surveys
// the owner until it does, and sends the request again. While a move is held
// up, the owner names the member that still runs the shard, and requests take
// that detour. A nested request takes it also to a shard that ends. After a
// partition, the previous owner comes first (incumbent.go).

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// router brings this member's requests to the shards of one name. It is safe
// for concurrent use.
type router struct {
	name, self    string
	count         int
	probeInterval time.Duration

	roster     roster
	link       routeLink
	local      placement
	admission  *admission
	incumbents incumbents

	mu       sync.Mutex
	detours  map[int]string // the member that runs a shard in place of its owner
	surveys  map[surveyID]*survey
	inFlight map[string]int // requests and surveys without an answer, by member; never 0
	answered notifier       // a member has left inFlight
}

// routeLink is the part of a Link that a router uses.
type routeLink interface {
	caller
	Answers(member string) bool
}

// placement is what this member knows about where shards run.
type placement interface {
	// refresh brings the owners and the admission up to date.
	refresh()
	// Owner returns the member to which a key is assigned, or nil. It takes no
	// lock.
	Owner(key string) *Member
	// formerOwner returns the member that keeps running a shard whose move to this
	// member is held up, or nil.
	formerOwner(shard int) *Member
	// quorumObstacle says why the voters keep a shard from running on its owner, which
	// may be "". It returns "" if they do not seem to.
	quorumObstacle(owner string) string
	// unserved returns the error for a call of a KV that has waited until ctx ended.
	// owner may be "".
	unserved(ctx context.Context, owner string, isSilent bool) error
}

func newRouter(o shards.Options, members roster, link routeLink, local placement, a *admission) *router {
	return &router{
		name: o.Name, self: o.Self, count: o.Count, probeInterval: o.ProbeInterval,
		roster: members, link: link, local: local, admission: a,
		detours: make(map[int]string), surveys: make(map[surveyID]*survey), inFlight: make(map[string]int),
	}
}

// index returns the shard of a key.
func (r *router) index(key string) int { return shards.Index(key, r.count) }

// ErrNotAdmitted means that a request has waited for its shard until its
// context ended.
var ErrNotAdmitted = errors.New("cluster: the shard has not admitted the request")

// errNotRun means that no handler has run for a request, and none will.
var errNotRun = errors.New("the request has not run")

// CallError is an error of package rpc, and the member that was called.
type CallError struct {
	Member string
	Err    error
}

// Error implements error.
func (e *CallError) Error() string { return e.Member + ": " + e.Err.Error() }

// call implements Shards.Call.
func (r *router) call(ctx context.Context, req Request) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		if _, isKV := Subject(r.name).KV(); isKV {
			return nil, &UnservedError{Subject: Subject(r.name), Reason: "its context has ended", Cause: err}
		}
		return nil, fmt.Errorf("%w: %w", ErrNotAdmitted, err)
	}
	pause, via := r.nextPause(0), ""
	for isPromising := true; ctx.Err() == nil; pause = r.nextPause(pause) {
		if isPromising {
			if response, err := r.tryCall(ctx, &req, via); !errors.Is(err, errNotRun) {
				return response, err
			}
		}
		select {
		case <-time.After(pause):
			via, isPromising = r.locate(ctx, &req, pause)
		case <-r.roster.closing.Done():
			return nil, rpc.ErrClosed
		case <-ctx.Done():
		}
	}
	return nil, r.notAdmitted(ctx, req.key, req.query)
}

// nextPause returns the time between two surveys. The pauses grow slowly, so that
// a request waits little longer than its shard: from 1 to 100 ms in a LAN.
func (r *router) nextPause(previous time.Duration) time.Duration {
	return min(max(previous*3/2, r.probeInterval/1000), r.probeInterval/10)
}

// tryCall sends a request to one member: to via, unless that is "".
func (r *router) tryCall(ctx context.Context, req *Request, via string) ([]byte, error) {
	member, ok := r.beginCall(req.key, via)
	if !ok {
		return nil, errNotRun
	}
	query, request := req.encodeFor(r.roster.view().find(member))
	response, err := r.link.Call(ctx, member, query, request)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endCallLocked(member)
	switch {
	case err == nil && len(response) > 0:
		return response[1:], nil
	case err == nil || rpc.HasNotRun(err):
		delete(r.detours, r.index(req.key))
		return nil, errNotRun
	case errors.Is(err, rpc.ErrGone) || errors.Is(err, context.DeadlineExceeded):
		r.avoidLocked(member) // it may have failed
	}
	return nil, &CallError{member, err}
}

// beginCall selects the member for a request. ok is false if there is none.
func (r *router) beginCall(key, via string) (member string, ok bool) {
	r.local.refresh()
	r.mu.Lock()
	defer r.mu.Unlock()
	member = via
	if member == "" {
		member = r.firstChoiceLocked(key)
	}
	if member == "" || !r.link.Answers(member) { // a request that is not sent can wait for the next owner
		return "", false
	}
	r.inFlight[member]++
	return member, true
}

// firstChoiceLocked returns the member that gets a request without a survey, or
// "".
func (r *router) firstChoiceLocked(key string) string {
	shard, owner := r.index(key), r.local.Owner(key)
	switch {
	case r.incumbents.of(key) != "":
		return ""
	case r.detours[shard] == "" && owner != nil:
		return owner.Name
	}
	return r.detours[shard]
}

// reassign is called before requests see new owners. No shard moves while a
// participant does not answer, so requests stay with the previous owners. The
// new owner may be the silent one, and could not name them then.
func (r *router) reassign(before, after *shards.Assignment, v *View) {
	r.incumbents.reassign(before, after, v)
	isSilent := func(member string) bool { return !r.link.Answers(member) }
	r.mu.Lock()
	defer r.mu.Unlock()
	// A member that is gone may return with stale copies.
	maps.DeleteFunc(r.detours, func(_ int, to string) bool { return v.find(to) == nil })
	if before == after || len(before.Owners) != len(after.Owners) || !slices.ContainsFunc(after.Members, isSilent) {
		return
	}
	for shard := range after.Owners {
		previous := cmp.Or(r.detours[shard], before.Owner(shard))
		if previous == after.Owner(shard) || v.find(previous) == nil || isSilent(previous) {
			delete(r.detours, shard)
		} else {
			r.detours[shard] = previous
		}
	}
}

// endCallLocked records that a request or a survey has ended.
func (r *router) endCallLocked(member string) {
	r.inFlight[member]--
	if r.inFlight[member] == 0 {
		delete(r.inFlight, member)
		r.answered.notify()
	}
}

// avoidLocked forgets that a member has admitted anything.
func (r *router) avoidLocked(member string) {
	maps.DeleteFunc(r.detours, func(_ int, to string) bool { return to == member })
	maps.DeleteFunc(r.surveys, func(id surveyID, _ *survey) bool { return id.member == member })
}

// awaitCalls stops the calls to a member that owns no shards any more, and
// waits for those in flight. It returns false if ctx ends before.
func (r *router) awaitCalls(ctx context.Context, member string) bool {
	r.local.refresh()
	return r.answered.await(ctx, &r.mu, func() bool {
		r.avoidLocked(member)
		return r.inFlight[member] == 0
	})
}

// locate returns a member that may admit a request. ok is false if there is
// none. It uses answers that are younger than maxAge.
func (r *router) locate(ctx context.Context, req *Request, maxAge time.Duration) (member string, ok bool) {
	if r.admitsNested(req) {
		return r.self, true
	}
	owner := r.local.Owner(req.key)
	if owner == nil {
		return "", false
	}
	if incumbent, answer := r.askIncumbent(ctx, req.key, req.query, maxAge); incumbent != "" {
		return incumbent, answer.mayAdmit(req)
	}
	answer := r.survey(ctx, surveyID{owner.Name, req.query}, maxAge)
	if answer.mayAdmit(req) {
		return owner.Name, true
	}
	other := runnerOf(answer.Elsewhere, answer.index(req.key))
	if other == "" {
		return "", false
	}
	answer = r.survey(ctx, surveyID{other, req.query}, maxAge)
	if answer.admits(req.key) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.detours[r.index(req.key)] = other
	}
	return other, answer.mayAdmit(req)
}

// admitsNested reports whether a request is nested, and this member admits it.
// The shard may have no next owner that could be asked.
func (r *router) admitsNested(req *Request) bool {
	if req.nestedAt.IsZero() {
		return false
	}
	r.local.refresh()
	return r.admission.admits(r.index(req.key), req.query, req.nestedAt)
}

// admit implements Shards.Admit.
func (r *router) admit(ctx context.Context, key string) (*Pass, *Member, error) {
	if err := ctx.Err(); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNotAdmitted, err)
	}
	nestedAt, isHeldUp := nestedTime(ctx), false
	for ctx.Err() == nil {
		opened, outdated := r.admission.nextOpening(), r.roster.view().Outdated
		r.local.refresh()
		if p := r.admission.admit(r.index(key), doQuery, nestedAt); p != nil {
			return p, nil, nil
		}
		if other := r.redirection(ctx, key, isHeldUp); other != nil {
			return nil, other, nil
		}
		select {
		case <-opened:
		case <-outdated:
		case <-time.After(usualMove(r.probeInterval)):
			isHeldUp = true
		case <-r.roster.closing.Done():
			return nil, nil, rpc.ErrClosed
		case <-ctx.Done():
		}
	}
	return nil, nil, r.notAdmitted(ctx, key, doQuery)
}

// redirection returns the other member that should get a request which was not
// admitted here, or nil. That is the incumbent, or else the owner. If a move to
// this member is held up, it is the member that keeps running the shard.
func (r *router) redirection(ctx context.Context, key string, isHeldUp bool) *Member {
	owner := r.local.Owner(key)
	switch incumbent, _ := r.askIncumbent(ctx, key, doQuery, 0); {
	case incumbent == r.self:
		return nil
	case incumbent != "":
		return r.roster.view().find(incumbent)
	case owner == nil || owner.Name != r.self:
		return owner
	case isHeldUp:
		return r.local.formerOwner(r.index(key))
	}
	return nil
}

// notAdmitted returns the error for a request that has waited until ctx ended.
func (r *router) notAdmitted(ctx context.Context, key, query string) error {
	member := ""
	if owner := r.local.Owner(key); owner != nil {
		member = cmp.Or(r.incumbents.of(key), owner.Name)
	}
	if _, isKV := Subject(r.name).KV(); isKV {
		return r.local.unserved(ctx, member, r.isSilent(surveyID{member, query}))
	}
	if member == "" {
		why := ""
		if obstacle := r.local.quorumObstacle(""); obstacle != "" {
			why = ", and " + obstacle
		}
		return fmt.Errorf("%w: no member takes the shards %q%s: %w", ErrNotAdmitted, r.name, why, ctx.Err())
	}
	why := "where it does not run or its function is not ready for the request"
	switch obstacle := r.local.quorumObstacle(member); {
	case obstacle != "":
		why = "but " + obstacle
	case r.isSilent(surveyID{member, query}):
		why = "which does not answer"
	}
	return fmt.Errorf("%w: shard %d of %q is assigned to %q, %s: %w", ErrNotAdmitted, r.index(key), r.name, member, why, ctx.Err())
}
