package bulk

import (
	"time"

	"github.com/memberlist/memberlist/internal/util/recent"
)

// id identifies a message.
type id [16]byte

const (
	// maxSeen and maxAge limit the number of stored identifiers and their age.
	// They take about 8 MB, and suffice for 2,000 broadcasts per second.
	maxSeen = 1 << 16
	maxAge  = 10 * time.Minute
	// minAge is how long a message may be in transit between members. A slow
	// send ends only at the TCP timeout.
	minAge = 30 * time.Second
)

// seen is the set of identifiers of recent messages. The zero value is empty.
type seen struct {
	addedAt recent.Map[id, time.Time]
}

// full reports whether add would remove an identifier whose message may still
// be in transit. If that message arrived again, it would be treated as a new
// one. Members could then forward it to each other endlessly.
func (s *seen) full(now time.Time) bool {
	return s.addedAt.Len() == maxSeen && s.oldestAge(now) < minAge
}

// add adds an identifier. It returns false if s already contains it.
func (s *seen) add(x id, now time.Time) bool {
	for s.addedAt.Len() > 0 && s.oldestAge(now) > maxAge {
		s.addedAt.RemoveOldest()
	}
	return s.addedAt.Add(x, now, maxSeen)
}

// oldestAge returns the age of the oldest identifier. s must not be empty.
func (s *seen) oldestAge(now time.Time) time.Duration {
	_, at := s.addedAt.Oldest()
	return now.Sub(at)
}
