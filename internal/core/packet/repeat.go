package packet

// A node with a zone keeps its latest user broadcasts, and sends them again if
// half of a zone fails (see swim.Output.Repeats).

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/recent"
)

// The limits of the kept broadcasts, which are sent in one burst. It must fit
// into the queue of the receiver, which by default holds 1,024 messages, and
// into its socket buffer, which on Linux has at least 208 KiB.
const (
	maxRepeated      = 512
	maxRepeatedBytes = 96 << 10
)

// sentBroadcasts are the latest user broadcasts that this node has sent. The
// zero value is empty. It is safe for concurrent use.
type sentBroadcasts struct {
	mu      sync.Mutex                    // no other lock is taken while it is held
	firstAt recent.Map[string, time.Time] // when each message was first sent
	bytes   int                           // total length of the messages
}

// add keeps a copy of a message, unless there is one.
func (s *sentBroadcasts) add(msg []byte, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, kept := s.firstAt.Get(string(msg)); kept {
		return
	}
	s.bytes += len(msg)
	for s.firstAt.Len() >= maxRepeated || s.firstAt.Len() > 0 && s.bytes > maxRepeatedBytes {
		oldest, _ := s.firstAt.Oldest()
		s.bytes -= len(oldest)
		s.firstAt.RemoveOldest()
	}
	s.firstAt.Add(string(msg), now, maxRepeated)
}

// since returns the messages that were first sent after the given time.
func (s *sentBroadcasts) since(t time.Time) *gossip.UserQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := new(gossip.UserQueue)
	for msg, at := range s.firstAt.All {
		if at.After(t) {
			found.Put([]byte(msg))
		}
	}
	return found
}

// Repeat sends recent user broadcasts again. It does not call the application.
func (e *Endpoint) Repeat(r swim.Repeat) {
	if e.isSlow(r.To.Peer) {
		return
	}
	messages := e.sent.since(time.Now().Add(-r.MaxAge))
	for messages.Waiting() {
		if !e.sendUser(messages, r.To) { // nothing fits: a key was just added, and encryption needs space
			return
		}
	}
}
