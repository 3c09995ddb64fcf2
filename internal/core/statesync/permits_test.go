package statesync_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

const megabytes = 2_000_000 // a state that needs a permit

// merger is a store whose merges take some time, and are recorded.
type merger struct {
	*store
	mergeTime time.Duration

	mu               sync.Mutex
	running, maxJoin int   // merges of joins in progress, and their maximum
	joins, others    []int // the sizes of the states that have been merged
}

func (m *merger) MergeRemoteState(state []byte, join bool) {
	m.mu.Lock()
	if join {
		m.running++
		m.joins, m.maxJoin = append(m.joins, len(state)), max(m.maxJoin, m.running)
	} else {
		m.others = append(m.others, len(state))
	}
	m.mu.Unlock()
	time.Sleep(m.mergeTime)
	m.store.MergeRemoteState(state, join)
	m.mu.Lock()
	defer m.mu.Unlock()
	if join {
		m.running--
	}
}

func (m *merger) merged() (joins, others []int, atOnce int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.joins, m.others, m.maxJoin
}

// mergeScene is a joinScene on a fast line, in which all merges take mergeTime.
type mergeScene struct {
	*joinScene
	mergers map[string]*merger // by the node's name
}

func playMerges(t *testing.T, seeds, size int, mergeTime time.Duration, tweak func(*Config), play func(mergeScene)) {
	mergers := make(map[string]*merger)
	playJoin(t, seeds, size, func(c *Config) {
		mergers[c.Name] = &merger{store: c.Delegate.(*store), mergeTime: mergeTime}
		c.Delegate = mergers[c.Name]
		if tweak != nil {
			tweak(c)
		}
	}, func(s *joinScene) {
		s.network.SetLine("new", memberlisttest.Line{})
		play(mergeScene{s, mergers})
		time.Sleep(time.Minute) // for the merges that are still in progress
	})
}

func (s mergeScene) wantMergesAtOnce(want int) {
	s.t.Helper()
	if _, _, got := s.mergers["new"].merged(); got != want {
		s.t.Errorf("the new node has merged %d states at once, want %d", got, want)
	}
}

func (s mergeScene) wantQuietSeeds() {
	s.t.Helper()
	for i, seed := range s.seeds {
		if problems := seed.Problems(); len(problems) > 0 {
			s.t.Errorf("s%d reports %v", i, problems)
		}
	}
}

// answerLast delays the responses of all seeds but the first ones.
func (s mergeScene) answerLast(first int, delay time.Duration) {
	for _, store := range s.stores[first:] {
		store.delay = delay
	}
}

func TestLargeStatesAreMergedTwoAtATime(t *testing.T) {
	for name, tweak := range map[string]func(*Config){
		"plain":      nil,
		"encrypted":  func(c *Config) { c.SecretKey = make([]byte, 16) },
		"compressed": func(c *Config) { c.EnableCompression = true },
	} {
		t.Run(name, func(t *testing.T) {
			playMerges(t, 12, megabytes, 300*time.Millisecond, tweak, func(s mergeScene) {
				s.wantJoin(12, 2*time.Second)
				s.wantMergesAtOnce(2)
				s.wantQuietSeeds()
			})
		})
	}
	t.Run("slow merges", func(t *testing.T) {
		playMerges(t, 6, megabytes, 2*time.Second, nil, func(s mergeScene) {
			s.wantJoin(6, 7*time.Second)
			s.wantMergesAtOnce(2)
		})
	})
	t.Run("discover.Run", func(t *testing.T) {
		playMerges(t, 12, megabytes, 300*time.Millisecond, nil, func(s mergeScene) {
			s.answerLast(0, time.Second) // so Run tries all seeds
			go discover.Run(s.t.Context(), s.node, discover.Static(s.addrs...))
			if err := s.node.WaitReady(s.t.Context()); err != nil {
				s.t.Error(err)
			}
			s.wantMergesAtOnce(2)
			s.wantQuietSeeds()
		})
	})
}

