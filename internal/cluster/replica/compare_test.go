package replica

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// The network loses long packets, and the digests of many spaces are long. A
// change that was lost must arrive nevertheless, without a further one.
func TestRepairWithoutLongPackets(t *testing.T) {
	g := newGroup(t, 2, Map)
	for i, m := range g.members {
		for n := range 40 {
			_, err := m.Open(g.time(i), Map, fmt.Sprint("other-map-", n))
			g.must(err)
		}
	}
	g.run(time.Minute)
	g.lose = func(int, int, []byte) bool { return true }
	g.must(g.members[0].Put(g.time(0), g.spaces[0], "key", "value", 0))
	g.run(2 * afterChange * changedInterval)
	g.lose = func(_, _ int, msg []byte) bool {
		decoded, err := format.Decode(msg[len(Prefix):])
		g.must(err)
		return len(msg) > 600 && !decoded.NeedsStream()
	}
	g.run(time.Minute)
	if _, ok := g.spaces[1].Get("key"); !ok {
		t.Error("the change has not arrived")
	}
}

// m0 makes changes that are lost, and then m1 compares its space with it.
func TestGossipOfRepairs(t *testing.T) {
	for _, c := range []struct {
		name         string
		kind         Kind
		small, large int // numbers of changes
		outsiders    int // further members, without the space
		want         bool
	}{
		{name: "small values", kind: Map, small: 50, want: true},
		{name: "beside large ones", kind: Map, small: 1, large: 10, want: true},
		{name: "too many", kind: Map, small: 100},
		{name: "topic", kind: Topic, small: 2},
		{name: "one broadcast, few holders", kind: Map, small: 3, outsiders: 3, want: true},
		{name: "more, few holders", kind: Map, small: 20, outsiders: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newGroup(t, 3, c.kind)
			for i := range c.outsiders {
				g.members[1].roster.Join(name(3+i), 0)
				g.members[1].roster.Update(g.members[1].roster.Alive[name(3+i)], format.Announcement{}, true)
			}
			g.unnoticed(5*time.Second, func() {
				for i := range c.small {
					g.change(0, fmt.Sprint("small", i), strings.Repeat("x", 100))
				}
				for i := range c.large {
					g.change(0, fmt.Sprint("large", i), strings.Repeat("x", 3000))
				}
			})
			g.compare(1, "m0")
			g.run(0)
			if got := g.spaces[1].Count(); got != c.small+c.large {
				t.Fatalf("the comparison has brought %d entries", got)
			}
			if got := g.spaces[2].Count(); c.want && got != c.small || !c.want && got > 0 {
				t.Errorf("gossip has brought %d of %d small entries; want gossip: %v", got, c.small, c.want)
			}
		})
	}
}

// change is put for a map, and publishes the value in a topic.
func (g *group) change(i int, key, value string) {
	g.t.Helper()
	if g.kind != Topic {
		g.put(i, key, value)
		return
	}
	_, err := g.members[i].Publish(g.time(i), g.spaces[i], value)
	g.must(err)
}

func TestNewMemberDoesNotGossipWhatItLoads(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.put(0, "loaded", "v")
	g.run(time.Minute)
	g.lose = func(_, _ int, msg []byte) bool {
		if kindOf(msg) == format.Broadcast && bytes.Contains(msg, []byte("loaded")) {
			t.Error("the entry is gossiped again")
		}
		return false
	}
	g.start(2, nil)
	g.want("loaded", "v")
}

// m0 is cut off and misses a change, which the others then take for delivered.
func TestMemberComparesAfterOutage(t *testing.T) {
	for seed := range uint64(10) {
		g := newGroup(t, 5, Map, withSeed(seed))
		g.cutOff(0, 20*time.Second, func() { g.put(1, "key", "v") })
		g.run(OutageInterval)
		g.want("key", "v")
	}
}

// Summaries go to a holder of a random space, who may not have the changed one.
func TestOutageUsesUpNoComparisons(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.cutOff(0, 20*time.Second, func() { g.put(0, "key", "v") })
	g.lose = func(_, _ int, msg []byte) bool { return kindOf(msg) == format.Summary }
	g.run(2 * changedInterval)
	g.want("key", "v")
}

// cutOff runs f, and leaves a member without contact for d. It stays listed.
func (g *group) cutOff(i int, d time.Duration, f func()) {
	g.members[i].Link = contactLink{has: false}
	g.lose = func(from, to int, _ []byte) bool { return from == i || to == i }
	f()
	g.run(d)
	g.members[i].Link, g.lose = idealLink{}, nil
}

// streamsOnlyLink is the Link of a member that receives no packets.
type streamsOnlyLink struct{ idealLink }

func (streamsOnlyLink) PacketsPass(string) bool { return false }
func (streamsOnlyLink) GetsPackets() bool       { return false }

// mutePeerLink is the Link of a member that gets no packets from m0.
type mutePeerLink struct{ idealLink }

func (mutePeerLink) PacketsPass(name string) bool { return name != "m0" }

// m1 finds a change of m0 in a comparison. That shows a failure of its gossip only
// if m1 would have received that.
func TestGossipOfRepairsWithoutPackets(t *testing.T) {
	for _, c := range []struct {
		name string
		link Link // of m1
		want bool
	}{
		{"m1 receives none", streamsOnlyLink{}, false},
		{"m0 sends none", mutePeerLink{}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newGroup(t, 3, Map)
			g.members[1].Link = c.link
			g.unnoticed(5*time.Second, func() { g.put(0, "key", "v") })
			g.compare(1, "m0")
			g.run(0)
			if g.get(1, "key") != "v" {
				t.Fatal("the comparison has not brought the entry")
			}
			if got := g.get(2, "key") == "v"; got != c.want {
				t.Errorf("m1 gossips the entry: %v, want %v", got, c.want)
			}
		})
	}
}
