package replica

import (
	"encoding/binary"
	"math"
	"testing"
	"time"
)

// stored returns what a member has stored until now.
func (g *group) stored(i int) *Restorer {
	g.t.Helper()
	var r Restorer
	for record := range g.stores[i].All(g.time(i)) {
		if err := r.Add(record); err != nil {
			g.t.Fatalf("member %d cannot read its records: %v", i, err)
		}
	}
	return &r
}

// start replaces the store of a member by a new one that restores stored data.
func (g *group) start(i int, r *Restorer) {
	o := g.stores[i].Options
	o.Persistent = true
	g.stores[i] = New(o)
	g.spaces[i], _ = g.stores[i].Open(Map, "test")
	g.stores[i].Restore(g.time(i), r)
}

func (g *group) restart(i int) { g.start(i, g.stored(i)) }

// TestExtremeTimesAreStored stores the longest lifetime and the highest running
// time that a member can receive. A member must be able to read what it has
// stored.
func TestExtremeTimesAreStored(t *testing.T) {
	g := newGroup(t, 2, Map)
	o := g.stores[0].Options
	o.TombstoneTTL = math.MaxInt64
	g.stores[0] = New(o)
	g.spaces[0], _ = g.stores[0].Open(Map, "test")
	if err := g.stores[0].Put(g.time(0), g.spaces[0], "k", "v", math.MaxInt64); err != nil {
		t.Fatal(err)
	}
	g.stores[0].Put(g.time(0), g.spaces[0], "deleted", "v", 0)
	g.stores[0].Delete(g.time(0), g.spaces[0], "deleted")
	g.deliver()
	msg := binary.LittleEndian.AppendUint32(g.stores[1].syncHeader(kindDigests, nil, 0), originID)
	g.send(1, 0, binary.LittleEndian.AppendUint64(msg, math.MaxUint64))
	for range 2 {
		g.advance(time.Hour)
		for i := range g.stores {
			g.restart(i)
			if v, _ := g.spaces[i].Get("k"); v.Data != "v" {
				t.Errorf("member %d has the value %q", i, v.Data)
			}
		}
	}
}

// TestRestartWithWrongClock restarts a member whose clock has jumped ahead by a
// year. It must not shorten the lifetimes of values on the other members.
func TestRestartWithWrongClock(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.stores[0].Put(g.time(0), g.spaces[0], "k", "old", 0)
	g.deliver()
	g.stores[0].Put(g.time(0), g.spaces[0], "k", "new", time.Hour)
	g.deliver()
	stored := g.stored(1)
	g.skew[1] = int64(365 * 24 * time.Hour / time.Microsecond)
	g.start(1, stored)
	if v, ok := g.spaces[1].Get("k"); ok {
		t.Errorf("while the member is alone, the value %q has not expired", v.Data)
	}
	for range 10 {
		g.round()
	}
	for i, sp := range g.spaces {
		if v, _ := sp.Get("k"); v.Data != "new" {
			t.Errorf("member %d has the value %q after 100 seconds, want new", i, v.Data)
		}
	}
	g.advance(time.Hour)
	for i, sp := range g.spaces {
		if v, ok := sp.Get("k"); ok {
			t.Errorf("member %d has the value %q after its lifetime", i, v.Data)
		}
	}
	g.wantSameEntries("after the lifetime")
}

// TestOnlySurvivorKeepsData replaces all members but one by new processes, after
// that member was alone for 30 hours. The new ones meet each other first, and two of
// their messages arrive at once. The old member must keep the entries that the
// previous processes wrote, and pass them on.
func TestOnlySurvivorKeepsData(t *testing.T) {
	for _, restart := range []string{"never", "before", "after"} {
		g := newGroup(t, 4, Map)
		g.stores[1].Put(g.time(1), g.spaces[1], "k", "v", 0)
		g.deliver()
		for range 10 {
			g.round()
		}
		if restart == "before" {
			g.restart(0)
		}
		g.cut = func(a, b int) bool { return a == 0 || b == 0 }
		g.advance(30 * time.Hour)
		if restart == "after" {
			g.restart(0)
		}
		fresh := newGroup(t, 4, Map)
		for i := 1; i < 4; i++ {
			fresh.stores[i].origin = 2
			g.stores[i], g.spaces[i] = fresh.stores[i], fresh.spaces[i]
			g.stores[i].total, g.stores[i].lastCompared = -g.now, g.now // the time of the group is not that of this process
		}
		for range 10 {
			g.round()
		}
		g.cut = func(int, int) bool { return false }
		for range 2 {
			g.stores[1].Sync(g.time(1), "m0")
		}
		for range 10 {
			g.round()
		}
		for i, sp := range g.spaces {
			if v, _ := sp.Get("k"); v.Data != "v" {
				t.Errorf("restarted %s it was alone: member %d has lost the value", restart, i)
			}
		}
	}
}

