package apitest

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// problemCourse returns +code for each problem that has begun in a log, followed
// by -code for each that has ended.
func problemCourse(log *LogRecorder) string {
	var changes []string
	for _, r := range log.Matching("problem") {
		changes = append(changes, "+"+Attr(r, "code"))
	}
	for _, r := range log.Matching("problem ended") {
		changes = append(changes, "-"+Attr(r, "code"))
	}
	return strings.Join(changes, " ")
}

// pair is a writer and a reader with a common log. Gossip carries about three writes
// of pairSize bytes per second.
type pair struct {
	*testing.T
	writer, reader *gossiper
	log            *LogRecorder
}

const pairSize = 500

// inPair runs f with a pair whose NotifyMsg takes the given time.
func inPair(t *testing.T, handling time.Duration, f func(pair)) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		log := &LogRecorder{Level: slog.LevelInfo}
		all := startGossipers(env, 2, func(_ int, g *gossiper, c *Config) {
			g.forwards, g.handling, c.BroadcastRate = false, handling, 5*c.RetransmitMult*pairSize
			log.Install(c)
		})
		f(pair{t, all[0], all[1], log})
	})
}

func (p pair) write(count int, pause time.Duration) {
	for i := range count {
		p.writer.write(i, pairSize)
		time.Sleep(pause)
	}
}

func (p pair) wantAfter(d time.Duration, course string) {
	p.Helper()
	if time.Sleep(d); problemCourse(p.log) != course {
		p.Errorf("the problems have taken the course %q, want %q", problemCourse(p.log), course)
	}
}

func TestSendBacklogIsAProblem(t *testing.T) {
	for name, end := range map[string]func(pair){
		"it drains":         func(pair) { time.Sleep(5 * time.Minute) },
		"it is reset":       func(p pair) { p.writer.queue.Reset() },
		"the node is alone": func(p pair) { _ = p.reader.node.Leave(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, 0, func(p pair) {
				p.write(1000, time.Second/10)
				if n := p.writer.node.Stats().Queued["user_broadcasts"]; n < 500 || n > 1000 {
					p.Errorf("Stats shows %d of %d broadcasts", n, p.writer.queue.NumQueued())
				}
				p.wantAfter(0, "+send_backlog")
				end(p)
				p.wantAfter(20*time.Second, "+send_backlog -send_backlog")
			})
		})
	}
}

func TestReceiveBacklogIsAProblem(t *testing.T) {
	inPair(t, time.Second/2, func(p pair) {
		p.write(100, time.Second) // each arrives four times
		if n := p.reader.node.Stats().Queued["messages"]; n < 190 || n > 210 {
			p.Errorf("Stats shows %d messages, want about 200", n)
		}
		p.wantAfter(time.Minute, "+receive_backlog")
		p.wantAfter(time.Minute, "+receive_backlog -receive_backlog")
	})
}

func TestHarmlessQueuesAreNoProblem(t *testing.T) {
	for name, tc := range map[string]struct {
		handling time.Duration
		load     func(pair)
	}{
		"steady load":             {100 * time.Millisecond, func(p pair) { p.write(300, time.Second/2) }},
		"burst of five minutes":   {0, func(p pair) { p.write(900, 0) }},
		"burst for a slow reader": {time.Second / 2, func(p pair) { p.write(90, 0) }},
		"lone node that is joined later": {0, func(p pair) {
			_ = p.reader.node.Leave(time.Second)
			p.write(900, time.Second/5)
			if n := p.writer.node.Stats().Queued["user_broadcasts"]; n < 800 {
				p.Errorf("Stats shows %d of %d broadcasts", n, p.writer.queue.NumQueued())
			}
			_, _ = p.reader.node.Join([]string{p.writer.node.LocalNode().Address()})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, tc.handling, func(p pair) {
				tc.load(p)
				p.wantAfter(6*time.Minute, "")
				if n := p.writer.queue.NumQueued(); n > 0 {
					p.Errorf("%d broadcasts are still queued", n)
				}
			})
		})
	}
}

// Oversized broadcasts pile up, but the problem is their size.
func TestOversizedBroadcastIsAProblem(t *testing.T) {
	inPair(t, 0, func(p pair) {
		const longest = 1394
		p.writer.write(0, longest)
		p.wantAfter(time.Minute, "")
		for i := range 200 {
			p.writer.write(i, longest+1)
		}
		p.write(120, time.Second)
		if all := p.writer.node.Problems(); len(all) != 1 || all[0].Code != CodeBroadcastTooLarge {
			p.Errorf("the problems are %v", all)
		}
		p.writer.queue.Reset()
		p.wantAfter(20*time.Second, "-broadcast_too_large")
	})
}

