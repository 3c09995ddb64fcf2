package outbox

import (
	"cmp"
	"slices"
	"time"
)

// entryCost is the memory that an entry takes beside its key and body, including
// its place in log.byKey.
const entryCost = 128

// A Seq is the position of a message among all that were added. The first is 1.
type Seq uint64

// A Message is an argument of Put or Forward. Its Body is never modified.
type Message struct {
	Key   string
	Body  []byte
	IsOwn bool // it is from Put

	IsDirect bool // its writer sends it to each member: see package direct
	IsHot    bool // its key was written a moment ago, so it will probably be replaced soon
}

func (m *Message) cost() int { return len(m.Key) + len(m.Body) + entryCost }

// An entry is a message that waits, or the gap that a replaced one has left.
type entry struct {
	Message
	seq        Seq
	addedAt    time.Time
	keyWaited  time.Duration // before addedAt, in replaced messages that gossip has not carried either
	isLazy     bool          // packets have carried it from the start, so its bundle could wait
	isGossiped bool          // then or later
	isGap      bool
}

// keyAge returns for how long a message with the key of e has been waiting.
func (e *entry) keyAge(now time.Time) time.Duration { return e.keyWaited + now.Sub(e.addedAt) }

// A log has the waiting messages. They are added at the end, and removed from the
// front or by their key. The zero value is empty.
type log struct {
	entries []entry        // by seq; the first and the last are no gaps
	byKey   map[string]Seq // of each waiting message with a key
	latest  Seq            // of the latest message, even if it has been removed

	gaps     int // among entries
	size     int // sum of the costs
	ownBytes int // sum of the lengths of the bodies from Put
}

// len returns the number of messages.
func (l *log) len() int { return len(l.entries) - l.gaps }

// oldest returns the first message, or nil if there is none.
func (l *log) oldest() *entry {
	if len(l.entries) == 0 {
		return nil
	}
	return &l.entries[0]
}

// after returns the entries that follow seq, including gaps.
func (l *log) after(seq Seq) []entry {
	i, _ := slices.BinarySearchFunc(l.entries, seq+1, func(e entry, seq Seq) int { return cmp.Compare(e.seq, seq) })
	return l.entries[i:]
}

// firstAddedAfter returns when the first message after seq was added, if there is one.
func (l *log) firstAddedAfter(seq Seq) (at time.Time, ok bool) {
	for _, e := range l.after(seq) {
		if !e.isGap {
			return e.addedAt, true
		}
	}
	return time.Time{}, false
}

// add appends a message, and removes the one with the same key. If the size would
// then exceed limit, it changes nothing and returns nil.
func (l *log) add(now time.Time, msg Message, limit int) *entry {
	var replaced *entry
	size := l.size + msg.cost()
	if seq, ok := l.byKey[msg.Key]; ok {
		replaced = &l.after(seq - 1)[0]
		size -= replaced.cost()
	}
	if size > limit {
		return nil
	}
	var keyWaited time.Duration
	if replaced != nil {
		if !replaced.isGossiped {
			keyWaited = replaced.keyAge(now)
		}
		l.remove(replaced)
	}
	l.latest++
	l.entries = append(l.entries, entry{Message: msg, seq: l.latest, addedAt: now, keyWaited: keyWaited})
	l.count(&msg, +1)
	if msg.Key != "" {
		if l.byKey == nil {
			l.byKey = make(map[string]Seq)
		}
		l.byKey[msg.Key] = l.latest
	}
	return &l.entries[len(l.entries)-1]
}

// remove removes a message. That invalidates all pointers to entries.
func (l *log) remove(e *entry) {
	l.count(&e.Message, -1)
	delete(l.byKey, e.Key)
	*e = entry{seq: e.seq, isGap: true}
	l.gaps++
	for len(l.entries) > 0 && l.entries[0].isGap {
		l.entries, l.gaps = l.entries[1:], l.gaps-1
	}
	switch {
	case len(l.entries) == 0:
		l.entries, l.byKey = nil, nil // frees the memory of a burst
	case l.gaps > l.len():
		l.entries, l.gaps = slices.DeleteFunc(l.entries, func(e entry) bool { return e.isGap }), 0
	}
}

// count adds a message to the sums, or subtracts it if sign is -1.
func (l *log) count(msg *Message, sign int) {
	l.size += sign * msg.cost()
	if msg.IsOwn {
		l.ownBytes += sign * len(msg.Body)
	}
}
