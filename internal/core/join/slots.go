package join

import (
	"context"
	"sync"
	"time"
)

// slotTime is the maximum time for which a lookup or a join holds a slot. A
// healthy node answers sooner. One that hangs must not delay other addresses for
// a whole timeout.
const slotTime = 100 * time.Millisecond

// slots are goroutines of which only some do their work at the same time.
type slots struct {
	sync.WaitGroup
	taken chan struct{}
	hold  time.Duration // the longest time for which a goroutine has a slot
}

func newSlots(n int) *slots { return &slots{taken: make(chan struct{}, n), hold: slotTime} }

// do waits for a free slot, and then runs f. The slot is free again when f has
// returned or s.hold has passed.
func (s *slots) do(ctx context.Context, f func() error) error {
	select {
	case s.taken <- struct{}{}:
		release := sync.OnceFunc(func() { <-s.taken })
		defer release()
		defer time.AfterFunc(s.hold, release).Stop()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
