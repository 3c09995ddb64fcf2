package statesync_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// word is a UniqueBroadcast.
type word []byte

func (w word) Message() []byte            { return w }
func (w word) Invalidates(Broadcast) bool { return false }
func (w word) Finished()                  {}
func (w word) UniqueBroadcast()           {}

// writer is a member whose state is the longest one that it has seen.
type writer struct {
	*Memberlist
	app   *App
	queue TransmitLimitedQueue
	asked atomic.Int64 // number of calls of LocalState

	mu    sync.Mutex
	state []byte
	log   bytes.Buffer
}

func (w *writer) Write(record []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(record)
}

func (w *writer) merge(state []byte, _ bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(state) > len(w.state) {
		w.state = state
	}
}

func (w *writer) localState() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// burst writes a state, and queues more broadcasts than Leave can send.
func (w *writer) burst() {
	w.merge(RandomBytes(100_000), false)
	for range 3000 {
		w.queue.QueueBroadcast(make(word, 1000))
	}
}

// dropState makes w a member that only passes broadcasts on.
func (w *writer) dropState() { w.app.Set(func() { w.app.MergeState = nil }) }

// leave checks the time that Leave takes, and whether it warns of lost writes.
func (w *writer) leave(t *testing.T, timeout, within time.Duration, warns bool) {
	t.Helper()
	begun := time.Now()
	if err := w.Leave(timeout); err != nil || time.Since(begun) > within {
		t.Errorf("Leave returns %v after %v, want nil within %v", err, time.Since(begun), within)
	}
	w.Shutdown()
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Contains(w.log.String(), "may be lost") != warns {
		t.Errorf("want a warning: %v, but the log is:\n%s", warns, &w.log)
	}
}

// withWriters runs f with a cluster of the members w0, w1 and so on.
func withWriters(t *testing.T, n int, tweak func(*Config), f func(*testing.T, *memberlisttest.Network, []*writer)) {
	synctest.Test(t, func(t *testing.T) {
		network, all := testbed.Network(t), make([]*writer, n)
		for i := range all {
			w, conf := new(writer), DefaultLANConfig()
			w.queue.RetransmitMult, w.queue.NumNodes = 4, func() int { return n }
			w.app = &App{Broadcasts: w.queue.GetBroadcasts, MergeState: w.merge}
			w.app.State = func(bool) []byte { w.asked.Add(1); return w.localState() }
			conf.Name, conf.LogOutput, conf.Delegate = fmt.Sprint("w", i), w, w.app
			conf.Transport, conf.EnableCompression = network.Transport(conf.Name), false
			if tweak != nil {
				tweak(conf)
			}
			var err error
			w.Memberlist, err = Create(conf)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = w.Shutdown() })
			all[i] = w
			w.Join([]string{network.Addr("w0")})
		}
		time.Sleep(20 * time.Second)
		f(t, network, all)
	})
}

func wantHeir(t *testing.T, stayers ...*writer) {
	t.Helper()
	for _, w := range stayers {
		if len(w.localState()) > 0 {
			return
		}
	}
	t.Error("no member that stays has the state")
}

func noPushPulls(c *Config) { c.PushPullInterval = 0 }