func TestSmallStatesAreMergedAtOnce(t *testing.T) {
	playMerges(t, 6, 256<<10, time.Second, func(c *Config) { c.EnableCompression = true }, func(s mergeScene) {
		s.wantJoin(6, 1100*time.Millisecond)
		s.wantMergesAtOnce(6)
	})
}

func TestCompressedStatesWaitInTheirSockets(t *testing.T) {
	playMerges(t, 10, 0, time.Second, func(c *Config) { c.EnableCompression = true }, func(s mergeScene) {
		const compressed = megabytes / 4
		state := append(RandomBytes(compressed), make([]byte, megabytes-compressed)...)
		for _, store := range s.stores {
			store.state.Store(&state)
		}
		s.answerLast(1, 100*time.Millisecond)
		go s.node.Join(s.addrs)
		time.Sleep(500 * time.Millisecond)
		if copies := s.node.Stats().Streams.InBytes / compressed; copies != 2 {
			s.t.Errorf("the new node has read %d compressed states, want 2", copies)
		}
	})
}

func TestWaitLeavesHalfOfTheTime(t *testing.T) {
	playMerges(t, 6, megabytes, 20*time.Second, nil, func(s mergeScene) {
		s.wantJoin(6, 26*time.Second)
		s.wantQuietSeeds()
	})
}

func (s mergeScene) joinWithin(timeout time.Duration) (int, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	return s.node.JoinContext(ctx, s.addrs)
}

func TestOnlyJoinsWithTimeToSpareWait(t *testing.T) {
	for timeout, atOnce := range map[time.Duration]int{time.Second: 10, 20 * time.Second: 10, 21 * time.Second: 2} {
		t.Run(timeout.String(), func(t *testing.T) {
			playMerges(t, 10, megabytes, 400*time.Millisecond, nil, func(s mergeScene) {
				if n, err := s.joinWithin(timeout); n != 10 {
					s.t.Errorf("JoinContext = %d, %v, want 10", n, err)
				}
				s.wantMergesAtOnce(atOnce)
			})
		})
	}
}

// The line needs about 11 s for all states, so only joins that take turns succeed.
func TestJoinWithDeadlineSucceedsOnSlowLine(t *testing.T) {
	playMerges(t, 7, 1<<20, 1500*time.Millisecond, nil, func(s mergeScene) {
		s.network.SetLine("new", memberlisttest.Line{Down: 55 * slowLine / 10})
		if n, err := s.joinWithin(9 * time.Second); n == 0 {
			s.t.Error(err)
		}
	})
}

func TestSeedThatStallsAfterWaitIsNotRetried(t *testing.T) {
	playMerges(t, 2, megabytes, time.Second, nil, func(s mergeScene) {
		s.addrs = append(s.addrs, s.hangingSeed("bad", megabytes/2))
		s.network.Link("bad", "new").Set(memberlisttest.Conditions{Latency: time.Millisecond}) // it answers last
		s.wantJoin(2, 12*time.Second)
	})
}

func TestStalledSeedsDelayOthersByASecond(t *testing.T) {
	playMerges(t, 1, megabytes, 0, nil, func(s mergeScene) {
		s.network.Link("s0", "new").Set(memberlisttest.Conditions{Latency: time.Millisecond}) // it answers last
		s.addrs = append(s.addrs, s.hangingSeed("a", megabytes/2), s.hangingSeed("b", megabytes/2))
		s.wantJoin(1, 11*time.Second)
		s.wantState(1100 * time.Millisecond)
	})
}

// The third seed needs 8 s, and the node has the state before that ends.
func TestWaitExtendsDeadline(t *testing.T) {
	playMerges(t, 3, megabytes, 4*time.Second, nil, func(s mergeScene) {
		s.network.SetLine("s2", memberlisttest.Line{Up: 2 * slowLine})
		s.wantJoin(3, 16*time.Second)
		s.wantQuietSeeds()
	})
}

func impatientSeeds(c *Config) {
	if c.Name != "new" {
		c.TCPTimeout = time.Second
	}
}

