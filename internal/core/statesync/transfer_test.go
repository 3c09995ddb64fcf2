package statesync_test

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

func (r *rig) wantHolding(when string, want readiness.Answer) {
	r.t.Helper()
	synctest.Wait()
	names := map[readiness.Holding]string{readiness.Lacks: "lacks", readiness.Expects: "expects", readiness.Holds: "holds"}
	if got := r.ready.Answer(); got != want {
		r.t.Errorf("%s, the node %s the state; want that it %s it", when, names[got.Holding], names[want.Holding])
	}
}

// joins are the ways in which the state of the rig's peer arrives in a join.
var joins = map[string]func(*rig, *wire.State){
	"Join":      func(r *rig, s *wire.State) { r.peer.sends(s); r.Join(r.t.Context(), r.peer.Peer, nil) },
	"Load":      func(r *rig, s *wire.State) { r.peer.sends(s); r.Load(r.t.Context(), r.peer.Peer) },
	"Reconnect": func(r *rig, s *wire.State) { r.peer.sends(s); r.Reconnect(r.peer.Peer) },
	"joined":    func(r *rig, s *wire.State) { s.Join = true; r.peer.Open(r.node, s.Append(nil)) },
}

func TestJoinWithHolderBringsState(t *testing.T) {
	for name, join := range joins {
		withRig(t, name+"/when MergeRemoteState has returned", func(t *testing.T, r *rig) {
			r.app.Set(func() { r.app.MergeState = func([]byte, bool) { r.sleep(time.Second) } })
			time.AfterFunc(time.Second/2, func() { r.wantHolding("during MergeRemoteState", expects) })
			join(r, r.peer.state("theirs", 0))
			time.Sleep(2 * time.Second)
			r.wantHolding("afterwards", holds)
			r.wantCalls("MergeRemoteState theirs true", "MergeRemoteState")
		})
		withRig(t, name+"/at once if it is empty", func(t *testing.T, r *rig) {
			r.app.Set(func() { r.app.Join = func(*Node) { r.sleep(time.Second) } })
			time.AfterFunc(time.Second/2, func() { r.wantHolding("during NotifyJoin", holds) })
			join(r, r.peer.state("", 0))
			time.Sleep(2 * time.Second)
			r.wantCalls("", "MergeRemoteState")
		})
	}
}

func TestPushPullsThatBringNoState(t *testing.T) {
	for name, join := range joins {
		withRig(t, name+"/the other node lacks it", func(t *testing.T, r *rig) {
			join(r, r.peer.state("theirs", wire.FeatureNoState))
			r.wantHolding("afterwards", lacks)
		})
		withRig(t, name+"/this node has no Delegate", func(t *testing.T, r *rig) {
			join(r, r.peer.state("theirs", 0))
			r.wantHolding("afterwards", lacks)
		}, noDelegate)
		withRig(t, name+"/the Merge delegate refuses", func(t *testing.T, r *rig) {
			r.refuseMerges()
			join(r, r.peer.state("theirs", 0))
			r.wantCalls("", "NotifyJoin", "MergeRemoteState")
			r.wantHolding("afterwards", lacks)
		}, mergeDelegate)
		withRig(t, name+"/the Alive delegate hangs", func(t *testing.T, r *rig) {
			r.app.Set(func() { r.app.Alive = func(*Node) error { r.sleep(time.Hour); return nil } })
			go join(r, r.peer.state("theirs", 0))
			time.Sleep(time.Minute)
			r.node.Shutdown() // the caller's context is the only limit of Join and Load
			r.wantHolding("afterwards", lacks)
		}, aliveDelegate)
	}
	for _, name := range []string{"Reconnect", "joined"} {
		withRig(t, name+"/the backlog is full", func(t *testing.T, r *rig) {
			r.Streams.Backlog.Take(stream.MaxBacklog, true)
			joins[name](r, r.peer.state("theirs", 0))
			r.wantHolding("afterwards", lacks)
		})
	}
	withRig(t, "it is no join", func(t *testing.T, r *rig) {
		r.RunPushPull(swim.PushPull{Peer: r.peer.Peer})
		r.answer(r.peer.state("theirs", 0))
		r.wantHolding("afterwards", lacks)
	})
	withRig(t, "the request leaves the state out", func(t *testing.T, r *rig) {
		r.answer(r.peer.joinRequest("", wire.FeatureMembersOnly))
		r.wantHolding("after one with only members", lacks)
		r.answer(&wire.State{Join: true})
		r.wantHolding("after one without members", lacks)
	})
}

// A node that has seen a part of a state must not found a cluster.
func TestInterruptedJoinShowsThatStateExists(t *testing.T) {
	withRig(t, "Join", func(t *testing.T, r *rig) {
		r.peer.does(func(net.Conn) {})
		r.Join(t.Context(), r.peer.Peer, nil)
		r.wantHolding("without a response", lacks)
		r.peer.breaksOff()
		r.Join(t.Context(), r.peer.Peer, nil)
		r.wantHolding("after a part of a response", expects)
	})
}

