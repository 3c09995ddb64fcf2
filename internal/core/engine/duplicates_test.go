package engine

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// NotifyMsg blocks while equal messages arrive. After a pause it handles one of
// them, and another one arrives.
func TestDuplicatesAreDroppedOnlyWhenBehind(t *testing.T) {
	for name, test := range map[string]struct {
		depth, count int
		pause        time.Duration
		want         int // number of messages dropped as duplicates
	}{
		"short burst":  {1 << 16, 10 * behindCount, behindWait - 1, 0},
		"long pause":   {1 << 16, behindCount - 1, time.Hour, 0},
		"just fits":    {100, 100, time.Hour, 0},
		"full":         {100, 101, 0, 1},
		"many and old": {1 << 16, behindCount, behindWait, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			drops := make(map[string]int)
			b := newInbox(test.depth, func(_, reason string) { drops[reason]++ }, func(Backlog) {})
			put := func(n int) {
				for range n {
					b.Put(b.Reserve(), [][]byte{[]byte("tick")})
				}
			}
			put(test.count - 1)
			time.Sleep(test.pause)
			put(1)
			b.nextMessages()
			put(1)
			for b.count > 0 {
				b.nextMessages()
			}
			put(10) // the Inbox has caught up
			if drops[Duplicate] != test.want || b.count != 10 {
				t.Errorf("%s: dropped %v and took %d of 10 afterwards, want %d duplicates", name, drops, b.count, test.want)
			}
		})
	}
}

// Each of 100 writes per second arrives four times, and NotifyMsg can handle
// only half of these messages.
func TestLastingOverloadWithDuplicates(t *testing.T) {
	const writes, copies, lag = 6000, 4, 20 // lag is the number of writes between two copies
	for _, depth := range []int{1024, 1 << 16} {
		synctest.Test(t, func(t *testing.T) {
			b := newInbox(depth, func(string, string) {}, func(Backlog) {})
			start, seen, worst := time.Now(), make(map[int]bool), time.Duration(0)
			closing := make(chan struct{})
			time.AfterFunc(time.Hour, func() { close(closing) })
			go func() {
				for i := range writes + copies*lag {
					for c := range copies {
						if write := i - c*lag; write >= 0 && write < writes {
							b.Put(b.Reserve(), [][]byte{[]byte(strconv.Itoa(write))})
						}
					}
					time.Sleep(10 * time.Millisecond)
				}
			}()
			b.DeliverMessages(closing, func(msg []byte) {
				time.Sleep(5 * time.Millisecond)
				if write, _ := strconv.Atoi(string(msg)); !seen[write] {
					seen[write] = true
					worst = max(worst, time.Since(start)-time.Duration(write)*10*time.Millisecond)
				}
			})
			if len(seen) != writes || worst > 6*time.Second {
				t.Errorf("depth %d: %d of %d writes arrived, the slowest after %v", depth, len(seen), writes, worst)
			}
		})
	}
}

// An Inbox may stay behind for days.
func TestHashesOfHandledMessagesAreRemoved(t *testing.T) {
	const depth = 100
	b := newInbox(depth, func(_, _ string) {}, func(Backlog) {})
	for i := range 10 * depth {
		b.Put(b.Reserve(), [][]byte{[]byte(strconv.Itoa(i))})
		if i > depth && i%2 == 0 {
			b.nextMessages()
		}
	}
	if got := len(b.waiting); got == 0 || got > depth {
		t.Errorf("it has %d hashes for at most %d messages", got, depth)
	}
}