// TestDeletedWhileCutOff cuts members off for 30 hours. They are stopped meanwhile,
// or restarted at some time. The others delete a key and forget the
// deletion. The key must not return, even if the members that were cut off meet each
// other and a new member first. What one of them has written while it was cut off
// must remain.
func TestDeletedWhileCutOff(t *testing.T) {
	for _, restart := range []string{"never", "at the beginning", "in the middle", "at the end", "stopped"} {
		for seed := range uint64(10) {
			g := newSeededGroup(t, 6, Map, seed)
			g.stores[4].Put(g.time(4), g.spaces[4], "deleted", "v", 0)
			g.stores[0].Put(g.time(0), g.spaces[0], "own and deleted", "v", 0)
			g.stores[1].Put(g.time(1), g.spaces[1], "k", "v", 0)
			g.deliver()
			for range 5 {
				g.round()
			}
			isCutOff := func(i int) bool { return i < 3 } // 0 and 1; 2 is a new member
			g.cut = func(a, b int) bool { return isCutOff(a) || isCutOff(b) }
			stored := []*Restorer{g.stored(0), g.stored(1)}
			g.advance(2 * contactInterval)
			if restart != "stopped" {
				g.stores[0].Put(g.time(0), g.spaces[0], "written alone", "v", 0)
			}
			if restart == "at the beginning" {
				g.restart(0)
				g.restart(1)
			}
			g.stores[3].Delete(g.time(3), g.spaces[3], "deleted")
			g.stores[3].Delete(g.time(3), g.spaces[3], "own and deleted")
			g.deliver()
			for i := range 30 * 6 { // 30 hours, a round every 10 minutes
				g.advance(10*time.Minute - 10*time.Second)
				g.round()
				if restart == "in the middle" && i == 15*6 {
					g.restart(0)
					g.restart(1)
				}
			}
			switch restart {
			case "at the end":
				g.restart(0)
				g.restart(1)
			case "stopped":
				g.start(0, stored[0])
				g.start(1, stored[1])
			}
			fresh := newSeededGroup(t, 3, Map, seed)
			fresh.stores[2].origin, fresh.stores[2].total, fresh.spaces[2].synced = 0, -g.now, false // the time of the group is not that of this process
			g.stores[2], g.spaces[2] = fresh.stores[2], fresh.spaces[2]
			g.cut = func(a, b int) bool { return isCutOff(a) != isCutOff(b) }
			g.round()
			g.cut = func(int, int) bool { return false }
			for range 10 {
				g.round()
			}
			for i, sp := range g.spaces {
				for key, want := range map[string]bool{"deleted": false, "own and deleted": false, "k": true, "written alone": restart != "stopped"} {
					if _, ok := sp.Get(key); ok != want {
						t.Errorf("restarted: %s, seed %d: member %d has the key %q: %v, want %v", restart, seed, i, key, ok, want)
					}
				}
			}
		}
	}
}

// TestStoppedMemberOfTwo stops one of two members for 30 hours. The other one deletes a
// key while it is alone.
func TestStoppedMemberOfTwo(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.stores[0].Put(g.time(0), g.spaces[0], "deleted", "v", 0)
	g.deliver()
	g.round()
	g.round()
	stored := g.stored(0)
	g.cut = func(int, int) bool { return true }
	g.stores[1].Delete(g.time(1), g.spaces[1], "deleted")
	g.advance(30 * time.Hour)
	g.start(0, stored)
	g.cut = func(int, int) bool { return false }
	for range 5 {
		g.round()
	}
	for i, sp := range g.spaces {
		if _, ok := sp.Get("deleted"); ok {
			t.Errorf("member %d has the deleted key", i)
		}
	}
}

