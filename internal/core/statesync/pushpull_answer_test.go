package statesync_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

func TestRestartIsLogged(t *testing.T) {
	const later = time.Minute
	for name, c := range map[string]struct {
		after  time.Duration // since p has become a member
		change func(*rig, *wire.State)
		want   int
	}{
		"a member joins alone":    {later, func(*rig, *wire.State) {}, 1},
		"it has only just joined": {time.Second, func(*rig, *wire.State) {}, 0},
		"it is no join":           {later, func(_ *rig, s *wire.State) { s.Join = false }, 0},
		"it knows other members":  {later, func(r *rig, s *wire.State) { s.Rows = append(s.Rows, r.newPeer("q").Row(1)) }, 0},
		"it has another address":  {later, func(_ *rig, s *wire.State) { s.Rows[0].Port++ }, 0},
		"it is unknown":           {later, func(_ *rig, s *wire.State) { s.Rows[0].Name = "q" }, 0},
		"it is this node": {later, func(r *rig, s *wire.State) {
			Engine(r.node).View(func(m *swim.Machine) { s.Rows[0] = m.OwnRow() })
		}, 0},
		"its failure was detected": {0, func(r *rig, _ *wire.State) {
			r.peer.Send(r.node, &wire.Dead{Incarnation: 1, Node: "p", From: "q"})
			time.Sleep(10 * time.Second)
		}, 0},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.peer.Send(r.node, r.peer.Alive(1))
			time.Sleep(c.after)
			request := r.peer.joinRequest("", 0)
			c.change(r, request)
			r.answer(request)
			if n := len(r.log.Matching("member restarted")); n != c.want {
				t.Errorf("%d records, want %d", n, c.want)
			}
		})
	}
}

// wantRefusal sends a request, and checks the text of the refusal, and whether
// the node counts the stream as a failure.
func (r *rig) wantRefusal(request *wire.State, want string, isFailure bool) {
	r.t.Helper()
	var err error
	r.Streams.AnswerPushPull = func(request stream.Request) error { err = r.AnswerPushPull(request); return err }
	if got := string(r.peer.Request(r.node, request.Append(nil))); got == "" || got[0] != byte(wire.TypeError) || !strings.Contains(got, want) {
		r.t.Errorf("the response is %q, want the refusal %q", got, want)
	}
	if (err != nil) != isFailure {
		r.t.Errorf("the stream ends with %v", err)
	}
}

func TestRequestOfAnotherClusterIsRefused(t *testing.T) {
	// foreign gives the node a member, and returns the request of a cluster that has neither.
	foreign := func(r *rig, features wire.Features) *wire.State {
		r.join(r.newPeer("member"))
		r.app.Reset()
		request := r.peer.state("theirs", features)
		request.Rows = append(request.Rows, r.newPeer("q").Row(1))
		request.Join = features == wire.FeatureReconnect
		return request
	}
	withRig(t, "push/pull", func(t *testing.T, r *rig) {
		r.wantRefusal(foreign(r, 0), string(wire.OtherCluster), true)
	})
	withRig(t, "a reconnect is no failure", func(t *testing.T, r *rig) {
		r.wantRefusal(foreign(r, wire.FeatureReconnect), string(wire.OtherCluster), false)
	})
	withRig(t, "a reconnect with invalid versions is one", func(t *testing.T, r *rig) {
		request := r.peer.joinRequest("", wire.FeatureReconnect)
		r.peer.Send(r.node, r.peer.Alive(1))
		request.Rows[0].Vsn = []byte{9, 9, 9, 0, 0, 0}
		r.wantRefusal(request, "version", true)
	})
	withRig(t, "handover", func(t *testing.T, r *rig) {
		r.wantRefusal(foreign(r, wire.FeatureMembersOnly), string(wire.OtherCluster), true)
		r.wantCalls("", "MergeRemoteState")
	})
}

// handover returns the request of a member that hands its state over.
func (r *rig) handover() *wire.State {
	r.peer.Send(r.node, r.peer.Alive(1))
	return r.peer.state("theirs", wire.FeatureMembersOnly)
}