// Leave saves a queue's last writes, or warns. TestLeaveAfterOutage,
// TestLeaveWarnsOfLostWrites and broadcast.TestWhatRemainsAfterTheLastSends check
// the other parts of that guarantee.
func TestLeaveHandsStateOver(t *testing.T) {
	// w0 leaves, w1 and w2 are nearer than w3, and only w3 can take the state.
	for name, spoil := range map[string]func(*testing.T, *memberlisttest.Network, *writer){
		"has crashed": func(_ *testing.T, _ *memberlisttest.Network, w *writer) { w.Shutdown() },
		"is paused":   func(_ *testing.T, n *memberlisttest.Network, w *writer) { n.Pause(w.LocalNode().Name) },
		"blocks in MergeRemoteState": func(t *testing.T, _ *memberlisttest.Network, w *writer) {
			w.app.Set(func() { w.app.MergeState = func([]byte, bool) { <-t.Context().Done() } })
		},
		"keeps no state": func(_ *testing.T, _ *memberlisttest.Network, w *writer) { w.dropState() },
		"has left": func(_ *testing.T, n *memberlisttest.Network, w *writer) {
			n.Link(w.LocalNode().Name, "w0").Set(memberlisttest.Conditions{NoUDP: true})
			n.Link("w3", "w0").Set(memberlisttest.Conditions{NoUDP: true}) // so w0 does not learn of it
			w.Leave(0)
		},
		"begins to leave during MergeRemoteState": func(_ *testing.T, _ *memberlisttest.Network, w *writer) {
			w.app.Set(func() {
				w.app.MergeState = func(state []byte, _ bool) { w.merge(state, false); Syncer(w.Memberlist).BeginLeave() }
			})
		},
		"has left when MergeRemoteState returns": func(_ *testing.T, _ *memberlisttest.Network, w *writer) {
			w.app.Set(func() { w.app.MergeState = func(state []byte, _ bool) { w.merge(state, false); w.Leave(time.Second) } })
		},
		"is leaving": func(t *testing.T, _ *memberlisttest.Network, w *writer) {
			w.app.Set(func() { w.app.State = func(bool) []byte { <-t.Context().Done(); return nil } })
			w.queue.QueueBroadcast(make(word, 2000))
			go w.Leave(0)
		},
	} {
		t.Run("a nearer member "+name, func(t *testing.T) {
			withWriters(t, 4, noPushPulls, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
				network.Link("w0", "w3").Set(memberlisttest.Conditions{Latency: 10 * time.Millisecond})
				spoil(t, network, all[1])
				spoil(t, network, all[2])
				all[0].burst()
				all[0].leave(t, 5*time.Second, 5*time.Second, false)
				wantHeir(t, all[3])
			})
		})
	}
	for name, c := range map[string]struct {
		tweak           func(*Config)
		size, count     int
		timeout, within time.Duration
	}{
		"no timeout":          {noPushPulls, 1000, 3000, 0, 1100 * time.Millisecond},
		"short timeout":       {noPushPulls, 1000, 3000, 100 * time.Millisecond, 60 * time.Millisecond},
		"too long to be sent": {noPushPulls, 2000, 1, 0, 100 * time.Millisecond},
		"no gossip":           {func(c *Config) { c.PushPullInterval, c.GossipInterval = 0, 0 }, 1000, 100, time.Minute, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withWriters(t, 3, c.tweak, func(t *testing.T, _ *memberlisttest.Network, all []*writer) {
				all[0].merge([]byte("state"), false)
				for range c.count {
					all[0].queue.QueueBroadcast(make(word, c.size))
				}
				all[0].leave(t, c.timeout, c.within, false)
				wantHeir(t, all[1:]...)
			})
		})
	}
}

func TestLeaveHandsOverIfLargeBroadcastsRemain(t *testing.T) {
	allowLarge := func(c *Config) { c.PushPullInterval, c.LargeBroadcastSize = 0, 1<<20 }
	withWriters(t, 3, allowLarge, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
		network.SetLine("w0", memberlisttest.Line{Up: 20 * memberlisttest.Mbit})
		all[0].merge([]byte("state"), false)
		for i := range 8 {
			all[0].queue.QueueBroadcast(word(RandomBytes(600_000 + i))) // more than a socket buffer holds
		}
		all[0].leave(t, 5*time.Second, 5*time.Second, false)
		wantHeir(t, all[1:]...)
	})
}

