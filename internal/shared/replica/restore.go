package replica

import (
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
)

// Restorer reads the records of a previous process: see disk.go.
type Restorer struct {
	running time.Duration // of the latest record
	wall    uint64        // of the latest record
	spaces  map[uint32]*restored
	names   map[uint32]string

	hasOrigin bool          // false if a version before 499da43 has written the records
	age       age           // of the latest record of originID
	cutOff    time.Duration // of the same record: the time since the latest contact
	forgotten map[uint32]uint64
}

// restored is a map in the records.
type restored struct {
	current time.Duration // of its latest record
	entries map[string]*entries.Entry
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
		r.spaces, r.forgotten = make(map[uint32]*restored), make(map[uint32]uint64)
	}
	if id == originID {
		r.addOrigin(current, in)
	} else {
		r.addChanges(id, current, in)
	}
	if in.failed {
		return ErrRecord
	}
	return nil
}

func (r *Restorer) addChanges(id uint32, current time.Duration, in *reader) {
	sp := r.spaces[id]
	if sp == nil {
		sp = &restored{entries: make(map[string]*entries.Entry)}
		r.spaces[id] = sp
	}
	sp.current = current
	for !in.empty() {
		if in.b[0] == flagRemoved {
			in.take(5) // the flag and the space
			delete(sp.entries, in.string(MaxKey))
		} else if _, e := in.entry(r.running); !in.failed {
			sp.entries[e.Key] = e
		}
	}
}

func (r *Restorer) addOrigin(contact time.Duration, in *reader) {
	_, e := in.entry(r.running)
	value := &reader{b: []byte(e.Value)}
	r.hasOrigin, r.age = true, age{origin: uint32(value.uvarint()), contact: contact}
	r.cutOff = value.duration()
	r.age.total = contact + value.duration()
	for !value.empty() {
		if id, version := value.uint32(), value.uvarint(); !value.failed {
			r.forgotten[id] = version
		}
	}
}

// Name adds the name of a map. Records contain only its hash.
func (r *Restorer) Name(name string) {
	if r.names == nil {
		r.names = make(map[uint32]string)
	}
	if name != "" && len(name) <= MaxName {
		r.names[entries.NewRef(Map, name).ID] = name
	}
}

// Restore adds the entries that r has read. It is called once, before Start. It
// returns an error if a space is open whose name has the hash of a stored map.
func (m *Member) Restore(t Time, r *Restorer) error {
	m.begin(t)
	ids := slices.Sorted(maps.Keys(r.spaces))
	for _, id := range ids {
		if sp := m.spaces[id]; sp != nil && !(entries.Ref{Map, r.names[id], id}).Matches(sp.Ref) {
			return sameHashError(sp.Name, r.names[id])
		}
	}
	m.Store.Restored, m.journal.uptime = r.spaces != nil, r.running-m.now
	m.restoreAge(r)
	stopped := time.Duration(0) // how long no process of this member was running
	if m.wall > r.wall && r.wall > 0 {
		stopped = time.Duration(min(m.wall-r.wall, entries.MaxAhead)) * time.Microsecond
	}
	for _, id := range ids {
		m.restoreMap(r, id, stopped)
	}
	m.advanceStore()
	return nil
}

// restoreAge restores the origin and the age of the data.
func (m *Member) restoreAge(r *Restorer) {
	own := r.age
	if !r.hasOrigin {
		for _, sp := range r.spaces {
			own.contact = max(own.contact, sp.current)
		}
		own.total = own.contact
	}
	own.total -= m.now
	a := &m.absence
	a.atStart, a.comparedAt, a.knownUntil = own, m.now-r.cutOff, m.now-r.cutOff
}

func (m *Member) restoreMap(r *Restorer, id uint32, stopped time.Duration) {
	from, sp := r.spaces[id], m.spaces[id]
	if sp == nil {
		sp = m.add(entries.Ref{Map, r.names[id], id})
	}
	forgotten, isStored := r.forgotten[id]
	if !isStored { // an earlier version has written the records
		forgotten = r.wall
	}
	sp.shared = from.current < neverShared
	m.Store.NoteForgotten(&sp.Map, forgotten)
	if contact := m.absence.atStart.contact; from.current == 0 && contact > 0 || contact-from.current > m.TombstoneTTL {
		sp.catchUp.state = outdated
	}
	var estimated []string
	m.journal.restoring = true
	for _, key := range slices.Sorted(maps.Keys(from.entries)) {
		e := from.entries[key]
		if e.RestoreLifetime(m.now-r.running, m.now, stopped); e.Estimated {
			estimated = append(estimated, key)
		}
		m.set(sp, e)
	}
	m.journal.restoring = false
	for _, key := range estimated { // the next process cannot see this stop in the records
		m.noteUnsaved(sp, key, false)
	}
}