// The node has a state, so the seeds give its join no extra time.
func TestJoinIsRetriedIfSeedGivesUpDuringWait(t *testing.T) {
	playMerges(t, 4, megabytes, 2*time.Second, impatientSeeds, func(s mergeScene) {
		s.node.Join(s.addrs[:1])
		time.Sleep(time.Minute)
		s.begun = time.Now()
		s.wantJoin(4, 5*time.Second)
	})
}

func TestRetryDoesNotUndoLeave(t *testing.T) {
	playMerges(t, 4, megabytes, 2*time.Second, impatientSeeds, func(s mergeScene) {
		s.node.Join(s.addrs[:1])
		time.Sleep(time.Minute)
		time.AfterFunc(500*time.Millisecond, func() { s.node.Leave(time.Second) })
		s.node.Join(s.addrs)
		time.Sleep(10 * time.Second)
		if n := s.seeds[0].NumMembers(); n != 4 {
			s.t.Errorf("a seed lists %d members after Leave, want 4", n)
		}
	})
}

// The third join gets its permit just before the end of a sample: see turn.watch.
func TestResumedJoinDoesNotYield(t *testing.T) {
	for _, mergeTime := range []time.Duration{1290, 1300, 1310} {
		mergeTime *= time.Millisecond
		t.Run(mergeTime.String(), func(t *testing.T) {
			playMerges(t, 4, 4*megabytes, mergeTime, nil, func(s mergeScene) {
				s.network.SetLine("new", memberlisttest.Line{Down: 200 * slowLine})
				s.wantJoin(4, 5*time.Second)
				s.wantQuietSeeds()
			})
		})
	}
}

// joinWhileHolderStops joins s0, which has the cluster's state, and two new nodes
// that have loaded old states from their disks. Those answer first, over lines of
// the given rate. s0 stops after 200 ms.
func (s mergeScene) joinWhileHolderStops(rate int64) {
	s.addrs = s.addrs[:1]
	s.answerLast(0, 100*time.Millisecond)
	outdated := RandomBytes(megabytes - 1)
	for _, name := range []string{"a", "b"} {
		other, store := s.create(name, nil)
		store.state.Store(&outdated)
		s.network.SetLine(name, memberlisttest.Line{Up: rate})
		s.addrs = append(s.addrs, other.LocalNode().Address())
	}
	time.AfterFunc(200*time.Millisecond, func() { s.seeds[0].Shutdown() })
	s.node.Join(s.addrs)
}

func TestMergesOfOutdatedStatesDoNotDelayHolder(t *testing.T) {
	playMerges(t, 2, megabytes, time.Second, nil, func(s mergeScene) {
		s.joinWhileHolderStops(1000 * slowLine)
		if sizes, _, _ := s.mergers["new"].merged(); !slices.Contains(sizes, megabytes) {
			s.t.Errorf("the new node has merged states of %d bytes, but not the cluster's", sizes)
		}
	})
}

func TestNodeExpectsStateOfHolderThatStopsDuringWait(t *testing.T) {
	playMerges(t, 2, megabytes, 0, nil, func(s mergeScene) {
		s.joinWhileHolderStops(20 * slowLine)
		time.Sleep(5 * time.Second)
		if s.node.CheckReady() == nil {
			s.t.Error("the new node is ready without the state, although it has seen a holder")
		}
	})
}

// Two seeds are slow. The third one needs 1.6 s, and waits a second for them.
func TestWaitDoesNotPreventCatchUp(t *testing.T) {
	periodic := func(c *Config) { c.PushPullInterval = time.Hour } // 0 also disables the catch-up
	playMerges(t, 3, megabytes, 0, periodic, func(s mergeScene) {
		for i := range 2 {
			s.network.SetLine(fmt.Sprint("s", i), memberlisttest.Line{Up: 4 * slowLine})
		}
		s.answerLast(2, 1600*time.Millisecond)
		s.wantJoin(3, 5*time.Second)
		time.Sleep(10 * time.Second)
		if _, pulled, _ := s.mergers["new"].merged(); len(pulled) == 0 {
			s.t.Error("the new node has not fetched the writes that were made during its join")
		}
	})
}
