package replica

// Records are what a member stores on disk: the entries of its maps. It does not
// store member maps and topics, because their values belong to running
// processes. Each record has changes of one map:
//
//	record  = running, wall, current, space, change…
//	change  = entry | removed, space, key
//	entry   = flags, space, version, [ttl, age], writer, key, value
//
// running is how long processes have been running with this data, and wall is the
// system clock. The ages of the entries are valid at these times. current is
// age.contact, 0 if the map is outdated, or neverShared. space is the identifier of
// the map. removed is a byte with the value flagRemoved. The entry of that key is
// not stored any more. running and current are in milliseconds, and wall is in
// microseconds since 1970. All three are varints. See message.go for the rest.
//
// The space originID has a single entry. Its value consists of the origin of the
// data, the time since the latest contact with another member, and the difference
// between the two times in age, as varints. The times are in milliseconds. Then
// follow the identifier and history.forgotten of each map in the same write. This
// record is the last one of each write, so that it is never newer than the entries.
//
// Later records replace earlier ones. Records are never sent to other members.

import (
	"encoding/binary"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
)

const (
	flagRemoved = 0x80
	// maxRecord is the size in bytes at which a new record begins.
	maxRecord = 1 << 20
	// neverShared replaces the time in the records of a map that no other member
	// has had.
	neverShared = MaxTTL
)

// originID is the identifier of a space that only records have.
var originID = entries.FNV32("\x00origin")

// ErrRecord is returned for records that cannot be decoded.
var ErrRecord = errors.New("invalid record")

// journal holds what must be stored on disk.
type journal struct {
	restoring bool          // the entries that are being set are on the disk already
	uptime    time.Duration // how long previous processes have run, without the time before now
	spaces    []*Space      // with changes
	size      int           // of the changed keys in bytes, each with entryOverhead
	next      Unsaved       // without the Records
}

// Unsaved is what has changed since the last call of Member.Unsaved.
type Unsaved struct {
	// Records must be appended to the earlier ones. They leave out the maps that
	// have not changed, which count as outdated after TombstoneTTL. So All must
	// replace the records before that.
	Records [][]byte
	// Names are those of maps that were opened. They must be stored first: see
	// Restorer.Name.
	Names []string
	// Discarded are records of the entries that were removed after a long absence.
	// They should be kept in another file. If a member starts with it, the
	// entries exist again.
	Discarded [][]byte
	// Erased is true if a value was deleted or has expired.
	Erased bool
	// Incomplete is true if changes are missing, because Unsaved was not called
	// for a long time. All must then replace the records.
	Incomplete bool
}

// noteName records that a space has got its name.
func (m *Member) noteName(sp *Space) {
	if m.noteUnsavedSpace(sp) {
		m.journal.next.Names = append(m.journal.next.Names, sp.Name)
	}
}

// noteUnsavedSpace records that a space needs a new record. It returns false if
// the space is not stored.
func (m *Member) noteUnsavedSpace(sp *Space) bool {
	if !m.Persistent || sp.Kind != Map {
		return false
	}
	if sp.unsaved == nil {
		sp.unsaved, m.journal.spaces = make(map[string]struct{}), append(m.journal.spaces, sp)
	}
	return true
}

// noteUnsaved records that a key must be stored. erased is true if it had a value,
// and has none now.
func (m *Member) noteUnsaved(sp *Space, key string, erased bool) {
	j := &m.journal
	if j.restoring || !m.noteUnsavedSpace(sp) {
		return
	}
	j.next.Erased = j.next.Erased || erased
	if _, known := sp.unsaved[key]; known {
		return
	}
	if j.size > 2*m.MaxBytes+maxRecord { // most of them were removed, and the disk hangs
		j.next.Incomplete = true
		return
	}
	sp.unsaved[key], j.size = struct{}{}, j.size+entries.Overhead+len(key)
}

// noteDiscarded records entries that are removed after a long absence.
func (m *Member) noteDiscarded(sp *Space, list []*entries.Entry) {
	if m.Persistent {
		p := part{m.recordHeader(sp.ID, neverShared), sp.ID, list}
		m.journal.next.Discarded = slices.AppendSeq(m.journal.next.Discarded, p.records(m.Self, m.now))
	}
}

// HasUnsaved reports whether anything has changed since the last call of Unsaved.
func (m *Member) HasUnsaved() bool { return len(m.journal.spaces) > 0 }

