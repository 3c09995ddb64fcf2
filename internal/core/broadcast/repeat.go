package broadcast

// A node with a zone keeps its latest user broadcasts, and sends them again if
// half of a zone fails (see swim.Output.Repeats).

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/recent"
)

// The limits of the kept broadcasts, which are sent in one burst. It must fit
// into the queue of the receiver, which may hold only 1,024 messages, and
// into its socket buffer, which on Linux has at least 208 KiB.
const (
	maxRepeated      = 512
	maxRepeatedBytes = 96 << 10
)

// recentBroadcasts are the latest user broadcasts that this node has sent. The
// zero value is empty. It is safe for concurrent use.
type recentBroadcasts struct {
	mu      sync.Mutex                    // no other lock is taken while it is held
	firstAt recent.Map[string, time.Time] // when each message was first sent
	bytes   int                           // total length of the messages
}

// add keeps a copy of each message, unless there is one.
func (s *recentBroadcasts) add(msgs [][]byte, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, msg := range msgs {
		if _, kept := s.firstAt.Get(string(msg)); kept {
			continue
		}
		s.bytes += len(msg)
		for s.firstAt.Len() >= maxRepeated || s.firstAt.Len() > 0 && s.bytes > maxRepeatedBytes {
			oldest, _ := s.firstAt.Oldest()
			s.bytes -= len(oldest)
			s.firstAt.RemoveOldest()
		}
		s.firstAt.Add(string(msg), now, maxRepeated)
	}
}

// since returns the messages that were first sent after the given time.
func (s *recentBroadcasts) since(t time.Time) (msgs [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for msg, at := range s.firstAt.All {
		if at.After(t) {
			msgs = append(msgs, []byte(msg))
		}
	}
	return msgs
}

// repeat sends recent broadcasts again. It is safe for concurrent use.
func (s *Sender) repeat(r swim.Repeat) {
	if !s.Packets.IsSlow(r.To.Peer) {
		s.Packets.SendBroadcasts(r.To, s.recent.since(s.Now().Add(-r.MaxAge)))
	}
}
