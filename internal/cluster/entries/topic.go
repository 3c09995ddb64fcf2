package entries

import (
	"encoding/binary"
	"errors"
	"maps"
	"time"
)

const (
	// TopicTTL is how long topic messages are kept: for several comparisons.
	TopicTTL = time.Minute
	// senderTTL is how long the latest expired message of a sender is
	// remembered. Until then, late copies are not delivered again. It is far
	// longer than any copy lives, and costs one record for each sender.
	senderTTL = time.Hour
	// messageKeySize is the length of the key of a message: 8 bytes that
	// identify the sending process, and 8 bytes with the sequence number.
	messageKeySize = 16
)

// ErrTopicLimit is returned for messages for which there is no room
// until earlier ones have expired.
var ErrTopicLimit = errors.New("too many messages")

// topicState is what a Map needs only if it is a topic.
type topicState struct {
	// expired has the latest expired message of each sender. A copy of it or of
	// an earlier one may still arrive, and must not be delivered again.
	expired map[uint64]expiredMessage
}

type expiredMessage struct {
	seq uint64
	at  time.Duration
}

// SplitKey returns the parts of the key of a message.
func SplitKey(key string) (sender, seq uint64) {
	return binary.BigEndian.Uint64([]byte(key[:8])), binary.BigEndian.Uint64([]byte(key[8:]))
}

// Publish adds a message to a topic, and returns its sequence number. That is
// at least the time in microseconds, so it still increases after a restart. All
// topics together may use three quarters of MaxBytes, so that maps keep some
// room.
func (s *Store) Publish(m *Map, process uint64, value string) (seq uint64, err error) {
	isFull := s.memory.topics > 0 && s.memory.topics+Overhead+messageKeySize+len(value) > s.MaxBytes/4*3
	if len(value) <= MaxValue && isFull {
		return 0, ErrTopicLimit
	}
	s.seq = max(s.seq+1, s.wall)
	var key [messageKeySize]byte
	binary.BigEndian.PutUint64(key[:], process)
	binary.BigEndian.PutUint64(key[8:], s.seq)
	return s.seq, s.Put(m, string(key[:]), value, TopicTTL)
}

// isNewMessage reports whether a received entry is a message that this member
// has never had. old is the stored entry of its key, or nil.
func (m *Map) isNewMessage(e, old *Entry) bool {
	if old != nil || e.Deleted || e.TTL == 0 || e.TTL > TopicTTL || len(e.Key) != messageKeySize {
		return false
	}
	sender, seq := SplitKey(e.Key)
	return seq > m.topic.expired[sender].seq
}

// removeMessage removes a message whose lifetime is over.
func (s *Store) removeMessage(m *Map, e *Entry) {
	if m.topic.expired == nil {
		m.topic.expired = make(map[uint64]expiredMessage)
	}
	sender, seq := SplitKey(e.Key)
	m.topic.expired[sender] = expiredMessage{max(seq, m.topic.expired[sender].seq), s.now}
	s.Remove(m, e)
}

// ForgetSenders forgets the senders that have not published for senderTTL.
func (m *Map) ForgetSenders(now time.Duration) {
	maps.DeleteFunc(m.topic.expired, func(_ uint64, last expiredMessage) bool { return now-last.at > senderTTL })
}
