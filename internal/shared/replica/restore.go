package replica

import (
	"maps"
	"slices"
	"time"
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
	entries map[string]*entry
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
		sp = &restored{entries: make(map[string]*entry)}
		r.spaces[id] = sp
	}
	sp.current = current
	for !in.empty() {
		if in.b[0] == flagRemoved {
			in.take(5) // the flag and the space
			delete(sp.entries, in.string(MaxKey))
		} else if _, e := in.entry(r.running); !in.failed {
			sp.entries[e.key] = e
		}
	}
}

func (r *Restorer) addOrigin(contact time.Duration, in *reader) {
	_, e := in.entry(r.running)
	value := &reader{b: []byte(e.value)}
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
		r.names[newRef(Map, name).id] = name
	}
}

// Restore adds the entries that r has read. It is called once, before Start. It
// returns an error if a space is open whose name has the hash of a stored map.
func (m *Member) Restore(t Time, r *Restorer) error {
	m.begin(t)
	ids := slices.Sorted(maps.Keys(r.spaces))
	for _, id := range ids {
		if sp := m.spaces[id]; sp != nil && !(ref{Map, r.names[id], id}).matches(sp.ref) {
			return sameHashError(sp.Name, r.names[id])
		}
	}
	m.journal.restored, m.journal.uptime = r.spaces != nil, r.running-m.now
	m.restoreAge(r)
	stopped := time.Duration(0) // how long no process of this member was running
	if m.wall > r.wall && r.wall > 0 {
		stopped = time.Duration(min(m.wall-r.wall, maxAhead)) * time.Microsecond
	}
	for _, id := range ids {
		m.restoreMap(r, id, stopped)
	}
	m.expire()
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
		sp = m.add(ref{Map, r.names[id], id})
	}
	forgotten, isStored := r.forgotten[id]
	if !isStored { // an earlier version has written the records
		forgotten = r.wall
	}
	sp.history = history{shared: from.current < neverShared, forgotten: forgotten}
	if contact := m.absence.atStart.contact; from.current == 0 && contact > 0 || contact-from.current > m.TombstoneTTL {
		sp.catchUp.state = outdated
	}
	var estimated []string
	m.journal.restoring = true
	for _, key := range slices.Sorted(maps.Keys(from.entries)) {
		e := from.entries[key]
		if e.restoreLifetime(m.now-r.running, m.now, stopped); e.estimated {
			estimated = append(estimated, key)
		}
		m.set(sp, e)
	}
	m.journal.restoring = false
	for _, key := range estimated { // the next process cannot see this stop in the records
		m.noteUnsaved(sp, key, false)
	}
}

// restoreLifetime corrects the age of a restored entry. shift turns the running
// time of the records into Time.Now. stopped is how long no process of this member
// was running.
func (e *entry) restoreLifetime(shift, now, stopped time.Duration) {
	if e.ttl == 0 {
		return
	}
	e.written += shift
	e.covers = true // it is not stored whether it does
	switch left := e.end() - now; {
	case e.deleted: // no deletion is forgotten while the cluster is stopped
	case e.ttl >= MaxTTL: // see part.records
		e.ttl, e.covers = 0, false
	case left > 0: // it expires at most now, so that it is remembered for the full time
		e.written -= min(stopped, left)
		e.estimated = stopped > 0
	}
}
