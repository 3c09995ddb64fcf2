package packet

// A node with a zone keeps its latest user broadcasts, and sends them again if
// half of a zone fails (see swim.Output.Repeats).

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/swim"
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
	mu      sync.Mutex           // no other lock is taken while it is held
	order   []string             // the keys of firstAt, the oldest first
	firstAt map[string]time.Time // when each message was first sent
	bytes   int                  // total length of the messages
}

// add keeps a copy of a message, unless there is one.
func (s *sentBroadcasts) add(msg []byte, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, kept := s.firstAt[string(msg)]; kept {
		return
	}
	if s.firstAt == nil {
		s.firstAt = make(map[string]time.Time)
	}
	key := string(msg)
	s.firstAt[key] = now
	s.order = append(s.order, key)
	s.bytes += len(key)
	for len(s.order) > maxRepeated || s.bytes > maxRepeatedBytes {
		delete(s.firstAt, s.order[0])
		s.bytes -= len(s.order[0])
		s.order[0] = ""
		s.order = s.order[1:]
	}
}

// since returns the messages that were first sent after the given time.
func (s *sentBroadcasts) since(t time.Time) *gossip.UserQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := new(gossip.UserQueue)
	for _, msg := range s.order {
		if s.firstAt[msg].After(t) {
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
