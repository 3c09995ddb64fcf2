package statesync_test

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A catchUpScene is a cluster of the members m0, m1 and m2, and a node "new" that
// has not joined yet. They share a state that only push/pulls carry.
type catchUpScene struct {
	*memberlisttest.Network
	members  []*Memberlist
	newcomer *Memberlist

	size     atomic.Int64 // of the members' state; a write increases it
	encoding atomic.Int64 // the time.Duration that the members' LocalState takes
	asked    atomic.Int64 // number of calls of LocalState at the members
	pulled   atomic.Int64 // those of them that were for no join
	received atomic.Int64 // size of the latest state that the newcomer has merged
	pushed   atomic.Int64 // number of calls of LocalState at the newcomer
}

func (s *catchUpScene) memberState(join bool) []byte {
	s.asked.Add(1)
	if !join {
		s.pulled.Add(1)
	}
	state := RandomBytes(int(s.size.Load()))
	time.Sleep(time.Duration(s.encoding.Load()))
	return state
}

func (s *catchUpScene) create(t *testing.T, name string, app *App, interval time.Duration) *Memberlist {
	conf := DefaultLANConfig()
	conf.Name, conf.Transport, conf.Delegate = name, s.Transport(name), app
	conf.PushPullInterval, conf.EnableCompression = interval, false
	conf.LogOutput = io.Discard
	conf.ProbeInterval = 0 // the ping of an unknown member causes a push/pull, too
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Shutdown() })
	return m
}

// join makes a node join others, and writes just after their snapshots.
func (s *catchUpScene) join(t *testing.T, m *Memberlist, seeds ...string) {
	t.Helper()
	var addrs []string
	for _, name := range seeds {
		addrs = append(addrs, s.Addr(name))
	}
	if s.size.Load() > 0 {
		time.AfterFunc(10*time.Millisecond, func() { s.size.Add(1) })
	}
	if _, err := m.Join(addrs); err != nil {
		t.Error(err)
	}
}

// want checks, three seconds later, whether the newcomer has the write, and how
// often the members were asked for their state.
func (s *catchUpScene) want(t *testing.T, hasWrite bool, asked int) {
	t.Helper()
	time.Sleep(3 * time.Second)
	if got := s.received.Load(); (got == s.size.Load()) != hasWrite {
		t.Errorf("the newcomer has %d of %d bytes, want all: %v", got, s.size.Load(), hasWrite)
	}
	time.Sleep(time.Minute)
	if got := s.asked.Load(); got != int64(asked) {
		t.Errorf("%d calls of the members' LocalState, want %d", got, asked)
	}
}

// withCatchUpScene runs f. interval is the newcomer's PushPullInterval.
func withCatchUpScene(t *testing.T, name string, interval time.Duration, f func(*testing.T, *catchUpScene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &catchUpScene{Network: testbed.Network(t)}
			for i := range 3 {
				s.members = append(s.members, s.create(t, fmt.Sprint("m", i), &App{State: s.memberState}, 0))
				s.join(t, s.members[i], "m0")
			}
			s.newcomer = s.create(t, "new", &App{
				State:      func(bool) []byte { s.pushed.Add(1); return []byte("[]") },
				MergeState: func(state []byte, _ bool) { s.received.Store(int64(len(state))) },
			}, interval)
			time.Sleep(5 * time.Second)
			s.size.Store(100)
			s.encoding.Store(int64(300 * time.Millisecond))
			s.asked.Store(0)
			f(t, s)
		})
	})
}

// rarely is a PushPullInterval that does not pass in a test.
const rarely = 10_000 * time.Hour

