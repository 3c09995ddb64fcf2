package format

import (
	"strconv"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

// Restorer reads the records of a previous process.
type Restorer struct {
	Running time.Duration // of the latest record
	Wall    uint64        // of the latest record
	// Maps, Names, Late, Forgotten, Began and Floors are by the identifiers of the maps.
	Maps  map[uint32]*StoredMap
	Names map[uint32]string
	Late  map[uint32]bool
	// Retired has the contents of the results of RetiredMark.
	Retired map[string]uint64
	// NeedsFloors is what the latest write has said of the floors. The records do not have it.
	NeedsFloors bool

	HasOrigin  bool          // false if the records have none of originID, as the oldest stored data
	Self       string        // the member that has written that record; "" if it does not say
	Age        Age           // of the latest record of originID
	CutOff     time.Duration // of the same record: the time since the latest contact
	Forgotten  map[uint32]uint64
	Began      map[uint32]uint64
	Floors     map[uint32]entries.Floor
	Annotation string     // "" if the latest write has none
	Retention  *Retention // the latest one; nil if the records have none
}

// StoredMap is a map in the records.
type StoredMap struct {
	Current time.Duration // of its latest record
	Entries map[string]*entries.Entry
}

// Add reads a record. It must be called in the order in which the records were
// written.
func (r *Restorer) Add(record []byte) error {
	in := newReader(record)
	running := in.duration()
	wall := in.Uvarint()
	current := in.duration()
	id := in.Uint32()
	if in.Failed() {
		return ErrRecord
	}
	r.Running, r.Wall = running, wall
	if r.Maps == nil {
		r.Maps, r.Forgotten, r.Began = make(map[uint32]*StoredMap), make(map[uint32]uint64), make(map[uint32]uint64)
		r.Floors = make(map[uint32]entries.Floor)
	}
	if id == originID {
		r.addOrigin(current, in)
	} else {
		r.addChanges(id, current, in)
	}
	if in.Failed() {
		return ErrRecord
	}
	return nil
}

func (r *Restorer) addChanges(id uint32, current time.Duration, in *reader) {
	sp := r.Maps[id]
	if sp == nil {
		sp = &StoredMap{Entries: make(map[string]*entries.Entry)}
		r.Maps[id] = sp
	}
	sp.Current = current
	for !in.Empty() {
		if in.Rest()[0] == flagRemoved {
			in.Take(1 + IDSize) // the flag and the space
			delete(sp.Entries, in.String(entries.MaxKey))
		} else if _, e := in.entry(r.Running); !in.Failed() {
			sp.Entries[e.Key] = e
		}
	}
}

func (r *Restorer) addOrigin(contact time.Duration, in *reader) {
	_, e := in.entry(r.Running)
	if !in.Empty() {
		r.Retention = in.retention(r.Running)
	}
	value := newReader([]byte(e.Value))
	r.HasOrigin, r.Age = true, Age{Origin: uint32(value.Uvarint()), Contact: contact}
	r.Self, r.CutOff = e.Writer, value.duration()
	r.Age.Total = contact + value.duration()
	var annotation []uint64
	for previous := originID; !value.Empty(); {
		switch id, number := value.Uint32(), value.Uvarint(); {
		case value.Failed():
		case id == originID:
			annotation = append(annotation, number)
		case id == previous: // the earlier numbers move to the front: see Digest.storedNumbers
			r.Floors[id] = entries.Floor{From: r.Floors[id].UpTo, UpTo: r.Began[id]}
			r.Began[id], r.Forgotten[id] = r.Forgotten[id], number
		default:
			r.Floors[id], r.Began[id], r.Forgotten[id], previous = entries.Floor{}, 0, number, id
		}
	}
	r.Annotation = decodeAnnotation(r.Annotation, annotation)
}

// latePrefix is longer than any name of a map, so a LateMark is never taken for one.
const latePrefix = "this map needs a second copy, because a member has opened it after its start: "

// LateMark returns what is stored with the names of maps to say that one is late.
func LateMark(id uint32) string { return latePrefix + strconv.FormatUint(uint64(id), 16) }

// retiredPrefix is longer than any name of a map, too.
const retiredPrefix = "this map was dropped, because it was empty and its tombstones had ended: "

// RetiredMark returns what is stored with the names of maps in place of a dropped one.
// forgotten is its entries.Map.Forgotten.
func RetiredMark(name string, forgotten uint64) string {
	return retiredPrefix + strconv.FormatUint(forgotten, 16) + " " + name
}

// Name adds the name of a map, a LateMark or a RetiredMark. Records contain only the
// hash of a name.
func (r *Restorer) Name(name string) {
	if r.Names == nil {
		r.Names, r.Late, r.Retired = make(map[uint32]string), make(map[uint32]bool), make(map[string]uint64)
	}
	if mark, isMark := strings.CutPrefix(name, retiredPrefix); isMark {
		number, retired, _ := strings.Cut(mark, " ")
		if forgotten, err := strconv.ParseUint(number, 16, 64); err == nil && retired != "" {
			r.Retired[retired] = max(r.Retired[retired], forgotten)
		}
	}
	if mark, isMark := strings.CutPrefix(name, latePrefix); isMark {
		id, err := strconv.ParseUint(mark, 16, 32)
		r.Late[uint32(id)] = err == nil
	}
	if name != "" && len(name) <= entries.MaxName {
		r.Names[entries.NewRef(entries.KindMap, name).ID] = name
	}
}
