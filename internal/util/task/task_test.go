package task_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/util/task"
)

func TestGroupClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := task.NewGroup()
		release, returned := make(chan struct{}), false
		if !g.Go(func() { <-release; returned = true }) || !g.Do(func() {}) {
			t.Fatal("an open group starts no functions")
		}
		if !g.Close() || g.Close() {
			t.Error("Close must return true the first time only")
		}
		<-g.Closed()
		if g.Do(func() { t.Error("called after Close") }) || g.Go(func() { t.Error("called after Close") }) {
			t.Error("a closed group starts functions")
		}
		timeout, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		begun := time.Now()
		if g.Wait(timeout.Done()); time.Since(begun) != time.Second {
			t.Errorf("Wait returned after %v, want when its channel closes", time.Since(begun))
		}
		close(release)
		if g.Wait(nil); !returned {
			t.Error("Wait returned before the function did")
		}
	})
}

// The functions in this test return only after the callers have stopped
// waiting. When there are MaxAbandoned such calls, further calls must fail.
func TestCallerAbandonedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := task.NewGroup()
		c := task.Caller{Group: g}
		release := make(chan struct{})
		for i := range task.MaxAbandoned {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if err := c.Call(ctx, func() { <-release }); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("call %d: %v", i, err)
			}
			cancel()
		}
		if err := c.Call(t.Context(), func() {}); !errors.Is(err, task.ErrBlocked) {
			t.Errorf("with %d abandoned calls: %v", task.MaxAbandoned, err)
		}
		if err := c.Call(context.Background(), func() {}); err != nil {
			t.Errorf("a call that cannot be abandoned: %v", err)
		}
		close(release)
		synctest.Wait()
		if err := c.Call(t.Context(), func() {}); err != nil {
			t.Errorf("after all calls have returned: %v", err)
		}
		g.Close()
		if err := c.Call(t.Context(), func() {}); !errors.Is(err, task.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestQuota(t *testing.T) {
	q := task.Quota{Limit: 10}
	// Above the limit, only the first item and a forced one are accepted.
	if !q.TakeOrFirst(12) || q.Take(1, false) || !q.Take(1, true) || q.Held() != 13 {
		t.Errorf("%d bytes are reserved, want 12 and 1", q.Held())
	}
	q.Release(13)
	if !q.Take(10, false) || q.TakeOrFirst(1) || q.Held() != 10 {
		t.Errorf("%d bytes are reserved, want 10", q.Held())
	}
}
