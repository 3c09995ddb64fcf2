package statesync_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/stream"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A copy of largeState takes 6.4 s on slowLine, and TCPTimeout is 10 s.
const (
	largeState = 800_000
	slowLine   = memberlisttest.Mbit
	copyTime   = largeState * 8 * time.Second / slowLine
)

// store is a Delegate whose state is the latest one that it has merged.
type store struct {
	state    atomic.Pointer[[]byte]
	mergedAt atomic.Pointer[time.Time] // of the first state
	delay    time.Duration             // of LocalState
}

func (*store) NodeMeta(int) []byte             { return nil }
func (*store) NotifyMsg([]byte)                {}
func (*store) GetBroadcasts(_, _ int) [][]byte { return nil }

func (s *store) LocalState(bool) []byte {
	time.Sleep(s.delay)
	if state := s.state.Load(); state != nil {
		return *state
	}
	return nil
}

func (s *store) MergeRemoteState(state []byte, _ bool) {
	now := time.Now()
	s.state.Store(&state)
	s.mergedAt.CompareAndSwap(nil, &now)
}

// joinScene is a new node behind slowLine, and its seeds.
type joinScene struct {
	t       *testing.T
	network *memberlisttest.Network
	node    *Memberlist
	store   *store
	seeds   []*Memberlist // named s0, s1 and so on
	stores  []*store      // of the seeds
	addrs   []string      // of the seeds
	begun   time.Time
}

func playJoin(t *testing.T, seeds, size int, tweak func(*Config), play func(*joinScene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &joinScene{t: t, network: testbed.Network(t)}
		for i := range seeds {
			seed, store := s.create(fmt.Sprint("s", i), tweak)
			s.seeds, s.stores, s.addrs = append(s.seeds, seed), append(s.stores, store), append(s.addrs, seed.LocalNode().Address())
			seed.Join(s.addrs[:1])
		}
		time.Sleep(5 * time.Second)
		state := RandomBytes(size)
		for _, store := range s.stores {
			store.state.Store(&state)
		}
		s.network.SetLine("new", memberlisttest.Line{Up: slowLine, Down: slowLine})
		s.node, s.store = s.create("new", tweak)
		s.begun = time.Now()
		play(s)
	})
}

func (s *joinScene) create(name string, tweak func(*Config)) (*Memberlist, *store) {
	conf, store := DefaultLANConfig(), new(store)
	conf.Name, conf.Transport, conf.LogOutput = name, s.network.Transport(name), io.Discard
	conf.Delegate, conf.EnableCompression, conf.PushPullInterval = store, false, 0
	if tweak != nil {
		tweak(conf)
	}
	m, err := Create(conf)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = m.Shutdown() })
	return m, store
}

// wantJoin joins the seeds, and checks how many succeed, and how long it takes.
func (s *joinScene) wantJoin(want int, within time.Duration) {
	s.t.Helper()
	n, err := s.node.Join(s.addrs)
	if took := time.Since(s.begun); n != want || took > within {
		s.t.Errorf("Join = %d, %v after %v, want %d within %v", n, err, took, want, within)
	}
}

func (s *joinScene) wantState(within time.Duration) {
	s.t.Helper()
	if at := s.store.mergedAt.Load(); at == nil {
		s.t.Error("the new node has no state")
	} else if took := at.Sub(s.begun); took > within {
		s.t.Errorf("the first state is merged after %v, want at most %v", took, within)
	}
}

// hangingSeed returns an address that forwards the first bytes of the response of
// s0, and then hangs.
func (s *joinScene) hangingSeed(name string, bytes int64) string {
	transport := s.network.Transport(name)
	s.t.Cleanup(func() { _ = transport.Shutdown() })
	forward := func(client net.Conn) {
		seed, err := transport.DialTimeout(s.addrs[0], time.Second)
		if err != nil {
			return
		}
		defer seed.Close()
		go io.CopyN(client, seed, bytes)
		io.Copy(seed, client)
	}
	go func() {
		for {
			select {
			case client := <-transport.StreamCh():
				if client != nil {
					go forward(client)
				}
			case <-s.t.Context().Done():
				return
			}
		}
	}()
	return s.network.Addr(name)
}

