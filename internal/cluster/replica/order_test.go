package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/hashing"
)

// TestLatestChangeWins changes keys while members are stopped, restarted and
// separated, and messages are lost. In the end, all must have the latest change
// of each key. Members compare their data before they stop, like Node.Close.
func TestLatestChangeWins(t *testing.T) {
	for seed := range uint64(longtest.Runs(60, 3000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { playHistory(newGroup(t, 2+int(seed%4), Map, withSeed(seed))) })
	}
}

func playHistory(g *group) {
	type change struct {
		value string
		end   time.Duration
	}
	latest, folders := make(map[string]change), make(map[int]*Restorer)
	for step := range 60 {
		i, key := g.rand.IntN(len(g.members)), fmt.Sprint("k", g.rand.IntN(6))
		value := fmt.Sprint(step, strings.Repeat("x", g.rand.IntN(2)*1200)) // half are too long for a broadcast
		switch action := g.rand.IntN(12); {
		case g.members[i] == nil:
			g.lose = nil
			g.start(i, folders[i])
		case action == 0:
			folders[i] = g.stop(i)
		case action == 1:
			g.partition(g.rand.IntN(2), g.rand.IntN(2))
		case action == 2:
			loss := []float64{0, 0.05, 0.5}[g.rand.IntN(3)]
			g.lose = func(int, int, []byte) bool { return g.rand.Float64() < loss }
		case action == 3:
			g.run(time.Duration(g.rand.IntN(300)) * time.Second)
		case action < 6:
			g.delete(i, key)
			latest[key] = change{}
		case action < 8:
			ttl := time.Duration(1+g.rand.IntN(600)) * time.Second
			g.putTTL(i, key, value, ttl)
			latest[key] = change{value, g.now + ttl}
		default:
			g.put(i, key, value)
			latest[key] = change{value, never}
		}
		g.run(time.Duration(5+g.rand.IntN(2000)) * time.Millisecond)
	}
	g.lose = nil
	g.partition()
	for i, m := range g.members {
		if m == nil {
			g.start(i, folders[i])
		}
	}
	g.run(time.Minute)
	for key, c := range latest {
		if g.now >= c.end {
			c.value = ""
		}
		if (g.now - c.end).Abs() > time.Second {
			g.want(key, c.value)
		}
	}
}

// Two sides of a partition list each other again, but all their messages are
// lost for some more minutes.
func TestSidesMeetAfterLostGreetings(t *testing.T) {
	g := newGroup(t, 8, Map)
	g.partition(0, 0, 0, 0, 1, 1, 1, 1)
	g.put(0, "k", "v")
	g.run(3 * GoneTimeout)
	g.unnoticed(3*GoneTimeout, func() { g.partition() })
	g.run(time.Minute)
	g.want("k", "v")
}

// A member that was cut off returns with tombstones for all others. They must
// not lose sight of each other until they have overridden these.
func TestReturnRemovesNoLivingMember(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.partition(0, 1, 1)
	g.run(3 * GoneTimeout)
	m := g.members[1]
	tombstone := *g.members[0].directory.Find(name(2))
	m.merge(m.directory.Space, &tombstone)
	if m.directory.Find(name(2)).IsValue() {
		t.Fatal("the tombstone has not replaced the announcement")
	}
	if _, ok := m.Announcement(name(2)); !ok || !slices.Equal(m.Peers(), []string{name(2)}) {
		t.Errorf("the living member has an announcement: %v; the peers are %v", ok, m.Peers())
	}
	g.partition()
	g.run(time.Minute)
	for i, m := range g.members {
		if peers := m.Peers(); len(peers) != 2 {
			t.Errorf("%s has the peers %v", name(i), peers)
		}
	}
}

func TestWrongClocks(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.skew = []time.Duration{3 * time.Hour, 0, -3 * time.Hour}
	for i := range g.members {
		g.put(i, "k", name(i))
		g.run(time.Second)
		g.want("k", name(i)) // a member replaces what it has seen
	}
	g.putTTL(2, "k", "short", time.Minute)
	g.run(59 * time.Second)
	g.want("k", "short")
	g.run(time.Second)
	g.want("k", "")
}

func TestDeleteOfValueInTransit(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.put(0, "k", "v")
	g.now += time.Millisecond
	g.delete(1, "k")
	g.run(time.Second)
	g.want("k", "")
}

func TestDrafts(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.stop(1)
	g.put(0, "value", "old")
	g.put(0, "kept", "old")
	g.delete(0, "deleted before")
	g.run(time.Second)
	g.create(1)
	for _, key := range []string{"value", "absent", "deleted before", "deleted after"} {
		g.put(1, key, "draft")
	}
	g.delete(1, "kept")
	g.putTTL(1, "short", "draft", time.Second)
	g.run(2 * time.Second)
	g.delete(0, "deleted after")
	if g.get(1, "value") != "draft" || g.spaces[1].Len() != 4 {
		t.Errorf("its member sees the draft as %q, among %d values", g.get(1, "value"), g.spaces[1].Len())
	}
	g.join(1, nil)
	g.settle(1)
	g.run(time.Second)
	for key, value := range map[string]string{"value": "old", "kept": "old", "absent": "draft", "deleted before": "draft", "deleted after": "", "short": ""} {
		g.want(key, value)
	}
	if got := g.spaces[1].Ignored(); !slices.Equal(got, []string{"deleted after", "kept", "value"}) || g.spaces[1].Ignored() != nil {
		t.Errorf("the ignored keys are %q", got)
	}
	if n := g.spaces[1].Len(); n != 4 {
		t.Errorf("Len returns %d for 4 values", n)
	}
}