// wantDelay checks whether a user message that arrives now has to wait.
func (r *rig) wantDelay(when string, want bool) {
	r.t.Helper()
	r.app.Reset()
	r.peer.SendRaw(r.node, []byte{byte(wire.TypeUser), 'x'})
	if waits := r.app.RecordedCalls("NotifyMsg") == ""; waits != want {
		r.t.Errorf("%s, messages wait: %v", when, waits)
	}
}

// slowSeed returns a peer whose response begins after one second, and ends after
// three.
func (r *rig) slowSeed() *peer {
	p := r.newPeer("slow")
	response := p.state("theirs", 0).Append(nil)
	p.does(func(conn net.Conn) {
		r.sleep(time.Second)
		conn.Write(response[:1])
		r.sleep(2 * time.Second)
		conn.Write(response[1:])
	})
	return p
}

func TestMessagesWaitForArrivingState(t *testing.T) {
	withRig(t, "even if another seed has answered", func(t *testing.T, r *rig) {
		go r.Join(t.Context(), r.slowSeed().Peer, nil)
		synctest.Wait()
		r.wantDelay("before the first response", true)
		r.join(r.peer)
		r.wantDelay("while the second seed is silent", false)
		time.Sleep(2 * time.Second)
		r.wantDelay("while its state arrives", true)
		time.Sleep(2 * time.Second)
		r.wantDelay("afterwards", false)
	})
	withRig(t, "not in a member's join", func(t *testing.T, r *rig) {
		r.join(r.peer)
		go r.Join(t.Context(), r.slowSeed().Peer, nil)
		time.Sleep(2 * time.Second)
		r.wantDelay("while the state arrives", false)
	})
	withRig(t, "not in a periodic push/pull", func(t *testing.T, r *rig) {
		r.RunPushPull(swim.PushPull{Peer: r.slowSeed().Peer})
		time.Sleep(2 * time.Second)
		r.wantDelay("while the state arrives", false)
	})
}

func TestNodeStaysNewcomerWithoutMembersState(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"it has joined itself": func(r *rig) { r.Join(r.t.Context(), r.self(), nil) },
		"its join has failed": func(r *rig) {
			r.peer.Send(r.node, r.peer.Alive(1))
			r.peer.breaksOff()
			r.Join(r.t.Context(), r.peer.Peer, nil)
		},
		"it has merged only members": func(r *rig) {
			r.RunPushPull(swim.PushPull{Peer: r.peer.Peer, MembersOnly: true})
		},
		"it has answered a pull": func(r *rig) {
			r.peer.Send(r.node, r.peer.Alive(1))
			r.answer(&wire.State{Features: wire.FeaturePull})
		},
		"it has merged a state after Leave": func(r *rig) {
			r.join(r.peer)
			r.join(r.newPeer("q"))
			r.node.Leave(time.Second)
			r.answer(r.peer.state("theirs", 0))
		},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.peer.sends(r.peer.state("", 0))
			prepare(r)
			synctest.Wait()
			defer r.DelayMessages()()
			r.wantDelay("during its next join", true)
		})
	}
}

// The state takes one and a half times TCPTimeout.
func TestOnlyNodeThatNeedsStateGetsExtraTime(t *testing.T) {
	const size, seconds = 150_000, 15
	for name, c := range map[string]struct {
		purpose swim.Purpose
		said    readiness.Answer
		want    bool
	}{
		"join":             {swim.Join, expects, true},
		"join of a holder": {swim.Join, holds, false},
		"no join":          {swim.Routine, expects, false},
	} {
		withRig(t, name+"/receiver", func(t *testing.T, r *rig) {
			r.ready.say(c.said)
			response := r.peer.state(string(make([]byte, size)), 0).Append(nil)
			r.peer.does(func(conn net.Conn) {
				for part := range slices.Chunk(response, size/seconds) {
					conn.Write(part)
					r.sleep(time.Second)
				}
			})
			if err := r.PushPull(t.Context(), r.peer.Peer, c.purpose); (err == nil) != c.want {
				t.Errorf("the push/pull returns %v", err)
			}
		})
		withRig(t, name+"/sender", func(t *testing.T, r *rig) {
			r.app.Set(func() { r.app.State = func(bool) []byte { return make([]byte, 2<<20) } }) // more than a socket buffer holds
			request := r.peer.state("", wire.FeatureNoState)
			request.Join = c.purpose.Joins()
			if c.said == holds {
				request.Features = stream.OwnFeatures
			}
			conn := r.peer.Open(r.node, request.Append(nil))
			time.Sleep(seconds * time.Second)
			if isComplete := readState(wire.NewStreamReader(conn, nil)) != nil; isComplete != c.want {
				t.Errorf("the response is complete: %v", isComplete)
			}
		})
	}
}
