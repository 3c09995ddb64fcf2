package entries

import "time"

// Map holds the entries of a map, of a member map or of a topic. Only a Store
// changes them. The zero value with a Ref is an empty map.
type Map struct {
	Ref
	// Reserve is memory in bytes that received entries of this map may use when
	// the store is full.
	Reserve int
	// Writes says what becomes of the changes that the application makes.
	Writes WriteMode
	// HasOwners means that each key has one writer at a time, so no change is weak.
	HasOwners bool

	table     table               // the latest known entry of each key
	drafts    map[string]*draft   // by key; each hides the entry in the table
	ignored   map[string]struct{} // keys of own drafts and weak changes that have lost
	forgotten uint64              // highest version of a deletion that any member has forgotten
	topic     topicState
	isKept    bool // see Store.SetKept
	hasDoubts bool // see HasDoubts

	floor       Floor
	hasVoters   bool   // see Store.SetHasVoters
	clockOffset uint64 // of the clock in the latest write's version to Time.Now, in microseconds; 0 if there was none

	values, bytes int     // number of keys that the application sees, and their size with the values
	index         index   // of these keys
	scans         []*Scan // those between Begin and End
}

// Find returns the entry of a key, even if it has expired, or nil. It does not
// return drafts.
func (m *Map) Find(key string) *Entry { return m.table.find(key) }

// Entries yields all entries, including tombstones and expired ones, but no
// drafts and no doubted values. The map must not change meanwhile.
func (m *Map) Entries(yield func(*Entry) bool) {
	m.table.all(func(e *Entry) bool { return e.isDoubted || yield(e) })
}

// Count returns the number of values and tombstones, without drafts.
func (m *Map) Count() int { return m.table.count }

// Value is what a member knows about a key.
type Value struct {
	Data    string
	Writer  string
	Version uint64        // 0 for a draft
	End     time.Duration // when it expires, as Time.Now, or Never
	Memo    any           // the decoded Data, if the caller has stored it with SetMemo
}

// TTL returns the time from now until the value expires, which is not positive
// if that is overdue. expires is false if the value has no TTL.
func (v Value) TTL(now time.Duration) (ttl time.Duration, expires bool) {
	if v.End == Never {
		return 0, false
	}
	return v.End - now, true
}

// visible returns the entry of a key that the application sees, or nil.
func (m *Map) visible(key string) *Entry {
	if len(m.drafts) > 0 {
		if d := m.drafts[key]; d != nil {
			return d.Entry
		}
	}
	return m.table.find(key)
}

func (e *Entry) export() Value { return e.exportWith(e.memo) }

// exportWith is export with another memo. It reads only fields that never change.
func (e *Entry) exportWith(memo any) Value {
	if e.isDraft {
		return Value{Data: e.Value, Writer: e.Writer, End: e.End(), Memo: memo}
	}
	return Value{Data: e.Value, Writer: e.Writer, Version: e.Version, End: e.End(), Memo: memo}
}

// Get returns the value of a key. It returns false if the key does not exist,
// was deleted or has expired.
func (m *Map) Get(key string) (Value, bool) {
	if e := m.visible(key); e.IsValue() {
		return e.export(), true
	}
	return Value{}, false
}

// Lookup is like Get, but it also returns the writer and version of a deletion.
// deleted is also true if the key never existed.
func (m *Map) Lookup(key string) (v Value, deleted bool) {
	e := m.visible(key)
	if e == nil {
		return Value{}, true
	}
	return e.export(), !e.IsValue()
}

// SetMemo stores v.Memo with the value of a key, if that is still v.Data. Get
// returns it until the key changes. Package cluster keeps decoded values there.
// All memos together take up to MaxBytes; size is the memory of this one.
func (s *Store) SetMemo(m *Map, key string, v Value, size int) {
	if e := m.visible(key); s.HasRoomForMemo(size) && e.IsValue() && e.memo == nil && e.Value == v.Data {
		e.memo, e.memoSize = v.Memo, int32(size)
		s.memory.memos += size
	}
}

// HasRoomForMemo reports whether SetMemo can store so many bytes. One memo has
// at most four times the size of the longest value, so that it cannot take the
// room of all others.
func (s *Store) HasRoomForMemo(size int) bool {
	return size <= min(s.MaxBytes-s.memory.memos, 4*MaxValue)
}

// All yields the values in the order of their keys, but no messages of a topic. The
// map must not change meanwhile: see Scan.
func (m *Map) All(yield func(key string, v Value) bool) {
	m.index.ascend("", func(key string) bool { return yield(key, m.visible(key).export()) })
}

// FirstKeys returns the n lowest keys, sorted.
func (m *Map) FirstKeys(n int) (keys []string) {
	for key := range m.All {
		if len(keys) >= n {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// Len returns the number of values.
func (m *Map) Len() int { return m.values }

// Bytes returns the size of all values and their keys.
func (m *Map) Bytes() int { return m.bytes }

// Digest returns a number that is equal on members that have the same entries.
func (m *Map) Digest() uint64 { return m.table.digest }
