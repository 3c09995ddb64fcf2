package replica

import (
	"encoding/binary"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"
)

// Records are what a member stores on disk: the entries of its maps. It does not
// store member maps and topics, because their values belong to running
// processes. Each record has changes of one map:
//
//	record  = running, wall, current, space, change…
//	change  = entry | removed, space, key
//
// running is how long processes have been running with this data, and wall is the
// system clock. The ages of the entries are valid at these times. current is
// age.contact, 0 if the map is outdated, or neverShared. removed is a byte with the
// value flagRemoved. The entry of that key is not stored any more. running and current
// are in milliseconds, and wall is in microseconds since 1970. All three are varints.
// See message.go for the rest.
//
// The space originID has a single entry. Its value consists of the origin of the
// data, the time since the latest contact with another member, and the difference
// between the two numbers in age, as varints. The times are in milliseconds. Then
// follow the identifier and Space.forgotten of each map. This record is the last one of
// each write, so that it is never newer than the entries.
//
// Later records replace earlier ones. Records are never sent to other members.
const flagRemoved = 0x80

// ErrRecord is returned for records that cannot be decoded.
var ErrRecord = errors.New("invalid record")

// change identifies an entry that has changed since the last call of Unsaved.
type change struct {
	space *Space
	key   string
}

// noteUnsaved records that an entry must be stored on disk.
func (s *Store) noteUnsaved(sp *Space, key string) {
	if s.unsaved != nil && sp.Kind == Map {
		s.unsaved[change{sp, key}] = struct{}{}
	}
}

// HasUnsaved reports whether entries have changed since the last call of
// Unsaved.
func (s *Store) HasUnsaved() bool { return len(s.unsaved) > 0 }

// Unsaved returns records with all changes since the last call. There is at
// least one record for each map, so that the times in it are up to date.
func (s *Store) Unsaved(t Time) (records [][]byte) {
	s.begin(t)
	changed := make(map[*Space][]string)
	for c := range s.unsaved {
		changed[c.space] = append(changed[c.space], c.key)
	}
	clear(s.unsaved)
	for _, sp := range s.sortedSpaces() {
		if sp.Kind != Map {
			continue
		}
		record := s.recordHeader(sp)
		for _, key := range slices.Sorted(slices.Values(changed[sp])) {
			if e := sp.find(key); e != nil {
				record = s.appendStored(record, sp.id, e, s.now)
			} else {
				record = binary.LittleEndian.AppendUint32(append(record, flagRemoved), sp.id)
				record = appendString(record, key)
			}
		}
		records = append(records, record)
	}
	return append(records, s.originRecord())
}

// maxRecord is the size in bytes at which All begins a new record.
const maxRecord = 1 << 20

// All returns the records of all maps. The entries are those at the time of the
// call. Later changes do not affect them, so the sequence can be read while the
// store is in use.
func (s *Store) All(t Time) iter.Seq[[]byte] {
	s.begin(t)
	type part struct {
		header  []byte
		space   uint32
		entries []*entry
	}
	var parts []part
	for _, sp := range s.sortedSpaces() {
		if sp.Kind == Map {
			parts = append(parts, part{s.recordHeader(sp), sp.id, slices.Collect(sp.each)})
		}
	}
	now, origin := s.now, s.originRecord()
	return func(yield func([]byte) bool) {
		for _, p := range parts {
			record := slices.Clone(p.header)
			for _, e := range p.entries {
				if record = s.appendStored(record, p.space, e, now); len(record) >= maxRecord {
					if !yield(record) {
						return
					}
					record = slices.Clone(p.header)
				}
			}
			if !yield(record) {
				return
			}
		}
		yield(origin)
	}
}

// recordHeader returns the beginning of a record for a map.
func (s *Store) recordHeader(sp *Space) []byte {
	current := max(s.age().contact, time.Millisecond)
	if sp.outdated {
		current = 0
	} else if !sp.shared {
		current = neverShared
	}
	return s.appendHeader(sp.id, current)
}

// neverShared replaces the time in the records of a map that no other member has had
// open.
const neverShared = MaxTTL

func (s *Store) appendHeader(space uint32, current time.Duration) []byte {
	b := binary.AppendUvarint(nil, uint64((s.uptime+s.now)/time.Millisecond))
	b = binary.AppendUvarint(b, s.wall)
	b = binary.AppendUvarint(b, uint64(max(0, current)/time.Millisecond))
	return binary.LittleEndian.AppendUint32(b, space)
}

// earlyTTL is stored as the lifetime of an early change that does not expire. Earlier
// versions read it as MaxTTL.
const earlyTTL = MaxTTL + time.Millisecond

// appendStored appends an entry to a record. An entry that this member has written is
// stored with its age, as if it had the longest lifetime: see entry.known.
func (s *Store) appendStored(record []byte, space uint32, e *entry, now time.Duration) []byte {
	if e.writer == s.Self && e.ttl == 0 {
		ttl := MaxTTL
		if e.early {
			ttl = earlyTTL
		}
		// Other fields may change while the sequence of All is read.
		e = &entry{key: e.key, value: e.value, writer: e.writer, version: e.version, ttl: ttl, written: e.written}
	}
	return appendEntry(record, space, e, now)
}

