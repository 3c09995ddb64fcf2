package format

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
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
	// Closed has Announcement.Spaces of those Holders that were closing, by name. Such
	// a member takes no further maps.
	Closed map[string]string
	// Replicas are the members that may still run after the end of this process.
	// It is nil if the records do not say.
	Replicas []string
}

// Equal reports whether r and other have the same content.
func (r Retention) Equal(other Retention) bool {
	return r.Horizon == other.Horizon && slices.Equal(r.Holders, other.Holders) &&
		slices.Equal(r.Unreachable, other.Unreachable) && maps.Equal(r.Closed, other.Closed) &&
		slices.Equal(r.Replicas, other.Replicas)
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
	// replicasKey marks a list of Retention.Replicas.
	replicasKey = "\x00"
	// noAge stands for entries.Never.
	noAge = math.MaxUint32 >> 1
	// closedState is the state of an item that begins an empty list in Retention.Closed.
	// Each space adds 1. As an age, it would be 68 years.
	closedState = noAge<<1 - 1 - MaxListed
)

// AppendRetention appends to a result of Origin. Each item has the form of a
// removed key, so the records keep format 1.
func (w Recorder) AppendRetention(origin []byte, r Retention) []byte {
	origin = w.appendHolder(origin, Holder{Name: horizonKey, Since: r.Horizon})
	for _, name := range slices.Sorted(maps.Keys(r.Closed)) {
		origin = appendClosed(origin, name, r.Closed[name])
	}
	origin = appendReplicas(origin, r.Replicas)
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
	return appendItem(b, age<<1|uint32(flagIf(h.IsAbsent, 1)), h.Name)
}

// appendClosed appends one item with the number of a member's spaces, and one with
// each identifier.
func appendClosed(b []byte, name, spaces string) []byte {
	b = appendItem(b, closedState+uint32(len(spaces)/IDSize), name)
	for id := range (&Announcement{Spaces: spaces}).SpaceIDs {
		b = appendItem(b, id, name)
	}
	return b
}

// appendReplicas appends lists in the form of appendClosed, with replicasKey as their
// member. Older releases skip them, because no holder has that name.
func appendReplicas(b []byte, names []string) []byte {
	if names != nil && len(names) == 0 {
		return appendItem(b, closedState, replicasKey)
	}
	for list := range slices.Chunk(names, MaxListed) {
		b = appendItem(b, closedState+uint32(len(list)), replicasKey)
		for _, name := range list {
			b = appendItem(b, 0, name)
		}
	}
	return b
}

func appendItem(b []byte, state uint32, name string) []byte {
	return field.AppendString(binary.LittleEndian.AppendUint32(append(b, flagRemoved), state), name)
}

// retention is the reverse of AppendRetention.
func (r *reader) retention(now time.Duration) *Retention {
	state, _ := r.item()
	retention := &Retention{Horizon: sinceOf(state, now), Closed: make(map[string]string)}
	for !r.Empty() {
		state, name := r.item()
		isList := state >= closedState && state <= closedState+MaxListed
		switch h := (Holder{Name: name, Since: sinceOf(state, now), IsAbsent: state&1 != 0}); {
		case isList && name == replicasKey:
			retention.Replicas = r.appendNames(retention.Replicas, state-closedState)
		case isList:
			retention.Closed[name] = r.spaces(state - closedState)
		case h.IsAbsent && h.Since == entries.Never:
			retention.Unreachable = append(retention.Unreachable, name)
		default:
			retention.Holders = append(retention.Holders, h)
		}
	}
	return retention
}

// spaces reads n items with identifiers.
func (r *reader) spaces(n uint32) string {
	var ids []byte
	for range n {
		id, _ := r.item()
		ids = AppendID(ids, id)
	}
	return string(ids)
}

// appendNames appends the names of n items. The result is not nil.
func (r *reader) appendNames(names []string, n uint32) []string {
	if names == nil {
		names = []string{}
	}
	for range n {
		_, name := r.item()
		names = append(names, name)
	}
	return names
}

func (r *reader) item() (state uint32, name string) {
	if r.Byte() != flagRemoved {
		r.Fail()
	}
	return r.Uint32(), r.String(entries.MaxKey)
}

// sinceOf returns Holder.Since for the state of an item.
func sinceOf(state uint32, now time.Duration) time.Duration {
	if age := state >> 1; age != noAge {
		return now - seconds(uint64(age))
	}
	return entries.Never
}
