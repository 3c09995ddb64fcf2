package statesync_test

import (
	"net"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

var (
	lacks   = readiness.Answer{Holding: readiness.Lacks}
	expects = readiness.Answer{Holding: readiness.Expects}
	holds   = readiness.Answer{Holding: readiness.Holds}
)

func (r *rig) wantAnswer(from swim.Peer, want readiness.Answer) {
	r.t.Helper()
	if got, err := r.Ask(r.t.Context(), from); err != nil || got.Holding != want.Holding || !got.Founded.Equal(want.Founded) {
		r.t.Errorf("Ask returns %v, %v, want %v", got, err, want)
	}
}

func TestAsk(t *testing.T) {
	withRig(t, "it returns the other node's answer, and calls no delegate", func(t *testing.T, r *rig) {
		z := newRig(r.env, "z", mergeDelegate)
		for _, a := range []readiness.Answer{
			lacks, expects, holds,
			{Holding: readiness.Holds, Founded: time.Now()},
			{Holding: readiness.Holds, Founded: time.Now().Add(-time.Hour)},
		} {
			z.ready.say(a)
			r.wantAnswer(z.self(), a)
		}
		r.wantCalls("", "LocalState", "Merge", "Notify")
		z.wantCalls("")
	}, mergeDelegate)
	withRig(t, "a ready node without a Delegate lacks the state", func(t *testing.T, r *rig) {
		z := newRig(r.env, "z", noDelegate)
		z.ready.say(holds)
		r.wantAnswer(z.self(), lacks)
	})
	withRig(t, "the answer says whether the node is a member", func(t *testing.T, r *rig) {
		r.peer.sends(r.peer.state("", wire.FeatureNoState))
		before, _ := r.Ask(t.Context(), r.peer.Peer)
		r.join(r.peer)
		if after, _ := r.Ask(t.Context(), r.peer.Peer); !before.IsStranger || after.IsStranger {
			t.Errorf("%+v before the join, and %+v after it", before, after)
		}
	})
	withRig(t, "a node without features is a holder", func(t *testing.T, r *rig) {
		r.peer.sends(&wire.State{Rows: []wire.Row{r.newPeer("q").Row(1), r.peer.Row(1)}})
		r.wantAnswer(r.peer.Peer, holds)
	})
	withRig(t, "a late answer does not make the cluster seem younger", func(t *testing.T, r *rig) {
		response := r.peer.state("", 0)
		response.Founded = 1
		r.peer.does(func(conn net.Conn) { time.Sleep(time.Second); conn.Write(response.Append(nil)) })
		r.wantAnswer(r.peer.Peer, readiness.Answer{Holding: readiness.Holds, Founded: time.Now()})
	})
	withRig(t, "a node recognizes itself", func(t *testing.T, r *rig) {
		r.wantAnswer(swim.Peer{Addr: r.self().Addr}, readiness.Answer{Holding: readiness.Self})
	})
	withRig(t, "another node has the address", func(t *testing.T, r *rig) {
		if a, err := r.Ask(t.Context(), swim.Peer{Name: "former", Addr: r.peer.Peer.Addr}); err == nil {
			t.Errorf("its answer %v counts for the member", a)
		}
		r.wantAnswer(swim.Peer{Addr: r.peer.Peer.Addr}, holds) // a seed may have any name
	})
	withRig(t, "a refusal is no answer", func(t *testing.T, r *rig) {
		r.peer.refuses(wire.Busy)
		if a, err := r.Ask(t.Context(), r.peer.Peer); !stream.IsBusy(err) {
			t.Errorf("Ask returns %v, %v", a, err)
		}
	})
}

// A node that gets the state during LocalState may still send an empty one.
func TestMessagesSayWhetherSenderHasState(t *testing.T) {
	const mask = wire.FeatureNoState | wire.FeatureExpectsState
	for name, c := range map[string]struct {
		before readiness.Answer
		want   wire.Features
	}{"lacks": {lacks, wire.FeatureNoState}, "expects": {expects, mask}, "holds": {holds, 0}} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.app.Set(func() { r.app.State = func(bool) []byte { r.ready.say(holds); return nil } })
			r.ready.say(c.before)
			r.join(r.peer)
			if got := r.peer.got()[0].Features & mask; got != c.want {
				t.Errorf("the request has the features %b, want %b", got, c.want)
			}
			r.ready.say(c.before)
			if got := r.answer(r.peer.joinRequest("", 0)).Features & mask; got != c.want {
				t.Errorf("the response has the features %b, want %b", got, c.want)
			}
		})
	}
}

func TestResponseHasWhatWasRequested(t *testing.T) {
	withRig(t, "of two members", func(t *testing.T, r *rig) {
		r.join(r.peer)
		for name, c := range map[string]struct {
			request *wire.State
			rows    int
			user    string
		}{
			"question":           {&wire.State{Features: wire.FeatureMembersOnly | wire.FeatureNoState}, 1, ""},
			"preview":            {&wire.State{Features: wire.FeatureMembersOnly}, 2, ""},
			"join of a new node": {r.peer.joinRequest("", wire.FeatureNoState), 2, "ours"},
		} {
			if got := r.answer(c.request); len(got.Rows) != c.rows || string(got.User) != c.user {
				t.Errorf("%s: %d members and the state %q, want %d and %q", name, len(got.Rows), got.User, c.rows, c.user)
			}
		}
		if got := r.answer(&wire.State{}); got.Features != 0 {
			t.Errorf("a node without features gets the features %b", got.Features)
		}
	})
}

// The only member answers no question, as behind a firewall. The node may found
// the cluster at once only if that member has shown that it is a new process.
func TestSilentMemberIsAwaitedUnlessNew(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*rig, *wire.State)
		founds bool
	}{
		"it is new":            {func(*rig, *wire.State) {}, true},
		"it has not joined":    {func(_ *rig, s *wire.State) { s.Join = false }, false},
		"it has other members": {func(r *rig, s *wire.State) { s.Rows = append(s.Rows, r.newPeer("q").Row(1)) }, false},
		"it is a holder":       {func(_ *rig, s *wire.State) { s.Features = wire.FeatureMembersOnly }, false},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			facts := readiness.Facts{NeedsState: true, Since: time.Now(), Received: time.Now(), Members: func() []readiness.Peer { return nil }}
			r.ready.Inform(func(m *readiness.Machine, now time.Time) { m.Review(now, facts) })
			request := r.peer.joinRequest("", wire.FeatureNoState)
			c.change(r, request)
			r.answer(request)
			time.Sleep(time.Second)
			member := readiness.Peer{Name: "p", Addr: r.peer.Peer.Addr}
			facts.Others, facts.Version, facts.Members = 1, 1, func() []readiness.Peer { return []readiness.Peer{member} }
			r.ready.Inform(func(m *readiness.Machine, now time.Time) {
				m.Review(now, facts)
				m.Answered(now, member.Addr, readiness.Answer{Holding: readiness.Silent})
				if m.Review(now, facts); m.Verdict().HasState != c.founds {
					t.Errorf("the node has founded a cluster: %v", !c.founds)
				}
			})
		})
	}
}