func TestOversizedBroadcastHidesNoBacklog(t *testing.T) {
	inPair(t, 0, func(p pair) {
		p.write(1000, time.Second/10)
		p.writer.write(0, 2000)
		p.write(300, time.Second/10)
		p.wantAfter(0, "+send_backlog")
		p.wantAfter(10*time.Minute, "+send_backlog -send_backlog")
	})
}

// GetBroadcasts also queues a status in each call, so it never runs dry.
func TestReplacedQueueIsForgotten(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var queue atomic.Pointer[TransmitLimitedQueue]
		queue.Store(new(TransmitLimitedQueue))
		queue.Load().QueueBroadcast(make(numbered, 2000))
		log := &LogRecorder{Level: slog.LevelInfo}
		env.Join(env.Create("b", new(App).Install), env.Create("a", log.Install, (&App{Broadcasts: func(overhead, limit int) [][]byte {
			queue.Load().QueueBroadcast(numbered("status"))
			return queue.Load().GetBroadcasts(overhead, limit)
		}}).Install))
		time.Sleep(20 * time.Second)
		queue.Store(new(TransmitLimitedQueue))
		if time.Sleep(2 * time.Minute); problemCourse(log) != "-broadcast_too_large" {
			t.Errorf("the problems have taken the course %q", problemCourse(log))
		}
	})
}

// The program uses its queue only under a lock of its own, so it may overwrite it.
// The race detector reports a node that reads the queue outside GetBroadcasts.
func TestQueueMayBeOverwritten(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var mu sync.Mutex
		var queue TransmitLimitedQueue
		a := env.Create("a", (&App{Broadcasts: func(overhead, limit int) [][]byte {
			mu.Lock()
			defer mu.Unlock()
			return queue.GetBroadcasts(overhead, limit)
		}}).Install)
		env.Join(env.Create("b", new(App).Install), a)
		for range 5 {
			go a.Stats()
			mu.Lock()
			queue = TransmitLimitedQueue{}
			queue.QueueBroadcast(make(numbered, 2000)) // stays queued
			mu.Unlock()
			time.Sleep(2 * time.Minute)
			if n := a.Stats().Queued["user_broadcasts"]; n != 1 {
				t.Errorf("Stats shows %d broadcasts, want 1", n)
			}
		}
	})
}

// Messages pile up behind the call, but the problem is the call.
func TestBlockedDelegateIsOneProblem(t *testing.T) {
	for _, method := range []string{"NotifyMsg", "NotifyJoin", "GetBroadcasts", "MergeRemoteState"} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			var armed atomic.Bool
			log := &LogRecorder{Level: slog.LevelInfo}
			m := env.Create("m", log.Install, (&App{Entered: func(name string) {
				if name == method && armed.CompareAndSwap(true, false) {
					time.Sleep(150 * time.Second)
				}
			}}).Install)
			z := env.Create("z", (&App{State: func(bool) []byte { return []byte("state") }}).Install)
			time.Sleep(time.Minute)
			armed.Store(true)
			env.Join(z, m)
			for second := range 180 {
				_ = z.SendBestEffort(m.LocalNode(), []byte("work"))
				text := warningOf(m, CodeDelegateBlocked)
				if second == 59 && text != "" || second == 75 && !strings.Contains(text, method) {
					t.Errorf("%s: after %d s, the problem is %q", method, second, text)
				}
				time.Sleep(time.Second)
			}
			if got := problemCourse(log); got != "+delegate_blocked -delegate_blocked" {
				t.Errorf("%s: the problems have taken the course %q", method, got)
			}
		})
	}
}

func TestPausedProcessBlocksNoDelegate(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		m := b.create("a", &App{Msg: func([]byte) { pauseInTest(b.t, time.Hour) }})
		_ = m.SendBestEffort(m.LocalNode(), []byte("work"))
		time.Sleep(15 * time.Second)
		b.Pause("a")
		time.Sleep(10 * time.Minute)
		b.Resume("a")
		if time.Sleep(15 * time.Second); warningOf(m, CodeDelegateBlocked) != "" {
			t.Error("the pause counts as time in the delegate")
		}
		if time.Sleep(time.Minute); warningOf(m, CodeDelegateBlocked) == "" {
			t.Error("the time after the pause does not count")
		}
	})
}
