// Package twoversions is built with an overlay, in which the directory "released" has
// the last release.
package twoversions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

const (
	pause    = 5 * time.Second // between two changes
	fillTime = 120 * pause     // leaves more tombstones than a store holds
	liveKeys = 8
)

var names = []string{"a", "b", "c"}

// TestHistory fills the stores of a release with tombstones, upgrades its members
// one by one, lets them evict, and goes back. It does that twice, with random
// partitions and outages. No key may be lost, and no deleted one may return.
func TestHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t)
		for _, name := range names {
			h.start(earlier, name)
		}
		h.work(fillTime)
		for range 2 {
			h.rollOut(current)
			time.Sleep(5 * time.Minute) // the members that were absent catch up
			if refused := h.work(fillTime); refused > 0 {
				t.Errorf("%d writes are refused after the upgrade", refused)
			}
			h.rollOut(earlier)
		}
	})
}

// history is a cluster with a model of its map. Each key is written once.
type history struct {
	t       *testing.T
	net     *memberlisttest.Network
	rand    *rand.Rand
	dir     string
	members map[string]member // those that run
	want    map[string]int
	writes  int

	maxBytes int // of new members
}

func newHistory(t *testing.T) *history {
	h := &history{t: t, net: memberlisttest.NewNetwork(t), dir: t.TempDir(), members: map[string]member{}, want: map[string]int{}}
	h.rand, h.maxBytes = rand.New(rand.NewPCG(h.net.Seed(), 0)), maxBytes
	t.Cleanup(func() {
		for _, m := range h.members {
			_ = m.node.Close() // the adapters have stopped
		}
		time.Sleep(time.Minute)
	})
	return h
}

func (h *history) dirOf(name string) string { return filepath.Join(h.dir, name) }

func (h *history) seeds(context.Context) (addrs []string, _ error) {
	for _, name := range names {
		addrs = append(addrs, h.net.Addr(name))
	}
	return addrs, nil
}

func (h *history) start(v version, name string) {
	h.members[name] = v(h, name)
	h.check(h.members[name].node.Start(h.t.Context()))
}

// rollOut restarts each member from its directory, after the others have gone on
// without it. A partition follows each restart.
func (h *history) rollOut(v version) {
	durations := []time.Duration{0, 30 * time.Second, 4 * time.Minute}
	for _, i := range h.rand.Perm(len(names)) {
		h.check(h.members[names[i]].node.Close())
		delete(h.members, names[i])
		h.work(pick(h.rand, durations))
		h.start(v, names[i])
		h.net.Partition([]string{pick(h.rand, names)})
		h.work(pick(h.rand, durations))
		h.net.Heal()
		h.verify()
	}
}

// work lets random members put new keys, and delete those of any member.
func (h *history) work(d time.Duration) (refused int) {
	for range d / pause {
		m := h.members[pick(h.rand, slices.Sorted(maps.Keys(h.members)))]
		if keys := slices.Sorted(maps.Keys(maps.Collect(m.values.All()))); len(keys) > liveKeys {
			key := pick(h.rand, keys)
			h.check(m.values.Delete(key))
			delete(h.want, key)
		}
		h.writes++
		key := fmt.Sprint("key-", h.writes)
		if err := m.values.Put(key, h.writes); errors.Is(err, m.errFull) {
			refused++
		} else {
			h.check(err)
			h.want[key] = h.writes
		}
		time.Sleep(pause)
	}
	return refused
}

// verify lets the members converge, and compares them with the model.
func (h *history) verify() {
	time.Sleep(2 * time.Minute)
	for name, m := range h.members {
		if got := maps.Collect(m.values.All()); !maps.Equal(got, h.want) {
			h.t.Fatalf("after %d writes, %s has %v, want %v", h.writes, name, got, h.want)
		}
	}
}

func (h *history) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }
