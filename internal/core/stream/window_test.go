package stream

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/task"
)

// A long message that waits holds up only those that must wait as well, and only
// until its caller gives up.
func TestWindowAdmitsWhatFits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ws, begun := newWindows(10, fifo, task.NewGroup()), time.Now()
		acquire := func(units int, patience time.Duration) (release func(), err error) {
			return ws.acquire(t.Context(), swim.Peer{}, units, begun.Add(patience))
		}
		release, err := acquire(5, 0)
		if err != nil {
			t.Fatal(err)
		}
		go acquire(10, time.Second)
		synctest.Wait()
		if _, err := acquire(5, 0); err != nil {
			t.Errorf("the third call fits, but returns %v", err)
		}
		time.AfterFunc(time.Millisecond, release)
		if _, err := acquire(5, time.Minute); err != nil || time.Since(begun) != time.Second {
			t.Errorf("the fourth call returns %v after %v, want nil when the second gives up", err, time.Since(begun))
		}
	})
}

// pastDeadline is a context in the moment between its deadline and its cancellation.
type pastDeadline struct{ context.Context }

func (pastDeadline) Deadline() (time.Time, bool) { return time.Now(), true }

// All calls fail. But a has not waited, so b is the first to waste its turn.
func TestWindowOrderAfterAWastedTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orderOf := func(ws *windows) string {
			admitted := make(chan string)
			for _, name := range []string{"a", "b", "c", "d"} {
				go func() {
					if release, err := ws.acquire(pastDeadline{t.Context()}, swim.Peer{}, ws.size, time.Now().Add(time.Minute)); err == nil {
						admitted <- name
						release()
					}
				}()
				synctest.Wait()
			}
			return <-admitted + <-admitted + <-admitted + <-admitted
		}
		s := NewServer(Options{Tasks: task.NewGroup()})
		if got := orderOf(s.sending); got != "abdc" {
			t.Errorf("messages have the order %s, want abdc", got)
		}
		if got := orderOf(s.sendingBytes); got != "abcd" {
			t.Errorf("long messages have the order %s, want abcd: a pool of workers may never recover from a pause", got)
		}
	})
}

// distantNode is a window of 300 calls with a round trip of 300 ms, so it carries
// 1,000 calls a second. A canceled call costs the next one a second round trip.
type distantNode struct {
	*windows
	lostConns chan struct{}
	succeeded atomic.Int64
}

func newDistantNode() *distantNode {
	return &distantNode{windows: newWindows(300, adaptiveLIFO, task.NewGroup()), lostConns: make(chan struct{}, 300)}
}

// callWithDeadline sends a message with a timeout of a second.
func (n *distantNode) callWithDeadline() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	n.call(ctx)
}

// callAndCancel gives up after a second without a deadline, like an HTTP client.
func (n *distantNode) callAndCancel() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer time.AfterFunc(time.Second, cancel).Stop()
	n.call(ctx)
}

func (n *distantNode) call(ctx context.Context) {
	release, err := n.acquire(ctx, swim.Peer{}, 1, time.Now().Add(time.Minute))
	if err != nil {
		return
	}
	defer release()
	takes := 300 * time.Millisecond
	select {
	case <-n.lostConns:
		takes *= 2
	default:
	}
	select {
	case <-time.After(takes):
		n.succeeded.Add(1)
	case <-ctx.Done():
		n.lostConns <- struct{}{}
	}
}

// Each call waits for more than half of its time, but needs only 900 ms.
func TestWindowStarvesNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, rounds = 900, 5
		node := newDistantNode()
		var pool sync.WaitGroup
		for range workers {
			pool.Go(func() {
				for range rounds {
					node.callWithDeadline()
				}
			})
			time.Sleep(time.Microsecond)
		}
		if pool.Wait(); node.succeeded.Load() < workers*rounds {
			t.Errorf("%d of %d calls succeed, although all can be in time", node.succeeded.Load(), workers*rounds)
		}
	})
}

// Under overload, the wasted turns cost up to a fifth of the capacity.
func TestWindowKeepsItsThroughput(t *testing.T) {
	withDeadline, canceled := (*distantNode).callWithDeadline, (*distantNode).callAndCancel
	for name, c := range map[string]struct {
		call  func(*distantNode)
		calls int
		gap   time.Duration
		want  int64
	}{
		"a burst whose last calls are just in time": {withDeadline, 900, 0, 900},
		"just below the capacity":                   {withDeadline, 5000, 1030 * time.Microsecond, 5000},
		"10 s a little above it":                    {withDeadline, 12_000, time.Second / 1200, 8000},
		"10 s at three times the capacity":          {withDeadline, 30_000, time.Second / 3000, 9000},
		"10 s above it, without deadlines":          {canceled, 12_000, time.Second / 1200, 8000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := newDistantNode()
				var calls sync.WaitGroup
				for range c.calls {
					calls.Go(func() { c.call(node) })
					time.Sleep(c.gap)
				}
				if calls.Wait(); node.succeeded.Load() < c.want {
					t.Errorf("%d of %d calls succeed, want at least %d", node.succeeded.Load(), c.calls, c.want)
				}
			})
		})
	}
}

// The coarse times make callers give up just as they are admitted.
func TestWindowLosesNoUnits(t *testing.T) {
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	synctest.Test(t, func(t *testing.T) {
		ws := newWindows(100, adaptiveLIFO, task.NewGroup())
		var calls sync.WaitGroup
		var inFlight atomic.Int64
		for range 1000 {
			units, deadline := 1+random.IntN(ws.size), time.Now().Add(time.Duration(random.IntN(200))*time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(random.IntN(400))*time.Second)
			calls.Go(func() {
				defer cancel()
				release, err := ws.acquire(ctx, swim.Peer{}, units, deadline)
				if err != nil {
					return
				}
				if n := inFlight.Add(int64(units)); n > int64(ws.size) {
					t.Errorf("%d units are in flight, the limit is %d", n, ws.size)
				}
				time.Sleep(time.Second)
				inFlight.Add(int64(-units))
				release()
			})
		}
		if calls.Wait(); len(ws.open) > 0 {
			t.Errorf("after all calls, the windows are %v", ws.open)
		}
	})
}

// The receiver has no memory for both, however few messages are in flight.
func TestLongMessagesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begun := NewServer(Options{Tasks: task.NewGroup()}), time.Now()
		long := &outgoing{body: make([]byte, maxSendingBytes/2+1)}
		var calls sync.WaitGroup
		for range 2 {
			calls.Go(func() {
				s.withinWindow(t.Context(), long, begun.Add(time.Minute), func() error {
					time.Sleep(time.Second)
					return nil
				})
			})
		}
		if calls.Wait(); time.Since(begun) != 2*time.Second {
			t.Errorf("two sends of a second take %v", time.Since(begun))
		}
	})
}
