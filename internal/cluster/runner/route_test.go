package runner

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// What members with one shard answer to a survey.
var (
	admitsAll = surveyAnswer{Count: 1, Admitting: shards.SetOf(0)}
	loads     = surveyAnswer{Count: 1, Claimed: shards.SetOf(0)}
	runsNone  = surveyAnswer{Count: 1}
)

// routeTest is a router on member "a", for one shard that is assigned to
// "owner". A handler responds with its member's name.
type routeTest struct {
	*router
	t      *testing.T
	node   *fakeNode
	states sync.Map // the surveyAnswer of each member that answers
	calls  atomic.Int64
}

func newRouteTest(t *testing.T) *routeTest {
	r := &routeTest{t: t, node: newFakeNode("owner", "previous")}
	r.node.answer = r.answer
	r.router = newRouter(oneShard, roster{r.node.View, t.Context()}, r.node, r, newAdmission(time.Second))
	t.Cleanup(func() { time.Sleep(time.Second) }) // for the last survey
	return r
}

func (*routeTest) refresh()                     {}
func (*routeTest) quorumObstacle(string) string { return "" }
func (*routeTest) formerOwner(int) *Member      { return nil }
func (r *routeTest) Owner(string) *Member       { return r.node.View().find("owner") }

func (r *routeTest) answer(ctx context.Context, member, query string, _ []byte) ([]byte, error) {
	r.calls.Add(1)
	switch state, ok := r.states.Load(member); {
	case !ok:
		<-ctx.Done()
		return nil, ctx.Err()
	case query == surveyQuery:
		return json.Marshal(state)
	case state.(surveyAnswer).admits(""):
		return append([]byte{statusAdmitted}, member...), nil
	}
	return nil, nil
}

func (r *routeTest) request() ([]byte, error) {
	return r.call(within(r.t, 3*time.Second), Request{query: "q"})
}

func (r *routeTest) wantResponse(from string) {
	r.t.Helper()
	if got, err := r.request(); string(got) != from {
		r.t.Errorf("%q responds, want %q: %v", got, from, err)
	}
}

func (r *routeTest) wantRedirect(to string) {
	r.t.Helper()
	if _, got, err := r.admit(within(r.t, 3*time.Second), ""); got == nil || got.Name != to {
		r.t.Errorf("redirected to %v, want %q: %v", got, to, err)
	}
}

// wantOneCall checks that a request reaches a member without a survey.
func (r *routeTest) wantOneCall(to string) {
	r.t.Helper()
	r.calls.Store(0)
	r.wantResponse(to)
	if n := r.calls.Load(); n != 1 {
		r.t.Errorf("the request takes %d calls", n)
	}
}

func TestRequestFollowsMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRouteTest(t)
		r.states.Store("previous", admitsAll)
		r.states.Store("owner", surveyAnswer{Count: 1, Elsewhere: map[string]shards.Set{"previous": shards.SetOf(0)}})
		r.wantResponse("previous")
		r.wantOneCall("previous")
		r.states.Store("previous", runsNone)
		time.AfterFunc(time.Second, func() { r.states.Store("owner", admitsAll) })
		r.wantResponse("owner")
		r.wantOneCall("owner")
	})
}

func TestShardThatIsAssignedToSilentMemberKeepsItsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := func(owner int32) *shards.Assignment {
			return &shards.Assignment{Members: []string{"a", "owner", "previous"}, Owners: []int32{owner}}
		}
		r := newRouteTest(t)
		r.node.silent = "owner"
		r.states.Store("previous", admitsAll)
		r.reassign(to(2), to(0), r.node.View())
		r.reassign(to(0), to(1), r.node.View())
		r.wantOneCall("previous")

		r.node.silent = ""
		r.states.Store("previous", runsNone)
		r.states.Store("owner", admitsAll)
		r.wantResponse("owner")
		r.reassign(to(2), to(1), r.node.View()) // an ordinary move
		r.wantOneCall("owner")
	})
}

// A member that was cut off returns with a stale copy of each shard.
func TestDetourEndsWhenItsMemberFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRouteTest(t)
		r.states.Store("previous", admitsAll)
		r.states.Store("owner", admitsAll)
		r.node.silent = "owner"
		r.reassign(assignedTo("previous"), assignedTo("owner"), r.node.View())
		r.node.silent = ""
		r.node.set("previous", nil)
		r.reassign(assignedTo("owner"), assignedTo("owner"), r.node.View())
		r.node.set("previous", func(*Member) {})
		r.wantOneCall("owner")
	})
}

func TestRequestThatMayHaveRunIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRouteTest(t)
		r.node.answer = func(context.Context, string, string, []byte) ([]byte, error) { return nil, rpc.ErrGone }
		_, err := r.request()
		if call := new(CallError); !errors.As(err, &call) || *call != (CallError{"owner", rpc.ErrGone}) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestTimeoutNamesItsCause(t *testing.T) {
	for name, tc := range map[string]struct {
		fault func(*routeTest)
		want  string
	}{
		"no owner":      {func(r *routeTest) { r.node.set("owner", nil) }, "no member takes"},
		"slow function": {func(*routeTest) {}, "its function is not ready"},
		"silent owner":  {func(r *routeTest) { r.node.silent = "owner" }, `"owner", which does not answer`},
		"the owner falls silent": {func(r *routeTest) {
			time.AfterFunc(800*time.Millisecond, func() { r.states.Delete("owner") })
		}, `"owner", which does not answer`},
	} {
		inBubble(t, name, func(t *testing.T) {
			r := newRouteTest(t)
			r.states.Store("owner", loads)
			tc.fault(r)
			_, err := r.request()
			wantError(t, err, tc.want, ErrNotAdmitted, context.DeadlineExceeded)
		})
	}
}

func TestAwaitCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRouteTest(t)
		go r.request() // unanswered for 3 seconds
		synctest.Wait()
		if !r.awaitCalls(within(t, time.Second), "previous") || r.awaitCalls(within(t, time.Second), "owner") {
			t.Error("want to wait only for the member that is called")
		}
		if !r.awaitCalls(within(t, time.Minute), "owner") {
			t.Error("the call counts after its end")
		}
	})
}

// unserved is only for a KV, whose tests are in package kvtest.
func (*routeTest) unserved(context.Context, string, bool) error { return nil }
