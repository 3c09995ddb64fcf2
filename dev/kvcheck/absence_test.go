package kvcheck

// This file has the fault in which a voter misses deletions, and the others may evict the
// tombstones before it returns.

import (
	"context"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

// smallStore is the Options.MaxBytes of such a history. It holds about 90 tombstones.
const smallStore = 16 << 10

// evictDuringAbsence lets a voter return with values that were deleted minutes ago. Nobody
// writes these keys again until they have been read.
func (w *world) evictDuringAbsence() {
	order := w.shuffled(w.hosts[:len(voters)])
	absent, staying, replaced := order[0], order[1], order[2]
	w.writeAll(staying)
	w.isQuiet.Store(true)
	w.sleep(2, 3)
	comeBack := w.takeAway(absent)
	w.sleep(8, 12)
	for key := range keys {
		if w.r.IntN(4) > 0 {
			w.begin(staying.process, input{op: remove, key: key})
		}
	}
	w.crowdOutTombstones(staying.process)

	w.readsOnly.Store(true)
	defer w.readsOnly.Store(false)
	w.isQuiet.Store(false)
	comeBack()
	w.sleep(0, 8)
	if w.flip() { // so that the returned voter is needed
		w.kill(replaced)
		w.sleep(4, 8)
		w.start(replaced)
		w.awaitStart(replaced)
	}
	w.awaitStart(absent)
	w.sleep(5, 15)
}

// takeAway keeps a host from storing changes until the result is called.
func (w *world) takeAway(h *host) (comeBack func()) {
	switch w.r.IntN(4) {
	case 0:
		w.isolate(h)
		return w.heal
	case 1:
		w.shutDown(h.process, true)
	case 2: // only its memory gets them
		repair := w.sicken(h)
		return func() {
			w.powerOff(h)
			repair()
			w.start(h)
		}
	default:
		w.powerOff(h)
	}
	return func() { w.start(h) }
}

// crowdOutTombstones lets all tombstones grow old enough for an eviction, and then needs
// their room for a moment. Its calls are not recorded, and fail if nothing is evicted.
func (w *world) crowdOutTombstones(p *process) {
	ctx := context.Background()
	const oldKeys, newKeys = 45, 75
	for i := range oldKeys {
		_, _ = p.kv.Put(ctx, fmt.Sprint("old", i), 1, 0) // a key without a value gets only a short tombstone
		_ = p.kv.Delete(ctx, fmt.Sprint("old", i))
	}
	w.sleep(150, 180)
	created := 0
	for ; created < newKeys; created++ {
		if _, err := p.kv.Create(ctx, fmt.Sprint("new", created), 1, time.Second); err != nil {
			break
		}
	}
	w.sleep(2, 3)
	left := p.node.InspectStore().TombstoneBytes
	w.logf("%d new keys have found room, and %s has %d bytes of tombstones", created, p.name, left)
	w.hasEvicted = left < oldKeys*entries.Overhead
}