// A process is killed while it waits for the data. Its drafts must be on the
// disk, and still replace nothing that it has not seen.
func TestStoredDrafts(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.stop(1)
	g.put(0, "value", "old")
	g.run(time.Second)
	m := g.create(1)
	g.put(1, "value", "draft")
	g.put(1, "absent", "draft")
	for _, stored := range []*Restorer{g.read(m.Unsaved(g.time(1)).Records), g.stored(1)} {
		g.start(1, stored)
		g.run(5 * time.Second)
		g.want("value", "old")
		g.want("absent", "draft")
	}
}

// A member starts without finding the others. With its folder it writes as in a
// partition, and without one it replaces nothing that it has not seen.
func TestChangesOfLoneMember(t *testing.T) {
	for _, hasFolder := range []bool{false, true} {
		g := newGroup(t, 2, Map)
		stored, want := g.stop(1), "alone"
		if !hasFolder {
			stored, want = nil, "earlier"
		}
		g.put(0, "changed", "earlier")
		g.put(0, "default", "earlier")
		g.run(time.Minute)
		g.partition(0, 1)
		g.create(1)
		g.put(1, "default", "alone")
		g.join(1, stored)
		g.settle(1)
		for _, key := range []string{"changed", "new", "deleted"} {
			g.put(1, key, "alone")
		}
		g.run(time.Minute)
		g.delete(0, "deleted")
		g.run(time.Hour)
		g.partition()
		g.run(time.Minute)
		g.want("changed", want)
		g.want("default", "earlier")
		g.want("new", "alone")
		g.want("deleted", "")
	}
}

// In a MemberMap, only the member itself can write its value. The others remove
// the value when the member is gone, and accept it again when it returns.
func TestMemberMap(t *testing.T) {
	g := newGroup(t, 3, MemberMap)
	for i := range g.members {
		g.put(i, name(i), "value")
	}
	g.run(time.Second)
	g.partition(0, 0, 1)
	g.run(GoneTimeout + 2*SyncInterval)
	if g.get(0, "m2") != "" || g.get(0, "m1") == "" || g.spaces[0].Digest() != g.spaces[1].Digest() {
		t.Errorf("without m2, m0 has the values %q and %q", g.get(0, "m1"), g.get(0, "m2"))
	}
	g.partition()
	g.run(30 * time.Second)
	g.want("m2", "value")
	g.skew[2] = -time.Hour
	g.start(2, nil)
	g.run(time.Second)
	g.want("m2", "") // the new process has set none
	g.put(0, "m1", "forged")
	g.run(time.Second)
	if g.get(2, "m1") != "value" {
		t.Error("a member has changed the value of another one")
	}
}

// collidingNames have the same identifier as maps.
var collidingNames = func() [2]string {
	seen := make(map[uint32]string)
	for i := uint64(0); ; i++ {
		r := entries.NewRef(Map, fmt.Sprintf("%x", hashing.Mix(i)))
		if other, ok := seen[r.ID]; ok {
			return [2]string{other, r.Name}
		}
		seen[r.ID] = r.Name
	}
}

func TestNamesWithSameHash(t *testing.T) {
	g, names := newGroup(t, 4, Map), collidingNames()
	open := func(i int) {
		var err error
		g.spaces[i], err = g.members[i].Open(g.time(i), Map, names[i%2])
		g.must(err)
	}
	open(0)
	g.run(2 * time.Second)
	g.create(1) // after its start, it would refuse the name
	open(1)
	g.join(1, nil)
	g.run(2 * time.Second)
	g.put(0, "small", "secret")
	g.put(0, "large", strings.Repeat("x", 5000))
	g.run(time.Minute)
	open(2)
	g.create(3)
	open(3)
	g.join(3, nil)
	g.run(time.Minute)
	for i, sp := range g.spaces {
		if sp.Len() != 2*(1-i%2) || !g.members[i].HasData(sp) {
			t.Errorf("m%d has %d keys in %s", i, sp.Len(), sp.Name)
		}
	}
	stored := g.stop(0)
	stored.Name(names[0])
	g.start(0, stored)
	if _, err := g.members[0].Open(g.time(0), Map, names[1]); err == nil {
		t.Error("the stored map can be opened with another name")
	}
	g.create(1)
	open(1)
	if err := g.members[1].Restore(g.time(1), stored); err == nil {
		t.Error("the stored map is restored with another name")
	}
}

// The others learn of the return of a closed member before they get its new
// announcement. They must not remove its value afterwards.
func TestValueOfReturnedMemberStays(t *testing.T) {
	g := newGroup(t, 2, MemberMap)
	g.members[1].Close(g.time(1))
	g.run(time.Second)
	g.stop(1)
	g.start(1, nil)
	g.put(1, name(1), "v")
	g.run(time.Second)
	before := g.spaces[0].Find(name(1)) // a member sets a removed value again
	g.run(3 * GoneTimeout)
	if after := g.spaces[0].Find(name(1)); !after.IsValue() || after.Version != before.Version {
		t.Errorf("the value was removed meanwhile: first %+v, then %+v", before, after)
	}
}
