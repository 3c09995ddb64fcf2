package replica

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// The member is restarted twice from the records that it has appended.
func TestLifetimeEndsOnce(t *testing.T) {
	g := newGroup(t, 1, Map)
	g.putTTL(0, "k", "v", time.Hour)
	var file [][]byte
	for range 2 {
		file = append(file, g.members[0].Unsaved(g.time(0)).Records...)
		g.stop(0)
		g.run(25 * time.Minute)
		g.start(0, g.read(file))
	}
	g.run(10*time.Minute - time.Second)
	g.want("k", "v")
	g.run(time.Second)
	g.want("k", "")
}

// A member whose clock has jumped ahead must not shorten lifetimes on the
// others, whichever form its tombstone has.
func TestRestartWithWrongClock(t *testing.T) {
	for _, maxBytes := range []int{1 << 20, 1500} {
		g := newGroup(t, 3, Map, withMaxBytes(maxBytes))
		g.putTTL(0, "k", "v", time.Hour)
		g.run(time.Second)
		stored := g.stop(1)
		g.skew[1] = 365 * 24 * time.Hour
		g.start(1, stored)
		g.run(time.Minute)
		g.want("k", "v")
		g.run(time.Hour)
		g.want("k", "")
	}
}

func TestExpiredKeysAreForgotten(t *testing.T) {
	g := newGroup(t, 3, Map)
	empty := g.members[1].Size()
	for range 3 {
		g.putTTL(0, "renewed", "v", time.Minute)
		g.run(30 * time.Second)
	}
	g.delete(0, "absent")
	g.run(3 * time.Minute)
	for i, m := range g.members {
		if m.Size() != empty {
			t.Errorf("m%d still has %d bytes", i, m.Size()-empty)
		}
	}
}

// Member 2 is absent with an older value. That must not return after the newer
// one has expired or a Delete has found no value, even if the store is nearly
// full.
func TestOlderValueStaysReplaced(t *testing.T) {
	for _, keys := range []int{0, 40} {
		g := newGroup(t, 3, Map, withMaxBytes(20_000))
		g.fill(0, keys, "v")
		g.put(2, "known", "old")
		g.run(time.Second)
		g.partition(0, 0, 1)
		g.put(2, "unknown", "old")
		g.put(2, "deleted", "old")
		g.run(time.Second)
		g.putTTL(0, "known", "new", time.Second)
		g.putTTL(0, "unknown", "new", time.Second)
		g.delete(0, "deleted")
		g.run(time.Hour)
		g.restart(0)
		g.partition()
		g.run(time.Minute)
		for _, key := range []string{"known", "unknown", "deleted"} {
			g.want(key, "")
		}
		g.wantEqual()
	}
}

// While a member has failed, expired keys are remembered, but give way to
// values.
func TestExpiredKeysGiveWay(t *testing.T) {
	g := newGroup(t, 3, Map, withMaxBytes(50_000))
	g.stop(2)
	for i := range 2000 {
		g.putTTL(0, fmt.Sprint(i), "v", 100*time.Second)
		g.run(time.Second)
	}
	g.wantEqual()
	if size := g.members[1].Size(); size > 50_000 || len(g.dropped) != 1 {
		t.Errorf("the store has %d bytes, and has dropped %v", size, g.dropped)
	}
}

func TestDeletionIsRemembered(t *testing.T) {
	g := newGroup(t, 3, Map, withTombstoneTTL(time.Hour))
	g.put(0, "k", "v")
	late := g.takeBroadcasts(0)[0]
	g.run(time.Second)
	g.partition(0, 0, 1)
	g.delete(0, "k")
	g.run(59 * time.Minute)
	g.partition()
	g.run(90 * time.Second)
	g.want("k", "")
	g.send(0, 1, late) // just after the lifetime of the tombstone
	g.want("k", "")
	g.run(2 * time.Hour)
	for i, sp := range g.spaces {
		if len(slices.Collect(sp.Entries)) > 0 {
			t.Errorf("m%d remembers the deletion for ever", i)
		}
	}
}

// A member must be able to read the longest times that it can have stored.
func TestExtremeTimesAreStored(t *testing.T) {
	g := newGroup(t, 2, Map, withTombstoneTTL(math.MaxInt64))
	g.putTTL(0, "k", "v", math.MaxInt64)
	g.put(0, "deleted", "v")
	g.delete(0, "deleted")
	g.run(time.Second)
	extreme := format.Age{Origin: 1, Contact: math.MaxInt64 / 2, Total: math.MaxInt64}
	g.send(1, 0, format.Encode(&format.Message{Kind: format.Digests, From: "m1", Age: extreme}))
	for i := range 4 {
		g.run(time.Minute)
		g.restart(i % 2)
		g.want("k", "v")
	}
}

func heapSize() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestMemory(t *testing.T) {
	g := newGroup(t, 1, Map, func(g *group) { g.options.Persistent = false })
	before := heapSize()
	const count = 25_000
	for round := range 2 { // the index must not keep a second copy of an overwritten key
		for i := range count {
			g.put(0, fmt.Sprintf("%064d", i), fmt.Sprintf("%016d", round))
			g.members[0].Take()
		}
		const uncounted = 16 // the most that Options.MaxBytes of package cluster admits
		if takes, counts := (heapSize()-before)/count, g.members[0].Size()/count; takes > counts+uncounted {
			t.Errorf("round %d: an entry takes %d bytes, but counts %d", round, takes, counts)
		}
	}
	before = heapSize()
	for range 100 {
		g.putTTL(0, "renewed", strings.Repeat("x", 100_000), time.Hour)
	}
	if grown := heapSize() - before; grown > 1_000_000 {
		t.Errorf("a value of 100 kB holds %d bytes", grown)
	}
	runtime.KeepAlive(g)
}
