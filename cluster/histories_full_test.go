package cluster_test

import (
	"cmp"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestHistoriesWithFullStore is TestHistories with stores that begin full of
// tombstones, so that the changes cause evictions. Package replica has histories
// in which the model's own tombstones are evicted.
func TestHistoriesWithFullStore(t *testing.T) {
	t.Parallel()
	var seeds []uint64
	if *numHistories == 0 {
		seeds = longtest.Found(t)
	}
	for i := range uint64(cmp.Or(*numHistories, longtest.Runs(1, 4*len(setups)))) {
		seeds = append(seeds, *firstHistory+i)
	}
	for _, seed := range seeds {
		setup := setupOf(t, seed)
		t.Run(fmt.Sprint("seed ", seed, " ", setup.name), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(t, seed, setup)
				h.maxBytes = 512 << 10 // enough for the largest burst
				h.play()
			})
		})
	}
}

// fillWithTombstones fills the stores of all members, and waits until the
// tombstones are old enough for eviction.
func (h *history) fillWithTombstones(x *host) {
	const keySize, perSecond = 255, 10
	for i := 0; ; i++ {
		if s := x.node.InspectStore(); s.MaxBytes-s.LiveBytes-s.TombstoneBytes < 2*keySize {
			break
		}
		key := fmt.Sprintf("%0*d", keySize, i)
		h.check(x, x.values.Put(key, ""))
		h.check(x, x.values.Delete(key))
		h.costs.written += 2 * (keySize + entryBytes)
		if i%perSecond == 0 {
			h.wait(time.Second)
		}
	}
	h.wait(5 * time.Minute)
}

// checkEviction creates the keys of checkSmallChanges, which then needs no room.
//
// After outages, the members may evict different tombstones, which do not age on
// the disk of a stopped member. Anti-entropy then restores up to a whole store.
// And a member with a hold evicts none: for a minute, each of its 30 comparisons
// sends the evicted sixteenth in vain, which makes two more stores. Both must end.
func (h *history) checkEviction() {
	h.checkCost("new keys in a full store", 3*h.maxBytes, func() {
		h.putSmall("e")
		h.wait(agreeTime)
	})
	h.checkCost("an idle minute after an eviction", 0, func() { h.wait(time.Minute) })
}
