package outbox

// This file knows which messages would be lost with this node. A message is saved
// once a forwarder has acknowledged it: that member then has the same duty. If all
// members have acknowledged it, it needs no forwarder, unless Machine.IsCutOff.

import "time"

// safety follows the messages that are not saved.
type safety struct {
	saved   Seq       // a forwarder has acknowledged all waiting messages up to this one
	lostAt  time.Time // when the latest message was added that has been given up unsaved
	lost    lostKeys  // of those that have expired, or that gossip could not carry either
	lastPut Seq       // the latest message from Put
	flushed Seq       // the result of the latest Flush

	reliesOnGossip bool      // gossip has taken the place of such a message's bundle
	putAckedAt     time.Time // when the receivers last acknowledged a message from Put
}

// maxLostKeys bounds the memory of lostKeys.
const maxLostKeys = 1000

// lostKeys has the keys of lost messages, until later ones replace them. The empty key
// is never replaced, so it also stands for those beyond maxLostKeys.
type lostKeys map[string]struct{}

func (l *lostKeys) add(key string) {
	if *l == nil {
		*l = make(lostKeys)
	}
	if len(*l) >= maxLostKeys {
		key = ""
	}
	(*l)[key] = struct{}{}
}

func (s *safety) added(e *entry) {
	if e.Key != "" {
		delete(s.lost, e.Key)
	}
	if e.IsOwn {
		s.lastPut = e.seq
	}
}

func (s *safety) forwarded(last Seq) { s.saved = max(s.saved, last) }

// refused records a message for which there was no room. The caller of Put knows
// of that, but the sender of a forwarded message relies on this node.
func (s *safety) refused(now time.Time, msg *Message) {
	if !msg.IsOwn {
		s.lostAt = now
	}
}

// acked records that no receiver needs a message any more. mayLack is true if one
// of them has not really acknowledged it, because it cannot read bundles.
func (s *safety) acked(now time.Time, e *entry, mayLack bool) {
	if e.IsOwn {
		s.putAckedAt = now
	}
	if mayLack {
		s.abandoned(e, e.isGossiped)
	}
}

// abandoned records that a message is removed although a receiver may lack it.
// mayArrive is true if gossip takes the place of its bundle.
func (s *safety) abandoned(e *entry, mayArrive bool) {
	if e.seq <= s.saved {
		return
	}
	s.lostAt = later(s.lostAt, e.addedAt)
	if mayArrive {
		s.reliesOnGossip = true
	} else {
		s.lost.add(e.Key)
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Flush makes all messages due at once, and returns the latest one.
func (m *Machine) Flush() Seq {
	m.release()
	m.settlesAt, m.isOutdated = time.Time{}, true // a Tick removes what waits only for that
	m.safety.flushed = m.log.latest
	return m.log.latest
}

// HasPutSinceFlush reports whether a message from Put is newer than each Flush.
func (m *Machine) HasPutSinceFlush() bool { return m.safety.lastPut > m.safety.flushed }

// IsAcked reports whether no receiver needs a message up to last any more.
func (m *Machine) IsAcked(last Seq) bool {
	oldest := m.log.oldest()
	return oldest == nil || oldest.seq > last || m.isAlone
}

// IsSaved reports whether waiting would save no further message up to last.
func (m *Machine) IsSaved(last Seq) bool { return m.safety.saved >= last || m.IsAcked(last) }

// UnsavedAt returns when the latest message was added that may be lost with this
// node, or the zero time. Of those after last, only the messages from Put count:
// a leaving node has told the senders of the others not to rely on it.
func (m *Machine) UnsavedAt(last Seq) time.Time { return later(m.safety.lostAt, m.waitingAt(last)) }

// NeedsState reports whether only this node's state can still bring a message to the
// members: it is unsaved, and gossip has not carried it. last is that of UnsavedAt.
// gossipMayFail is true if an outage may ever have taken a broadcast.
func (m *Machine) NeedsState(last Seq, gossipMayFail bool) bool {
	return len(m.safety.lost) > 0 || !m.waitingAt(last).IsZero() || m.safety.reliesOnGossip && gossipMayFail
}

// waitingAt is UnsavedAt for the messages that still wait.
func (m *Machine) waitingAt(last Seq) (at time.Time) {
	last = max(last, m.safety.lastPut)
	for _, e := range m.log.after(m.safety.saved) {
		if e.seq <= last {
			at = later(at, e.addedAt)
		}
	}
	return at
}

// SpreadTime returns how long the members need to forward a message, given their
// GossipInterval.
func SpreadTime(gossipInterval time.Duration) time.Duration {
	return lazyDelay + min(max(gossipInterval, 0), time.Hour)
}

// PutAckedAt returns when the receivers last acknowledged a message from Put, or
// the zero time.
func (m *Machine) PutAckedAt() time.Time { return m.safety.putAckedAt }