func TestMembersWithoutStateRefuseHandover(t *testing.T) {
	withWriters(t, 3, noPushPulls, func(t *testing.T, _ *memberlisttest.Network, all []*writer) {
		for _, w := range all[1:] {
			w.dropState()
			w.app.Reset()
		}
		all[0].burst()
		all[0].leave(t, 5*time.Second, 1100*time.Millisecond, true)
		for _, w := range all[1:] {
			if offers := strings.Count(w.app.RecordedCalls(), "MergeRemoteState"); offers != 1 {
				t.Errorf("a member was offered the state %d times", offers)
			}
		}
		all[1].leave(t, 5*time.Second, 400*time.Millisecond, false) // it has inherited nothing
	})
}

// A slow LocalState of the heir would delay each handover.
func TestHeirWithStateIsNotAskedAgain(t *testing.T) {
	withWriters(t, 2, noPushPulls, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
		all[1].merge([]byte("state"), false)
		all[1].Join([]string{network.Addr("w0")})
		asked := all[1].asked.Load()
		all[0].burst()
		all[0].leave(t, 5*time.Second, 1100*time.Millisecond, false)
		if all[1].asked.Load() != asked {
			t.Error("the heir has called LocalState")
		}
	})
}

// A member that does not know handovers merges the state even if it has left.
func TestHandoverToOlderMemberThatHasLeft(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{State: func(bool) []byte { return []byte("state") }}
		m, older := env.Create("m", NoTimers, app.Install, func(c *Config) { c.DisableTcpPingsForNode = func(string) bool { return true } }), env.FakeNode("older")
		older.Send(m, older.Alive(1))
		for state, isHeir := range map[swim.State]bool{swim.Alive: true, swim.Suspect: true, swim.Dead: false, swim.Left: false} {
			go func() {
				conn := <-older.StreamCh()
				defer conn.Close()
				row := older.Row(1)
				row.State = int(state)
				go io.Copy(io.Discard, conn)
				conn.Write(row.Append((&wire.PushPullHeader{Nodes: 1}).Append(nil)))
			}()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := Syncer(m).HandOver(ctx); (err == nil) != isHeir {
				t.Errorf("the member says that it is %v, and HandOver returns %v", state, err)
			}
			cancel()
		}
	})
}

// The only heir is slower than the pings, which have all ended by then.
func TestHandoverWaitsForLastOffer(t *testing.T) {
	withWriters(t, 2, noPushPulls, func(t *testing.T, _ *memberlisttest.Network, all []*writer) {
		heir := all[1]
		heir.app.Set(func() {
			heir.app.MergeState = func(state []byte, _ bool) { time.Sleep(time.Second); heir.merge(state, false) }
		})
		all[0].burst()
		all[0].leave(t, 5*time.Second, 2500*time.Millisecond, false)
		wantHeir(t, heir)
	})
}

// In a rolling restart, the member that has the state may be the next to leave.
func TestHeirHandsOverToo(t *testing.T) {
	withWriters(t, 4, noPushPulls, func(t *testing.T, _ *memberlisttest.Network, all []*writer) {
		all[0].burst()
		for _, w := range all[:3] {
			w.leave(t, 5*time.Second, 1100*time.Millisecond, false)
		}
		wantHeir(t, all[3])
	})
}

func TestLeaveWithoutHandover(t *testing.T) {
	t.Run("gossip has sent all", func(t *testing.T) {
		withWriters(t, 3, noPushPulls, func(t *testing.T, _ *memberlisttest.Network, all []*writer) {
			asked := all[0].asked.Load()
			all[0].queue.QueueBroadcast(word("last"))
			all[0].leave(t, 5*time.Second, 400*time.Millisecond, false)
			if all[0].asked.Load() != asked {
				t.Error("Leave has called LocalState")
			}
		})
	})
	t.Run("the heir has passed the state on", func(t *testing.T) {
		withWriters(t, 3, func(c *Config) { c.PushPullInterval = 30 * time.Second }, func(t *testing.T, _ *memberlisttest.Network, all []*writer) {
			all[0].burst()
			all[0].leave(t, 5*time.Second, 1100*time.Millisecond, false)
			time.Sleep(2 * time.Minute)
			for _, w := range all[1:] {
				isHeir, end := Syncer(w.Memberlist).BeginLeave()
				end()
				if isHeir {
					t.Error("after its push/pulls, a member would still hand the state over")
				}
			}
		})
	})
}

