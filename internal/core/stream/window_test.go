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
		ws, begun := newWindows(10, task.NewGroup()), time.Now()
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

// distantNode is a window of 10 calls with a round trip of 300 ms, so it carries
// 100 calls in 3 s. A call that times out costs the next one a second round trip.
type distantNode struct {
	*windows
	lostConns         chan struct{}
	succeeded, failed atomic.Int64
}

func newDistantNode() *distantNode {
	return &distantNode{windows: newWindows(10, task.NewGroup()), lostConns: make(chan struct{}, 10)}
}

// call sends a message with a timeout of a second.
func (n *distantNode) call() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	release, err := n.acquire(ctx, swim.Peer{}, 1, time.Now().Add(time.Minute))
	if err != nil {
		n.failed.Add(1)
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
		n.failed.Add(1)
		n.lostConns <- struct{}{}
	}
}

// Each call waits for more than half of its time, and still needs no more than 900 ms.
func TestWindowStarvesNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newDistantNode()
		var workers sync.WaitGroup
		for range 30 {
			workers.Go(func() {
				for range 20 {
					node.call()
				}
			})
			time.Sleep(time.Millisecond)
		}
		if workers.Wait(); node.failed.Load() > 0 {
			t.Errorf("%d calls fail, although all can be in time", node.failed.Load())
		}
	})
}

func TestWindowKeepsItsThroughputWithDeadlines(t *testing.T) {
	for name, c := range map[string]struct {
		calls int
		gap   time.Duration
		want  int64
	}{
		"a burst whose last calls are late, but in time": {30, 0, 30},
		"just below the capacity":                        {1000, 31 * time.Millisecond, 1000},
		"30 s a little above it":                         {1200, 25 * time.Millisecond, 950},
		"30 s at three times the capacity":               {3000, 10 * time.Millisecond, 950},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := newDistantNode()
				var calls sync.WaitGroup
				for range c.calls {
					calls.Go(node.call)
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
		ws := newWindows(10, task.NewGroup())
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
