package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const smallStore = 100_000 // MaxBytes

// fillTo puts values until member 0 uses a part of its store.
func (g *group) fillTo(percent int) {
	g.t.Helper()
	for i := g.spaces[0].Len(); g.members[0].Used() < smallStore*percent/100; i++ {
		g.put(0, fmt.Sprint("live", i), strings.Repeat("x", 500))
	}
	g.run(time.Second)
}

// expireMany lets keys expire that would fill the store twice. If overwrites is true,
// each of them replaces a value without a TTL.
func (g *group) expireMany(overwrites bool) {
	g.t.Helper()
	for i := range 2 * smallStore / 200 {
		key := fmt.Sprintf("%036d", i)
		if overwrites {
			g.put(0, key, "v")
		}
		g.putTTL(0, key, "v", time.Second)
		g.run(200 * time.Millisecond)
	}
	g.run(2 * time.Minute)
}

// Member 2 is absent with the old values, and all others are replaced.
func TestOverwrittenValueOutlastsDeploy(t *testing.T) {
	for _, percent := range []int{0, 30, 60, 95} {
		for _, isCache := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d percent full, cache: %v", percent, isCache), func(t *testing.T) {
				g := newGroup(t, 3, Map, withMaxBytes(smallStore))
				g.fillTo(percent)
				g.put(2, "known", "old")
				g.run(time.Second)
				g.partition(0, 0, 1)
				g.put(2, "unknown", "old")
				g.run(time.Second)
				g.putTTL(0, "unknown", "new", time.Second)
				if g.run(2 * time.Minute); isCache {
					g.expireMany(false)
				}
				g.putTTL(0, "known", "new", time.Second)
				g.run(3 * time.Minute)
				g.start(0, nil)
				g.start(1, nil)
				g.partition()
				g.run(time.Minute)
				g.want("known", "")
				g.want("unknown", "")
			})
		}
	}
}

// An absent member keeps tombstones from being evicted.
func TestExpiredKeysTakeNoRoom(t *testing.T) {
	for _, percent := range []int{0, 50} {
		g := newGroup(t, 3, Map, withMaxBytes(smallStore))
		g.fillTo(percent)
		g.stop(2)
		g.expireMany(true)
		g.start(0, nil)
		for i := range (99 - percent) * smallStore / 100 / 1000 {
			g.put(0, fmt.Sprint("more", i), strings.Repeat("x", 750))
		}
		g.run(time.Minute)
		g.wantEqual()
		if size := g.members[1].Size(); size > smallStore*7/4 {
			t.Errorf("a store of %d bytes holds %d", smallStore, size)
		}
	}
}