func TestLeaveOfALoneNode(t *testing.T) {
	t.Run("it is cut off", func(t *testing.T) {
		withWriters(t, 2, nil, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
			network.Partition([]string{"w0"}, []string{"w1"})
			time.Sleep(time.Minute)
			all[0].burst()
			all[0].leave(t, 5*time.Second, 0, true)
		})
	})
	t.Run("it is cut off, and has emptied its queue", func(t *testing.T) {
		for _, empty := range []func(*TransmitLimitedQueue){(*TransmitLimitedQueue).Reset, func(q *TransmitLimitedQueue) { q.Prune(0) }} {
			withWriters(t, 2, nil, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
				network.Partition([]string{"w0"}, []string{"w1"})
				time.Sleep(time.Minute)
				all[0].burst()
				empty(&all[0].queue)
				all[0].leave(t, 5*time.Second, 0, false)
			})
		}
	})
	t.Run("it has not noticed that yet", func(t *testing.T) {
		for _, writes := range []bool{true, false} {
			withWriters(t, 3, nil, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
				all[0].queue.QueueBroadcast(word("arrives"))
				time.Sleep(3 * time.Second)
				network.Partition([]string{"w0"}, []string{"w1", "w2"})
				if writes {
					all[0].queue.QueueBroadcast(word("last"))
				}
				all[0].leave(t, 5*time.Second, time.Second, writes)
			})
		}
	})
	t.Run("the others have left", func(t *testing.T) {
		withWriters(t, 2, nil, func(t *testing.T, _ *memberlisttest.Network, all []*writer) {
			all[1].leave(t, 5*time.Second, time.Second, false)
			all[0].burst()
			all[0].leave(t, 5*time.Second, 0, false)
		})
	})
}

func TestLeaveWarnsOfLostWrites(t *testing.T) {
	const half = 2500 * time.Millisecond
	blockState := func(t *testing.T, _ *memberlisttest.Network, w *writer) {
		w.app.Set(func() { w.app.State = func(bool) []byte { time.Sleep(20 * time.Second); return nil } })
	}
	for name, c := range map[string]struct {
		spoil           func(*testing.T, *memberlisttest.Network, *writer)
		timeout, within time.Duration
	}{
		"LocalState blocks":             {blockState, 2 * half, half},
		"LocalState blocks, no timeout": {blockState, 0, 11 * time.Second},
		"GetBroadcasts blocks": {func(t *testing.T, _ *memberlisttest.Network, w *writer) {
			w.app.Set(func() { w.app.Broadcasts = func(int, int) [][]byte { time.Sleep(3 * time.Second); return nil } })
		}, 0, time.Second},
		"no state": {func(_ *testing.T, _ *memberlisttest.Network, w *writer) {
			w.app.Set(func() { w.app.State = nil })
		}, 2 * half, 1100 * time.Millisecond},
		"the line is too slow": {func(_ *testing.T, n *memberlisttest.Network, w *writer) {
			w.merge(RandomBytes(8<<20), false)
			n.SetLine("w0", memberlisttest.Line{Up: 10 * memberlisttest.Mbit})
		}, 2 * half, 2 * half},
	} {
		t.Run(name, func(t *testing.T) {
			withWriters(t, 3, noPushPulls, func(t *testing.T, network *memberlisttest.Network, all []*writer) {
				c.spoil(t, network, all[0])
				all[0].burst()
				all[0].leave(t, c.timeout, c.within, true)
				time.Sleep(20 * time.Second) // the calls of the Delegate return
			})
		})
	}
}
