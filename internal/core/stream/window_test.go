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
		acquire := func(units int, patience time.Duration) error {
			return ws.acquire(t.Context(), swim.Peer{}, units, begun.Add(patience))
		}
		if err := acquire(5, 0); err != nil {
			t.Fatal(err)
		}
		go acquire(10, time.Second)
		synctest.Wait()
		if err := acquire(5, 0); err != nil {
			t.Errorf("the third call fits, but returns %v", err)
		}
		time.AfterFunc(time.Millisecond, func() { ws.release(swim.Peer{}, 5) })
		if err := acquire(5, time.Minute); err != nil || time.Since(begun) != time.Second {
			t.Errorf("the fourth call returns %v after %v, want nil when the second gives up", err, time.Since(begun))
		}
	})
}

// If the newest always went first, a loop of workers would starve the others.
func TestWindowAdmitsTheOldestUntilItIsLate(t *testing.T) {
	for after, want := range map[time.Duration]string{499 * time.Millisecond: "oldest", 501 * time.Millisecond: "newest"} {
		synctest.Test(t, func(t *testing.T) {
			ws, admitted := newWindows(1, task.NewGroup()), make(chan string, 3)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for _, name := range []string{"in flight", "oldest", "newest"} {
				go func() {
					if ws.acquire(ctx, swim.Peer{}, 1, time.Now().Add(time.Minute)) == nil {
						admitted <- name
					}
				}()
				synctest.Wait()
			}
			<-admitted
			time.Sleep(after)
			ws.release(swim.Peer{}, 1)
			if got := <-admitted; got != want {
				t.Errorf("after %v of a second, the %s is admitted, want the %s", after, got, want)
			}
		})
	}
}

// Each call needs 300 ms of its second, so the window carries 100 calls in 3 s.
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
				ws := newWindows(10, task.NewGroup())
				var calls sync.WaitGroup
				var succeeded atomic.Int64
				for range c.calls {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						defer cancel()
						if ws.acquire(ctx, swim.Peer{}, 1, time.Now().Add(time.Minute)) != nil {
							return
						}
						defer ws.release(swim.Peer{}, 1)
						select {
						case <-time.After(300 * time.Millisecond):
							succeeded.Add(1)
						case <-ctx.Done():
						}
					})
					time.Sleep(c.gap)
				}
				if calls.Wait(); succeeded.Load() < c.want {
					t.Errorf("%d of %d calls succeed, want at least %d", succeeded.Load(), c.calls, c.want)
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
				if ws.acquire(ctx, swim.Peer{}, units, deadline) != nil {
					return
				}
				if n := inFlight.Add(int64(units)); n > int64(ws.size) {
					t.Errorf("%d units are in flight, the limit is %d", n, ws.size)
				}
				time.Sleep(time.Second)
				inFlight.Add(int64(-units))
				ws.release(swim.Peer{}, units)
			})
		}
		if calls.Wait(); len(ws.open) > 0 {
			t.Errorf("after all calls, the windows are %v", ws.open)
		}
	})
}