func TestUnfitHeirRefusesHandover(t *testing.T) {
	withRig(t, "it has no Delegate", func(t *testing.T, r *rig) {
		r.wantRefusal(r.handover(), string(wire.NoDelegate), false)
	}, noDelegate)
	withRig(t, "it keeps no state", func(t *testing.T, r *rig) {
		r.app.Set(func() { r.app.State = nil })
		r.wantRefusal(r.handover(), string(wire.NotKept), false)
	})
	withRig(t, "it is leaving", func(t *testing.T, r *rig) {
		r.BeginLeave()
		r.wantRefusal(r.handover(), string(wire.Leaving), false)
		r.wantCalls("", "MergeRemoteState")
	})
	withRig(t, "it has left", func(t *testing.T, r *rig) {
		r.node.Leave(time.Second)
		r.wantRefusal(r.handover(), string(wire.Leaving), false)
		r.wantCalls("", "MergeRemoteState")
	})
	withRig(t, "its backlog is full", func(t *testing.T, r *rig) {
		r.Streams.Backlog.Take(stream.MaxBacklog, true)
		r.wantRefusal(r.handover(), stream.ErrBacklog.Error(), true)
	})
}

func TestNodeIsHeirUntilItHasSentState(t *testing.T) {
	withRig(t, "push/pulls", func(t *testing.T, r *rig) {
		r.answer(r.handover())
		wantHeir := func(after string, x swim.PushPull, want bool) {
			r.RunPushPull(x)
			synctest.Wait()
			isHeir, end := r.BeginLeave()
			if end(); isHeir != want {
				t.Errorf("after %s, the node is an heir: %v", after, isHeir)
			}
		}
		wantHeir("a failure", swim.PushPull{Peer: r.unreachable()}, true)
		wantHeir("one with only members", swim.PushPull{Peer: r.peer.Peer, MembersOnly: true}, true)
		wantHeir("a complete one", swim.PushPull{Peer: r.peer.Peer}, false)
	})
}

func TestHandOverSaysThatTimeRanOut(t *testing.T) {
	withRig(t, "the heir hangs", func(t *testing.T, r *rig) {
		r.join(r.peer)
		r.peer.does(func(net.Conn) { r.sleep(time.Hour) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		time.AfterFunc(time.Second, cancel)
		if err := r.HandOver(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("HandOver returns %v", err)
		}
	}, func(c *Config) { c.DisableTcpPingsForNode = func(string) bool { return true } })
}

// pulls waits for the pulls after a join, and returns how many the peers have got.
func pulls(peers ...*peer) (n int) {
	time.Sleep(5 * time.Second)
	for _, p := range peers {
		for _, request := range p.got() {
			if request.Features&wire.FeaturePull != 0 {
				n++
			}
		}
	}
	return n
}

func TestOnlyNewcomerThatClusterJoinsPulls(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*rig, *wire.State)
		want   bool
	}{
		"a member joins it":       {func(*rig, *wire.State) {}, true},
		"a lone node joins it":    {func(_ *rig, s *wire.State) { s.Rows = s.Rows[:1] }, false},
		"the member has no state": {func(_ *rig, s *wire.State) { s.User = nil }, false},
		"it is no join":           {func(_ *rig, s *wire.State) { s.Join = false }, false},
		"it is a reconnect":       {func(_ *rig, s *wire.State) { s.Features |= wire.FeatureReconnect }, false},
		"it has just joined a cluster without state": {func(r *rig, _ *wire.State) {
			r.peer.sends(r.peer.state("", 0))
			r.join(r.peer)
		}, false},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.CatchUp = true
			q, request := r.newPeer("q"), r.peer.joinRequest("theirs", 0)
			request.Rows = append(request.Rows, q.Row(1))
			r.peer.Send(r.node, r.peer.Alive(1), q.Alive(1))
			c.change(r, request)
			if r.answer(request) == nil {
				t.Fatal("the request is refused")
			}
			if n := pulls(r.peer, q); (n > 0) != c.want {
				t.Errorf("%d pulls", n)
			}
		})
	}
}

func TestNoNeedlessPull(t *testing.T) {
	withRig(t, "they are disabled", func(t *testing.T, r *rig) {
		if r.join(r.peer); pulls(r.peer) > 0 {
			t.Error("the node pulls")
		}
	})
	withRig(t, "the node has no Delegate", func(t *testing.T, r *rig) {
		r.CatchUp = true
		if r.join(r.peer); pulls(r.peer) > 0 {
			t.Error("the node pulls")
		}
	}, noDelegate)
	withRig(t, "one was interrupted, so the link may be full", func(t *testing.T, r *rig) {
		r.CatchUp = true
		q := r.newPeer("q")
		q.Send(r.node, q.Alive(1))
		r.peer.sends(&wire.State{Rows: []wire.Row{r.peer.Row(1)}, User: []byte("theirs")})
		r.join(r.peer)
		r.peer.breaksOff()
		if seed, other := pulls(r.peer), pulls(q); seed != 1 || other != 0 {
			t.Errorf("the seed gets %d pulls and another member %d, want 1 and 0", seed, other)
		}
	})
}