// originRecord returns the record of the space originID.
func (s *Store) originRecord() []byte {
	own := s.age()
	value := binary.AppendUvarint(nil, uint64(s.origin))
	value = binary.AppendUvarint(value, uint64((s.now-s.lastCompared)/time.Millisecond))
	value = binary.AppendUvarint(value, uint64(max(0, own.total-own.contact)/time.Millisecond))
	for _, sp := range s.sortedSpaces() {
		if sp.Kind == Map {
			value = binary.AppendUvarint(binary.LittleEndian.AppendUint32(value, sp.id), sp.forgotten)
		}
	}
	return appendEntry(s.appendHeader(originID, own.contact), originID, &entry{value: string(value)}, s.now)
}

// Restorer reads the records of a previous process.
type Restorer struct {
	running time.Duration // of the latest record
	wall    uint64        // of the latest record
	spaces  map[uint32]*restored
}

// restored is a space in the records.
type restored struct {
	current   time.Duration // of its latest record
	forgotten uint64        // see Space.forgotten
	entries   map[string]*entry
}

// Add reads a record. It must be called in the order in which the records were
// written.
func (r *Restorer) Add(record []byte) error {
	in := &reader{b: record}
	running := in.duration()
	wall, current, id := in.uvarint(), in.duration(), in.uint32()
	if in.failed {
		return ErrRecord
	}
	r.running, r.wall = running, wall
	if r.spaces == nil {
		r.spaces = make(map[uint32]*restored)
	}
	sp := r.spaces[id]
	if sp == nil {
		sp = &restored{entries: make(map[string]*entry)}
		r.spaces[id] = sp
	}
	sp.current = current
	for !in.empty() {
		if in.b[0] == flagRemoved {
			in.take(5) // the flag and the space
			delete(sp.entries, in.string(MaxKey))
		} else if _, e := in.readEntry(running); e != nil {
			sp.entries[e.key] = e
		}
	}
	if in.failed {
		return ErrRecord
	}
	return nil
}

// Restore adds the entries that r has read. It is called once, before Start.
func (s *Store) Restore(t Time, r *Restorer) {
	s.begin(t)
	s.uptime = r.running - s.now
	s.restoreAge(r)
	stopped := time.Duration(0) // how long no process of this member was running
	if s.wall > r.wall && r.wall > 0 {
		stopped = time.Duration(min(s.wall-r.wall, maxAhead)) * time.Microsecond
	}
	alone := false // no other member has seen the latest changes
	for _, id := range slices.Sorted(maps.Keys(r.spaces)) {
		from, sp := r.spaces[id], s.spaces[id]
		if sp == nil {
			sp = s.add(Map, id)
		}
		sp.shared, sp.forgotten = from.current < neverShared, max(sp.forgotten, from.forgotten)
		sp.outdated = from.current == 0 && s.contact > 0 || s.contact-from.current > s.TombstoneTTL
		for _, key := range slices.Sorted(maps.Keys(from.entries)) {
			e, old := from.entries[key], sp.find(key)
			if e.ttl > 0 {
				e.written += s.now - r.running // was measured in running time
				s.adjustLifetime(e, stopped)
				sp.early, alone = sp.early || e.early, alone || e.early
			}
			if e.newerThan(old) && (old == nil || !old.early || !s.replaceEarly(sp, old, e)) {
				s.set(sp, old, e)
				delete(s.unsaved, change{sp, key}) // it is on the disk already
			}
		}
	}
	if s.now-s.lastCompared <= contactInterval && !alone { // the previous process was not cut off
		s.lastCompared = s.now
	}
	s.markKnown()
	s.expire()
}

// restoreAge restores the origin and the age of the data.
func (s *Store) restoreAge(r *Restorer) {
	s.origin, s.contact, s.lastCompared = 0, 0, s.now
	var alone time.Duration
	for _, sp := range r.spaces {
		sp.forgotten = r.wall // earlier versions have not stored which deletions they had forgotten
	}
	if last := r.spaces[originID]; last != nil {
		for _, e := range last.entries {
			in := &reader{b: []byte(e.value)}
			s.origin, s.lastCompared, alone = uint32(in.uvarint()), s.now-in.duration(), in.duration()
			for !in.empty() {
				id, version := in.uint32(), in.uvarint()
				if sp := r.spaces[id]; sp != nil {
					sp.forgotten = version
				}
			}
		}
		s.contact = last.current
		delete(r.spaces, originID)
	} else { // an earlier version has written the records
		for _, sp := range r.spaces {
			s.contact = max(s.contact, sp.current)
		}
	}
	s.total = s.contact + alone - s.now
}

// adjustLifetime corrects the age of a restored entry with a lifetime, and removes the
// lifetime that appendStored has added. stopped is how long no process of this member
// was running.
func (s *Store) adjustLifetime(e *entry, stopped time.Duration) {
	left := e.written + e.ttl - s.now
	switch {
	case e.ttl >= MaxTTL && !e.deleted: // see appendStored
		unseen := e.written > s.lastCompared+10*time.Millisecond // the times are rounded
		e.early, e.ttl = unseen && e.ttl == earlyTTL && e.writer == s.Self, 0
	case !e.deleted && left > 0:
		// A value expires at most now. Then its tombstone has its full lifetime:
		// no deletion is forgotten while the cluster is stopped.
		e.written -= min(stopped, left)
		e.estimated = stopped > 0
	}
}