// untilYield is the time in which the joins find out that they must take turns.
const untilYield = 2500 * time.Millisecond

func TestLargeStatesTakeTurns(t *testing.T) {
	for name, c := range map[string]struct {
		seeds, size int
		tweak       func(*Config)
	}{
		"plain":       {3, largeState, nil},
		"barely fits": {3, largeState * 3 / 2, nil},
		"many seeds":  {12, largeState / 4, nil},
		"encrypted":   {3, largeState, func(c *Config) { c.SecretKey = make([]byte, 16) }},
		"compressed":  {3, largeState, func(c *Config) { c.EnableCompression = true }},
	} {
		t.Run(name, func(t *testing.T) {
			playJoin(t, c.seeds, c.size, c.tweak, func(s *joinScene) {
				each := copyTime * time.Duration(c.size) / largeState * 21 / 20
				s.wantJoin(c.seeds, untilYield+time.Duration(c.seeds)*each)
				s.wantState(untilYield + each)
			})
		})
	}
}

func TestTurnsOfSeedsWithSlowLocalState(t *testing.T) {
	const delay = 2500 * time.Millisecond
	playJoin(t, 3, largeState, nil, func(s *joinScene) {
		for _, store := range s.stores {
			store.delay = delay
		}
		s.wantJoin(3, untilYield+4*delay+3*copyTime)
	})
}

func TestOwnLargeStateTakesTurns(t *testing.T) {
	playJoin(t, 3, 0, nil, func(s *joinScene) {
		const scale = 5 // the state must be much larger than the socket buffers, which hide its progress
		s.network.SetLine("new", memberlisttest.Line{Up: scale * slowLine})
		state := RandomBytes(scale * largeState)
		s.store.state.Store(&state)
		s.wantJoin(3, 3*untilYield+3*copyTime)
	})
}

// Taking turns would only make these joins slower.
func TestJoinsThatNeedNoTurns(t *testing.T) {
	t.Run("all states fit", func(t *testing.T) {
		playJoin(t, 4, largeState/3, nil, func(s *joinScene) { s.wantJoin(4, copyTime*14/10) })
	})
	t.Run("the lines of the seeds are the limit", func(t *testing.T) {
		playJoin(t, 5, largeState/8, nil, func(s *joinScene) {
			for i := range s.seeds {
				s.network.SetLine(fmt.Sprint("s", i), memberlisttest.Line{Up: slowLine / 8})
			}
			s.wantJoin(5, copyTime*5/4)
		})
	})
	t.Run("no state fits", func(t *testing.T) {
		playJoin(t, 3, 16*largeState, nil, func(s *joinScene) { s.wantJoin(0, 101*time.Second) })
	})
	t.Run("seeds hang", func(t *testing.T) {
		playJoin(t, 1, 1000, nil, func(s *joinScene) {
			s.addrs = append(s.addrs, s.hangingSeed("a", 0), s.hangingSeed("b", 500), s.hangingSeed("c", 500))
			s.wantJoin(1, 11*time.Second)
			s.wantState(100 * time.Millisecond)
		})
	})
}

// The state takes three times TCPTimeout.
func TestArrivingStateGetsExtraTime(t *testing.T) {
	playJoin(t, 1, 5*largeState, nil, func(s *joinScene) {
		s.wantJoin(1, 5*copyTime*21/20)
		s.wantState(5 * copyTime * 21 / 20)
	})
}

// Three copies miss even the extra time.
func TestNodeLoadsOneCopyAfterSeveralHaveFailed(t *testing.T) {
	playJoin(t, 3, 7*largeState, nil, func(s *joinScene) {
		go discover.Run(s.t.Context(), s.node, discover.Static(s.addrs...))
		time.Sleep(5 * time.Minute)
		s.wantState(105*time.Second + 7*copyTime*21/20)
	})
}

