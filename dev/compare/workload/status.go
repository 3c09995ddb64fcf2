package workload

// This file has the kinds that send their status instead of writes. A node must
// tell them from the queues in ownqueue.go, although single calls look alike.

import (
	"encoding/binary"
	"sync/atomic"
	"time"
)

// Sizes of a status in bytes.
const (
	smallStatus = 200
	largeStatus = 800 // a packet holds only one
)

// These kinds have no state, and send no writes.
var (
	StatusAlways = Status{Size: smallStatus}.Kind("status-always")
	StatusMostly = Status{Size: smallStatus, SkipsEvery: 20}.Kind("status-mostly")
	StatusLarge  = Status{Size: largeStatus}.Kind("status-large")
	StatusLate   = Status{Size: largeStatus, Pause: 3 * time.Second}.Kind("status-late")
	StatusPauses = Status{Size: largeStatus, Pause: time.Second, Period: 25 * time.Second}.Kind("status-pauses")
	StatusBlinks = Status{Size: largeStatus, Pause: time.Second, Period: 5 * time.Second}.Kind("status-blinks")
	StatusPolls  = Status{Size: smallStatus, PollEvery: time.Second}.Kind("status-polls")
	StatusQueued = Status{Size: smallStatus, Queued: true}.Kind("status-queued")
)

// Status describes a GetBroadcasts that has the member's status in every call.
type Status struct {
	Size       int
	SkipsEvery int64         // if not 0, one in so many calls returns nothing
	Pause      time.Duration // there is no status for so long after the start
	Period     time.Duration // if not 0, the pause returns after this time
	PollEvery  time.Duration // if not 0, the time between calls of PollBroadcasts
	Queued     bool          // each call queues the status under one name, and asks the queue
}

// Kind returns the kind that has this GetBroadcasts.
func (s Status) Kind(name string) Kind {
	return Kind{name, NoVisibleQueue | LacksState | NeverEmpty, s.install}
}

func (s Status) install(m *member) {
	stateOnFirst(0)(m)
	started := time.Now()
	var calls atomic.Int64
	m.get = func(overhead, limit int) [][]byte {
		if s.pauses(time.Since(started)) || s.SkipsEvery > 0 && calls.Add(1)%s.SkipsEvery == 0 {
			return nil
		}
		if s.Queued {
			m.queue.AddNamed("status", m.status(s.Size))
			return m.queue.GetBroadcasts(overhead, limit)
		}
		return ifFits(m.status(s.Size), overhead, limit)
	}
	if s.PollEvery > 0 {
		go m.repeat(s.PollEvery, m.poll)
	}
}

func (s Status) pauses(age time.Duration) bool {
	if s.Period > 0 {
		age %= s.Period
	}
	return age < s.Pause
}

// status returns a status message: its type, the member's index, and the time.
func (m *member) status(size int) []byte {
	msg := make([]byte, size)
	msg[0], msg[1] = typeStatus, byte(m.index)
	binary.BigEndian.PutUint64(msg[2:], uint64(time.Now().UnixNano()))
	return msg
}

func ifFits(msg []byte, overhead, limit int) [][]byte {
	if overhead+len(msg) > limit {
		return nil
	}
	return [][]byte{msg}
}

// addsStatus returns its status in each call in which the queue leaves room.
func addsStatus(m *member) {
	m.get = func(overhead, limit int) [][]byte {
		msgs := m.queue.GetBroadcasts(overhead, limit)
		return append(msgs, ifFits(m.status(smallStatus), overhead, limit-sizeOf(msgs, overhead))...)
	}
}
