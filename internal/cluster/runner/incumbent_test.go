package runner

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

func assignedTo(name string) *shards.Assignment {
	return &shards.Assignment{Members: []string{name}, Owners: []int32{0}}
}

// afterReturn returns a router whose shard's owner is back with a stale copy.
func afterReturn(t *testing.T) *routeTest {
	r := newRouteTest(t)
	r.states.Store("owner", admitsAll)
	r.incumbents.noteReturn(time.Minute)
	r.incumbents.reassign(assignedTo("previous"), assignedTo("owner"), r.node.View())
	return r
}

func TestRequestsStayWithIncumbent(t *testing.T) {
	inBubble(t, "until it gives the shard up", func(t *testing.T) {
		r := afterReturn(t)
		r.states.Store("previous", admitsAll)
		r.wantResponse("previous")
		r.wantRedirect("previous")
		r.states.Store("previous", runsNone)
		r.wantRedirect("owner")
		r.wantOneCall("owner")
	})
	inBubble(t, "while it loads its state", func(t *testing.T) {
		r := afterReturn(t)
		r.states.Store("previous", loads)
		time.AfterFunc(time.Second, func() { r.states.Store("previous", admitsAll) })
		r.wantRedirect("previous")
		r.wantResponse("previous")
	})
	inBubble(t, "after an impatient request", func(t *testing.T) {
		r := afterReturn(t)
		_, err := r.call(within(t, 10*time.Millisecond), Request{query: "other"})
		wantError(t, err, "previous", ErrNotAdmitted)
		r.states.Store("previous", admitsAll)
		r.wantResponse("previous")
	})
	inBubble(t, "when members return one by one", func(t *testing.T) {
		r := afterReturn(t)
		r.incumbents.reassign(assignedTo("owner"), assignedTo("third"), r.node.View())
		r.states.Store("previous", admitsAll)
		r.wantResponse("previous")
	})
	inBubble(t, "although it misses a survey", func(t *testing.T) {
		r := afterReturn(t)
		time.AfterFunc(1500*time.Millisecond, func() { r.states.Store("previous", admitsAll) })
		r.wantResponse("previous")
	})
	inBubble(t, "unless it has failed", func(t *testing.T) {
		r := afterReturn(t)
		time.AfterFunc(time.Second, func() {
			r.node.set("previous", nil)
			r.reassign(assignedTo("owner"), assignedTo("owner"), r.node.View())
		})
		r.wantResponse("owner")
		r.wantOneCall("owner")
	})
	inBubble(t, "but not in later moves", func(t *testing.T) {
		r := afterReturn(t)
		time.Sleep(time.Minute)
		r.wantOneCall("owner")
		r.incumbents.reassign(assignedTo("previous"), assignedTo("owner"), r.node.View())
		r.wantOneCall("owner")
	})
}

func TestStartIsNoReturn(t *testing.T) {
	n := newFakeNode()
	want := func(event, member string, change func(*Member), want bool) {
		before := n.View()
		n.set(member, change)
		if got := hasReturned(before, n.View(), "jobs", "a"); got != want {
			t.Errorf("%s counts as a return: %v", event, got)
		}
	}
	runs := offering(Offer{Count: 1, Runs: true})
	want("a join", "b", func(m *Member) { runs(m); m.Starting = true }, false)
	want("the end of a start", "b", func(m *Member) { m.Starting = false }, false)
	want("a failure", "b", nil, false)
	want("a return", "b", runs, true)
	want("a restart, with the announcement from before the leave", "e", func(m *Member) { runs(m); m.Retired = true }, false)
	want("an observer's return", "c", offering(Offer{Count: 1, Observes: true}), false)
	n.set("a", func(m *Member) { m.Starting = true })
	want("the own join", "d", runs, false)
}

// While the number of shards changes, a caller's own number may not be that of
// the assignment.
func TestIncumbentWithAnotherCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, members := newRouteTest(t), []string{"owner", "previous"}
		r.states.Store("owner", surveyAnswer{Count: 2, Admitting: shards.SetOf(0, 1)})
		r.states.Store("previous", surveyAnswer{Count: 2, Admitting: shards.SetOf(1)})
		r.incumbents.noteReturn(time.Minute)
		r.incumbents.reassign(&shards.Assignment{Members: members, Owners: []int32{0, 1}},
			&shards.Assignment{Members: members, Owners: []int32{0, 0}}, r.node.View())
		for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
			want := members[shards.Index(key, 2)]
			if got, ok := r.locate(t.Context(), &Request{query: "q", key: key}, 0); got != want || !ok {
				t.Errorf("key %q goes to %q (%v), want %q", key, got, ok, want)
			}
		}
	})
}