// TestBroadcastBeforeComparison stops the only member with a map for 30 hours. When it
// returns, another member has opened this map meanwhile, and a broadcast from it arrives
// before the two have compared their data. That member cannot have deleted anything
// earlier, so the old data must remain.
func TestBroadcastBeforeComparison(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.stores[0].Put(g.time(0), g.spaces[0], "old", "v", 0)
	g.stores[0].Take() // the other member has not opened the map
	stored := g.stored(0)
	g.cut = func(int, int) bool { return true }
	g.advance(time.Minute)
	g.stores[1].Put(g.time(1), g.spaces[1], "deleted", "v", 0)
	g.stores[1].Delete(g.time(1), g.spaces[1], "deleted") // a forgotten deletion is newer than the old data
	g.advance(30 * time.Hour)
	g.start(0, stored)
	g.cut = func(int, int) bool { return false }
	g.stores[1].Put(g.time(1), g.spaces[1], "new", "v", 0)
	g.deliver()
	for range 5 {
		g.round()
	}
	for i, sp := range g.spaces {
		for _, key := range []string{"old", "new"} {
			if _, ok := sp.Get(key); !ok {
				t.Errorf("member %d has lost the key %s", i, key)
			}
		}
	}
}

// TestRestartInOlderCluster stores the data of a young cluster, and restores it in
// one that has been running for much longer. These members have never met, so the
// data must remain.
func TestRestartInOlderCluster(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.stores[0].origin = 2
	g.cut = func(a, b int) bool { return a == 0 || b == 0 }
	g.stores[1].Put(g.time(1), g.spaces[1], "old", "v", 0)
	entry := appendEntry([]byte{kindEntries}, g.spaces[0].id, &entry{key: "young", value: "v", writer: "gone", version: minVersion}, 0)
	if err := g.stores[0].Receive(g.time(0), entry); err != nil {
		t.Fatal(err)
	}
	stored := g.stored(0)
	for range 30 * 6 {
		g.advance(10*time.Minute - 10*time.Second)
		g.round()
	}
	g.start(0, stored)
	g.cut = func(int, int) bool { return false }
	for range 10 {
		g.round()
	}
	for i, sp := range g.spaces {
		for _, key := range []string{"old", "young"} {
			if _, ok := sp.Get(key); !ok {
				t.Errorf("member %d has lost the key %s", i, key)
			}
		}
	}
}

// TestCutOffTogether separates two members from the others, and later also from each
// other for 30 hours. The others have forgotten a deletion meanwhile. What the two have
// written since this deletion must remain, on whichever of them it is.
func TestCutOffTogether(t *testing.T) {
	for _, restart := range []bool{false, true} {
		g := newGroup(t, 5, Map)
		put := func(i int, key string) {
			t.Helper()
			if err := g.stores[i].Put(g.time(i), g.spaces[i], key, "v", 0); err != nil {
				t.Fatal(err)
			}
			g.deliver()
		}
		rounds := func(n int) {
			for range n {
				g.round()
			}
		}
		put(0, "deleted")
		rounds(10)
		g.cut = func(a, b int) bool { return (a < 2) != (b < 2) }
		g.stores[4].Delete(g.time(4), g.spaces[4], "deleted")
		g.deliver()
		rounds(10)
		put(0, "by m0")
		put(1, "by m1")
		rounds(10)
		g.cut = func(a, b int) bool { return min(a, b) < 2 }
		for range 30 * 6 {
			g.advance(10*time.Minute - 10*time.Second)
			g.round()
		}
		if restart {
			for i := range g.stores {
				g.restart(i)
				g.spaces[i].synced = i > 1
			}
		}
		g.cut = func(a, b int) bool { return min(a, b) == 0 } // member 0 does not return
		rounds(20)
		for i, sp := range g.spaces[1:] {
			for key, want := range map[string]bool{"deleted": false, "by m0": true, "by m1": true} {
				if _, ok := sp.Get(key); ok != want {
					t.Errorf("restarted: %v: member %d has the key %q: %v, want %v", restart, i+1, key, ok, want)
				}
			}
		}
	}
}
