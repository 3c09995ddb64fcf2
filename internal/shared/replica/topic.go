package replica

import (
	"encoding/binary"
	"errors"
	"maps"
	"time"
)

const (
	// TopicTTL is how long topic messages are kept.
	TopicTTL = time.Minute
	// senderTTL is how long the latest expired message of a sender is remembered.
	senderTTL = time.Hour
	// messageKeySize is the length of the key of a message: 8 bytes that identify
	// the sending process, and 8 bytes with the sequence number.
	messageKeySize = 16
)

// ErrTopicLimit is returned for messages for which there is no room
// until earlier ones have expired.
var ErrTopicLimit = errors.New("too many messages")

// topicState is what a space needs only if it is a topic.
type topicState struct {
	// expired has the latest expired message of each sender. A copy of it or of
	// an earlier one may still arrive, and must not be delivered again.
	expired map[uint64]expiredMessage
	gapAt   time.Duration // when a gap was last reported: see gap.go
}

type expiredMessage struct {
	seq uint64
	at  time.Duration
}

// splitKey returns the parts of the key of a message.
func splitKey(key string) (sender, seq uint64) {
	return binary.BigEndian.Uint64([]byte(key[:8])), binary.BigEndian.Uint64([]byte(key[8:]))
}

// Publish adds a message to a topic, and returns its sequence number. That is at
// least the time in microseconds, so it still increases after a restart. All
// topics together may use three quarters of MaxBytes, so that maps keep some room.
func (m *Member) Publish(t Time, sp *Space, value string) (seq uint64, err error) {
	m.begin(t)
	isFull := m.memory.topics > 0 && m.memory.topics+entryOverhead+messageKeySize+len(value) > m.MaxBytes/4*3
	if len(value) <= MaxValue && (isFull || m.exceedsOlderTopicLimit(sp, len(value))) {
		return 0, ErrTopicLimit
	}
	m.seq = max(m.seq+1, m.wall)
	var key [messageKeySize]byte
	binary.BigEndian.PutUint64(key[:], m.Process)
	binary.BigEndian.PutUint64(key[8:], m.seq)
	return m.seq, m.Put(t, sp, string(key[:]), value, TopicTTL)
}

// isNewMessage reports whether a received entry is a message that this member
// has never had. old is the stored entry of its key, or nil.
func (sp *Space) isNewMessage(e, old *entry) bool {
	if old != nil || e.deleted || e.ttl == 0 || e.ttl > TopicTTL || len(e.key) != messageKeySize {
		return false
	}
	sender, seq := splitKey(e.key)
	return seq > sp.topic.expired[sender].seq
}

// removeMessage removes a message whose lifetime is over.
func (m *Member) removeMessage(sp *Space, e *entry) {
	if sp.topic.expired == nil {
		sp.topic.expired = make(map[uint64]expiredMessage)
	}
	sender, seq := splitKey(e.key)
	sp.topic.expired[sender] = expiredMessage{max(seq, sp.topic.expired[sender].seq), m.now}
	m.remove(sp, e)
}

// forgetSenders forgets the senders that have not published for senderTTL.
func (m *Member) forgetSenders() {
	for _, sp := range m.opened {
		maps.DeleteFunc(sp.topic.expired, func(_ uint64, last expiredMessage) bool { return m.now-last.at > senderTTL })
	}
}
