package replica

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

// writeMode says what becomes of the changes that this member makes in a space.
type writeMode uint8

const (
	writeOrdinary writeMode = iota // the member has the data, or is alone with what it has stored
	writeDrafts                    // the data of the others is awaited: see draft.go
	writeWeak                      // the member has never had data, and there is nobody to ask
)

// Put sets the value of a key. The value expires after ttl, unless ttl is 0.
func (m *Member) Put(t Time, sp *Space, key, value string, ttl time.Duration) error {
	m.begin(t)
	switch {
	case len(key) > MaxKey:
		return fmt.Errorf("%w: the key has %d bytes, and the maximum is %d", ErrTooLarge, len(key), MaxKey)
	case len(value) > MaxValue:
		return fmt.Errorf("%w: the encoded value has %d bytes, and the maximum is %d", ErrTooLarge, len(value), MaxValue)
	}
	return m.write(sp, &entry{key: strings.Clone(key), value: value, ttl: min(ttl, MaxTTL)}, m.MaxBytes)
}

// Delete removes a key. It leaves a tombstone even if the key is absent, because
// an older value may be on its way. Only such a tombstone needs further memory,
// for which there is a reserve. When that is used up, Delete returns ErrFull.
func (m *Member) Delete(t Time, sp *Space, key string) error {
	m.begin(t)
	if len(key) > MaxKey {
		return nil // no member can have it
	}
	e := &entry{key: strings.Clone(key), deleted: true, ttl: m.tombstoneTTL(sp.visible(key))}
	return m.write(sp, e, m.MaxBytes+m.MaxBytes/2)
}

// write gives a change of the application its version, and stores it unless the
// memory of all entries would exceed limit.
func (m *Member) write(sp *Space, e *entry, limit int) error {
	if m.missing.recheck { // sp.writes may be out of date
		m.advanceAll()
	}
	seen := sp.visible(e.key)
	if !m.makeRoom(e.size()-sp.freedBy(e, seen), limit) {
		return ErrFull
	}
	e.writer, e.written = m.Self, m.now
	// A weak deletion would remove nothing that others have written, and a weak
	// value could not replace an ordinary entry.
	if sp.writes == writeWeak && !e.deleted && (seen == nil || seen.isWeak()) {
		e.version = weakVersion(m.wall, seen)
	} else {
		e.version = ordinaryVersion(m.wall, m.Self, seen)
	}
	delete(sp.ignored, e.key)
	if sp.writes == writeDrafts {
		m.setDraft(sp, e)
	} else {
		m.publish(sp, e)
	}
	return nil
}

// freedBy returns the memory that is free again when e has replaced seen.
func (sp *Space) freedBy(e, seen *entry) int {
	if seen == nil || seen.expired && !e.deleted { // makeRoom counts expired entries as free
		return 0
	}
	return seen.size()
}

// publish stores a change of this member, and sends it to the others.
func (m *Member) publish(sp *Space, e *entry) {
	m.set(sp, e)
	m.noteUnconfirmed(sp)
	m.spread(sp, e)
}

// set stores an entry in the place of that with the same key.
func (m *Member) set(sp *Space, e *entry) {
	keyHash := Hash(e.key)
	if !e.expired {
		e.hash = e.computeHash(keyHash)
	}
	old := sp.table.put(keyHash, e)
	if old != nil {
		e.covers = e.covers || old.outlives(e)
		m.release(sp, old)
	}
	m.retain(sp, e)
	m.noteStored(sp, e.key, old, e)
}

// remove removes an entry without leaving a tombstone.
func (m *Member) remove(sp *Space, e *entry) {
	m.release(sp, e)
	sp.table.remove(Hash(e.key), e.key)
	m.noteStored(sp, e.key, e, nil)
}

// retain counts the memory of a new entry, and sets its timer.
func (m *Member) retain(sp *Space, e *entry) {
	m.memory.add(sp, e, 1)
	m.countForOlder(sp, e, 1)
	switch {
	case e.expired:
		m.quiet.add(e.end()+retention(e), sp, e)
	case e.ttl > 0:
		m.ends.add(e.end(), sp, e)
	}
}

// release is the reverse of retain.
func (m *Member) release(sp *Space, e *entry) {
	m.memory.add(sp, e, -1)
	m.countForOlder(sp, e, -1)
	e.replaced = true
	if e.expired {
		m.quiet.remove(e)
	} else {
		m.ends.remove(e)
	}
}

// noteStored is called when the entry of a key has changed. before or after may
// be nil.
func (m *Member) noteStored(sp *Space, key string, before, after *entry) {
	m.noteUnsaved(sp, key, before.isValue() && !after.isValue())
	if after != nil && !after.expired {
		m.noteChanged(sp)
	}
	switch {
	case sp.isDirectory:
		m.noteAnnouncement(key)
	case sp.drafts[key] == nil:
		m.noteVisible(sp, key, before, after)
	}
}

// noteVisible is called when the entry that the application sees has changed.
// before or after may be nil.
func (m *Member) noteVisible(sp *Space, key string, before, after *entry) {
	had, has := before.isValue(), after.isValue()
	if had {
		sp.values, sp.bytes = sp.values-1, sp.bytes-len(key)-len(before.value)
	}
	if has {
		sp.values, sp.bytes = sp.values+1, sp.bytes+len(key)+len(after.value)
	}
	switch {
	case !had && !has:
		return
	case !had:
		sp.first.add(key)
	case !has:
		sp.first.remove(key)
	}
	m.out.Changes = append(m.out.Changes, Change{Space: sp, Key: key, Had: had})
}

// memory is the size of entries in bytes.
type memory struct {
	all     int
	expired int // of those that can be removed when there is no room
	topics  int // of the messages of all topics
	memos   int // of what SetMemo has stored; not a part of all
}

// add adds an entry if n is 1, or subtracts it if n is -1.
func (m *memory) add(sp *Space, e *entry, n int) {
	size := n * e.size()
	m.all += size
	m.memos += n * int(e.memoSize)
	if e.expired {
		m.expired += size
	}
	if sp.Kind == Topic {
		m.topics += size
	}
}

// Size returns the memory of all entries in bytes.
func (m *Member) Size() int { return m.memory.all }

// makeRoom reports whether the entries may grow by so many bytes without
// exceeding limit. Above MaxBytes, it removes expired entries.
func (m *Member) makeRoom(growth, limit int) bool {
	if growth <= 0 {
		return true
	}
	if m.memory.all-m.memory.expired+growth > limit {
		return false
	}
	for m.memory.all+growth > m.MaxBytes && len(m.quiet) > 0 {
		oldest := m.quiet[0]
		if oldest.entry.covers {
			m.drop("tombstone of an expired key: the store is full")
		}
		m.forget(oldest.space, oldest.entry)
	}
	return true
}
