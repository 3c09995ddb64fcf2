package packet

import "time"

// id identifies a message.
type id [16]byte

const (
	// maxSeen and maxAge limit the number of stored identifiers and their age.
	maxSeen = 1 << 16
	maxAge  = 10 * time.Minute
	// minAge is how long a message may be in transit between members. A slow
	// send ends only at the TCP timeout.
	minAge = 30 * time.Second
)

// seen is the set of identifiers of recent messages. The zero value is empty.
type seen struct {
	ids   map[id]struct{}
	order []seenEntry // oldest first
}

// seenEntry is an identifier and the time at which it was added.
type seenEntry struct {
	id id
	at time.Time
}

// full reports whether add would remove an identifier whose message may still
// be in transit. If that message arrived again, it would be treated as a new
// one. Members could then forward it to each other endlessly.
func (s *seen) full(now time.Time) bool {
	return len(s.order) == maxSeen && now.Sub(s.order[0].at) < minAge
}

// add adds an identifier. It returns false if s already contains it.
func (s *seen) add(x id, now time.Time) bool {
	for len(s.order) > 0 && now.Sub(s.order[0].at) > maxAge {
		s.removeOldest()
	}
	if _, ok := s.ids[x]; ok {
		return false
	}
	if len(s.order) == maxSeen {
		s.removeOldest()
	}
	if s.ids == nil {
		s.ids = make(map[id]struct{})
	}
	s.ids[x] = struct{}{}
	s.order = append(s.order, seenEntry{x, now})
	return true
}

func (s *seen) removeOldest() {
	delete(s.ids, s.order[0].id)
	s.order = s.order[1:]
}
