package replica

import (
	"encoding/binary"
	"time"
)

// Watcher holds the changed keys that an application has not read yet. If a key
// has changed several times, Watcher holds it once. The zero value is ready for
// use.
type Watcher struct {
	unread []string            // in the order of their first change
	set    map[string]struct{} // the same keys as in unread
}

// Add records that a key has changed. It returns false if the key is already
// waiting to be read.
func (w *Watcher) Add(key string) bool {
	if _, waiting := w.set[key]; waiting {
		return false
	}
	if w.set == nil {
		w.set = make(map[string]struct{})
	}
	w.set[key] = struct{}{}
	w.unread = append(w.unread, key)
	return true
}

// Next returns the next changed key with its current value. deleted is true if
// the key has no value any more. ok is false if there is no changed key.
func (w *Watcher) Next(sp *Space) (key string, v Value, deleted, ok bool) {
	if len(w.unread) == 0 {
		*w = Watcher{} // frees memory
		return "", v, false, false
	}
	key = w.unread[0]
	w.unread = w.unread[1:]
	delete(w.set, key)
	v, deleted = sp.Lookup(key)
	return key, v, deleted, true
}

const (
	// MaxUnread is the maximum number of unread messages of a subscriber, and
	// maxUnreadBytes is their maximum total size. Above these limits, the
	// oldest messages are dropped.
	MaxUnread      = 1024
	maxUnreadBytes = 16 << 20
)

// Subscriber holds the messages of a topic that an application has not read
// yet.
type Subscriber struct {
	// Since is when the subscription began. Messages written earlier are
	// ignored. They can still arrive, when members compare their data.
	Since time.Duration

	unread []Unread
	size   int // total size of the unread messages in bytes
	missed int // messages dropped since the last call of Next
}

// Unread is a message that the application has not read yet.
type Unread struct {
	From, Data string
	Seq        uint64 // sequence number of the sender
	Missed     int    // number of messages dropped before this one
}

// MessageKey returns the key of a topic message: 8 bytes that identify the
// sender, and 8 bytes with the sequence number.
func MessageKey(member string, seq uint64) string {
	key := binary.BigEndian.AppendUint64(nil, Hash(member))
	return string(binary.BigEndian.AppendUint64(key, seq))
}

// Add adds a message that is new in the topic. key is its MessageKey. If too
// many messages are unread, Add drops the oldest ones. It reports whether the
// message was added.
func (s *Subscriber) Add(topic *Space, key string) bool {
	v, deleted := topic.Lookup(key)
	if deleted || len(key) != 16 || v.Written < s.Since { // a MessageKey has 16 bytes
		return false
	}
	s.unread = append(s.unread, Unread{From: v.Writer, Data: v.Data, Seq: binary.BigEndian.Uint64([]byte(key[8:]))})
	s.size += len(v.Data)
	for len(s.unread) > MaxUnread || s.size > maxUnreadBytes {
		s.remove()
		s.missed++
	}
	return true
}

// remove removes and returns the oldest message.
func (s *Subscriber) remove() (m Unread) {
	m, s.unread[0] = s.unread[0], Unread{}
	s.unread = s.unread[1:]
	s.size -= len(m.Data)
	return m
}

// Next removes and returns the oldest message. ok is false if there is none.
func (s *Subscriber) Next() (m Unread, ok bool) {
	if len(s.unread) == 0 {
		s.unread = nil
		return m, false
	}
	m = s.remove()
	m.Missed, s.missed = s.missed, 0
	return m, true
}
