package spread

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// A Row has the latest messages that this member has published in one topic. A packet
// to each member repeats those that may still be on their way, so its message overtakes
// none of them, even if packets are reordered or one is lost. The zero value is empty.
type Row struct {
	latest    []rowItem     // oldest first
	fullUntil time.Duration // until then, a message that is not in latest may be on its way
}

type rowItem struct {
	Item
	arrivesBy time.Duration // unless its packet is lost
}

// Add appends a message. isDirect is true if it has gone to each member, and did not
// wait for gossip or a burst. The Row keeps no more than fits into limit bytes.
func (r *Row) Add(now time.Duration, i Item, isDirect bool, limit int) {
	onItsWay := rowGap
	if isDirect {
		onItsWay = burstInterval
	}
	r.latest = append(r.latest, rowItem{i, now + onItsWay})
	for len(r.latest) > 0 && lengthOf(r.latest) > limit {
		r.fullUntil = max(r.fullUntil, r.latest[0].arrivesBy)
		r.latest[0] = rowItem{}
		r.latest = r.latest[1:]
	}
}

// Before returns the entries that must precede the next message in its packet: those on
// their way, and the latest one until its second copy has arrived. ok is false if those
// on their way do not fit into room.
func (r *Row) Before(now time.Duration, room int) (list format.Entries, ok bool) {
	rest := r.latest
	for len(rest) > 0 && now >= rest[0].arrivesBy {
		rest = rest[1:]
	}
	if now < r.fullUntil || lengthOf(rest) > room {
		return list, false
	}
	if n := len(r.latest); len(rest) == 0 && n > 0 && now < r.latest[n-1].arrivesBy+CopyDelay && r.latest[n-1].Length() <= room {
		rest = r.latest[n-1:]
	}
	for _, i := range rest {
		list.Add(i.Space, i.Entry, now)
	}
	return list, true
}

// lengthOf returns an upper bound for the encoded length of items.
func lengthOf(items []rowItem) (length int) {
	for _, i := range items {
		length += i.Length()
	}
	return length
}