func TestNewcomerGetsWritesMadeDuringJoin(t *testing.T) {
	for _, seeds := range [][]string{{"m0"}, {"m0", "m1", "m2"}} {
		withCatchUpScene(t, fmt.Sprint(len(seeds), " seeds"), rarely, func(t *testing.T, s *catchUpScene) {
			s.join(t, s.newcomer, seeds...)
			s.want(t, true, len(seeds)+1)
			if pushed := s.pushed.Load(); pushed != int64(len(seeds)) {
				t.Errorf("the newcomer has sent its state %d times, want once for each seed", pushed)
			}
		})
	}
	withCatchUpScene(t, "a member joins the newcomer", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.members[0], "new")
		s.want(t, true, 2)
	})
	withCatchUpScene(t, "the seed crashes", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		time.Sleep(499 * time.Millisecond)
		s.members[0].Shutdown()
		s.want(t, true, 2)
	})
	withCatchUpScene(t, "another seed hangs", rarely, func(t *testing.T, s *catchUpScene) {
		s.Transport("silent")
		s.Partition([]string{"silent"})
		go s.join(t, s.newcomer, "m0", "silent")
		time.Sleep(300 * time.Millisecond)
		s.want(t, true, 2)
	})
	withCatchUpScene(t, "the quickest seed is new, too", rarely, func(t *testing.T, s *catchUpScene) {
		s.create(t, "empty", &App{State: func(bool) []byte { return []byte("[]") }}, 0)
		s.encoding.Store(int64(900 * time.Millisecond))
		s.join(t, s.newcomer, "empty", "m0")
		s.want(t, true, 2)
	})
	for _, state := range []string{"", "[]"} {
		withCatchUpScene(t, fmt.Sprintf("the first of two calls joins a new seed with %q", state), rarely, func(t *testing.T, s *catchUpScene) {
			s.create(t, "empty", &App{State: func(bool) []byte { return []byte(state) }}, 0)
			s.join(t, s.newcomer, "empty")
			time.Sleep(100 * time.Millisecond)
			s.join(t, s.newcomer, "m0")
			s.want(t, true, 2)
		})
	}
	withCatchUpScene(t, "the second seed has a slow link", rarely, func(t *testing.T, s *catchUpScene) {
		s.size.Store(4 << 20)
		s.SetLine("m1", memberlisttest.Line{Up: 10 * memberlisttest.Mbit})
		s.join(t, s.newcomer, "m0")
		s.join(t, s.newcomer, "m1")
		s.want(t, true, 3)
	})
	withCatchUpScene(t, "another newcomer joins it", rarely, func(t *testing.T, s *catchUpScene) {
		var asked atomic.Int64
		other := s.create(t, "other", &App{State: func(bool) []byte { asked.Add(1); return make([]byte, 101) }}, 0)
		s.join(t, other, "m0")
		s.size.Store(50)
		s.join(t, s.newcomer, "m0")
		s.join(t, other, "new")
		if s.want(t, true, 3); asked.Load() != 2 {
			t.Errorf("the other newcomer was asked %d times, want only for its joins", asked.Load())
		}
	})
	withCatchUpScene(t, "it returns after Leave", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.want(t, true, 2)
		s.newcomer.Leave(0)
		s.join(t, s.newcomer, "m0")
		s.want(t, true, 4)
	})
	withCatchUpScene(t, "it returns after a slow join as a member", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.want(t, true, 2)
		s.size.Store(1000)
		quick := s.encoding.Swap(int64(3 * time.Second))
		s.join(t, s.newcomer, "m1")
		s.newcomer.Leave(0)
		s.size.Store(100)
		s.encoding.Store(quick)
		s.join(t, s.newcomer, "m0")
		s.want(t, true, 5)
	})
}

