package diagnose

// This file tells a backlog that lasts from a burst. It compares what waits with
// what the queue has just done, so it needs to know neither the node's settings
// nor the application's speed.

import (
	"slices"
	"time"
)

const (
	// SampleInterval is the time between two samples of a Backlog. A queue is
	// behind if it needs longer than that for what waits. A writer that waits
	// while the queue is long stays below it.
	SampleInterval = 10 * time.Second
	// lastingSamples is the number of samples that span a minute.
	lastingSamples = int(time.Minute/SampleInterval) + 1
	// A queue drains if its work has fallen by more than 1/drainShare within
	// that minute. It will then be empty in less than an hour.
	drainShare = 60
)

// A Sample describes a queue in units of work, such as transmissions.
type Sample struct {
	Waiting int64
	Done    int64 // since the start
	Dropped int64 // for lack of room, since the start
}

// A Backlog follows one queue. The zero value is ready for use.
type Backlog struct {
	previous Sample
	behind   []int64 // the waiting work of the latest samples, if the queue was behind in all
	lasts    bool
}

// Add takes the next sample, and reports whether the queue has a lasting backlog.
// That begins when the queue has been behind for a minute and does not drain. It
// ends at half the limit, so that a queue near the limit is reported once.
func (b *Backlog) Add(s Sample) (lasts bool) {
	done, overflows := s.Done-b.previous.Done, s.Dropped > b.previous.Dropped
	b.previous = s
	limit := done
	if b.lasts {
		limit /= 2
	}
	switch {
	case s.Waiting <= limit && !overflows:
		b.behind, b.lasts = nil, false
	case done == 0: // no overload: the consumer is blocked, which is another problem
	case !b.lasts:
		b.behind = append(b.behind, s.Waiting)
		b.behind = b.behind[max(0, len(b.behind)-lastingSamples):]
		peak := slices.Max(b.behind)
		b.lasts = len(b.behind) == lastingSamples && s.Waiting >= peak-peak/drainShare
	}
	return b.lasts
}
