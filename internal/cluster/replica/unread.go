package replica

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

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
