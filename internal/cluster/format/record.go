package format

import (
	"encoding/binary"
	"errors"
	"iter"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/field"
)

const (
	flagRemoved = 0x80
	// MaxRecord is the size in bytes at which a new record begins. A record is
	// held in memory as a whole, so a large map must not be a single one.
	MaxRecord = 1 << 20
	// NeverShared replaces the time in the records of a map that no other
	// member has had.
	NeverShared = entries.MaxTTL
)

// originID is the identifier of a space that only records have.
var originID = entries.FNV32("\x00origin")

// ErrRecord is returned for records that cannot be decoded.
var ErrRecord = errors.New("invalid record")

// Recorder encodes records at one point in time.
type Recorder struct {
	Self    string        // the name of this member
	Now     time.Duration // since the start of the member
	Wall    uint64        // the system clock, in microseconds since 1970
	Running time.Duration // how long processes have been running with this data
}

// MapChanges are the changes of one map that are stored together.
type MapChanges struct {
	Space   uint32
	Current time.Duration // Age.Contact; 0 if the map is outdated; or NeverShared
	Entries []*entries.Entry
	Removed []string // keys that have no entry any more
}

// Map yields at least one record. An entry that this member has written is
// stored with its age, as if it had the longest lifetime. After a long absence,
// the age shows whether others can have known it.
func (w Recorder) Map(c MapChanges) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		record := w.header(c.Space, c.Current)
		for _, e := range c.Entries {
			if len(record) >= MaxRecord {
				if !yield(record) {
					return
				}
				record = w.header(c.Space, c.Current)
			}
			if e.Writer == w.Self && e.TTL == 0 {
				e = withAge(e)
			}
			record = appendEntry(record, c.Space, e, w.Now)
		}
		for _, key := range c.Removed {
			record = binary.LittleEndian.AppendUint32(append(record, flagRemoved), c.Space)
			record = field.AppendString(record, key)
		}
		yield(record)
	}
}

// Origin returns the last record of a write. cutOff is the time since the
// latest contact with another member. Of the digests of the maps in this write,
// it stores only Floor, Began and Forgotten.
func (w Recorder) Origin(own Age, cutOff time.Duration, written []Digest, annotation Annotation) []byte {
	value := binary.AppendUvarint(nil, uint64(own.Origin))
	value = binary.AppendUvarint(value, uint64(cutOff/time.Millisecond))
	value = binary.AppendUvarint(value, uint64(max(0, own.Total-own.Contact)/time.Millisecond))
	for _, d := range written {
		for _, number := range d.storedNumbers() {
			value = binary.AppendUvarint(binary.LittleEndian.AppendUint32(value, d.Space.ID), number)
		}
	}
	e := &entries.Entry{Writer: w.Self, Value: string(annotation.appendTo(value))}
	return appendEntry(w.header(originID, own.Contact), originID, e, w.Now)
}

// storedNumbers returns what Origin stores of a map. Older releases keep only the last
// number.
func (d Digest) storedNumbers() []uint64 {
	switch {
	case d.Floor.UpTo != 0:
		return []uint64{d.Floor.From, d.Floor.UpTo, d.Began, d.Forgotten}
	case d.Began != 0:
		return []uint64{d.Began, d.Forgotten}
	}
	return []uint64{d.Forgotten}
}

func (w Recorder) header(space uint32, current time.Duration) []byte {
	b := binary.AppendUvarint(nil, uint64(w.Running/time.Millisecond))
	b = binary.AppendUvarint(b, w.Wall)
	b = binary.AppendUvarint(b, uint64(max(0, current)/time.Millisecond))
	return binary.LittleEndian.AppendUint32(b, space)
}
