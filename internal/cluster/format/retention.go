package format

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/field"
)

// Retention is what the next process must know about the eviction of
// tombstones, and about the other members. In a Restorer, its times are running times.
type Retention struct {
	// Horizon is the time before which tombstones were evicted, or
	// entries.Never if none were.
	Horizon time.Duration
	Holders []Holder
	// Unreachable are the members that may run on the other side of a partition. Each
	// is stored as an absent holder that lacks no deletions.
	Unreachable []string
}

// Holder is a member that may return with data.
type Holder struct {
	Name     string
	Since    time.Duration // from when it may lack deletions; entries.Never if it lacks none
	IsAbsent bool
}

const (
	// horizonKey is not empty, which is the key of the origin's entry.
	horizonKey = "\x00"
	// noAge stands for entries.Never.
	noAge = math.MaxUint32 >> 1
)

// AppendRetention appends to a result of Origin. Each item has the form of a
// removed key, so the records keep format 1.
func (w Recorder) AppendRetention(origin []byte, r Retention) []byte {
	origin = w.appendHolder(origin, Holder{Name: horizonKey, Since: r.Horizon})
	for _, name := range r.Unreachable {
		origin = w.appendHolder(origin, Holder{Name: name, Since: entries.Never, IsAbsent: true})
	}
	for _, h := range r.Holders {
		origin = w.appendHolder(origin, h)
	}
	return origin
}

func (w Recorder) appendHolder(b []byte, h Holder) []byte {
	age := uint32(noAge)
	if h.Since != entries.Never {
		age = uint32(max(0, w.Now-h.Since) / time.Second)
	}
	b = binary.LittleEndian.AppendUint32(append(b, flagRemoved), age<<1|uint32(flagIf(h.IsAbsent, 1)))
	return field.AppendString(b, h.Name)
}

// retention is the reverse of AppendRetention.
func (r *reader) retention(now time.Duration) *Retention {
	retention := &Retention{Horizon: r.holder(now).Since}
	for !r.Empty() {
		if h := r.holder(now); h.IsAbsent && h.Since == entries.Never {
			retention.Unreachable = append(retention.Unreachable, h.Name)
		} else {
			retention.Holders = append(retention.Holders, h)
		}
	}
	return retention
}

func (r *reader) holder(now time.Duration) Holder {
	if r.Byte() != flagRemoved {
		r.Fail()
	}
	state := r.Uint32()
	h := Holder{Name: r.String(entries.MaxKey), Since: entries.Never, IsAbsent: state&1 != 0}
	if age := state >> 1; age != noAge {
		h.Since = now - seconds(uint64(age))
	}
	return h
}
