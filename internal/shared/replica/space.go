package replica

import (
	"errors"
	"fmt"
	"time"
)

// Kind is the kind of a space.
type Kind uint8

// The kinds of spaces.
const (
	Map       Kind = iota // any member writes any key
	MemberMap             // the key is the name of the only member that writes it
	Topic                 // entries are messages, which expire after TopicTTL
)

// kindNames are put before the names of spaces, so that a map and a topic with
// the same name have different identifiers.
var kindNames = [...]string{"map/", "member/", "topic/"}

// ref identifies a space in messages.
type ref struct {
	Kind Kind
	// Name is empty if only the identifier is known: in records on disk, and in
	// the messages of older members.
	Name string
	id   uint32 // the hash of kind and name
}

func newRef(kind Kind, name string) ref { return ref{kind, name, fnv32(kindNames[kind] + name)} }

// matches reports whether other, which has the same identifier, can mean the
// space of this member that r describes.
func (r ref) matches(other ref) bool {
	return other.Name == "" || r.Kind == other.Kind && (r.Name == "" || r.Name == other.Name)
}

// Space is a part of the data with a name and a kind. Its methods only read,
// unless their comment says otherwise.
type Space struct {
	ref
	table       table
	isDirectory bool          // only this package uses it
	openedAt    time.Duration // when it was opened or restored

	values, bytes int     // number of keys that the application sees, and their size with the values
	first         preview // the lowest of these keys

	writes   writeMode
	drafts   map[string]*draft   // by key
	ignored  map[string]struct{} // see Ignored
	catchUp  catchUp
	pull     pull
	burst    period // in which changes are arriving in a burst
	repairs  uint8  // comparisons of its entries that this member has begun since it last met equal ones
	due      uint8  // comparisons after its latest change; not 0 while it is in schedule.changed
	handover handover
	history  history
	topic    topicState
	older    olderTopic
	unsaved  map[string]struct{} // keys that must be stored on disk; not nil if it is in journal.spaces
}

// Value is what a member knows about a key.
type Value struct {
	Data    string
	Writer  string
	Version uint64 // 0 for a draft
	Memo    any    // see SetMemo
}

// ErrName is returned for names that cannot be opened.
var ErrName = errors.New("invalid name")

// Open opens a space. If the space is open already, Open returns it. Otherwise
// it announces the space, and requests the entries of other members.
func (m *Member) Open(t Time, kind Kind, name string) (*Space, error) {
	m.begin(t)
	if name == "" || len(name) > MaxName {
		return nil, fmt.Errorf("%w %.70q: it has %d bytes, but must have 1 to %d", ErrName, name, len(name), MaxName)
	}
	r := newRef(kind, name)
	sp := m.spaces[r.id]
	switch {
	case isOlderField(r.id) || sp != nil && sp.isDirectory:
		return nil, fmt.Errorf("%w %q: it is reserved", ErrName, name)
	case sp != nil && !sp.matches(r):
		return nil, sameHashError(name, sp.Name)
	case sp != nil:
		m.setName(sp, name)
		return sp, nil
	}
	sp = m.add(r)
	m.noteName(sp)
	m.announce()
	m.fetch(sp)
	return sp, nil
}

// sameHashError is the error for two names of which one member can use only one,
// because its records contain only the hash.
func sameHashError(name, other string) error {
	return fmt.Errorf("%w %q: it has the same hash as %q, which this member has opened or stores", ErrName, name, other)
}

// add adds an empty space.
func (m *Member) add(r ref) *Space {
	sp := &Space{ref: r, openedAt: m.now}
	m.spaces[r.id], m.opened = sp, append(m.opened, sp)
	if r.Kind == Map {
		sp.writes = writeDrafts
	}
	if r.Kind != Topic { // subscribers need no earlier messages
		m.restartCatchUp(sp, fetching)
	}
	return sp
}

// addDirectory adds an empty directory.
func (m *Member) addDirectory(r ref) *Space {
	sp := &Space{ref: r, isDirectory: true}
	m.spaces[r.id], m.directory.all = sp, append(m.directory.all, sp)
	m.restartCatchUp(sp, fetching)
	return sp
}

// setName gives a space its name, if it was restored without one.
func (m *Member) setName(sp *Space, name string) {
	if sp.Name == "" {
		sp.Name = name
		m.noteName(sp)
	}
}

// resolve returns the space that another member refers to, or nil if this
// member does not have it.
func (m *Member) resolve(r ref) *Space {
	if sp := m.spaces[r.id]; sp != nil && sp.matches(r) {
		return sp
	}
	return nil
}

// Spaces returns the spaces that were opened or restored. The slice must not be
// modified.
func (m *Member) Spaces() []*Space { return m.opened }

// visible returns the entry of a key that the application sees, or nil.
func (sp *Space) visible(key string) *entry {
	if len(sp.drafts) > 0 {
		if d := sp.drafts[key]; d != nil {
			return d.entry
		}
	}
	return sp.table.find(key)
}

func (e *entry) export() Value {
	if e.isDraft {
		return Value{Data: e.value, Writer: e.writer, Memo: e.memo}
	}
	return Value{Data: e.value, Writer: e.writer, Version: e.version, Memo: e.memo}
}

// Get returns the value of a key. It returns false if the key does not exist,
// was deleted or has expired.
func (sp *Space) Get(key string) (Value, bool) {
	if e := sp.visible(key); e.isValue() {
		return e.export(), true
	}
	return Value{}, false
}

// Lookup is like Get, but it also returns the writer and version of a deletion.
// deleted is also true if the key never existed.
func (sp *Space) Lookup(key string) (v Value, deleted bool) {
	e := sp.visible(key)
	if e == nil {
		return Value{}, true
	}
	return e.export(), !e.isValue()
}

// SetMemo stores v.Memo with the value of a key, if that is still v.Data. Get returns
// it until the key changes. Package cluster keeps decoded values there. All memos
// together take up to MaxBytes; size is the memory of this one.
func (m *Member) SetMemo(sp *Space, key string, v Value, size int) {
	if e := sp.visible(key); m.HasRoomForMemo(size) && e.isValue() && e.memo == nil && e.value == v.Data {
		e.memo, e.memoSize = v.Memo, int32(size)
		m.memory.memos += size
	}
}

// HasRoomForMemo reports whether SetMemo can store so many bytes.
func (m *Member) HasRoomForMemo(size int) bool {
	return size <= min(m.MaxBytes-m.memory.memos, 4*MaxValue)
}

// All calls yield for each value, in no particular order.
func (sp *Space) All(yield func(key string, v Value) bool) {
	for key, d := range sp.drafts {
		if d.isValue() && !yield(key, d.export()) {
			return
		}
	}
	for e := range sp.table.all {
		if e.isValue() && sp.drafts[e.key] == nil && !yield(e.key, e.export()) {
			return
		}
	}
}

// Len returns the number of values.
func (sp *Space) Len() int { return sp.values }

// Bytes returns the size of all values and their keys.
func (sp *Space) Bytes() int { return sp.bytes }

// Digest returns a number that is equal on members that have the same entries.
func (sp *Space) Digest() uint64 { return sp.table.digest }