func TestBadSeedDoesNotHoldUpOthers(t *testing.T) {
	for name, bad := range map[string]func(*joinScene) string{
		"hangs at once": func(s *joinScene) string { return s.hangingSeed("bad", 0) },
		"hangs midway":  func(s *joinScene) string { return s.hangingSeed("bad", 20_000) },
		"trickles": func(s *joinScene) string {
			s.network.SetLine("bad", memberlisttest.Line{Up: slowLine / 20})
			return s.hangingSeed("bad", 2*largeState)
		},
	} {
		t.Run(name, func(t *testing.T) {
			playJoin(t, 2, largeState, nil, func(s *joinScene) {
				s.addrs = append(s.addrs, bad(s))
				s.wantJoin(2, time.Minute)
				s.wantState(untilYield + copyTime)
			})
		})
	}
}

func TestContextEndsWaitForTurn(t *testing.T) {
	playJoin(t, 3, largeState, nil, func(s *joinScene) {
		ctx, cancel := context.WithCancel(s.t.Context())
		time.AfterFunc(4*time.Second, cancel)
		if _, err := s.node.JoinContext(ctx, s.addrs); !errors.Is(err, context.Canceled) || time.Since(s.begun) != 4*time.Second {
			s.t.Errorf("JoinContext returns %v after %v", err, time.Since(s.begun))
		}
		time.Sleep(time.Second)
		s.begun = time.Now()
		s.wantJoin(3, untilYield+copyTime*32/10)
	})
}

func TestDiscoverLoadsOneCopy(t *testing.T) {
	playJoin(t, 4, largeState, nil, func(s *joinScene) {
		go discover.Run(s.t.Context(), s.node, discover.Static(s.addrs...))
		if err := s.node.WaitReady(s.t.Context()); err != nil || s.node.NumMembers() != 5 {
			s.t.Errorf("WaitReady returns %v with %d members", err, s.node.NumMembers())
		}
		s.wantState(untilYield + copyTime*21/20)
		if took := time.Since(s.begun); took > 2*copyTime {
			s.t.Errorf("the node is ready after %v, so it has loaded several copies", took)
		}
	})
}

func TestNodeWithPartOfStateIsNotFirst(t *testing.T) {
	for name, join := range map[string]func(*joinScene){
		"Join": func(s *joinScene) { s.node.Join(s.addrs) },
		"discover": func(s *joinScene) { // only a seed starts a cluster while the other seeds are stopped
			go discover.Run(s.t.Context(), s.node, discover.Static(s.addrs[0], s.node.LocalNode().Address()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			playJoin(t, 1, 16*largeState, nil, func(s *joinScene) {
				join(s)
				time.Sleep(3 * time.Minute)
				if err := s.node.CheckReady(); err == nil || errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), s.addrs[0]) {
					s.t.Errorf("while the seed runs, CheckReady returns %v", err)
				}
				s.seeds[0].Shutdown()
				time.Sleep(5 * time.Minute)
				if err := s.node.CheckReady(); err != nil {
					s.t.Errorf("long after the seed has stopped, CheckReady returns %v", err)
				}
			})
		})
	}
}

// The streams of other joins hold all memory.
func TestJoinWithoutMemoryIsRetried(t *testing.T) {
	for name, c := range map[string]struct {
		join  func(*rig) error
		tries int
	}{
		"Join":                 {func(r *rig) error { return r.Join(r.t.Context(), r.peer.Peer, nil) }, 3},
		"Load":                 {func(r *rig) error { return r.Load(r.t.Context(), r.peer.Peer) }, 3},
		"Discover of a member": {func(r *rig) error { return r.Discover(r.t.Context(), r.peer.Peer) }, 1},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.peer.Send(r.node, r.peer.Alive(1))
			r.peer.sends(r.peer.state(string(make([]byte, 4*stream.AlwaysAllowed)), 0))
			r.Streams.DialedBytes.Take(int(r.Streams.DialedBytes.Limit), true)
			err := c.join(r)
			if tries := len(r.peer.got()); tries != c.tries || (err == nil) != (c.tries == 1) {
				t.Errorf("%v after %d tries, want %d", err, tries, c.tries)
			}
		})
	}
}