// Unsaved returns what has changed since the last call.
func (m *Member) Unsaved(t Time) Unsaved {
	m.begin(t)
	j := &m.journal
	u := j.next
	for _, sp := range j.spaces {
		p, removed := part{header: m.mapHeader(sp), space: sp.ID}, []byte(nil)
		for _, key := range slices.Sorted(maps.Keys(sp.unsaved)) {
			if e := sp.ToSave(key); e != nil {
				p.list = append(p.list, e)
			} else {
				removed = appendString(binary.LittleEndian.AppendUint32(append(removed, flagRemoved), sp.ID), key)
			}
		}
		u.Records = slices.AppendSeq(u.Records, p.records(m.Self, m.now))
		last := &u.Records[len(u.Records)-1]
		*last, sp.unsaved = append(*last, removed...), nil
	}
	u.Records = append(u.Records, m.originRecord(m.absence, j.spaces))
	if u.Discarded != nil {
		u.Discarded = append(u.Discarded, m.originRecord(absence{atStart: age{total: -m.now}, comparedAt: m.now}, nil))
	}
	j.spaces, j.size, j.next = nil, 0, Unsaved{}
	return u
}

// All returns the records of all maps. The entries are those at the time of the
// call. Later changes do not affect them, so the sequence can be read while the
// member is in use.
func (m *Member) All(t Time) iter.Seq[[]byte] {
	m.begin(t)
	var parts []part
	spaces := slices.DeleteFunc(slices.Clone(m.opened), func(sp *Space) bool { return sp.Kind != Map })
	for _, sp := range spaces {
		parts = append(parts, part{m.mapHeader(sp), sp.ID, sp.AllToSave()})
	}
	self, now, origin := m.Self, m.now, m.originRecord(m.absence, spaces)
	return func(yield func([]byte) bool) {
		for _, p := range parts {
			for record := range p.records(self, now) {
				if !yield(record) {
					return
				}
			}
		}
		yield(origin)
	}
}

// part is some entries of a map.
type part struct {
	header []byte
	space  uint32
	list   []*entries.Entry
}

// records yields at least one record. An entry that self has written is stored
// with its age, as if it had the longest lifetime: see absence.knownUntil.
func (p part) records(self string, now time.Duration) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		record := slices.Clone(p.header)
		for _, e := range p.list {
			if len(record) >= maxRecord {
				if !yield(record) {
					return
				}
				record = slices.Clone(p.header)
			}
			if e.Writer == self && e.TTL == 0 {
				e = &entries.Entry{Key: e.Key, Value: e.Value, Writer: e.Writer, Version: e.Version, TTL: MaxTTL, Written: e.Written}
			}
			record = appendEntry(record, p.space, e, now)
		}
		yield(record)
	}
}

func appendEntry(b []byte, space uint32, e *entries.Entry, now time.Duration) []byte {
	return appendEntryBody(binary.LittleEndian.AppendUint32(append(b, entryFlags(e)), space), e, now)
}

// entry is the reverse of appendEntry.
func (r *reader) entry(now time.Duration) (space uint32, e *entries.Entry) {
	flags, space := r.byte(), r.uint32()
	return space, r.entryBody(flags, now)
}

// mapHeader returns the beginning of a record for a map.
func (m *Member) mapHeader(sp *Space) []byte {
	switch {
	case sp.catchUp.state == outdated:
		return m.recordHeader(sp.ID, 0)
	case !sp.shared:
		return m.recordHeader(sp.ID, neverShared)
	}
	return m.recordHeader(sp.ID, max(m.absence.atStart.contact, time.Millisecond))
}

func (m *Member) recordHeader(space uint32, current time.Duration) []byte {
	b := binary.AppendUvarint(nil, uint64((m.journal.uptime+m.now)/time.Millisecond))
	b = binary.AppendUvarint(b, m.wall)
	b = binary.AppendUvarint(b, uint64(max(0, current)/time.Millisecond))
	return binary.LittleEndian.AppendUint32(b, space)
}

// originRecord returns the record of the space originID.
func (m *Member) originRecord(a absence, spaces []*Space) []byte {
	own, cutOff := a.age(m.now), m.now-a.comparedAt
	if cutOff <= 2*contactInterval && len(m.roster.sharing) > 0 {
		cutOff = 0 // the others have received the latest changes
	}
	value := binary.AppendUvarint(nil, uint64(own.origin))
	value = binary.AppendUvarint(value, uint64(cutOff/time.Millisecond))
	value = binary.AppendUvarint(value, uint64(max(0, own.total-own.contact)/time.Millisecond))
	for _, sp := range spaces {
		value = binary.AppendUvarint(binary.LittleEndian.AppendUint32(value, sp.ID), sp.Forgotten())
	}
	return appendEntry(m.recordHeader(originID, own.contact), originID, &entries.Entry{Value: string(value)}, m.now)
}
