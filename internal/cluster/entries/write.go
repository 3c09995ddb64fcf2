package entries

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

var (
	// ErrFull is returned when an entry would exceed Options.MaxBytes.
	ErrFull = errors.New("the store is full")
	// ErrTooLarge is wrapped by the errors for keys over MaxKey and values over
	// MaxValue.
	ErrTooLarge = errors.New("too large")
)

// WriteMode says what becomes of the changes that the application makes in a
// map.
type WriteMode uint8

// The modes of writing.
const (
	WriteOrdinary WriteMode = iota // the member has the data, or is alone with what it has stored
	WriteDrafts                    // the data of the others is awaited: see draft.go
	WriteWeak                      // the member has never had data, and there is nobody to ask
)

// Put sets the value of a key. The value expires after ttl, unless ttl is 0.
func (s *Store) Put(m *Map, key, value string, ttl time.Duration) error {
	switch {
	case len(key) > MaxKey:
		return fmt.Errorf("%w: the key has %d bytes, and the maximum is %d", ErrTooLarge, len(key), MaxKey)
	case len(value) > MaxValue:
		return fmt.Errorf("%w: the encoded value has %d bytes, and the maximum is %d", ErrTooLarge, len(value), MaxValue)
	}
	return s.write(m, key, &Entry{Value: value, TTL: min(ttl, MaxTTL)}, s.MaxBytes)
}

// Delete removes a key. It leaves a tombstone even if the key is absent,
// because an older value may be on its way. Only such a tombstone needs further
// memory, for which there is a reserve. When that is used up, Delete returns
// ErrFull.
func (s *Store) Delete(m *Map, key string) error {
	if len(key) > MaxKey {
		return nil // no member can have it
	}
	e := &Entry{Deleted: true, TTL: s.tombstoneTTL(m, m.visible(key))}
	return s.write(m, key, e, s.MaxBytes+s.MaxBytes/2)
}

// maxFencedAhead is how far Time.Fenced may be ahead of the wall clock. It leaves the
// receivers' clocks a quarter of MaxAhead to be behind.
const maxFencedAhead = MaxAhead / 4 * 3

// stamp returns the time in the version of a change. A program can raise epochs so far
// that no member would accept them as versions.
func (t Time) stamp() uint64 {
	if t.Fenced == 0 || t.Fenced > t.Wall+maxFencedAhead {
		return t.Wall
	}
	return t.Fenced
}

// NextVersion returns the version of an ordinary change that writer makes at some time.
func (m *Map) NextVersion(t Time, writer, key string) uint64 {
	return m.versionAfter(t.stamp(), writer, m.visible(key))
}

// versionAfter is OrdinaryVersion, but above the floor.
func (m *Map) versionAfter(stamp uint64, writer string, old *Entry) uint64 {
	return OrdinaryVersion(max(stamp, m.floor.UpTo+1), writer, old)
}

// write gives a change of the application its key and version, and stores it unless
// the memory of all entries would exceed limit.
func (s *Store) write(m *Map, key string, e *Entry, limit int) error {
	m.clockOffset = s.stamp - uint64(s.now.Microseconds())
	seen := m.visible(key)
	if seen != nil {
		e.Key = seen.Key
	} else {
		e.Key = strings.Clone(key) // it may be a part of a long string
	}
	if !s.makeRoom(e.Size()-s.freedBy(m, e, seen), limit) {
		return ErrFull
	}
	e.Writer, e.Written = s.Self, s.now
	// A weak deletion would remove nothing that others have written, and a weak
	// value could not replace an ordinary entry.
	if m.Writes == WriteWeak && !m.HasOwners && !e.Deleted && (seen == nil || seen.IsWeak()) {
		e.Version = weakVersion(s.wall, seen)
	} else {
		e.Version = m.versionAfter(s.stamp, s.Self, seen)
	}
	delete(m.ignored, e.Key)
	if m.Writes == WriteDrafts {
		s.setDraft(m, e)
	} else {
		s.publish(m, e)
	}
	return nil
}
