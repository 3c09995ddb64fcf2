package entries

import (
	"container/heap"
	"slices"
	"time"
)

// deadline is the time at which something must happen to an entry.
type deadline struct {
	at    time.Duration
	owner *Map
	entry *Entry
}

// deadlines is a heap with the earliest deadline first. An entry is in at most
// one of them.
type deadlines []deadline

// next returns the earliest deadline.
func (d deadlines) next() time.Duration {
	if len(d) == 0 {
		return Never
	}
	return d[0].at
}

func (d deadlines) Len() int { return len(d) }

func (d deadlines) Less(i, j int) bool { return d[i].at < d[j].at }

func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].entry.deadline, d[j].entry.deadline = int32(i+1), int32(j+1)
}

func (d *deadlines) add(at time.Duration, m *Map, e *Entry) {
	*d = append(*d, deadline{at, m, e})
	e.deadline = int32(len(*d))
	heap.Fix(d, len(*d)-1)
}

// remove removes the deadline of an entry, if it has one.
func (d *deadlines) remove(e *Entry) {
	if e.deadline > 0 {
		heap.Remove(d, int(e.deadline-1))
		e.deadline = 0
	}
}

func (d *deadlines) Push(x any) { *d = append(*d, x.(deadline)) }

// minShrink is the length from which a half-empty heap gives its memory back.
// Append doubles a much shorter one, which would then grow and shrink in turn.
const minShrink = 1024

// Pop removes the last deadline. It returns nil, which needs no allocation.
func (d *deadlines) Pop() any {
	last := len(*d) - 1
	(*d)[last] = deadline{}
	*d = (*d)[:last]
	switch {
	case last == 0:
		*d = nil
	case last >= minShrink && last < cap(*d)/2: // it may never be empty: see expiredReserve
		*d = slices.Clone(*d)
	}
	return nil
}