func TestJoinWithoutSecondPull(t *testing.T) {
	withCatchUpScene(t, "no state", rarely, func(t *testing.T, s *catchUpScene) {
		s.size.Store(0)
		s.join(t, s.newcomer, "m0")
		s.want(t, true, 1)
	})
	withCatchUpScene(t, "push/pulls are disabled", 0, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.want(t, false, 1)
	})
	withCatchUpScene(t, "slow link", rarely, func(t *testing.T, s *catchUpScene) {
		s.size.Store(4 << 20)
		s.SetLine("new", memberlisttest.Line{Down: 10 * memberlisttest.Mbit})
		s.join(t, s.newcomer, "m0")
		s.want(t, false, 1)
	})
	withCatchUpScene(t, "slow link, and a seed that is new, too", rarely, func(t *testing.T, s *catchUpScene) {
		var asked atomic.Int64
		s.create(t, "empty", &App{State: func(bool) []byte { asked.Add(1); return []byte("[]") }}, 0)
		s.size.Store(4 << 20)
		s.SetLine("new", memberlisttest.Line{Down: 10 * memberlisttest.Mbit})
		s.join(t, s.newcomer, "empty", "m0")
		if s.want(t, false, 1); asked.Load() != 1 {
			t.Errorf("the new seed was asked %d times", asked.Load())
		}
	})
	withCatchUpScene(t, "a member joins again", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.want(t, true, 2)
		s.join(t, s.newcomer, "m1")
		s.want(t, false, 3)
	})
	withCatchUpScene(t, "it leaves at once", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.newcomer.Leave(0)
		s.want(t, false, 1)
	})
}

// A seed that restarts just before the pull must go on waiting for a state.
func TestPullLeavesRestartedSeedAlone(t *testing.T) {
	withCatchUpScene(t, "restart", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		time.Sleep(499 * time.Millisecond)
		s.members[0].Shutdown()
		var asked atomic.Int64
		seed := s.create(t, "m0", &App{State: func(bool) []byte { asked.Add(1); return []byte("[]") }}, 0)
		time.Sleep(2 * time.Millisecond)
		if asked.Load() != 1 {
			t.Fatalf("the seed has answered %d pulls, want 1", asked.Load())
		}
		if seed.CheckReady() == nil {
			t.Error("the seed is ready without a state")
		}
		if time.Sleep(3 * time.Second); s.received.Load() != s.size.Load() {
			t.Error("the newcomer has not got the write from another member")
		}
		if time.Sleep(time.Minute); s.pulled.Load() != 1 { // if a member finds the seed, that loads the state by a join
			t.Errorf("the members have answered %d pulls, want 1", s.pulled.Load())
		}
	})
}

// The joins alone keep the seed's LocalState busy for 83 % of the time.
func TestPullsDoNotDelayManyJoins(t *testing.T) {
	const joins, encoding, gap = 60, 100 * time.Millisecond, 120 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		s := &catchUpScene{Network: testbed.Network(t)}
		lock := make(chan struct{}, 1)
		s.create(t, "seed", &App{State: func(bool) []byte {
			lock <- struct{}{}
			defer func() { <-lock }()
			defer time.Sleep(encoding)
			return make([]byte, s.size.Load())
		}}, 0)
		s.size.Store(1)
		var all sync.WaitGroup
		for i := range joins {
			var received atomic.Int64
			merge := func(state []byte, _ bool) { received.Store(int64(len(state))) }
			m := s.create(t, fmt.Sprint("m", i), &App{MergeState: merge}, rarely)
			all.Go(func() {
				begun := time.Now()
				if _, err := m.Join([]string{s.Addr("seed")}); err != nil || time.Since(begun) > 3*encoding {
					t.Errorf("join %d has taken %v: %v", i, time.Since(begun), err)
				}
				written := s.size.Add(1)
				if time.Sleep(3 * time.Second); received.Load() < written {
					t.Errorf("member %d has %d of %d writes", i, received.Load(), written)
				}
			})
			time.Sleep(gap)
		}
		all.Wait()
	})
}

func TestPullIgnoresAnotherCluster(t *testing.T) {
	withCatchUpScene(t, "at the seed's address", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		time.Sleep(490 * time.Millisecond)
		s.members[0].Shutdown()
		conf := DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = "stranger", s.Transport("m0"), io.Discard
		conf.Delegate = &App{State: func(bool) []byte { return []byte("foreign") }}
		stranger, err := Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Shutdown()
		if _, err := s.create(t, "other", &App{}, 0).Join([]string{s.Addr("m0")}); err != nil {
			t.Fatal(err)
		}
		s.want(t, true, 2) // from another member
	})
}
