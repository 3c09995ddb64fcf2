package stream

import (
	"slices"
	"testing"
	"time"
)

// second returns a time relative to the present of these tests, second(0).
func second(n int64) time.Time { return time.Unix(n, 0) }

func TestWaitQueueOrder(t *testing.T) {
	type call struct{ begun, due time.Time } // it ends at second(0)
	slow, fast := call{second(-9), second(1)}, call{second(-2), time.Time{}}
	timedOut := call{second(-2), second(0)}
	for name, c := range map[string]struct {
		ended []call
		want  []int64 // the waiters' deadlines
	}{
		"the oldest first while no call times out": {[]call{slow}, []int64{1, 3, 5, 7}},
		"a timeout leaves time to connect":         {[]call{timedOut}, []int64{5, 7, 3, 1}},
		"a faster call returns a skipped turn":     {[]call{timedOut, fast}, []int64{3, 5, 7, 1}},
		"the newest first if none has time":        {[]call{timedOut, slow}, []int64{7, 5, 3, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			var q waitQueue
			order := func(ended ...call) (dues []int64) {
				for _, due := range []int64{1, 3, 5, 7} {
					q.push(&waiter{units: 1, due: second(due)})
				}
				for _, call := range ended {
					q.callEnded(second(0), call.begun, call.due)
					if q.pop(0) != nil {
						t.Fatal("a waiter is admitted without room")
					}
				}
				for w := q.pop(1); w != nil; w = q.pop(1) {
					dues = append(dues, w.due.Unix())
				}
				return dues
			}
			if got := order(c.ended...); !slices.Equal(got, c.want) {
				t.Errorf("the order is %v, want %v", got, c.want)
			}
			if got := order(slow); !slices.IsSorted(got) {
				t.Errorf("after the queue was empty, the order is %v, want the oldest first", got)
			}
		})
	}
}

// Under lasting overload, the queue is never empty, and must not grow.
func TestWaitQueueForgetsThoseThatGaveUp(t *testing.T) {
	var q waitQueue
	q.callEnded(second(0), second(-1), second(0))
	for _, gaveUp := range []bool{true, false, true} {
		q.push(&waiter{units: 1, due: second(1), gaveUp: gaveUp})
	}
	if w := q.pop(1); w == nil || w.gaveUp || len(q.waiters)+len(q.skipped) > 0 {
		t.Errorf("%+v is admitted and %+v remains, want the only caller that waits, and nothing", w, q)
	}
}
