package statesync_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A restartScene is a cluster whose only seed has just restarted, without a state.
type restartScene struct {
	*joinScene
	hasRestarted atomic.Bool
	sent         atomic.Int64 // calls of the members' LocalState for joins since the restart
	hangs        atomic.Int64 // so many of the first ones take a minute
}

func (s *restartScene) memberState(join bool) []byte {
	if s.hasRestarted.Load() && join && s.sent.Add(1) <= s.hangs.Load() {
		time.Sleep(time.Minute)
	}
	time.Sleep(500 * time.Millisecond)
	return []byte("state")
}

// playRestart runs a test for both ways in which members retry a lost seed.
func playRestart(t *testing.T, members int, play func(*restartScene)) {
	for name, follow := range map[string]func(*testing.T, *Memberlist, string){
		"Join": func(_ *testing.T, m *Memberlist, seed string) { m.Join([]string{seed}) },
		"discover.Run": func(t *testing.T, m *Memberlist, seed string) {
			go discover.Run(t.Context(), m, discover.Static(seed))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &restartScene{joinScene: &joinScene{t: t, network: testbed.Network(t)}}
				s.network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
				member := func(c *Config) { c.Label, c.Delegate = "shop", &App{State: s.memberState} }
				old, _ := s.create("seed", member)
				for i := range members {
					m, _ := s.create(fmt.Sprint("m", i), member)
					s.addrs = append(s.addrs, m.LocalNode().Address())
					follow(t, m, s.network.Addr("seed"))
				}
				time.Sleep(time.Minute)
				old.Leave(0)
				old.Shutdown()
				time.Sleep(time.Second)
				s.node, s.store = s.create("seed", func(c *Config) { c.Label = "shop" })
				s.begun = time.Now()
				s.hasRestarted.Store(true)
				play(s)
				time.Sleep(2 * time.Minute) // for the calls that hang
			})
		})
	}
}

func TestRestartedSeedGetsFewStates(t *testing.T) {
	playRestart(t, 12, func(s *restartScene) {
		time.Sleep(10 * time.Second)
		s.wantState(1500 * time.Millisecond)
		if n := s.sent.Load(); n > 2 {
			s.t.Errorf("the seed has got %d states, want the first member's, and at most one that it loads", n)
		}
		if n := s.node.NumMembers(); n != 13 {
			s.t.Errorf("the seed has %d members, want 13", n)
		}
	})
}

func TestRestartedSeedGetsStateAlthoughMembersHang(t *testing.T) {
	for hangs := range int64(3) {
		t.Run(fmt.Sprint("its own join and ", hangs, " others"), func(t *testing.T) {
			playRestart(t, 6, func(s *restartScene) {
				s.hangs.Store(1 + hangs)
				go s.node.Join(s.addrs[:1])
				time.Sleep(10 * time.Second)
				s.wantState(time.Duration(2+hangs) * time.Second)
			})
		})
	}
}

func TestIntroduction(t *testing.T) {
	withRig(t, "the first member sends the state", func(t *testing.T, r *rig) {
		r.ready.say(holds)
		r.addMembers(0)
		seed := r.newPeer("seed")
		seed.sends(seed.state("", wire.FeatureNoState))
		r.wantDiscovery(seed, seed, 2)
		r.wantCalls("LocalState true", "LocalState")
	})
	withRig(t, "a later one sends only the members", func(t *testing.T, r *rig) {
		r.ready.say(holds)
		seed := r.newPeer("seed")
		alone, introduced := seed.state("", wire.FeatureNoState), r.addMembers(wire.FeatureNoState)
		introduced.Rows = append(introduced.Rows, seed.Row(1))
		seed.rotates(alone, introduced)
		r.wantDiscovery(seed, seed, 1)
		r.wantCalls("", "LocalState")
		if n := r.node.NumMembers(); n != 4 {
			t.Errorf("%d members, want 4 with the seed", n)
		}
	})
	withRig(t, "there is no introduction to a holder", func(t *testing.T, r *rig) {
		r.ready.say(holds)
		r.addMembers(0)
		seed := r.newPeer("seed")
		r.wantDiscovery(seed, seed, 1)
		r.wantCalls("MergeRemoteState theirs true", "MergeRemoteState")
	})
	withRig(t, "or by a holder without members", func(t *testing.T, r *rig) {
		r.ready.say(holds)
		seed := r.newPeer("seed")
		seed.sends(seed.state("", wire.FeatureNoState))
		r.wantDiscovery(seed, seed, 1)
		r.wantCalls("LocalState true", "LocalState")
	})
}
