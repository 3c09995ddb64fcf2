package stream

import (
	"slices"
	"testing"
)

// drain returns the units of the waiters, in the order of their turns.
func drain(q *waitQueue) (order []int) {
	for w := q.pop(100); w != nil; w = q.pop(100) {
		order = append(order, w.units)
	}
	return order
}

func TestWaitQueueOrder(t *testing.T) {
	const windowSize = 100
	for name, c := range map[string]struct {
		wasted int
		want   []int
	}{
		"the oldest first":                      {0, []int{41, 42, 43, 44, 45}},
		"a wasted turn lets the newest go once": {1, []int{45, 41, 42, 43, 44}},
		"many give the newest only one window":  {1000, []int{45, 44, 43, 41, 42}},
	} {
		var q waitQueue
		for units := 40; units <= 46; units++ {
			q.push(&waiter{units: units, gaveUp: units == 40 || units == 46})
		}
		for range c.wasted {
			q.turnWasted(windowSize)
		}
		if got := drain(&q); !slices.Equal(got, c.want) {
			t.Errorf("%s: the order is %v, want %v", name, got, c.want)
		}
	}
}

func TestWaitQueueForgetsOverloadWhenEmpty(t *testing.T) {
	var q waitQueue
	q.turnWasted(100)
	drain(&q)
	q.push(&waiter{units: 1})
	q.push(&waiter{units: 2})
	if got := drain(&q); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("the order is %v, want the oldest first", got)
	}
}
