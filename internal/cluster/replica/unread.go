package replica

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

// minUnreadKeys is the number of unread keys up to which a Watcher keeps all.
// So few take little memory, and are not worth a pass over them.
const minUnreadKeys = 1024

// Watcher holds the changed keys that an application has not read yet. If a key
// has changed several times, Watcher holds it once. The zero value is ready for
// use.
type Watcher struct {
	unread []string        // in the order of their first change
	had    map[string]bool // for the same keys: whether they had a value before that change
	kept   int             // number of keys after the latest call of shorten
}

// Add records that a key has changed. It returns false if the key is already
// waiting to be read.
func (w *Watcher) Add(c Change) bool {
	if _, waiting := w.had[c.Key]; waiting {
		return false
	}
	if w.had == nil {
		w.had = make(map[string]bool)
	}
	if len(w.unread) >= 2*w.kept+minUnreadKeys {
		w.shorten(c.Space)
	}
	w.had[c.Key] = c.Had
	w.unread = append(w.unread, c.Key)
	return true
}

// shorten removes the keys that were created and deleted again before the
// application has read them. Otherwise their number would have no limit.
func (w *Watcher) shorten(sp *Space) {
	w.unread = slices.DeleteFunc(w.unread, func(key string) bool {
		_, has := sp.Get(key)
		needless := !w.had[key] && !has
		if needless {
			delete(w.had, key)
		}
		return needless
	})
	w.kept = len(w.unread)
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
	delete(w.had, key)
	v, deleted = sp.Lookup(key)
	return key, v, deleted, true
}

// The limits for the unread messages of a subscriber. Above them, the oldest
// messages are dropped.
const (
	// MaxUnread messages may wait for any time. Further ones wait for up to
	// maxUnreadAge, because thousands can arrive at once. So a subscriber may
	// pause on a quiet topic, and one that keeps up has time to read a burst.
	MaxUnread    = 1024
	maxUnreadAge = 10 * time.Second
	// maxUnreadBytes is the size of all messages, each with unreadOverhead. It
	// has room for 16 of the longest. The overhead keeps empty messages from
	// being free.
	maxUnreadBytes = 16<<20 + MaxUnread*unreadOverhead
	unreadOverhead = 64
)

// Subscriber holds the messages of a topic that an application has not read
// yet.
type Subscriber struct {
	// Since is when the subscription began. Messages written earlier are
	// ignored. They can still arrive, when members compare their data.
	Since time.Duration

	unread []Unread
	size   int  // of the unread messages in bytes
	missed int  // messages dropped since the last call of Next
	gap    bool // a gap was reported since the latest message was added
}

// Unread is a message that the application has not read yet.
type Unread struct {
	From, Data string
	Seq        uint64 // sequence number of the sender
	Missed     int    // number of messages dropped before this one; a gap counts as one

	arrived time.Duration
}

// Add adds the message of a change in a topic. It returns false if there is no
// new message.
func (s *Subscriber) Add(now time.Duration, c Change) bool {
	if c.Gap {
		s.gap = true
		return false
	}
	e := c.Space.Find(c.Key)
	if c.Had || e == nil || e.Written < s.Since {
		return false
	}
	_, seq := entries.SplitKey(e.Key)
	m := Unread{From: e.Writer, Data: e.Value, Seq: seq, arrived: now}
	if s.gap {
		m.Missed, s.gap = 1, false
	}
	s.unread = append(s.unread, m)
	s.size += unreadOverhead + len(e.Value)
	s.shorten(now)
	return true
}

// shorten drops the messages that exceed the limits.
func (s *Subscriber) shorten(now time.Duration) {
	for s.size > maxUnreadBytes || len(s.unread) > MaxUnread && now-s.unread[0].arrived > maxUnreadAge {
		s.missed += 1 + s.remove().Missed
	}
}

// remove removes and returns the oldest message.
func (s *Subscriber) remove() (m Unread) {
	m, s.unread[0] = s.unread[0], Unread{}
	s.unread = s.unread[1:]
	s.size -= unreadOverhead + len(m.Data)
	return m
}

// Next removes and returns the oldest message. ok is false if there is none.
func (s *Subscriber) Next(now time.Duration) (m Unread, ok bool) {
	if s.shorten(now); len(s.unread) == 0 {
		s.unread = nil
		return m, false
	}
	m = s.remove()
	m.Missed += s.missed
	s.missed = 0
	return m, true
}
