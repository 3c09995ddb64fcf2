package outboxtest

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// A store is a set of messages. Each is its key, padded with spaces.
type store struct {
	name   string
	node   *memberlist.Memberlist
	log    nodetest.SafeBuffer
	outbox memberlist.Outbox
	queue  memberlist.TransmitLimitedQueue

	usesQueue  bool   // instead of the Outbox
	isGateway  bool   // it keeps nothing, and forwards nothing
	forwardAll bool   // a mistake: it takes each message for new
	afterMerge func() // called by MergeRemoteState, without the lock

	blocked       atomic.Pointer[chan struct{}] // NotifyMsg waits until it is closed
	calls, merges atomic.Int64                  // of NotifyMsg and MergeRemoteState

	mu      sync.Mutex
	entries map[string]entry
}

type entry struct {
	size  int
	gotAt time.Time
}

func encode(key string, size int) []byte {
	return append([]byte(key), bytes.Repeat([]byte{' '}, size-len(key))...)
}

func keyOf(msg []byte) string {
	key, _, _ := bytes.Cut(msg, []byte{' '})
	return string(key)
}

// add stores a message, and reports whether it is new. s.mu must be held.
func (s *store) add(key string, size int) bool {
	_, isKnown := s.entries[key]
	if !isKnown && !s.isGateway {
		s.entries[key] = entry{size, time.Now()}
	}
	return !isKnown && !s.isGateway
}

func (s *store) put(key string, size int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usesQueue {
		s.queue.QueueBroadcast(broadcast(encode(key, size)))
	} else if err := s.outbox.Put(key, encode(key, size)); err != nil {
		return err
	}
	s.add(key, size)
	return nil
}

// load stores entries without sending them, as from a file.
func (s *store) load(count, size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range count {
		s.add(fmt.Sprint("loaded", i), size)
	}
}

func (s *store) merge(msg []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch key := keyOf(msg); {
	case !s.add(key, len(msg)) && !s.forwardAll:
	case s.usesQueue:
		s.queue.QueueBroadcast(broadcast(msg))
	default:
		s.outbox.Forward(key, msg)
	}
}

func (s *store) get(key string) (e entry, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok = s.entries[key]
	return e, ok
}

func (s *store) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

// deleteOf deletes the entries that a member has written.
func (s *store) deleteOf(member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.entries, func(key string, _ entry) bool { return strings.HasPrefix(key, member+"/") })
}

// block blocks NotifyMsg until release is called.
func (s *store) block() (release func()) {
	gate := make(chan struct{})
	s.blocked.Store(&gate)
	return sync.OnceFunc(func() { close(gate) })
}

func (s *store) hasWarned() bool { return strings.Contains(s.log.String(), "may be lost") }

func (s *store) NotifyMsg(msg []byte) {
	s.calls.Add(1)
	if gate := s.blocked.Load(); gate != nil {
		<-*gate
	}
	s.merge(msg)
}

func (s *store) MergeRemoteState(state []byte, join bool) {
	s.merges.Add(1)
	for line := range bytes.Lines(state) {
		s.merge(line[:len(line)-1])
	}
	if s.afterMerge != nil {
		s.afterMerge()
	}
}

func (s *store) LocalState(join bool) (state []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, e := range s.entries {
		state = append(append(state, encode(key, e.size)...), '\n')
	}
	return state
}

func (s *store) NodeMeta(limit int) []byte { return nil }

func (s *store) GetBroadcasts(overhead, limit int) [][]byte {
	return s.queue.GetBroadcasts(overhead, limit)
}

type broadcast []byte

func (b broadcast) UniqueBroadcast()                      {}
func (b broadcast) Message() []byte                       { return b }
func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b broadcast) Finished()                             {}
