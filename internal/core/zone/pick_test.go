package zone_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/core/zone"
)

const limit = 8

// cluster is a table whose members are their own placements.
type cluster struct {
	zone.Table[zone.Placement]
	members []zone.Placement
	rand    *rand.Rand
}

// newCluster returns living members in zones of the given sizes.
func newCluster(sizes ...int) *cluster {
	c := &cluster{rand: rand.New(rand.NewPCG(1, 2))}
	for z, size := range sizes {
		for range size {
			e := zone.Placement{Zone: fmt.Sprint("zone-", z), Name: fmt.Sprint("node-", len(c.members)), Alive: true}
			c.Add(e, e)
			c.members = append(c.members, e)
		}
	}
	return c
}

func (c *cluster) pick(from zone.Placement, count int, first bool, second int64) []zone.Placement {
	r := zone.Request[zone.Placement]{
		From: from, Count: count, Limit: limit, Second: second,
		Fit: func(e zone.Placement) bool { return e != from }, Rand: c.rand,
	}
	if first {
		r.Neighbors = zone.AllNeighbors
	}
	return c.Pick(nil, r)
}

// spread returns who gets a broadcast, and the copies from zone to zone.
func (c *cluster) spread(origin zone.Placement, second int64) (reached []zone.Placement, copies map[[2]string]int) {
	reached, copies = []zone.Placement{origin}, make(map[[2]string]int)
	for i := 0; i < len(reached); i++ {
		for _, to := range c.pick(reached[i], limit, true, second) {
			if to.Zone != reached[i].Zone {
				copies[[2]string{reached[i].Zone, to.Zone}]++
			}
			if !slices.Contains(reached, to) {
				reached = append(reached, to)
			}
		}
	}
	return reached, copies
}

func TestEveryMemberIsReached(t *testing.T) {
	for _, sizes := range [][]int{{20, 20, 20}, {40, 1}, {1, 1}, {2, 2, 2}, {30, 3, 1, 1}, {5, 5, 5, 5, 5, 5, 5, 5, 5}} {
		c := newCluster(sizes...)
		for second, origin := range c.members {
			if reached, _ := c.spread(origin, int64(second)); len(reached) != len(c.members) {
				t.Errorf("zones of %v: a broadcast of %v reaches %d members", sizes, origin, len(reached))
			}
		}
	}
}

func TestEachZoneGetsTheSameCopies(t *testing.T) {
	c := newCluster(7, 20, 100)
	for second := range int64(30) {
		_, copies := c.spread(c.members[second], second-3) // a clock may be before 1970
		for pair, n := range copies {
			if n != limit/2 || len(copies) != 6 {
				t.Fatalf("%d copies for %v, want %d for each pair of zones: %v", n, pair, limit/2, copies)
			}
		}
	}
}

func TestDutiesRotate(t *testing.T) {
	c := newCluster(20, 20)
	for _, from := range c.members {
		crosses := 0
		for second := range int64(20) {
			if slices.ContainsFunc(c.pick(from, limit, true, second), func(e zone.Placement) bool { return e.Zone != from.Zone }) {
				crosses++
			}
		}
		if crosses != limit {
			t.Errorf("%v has a duty in %d of 20 seconds, want %d", from, crosses, limit)
		}
	}
}

// Some members send a broadcast before the duties move on, and some afterwards.
func TestMostDutiesStayAtTheTurnOfASecond(t *testing.T) {
	c := newCluster(20, 20, 20)
	for second := range int64(30) {
		kept := 0
		for _, from := range c.members[:20] {
			before, after := c.pick(from, limit, true, second)[0], c.pick(from, limit, true, second+1)[0]
			if before.Zone != from.Zone && before.Zone == after.Zone {
				kept++
			}
		}
		if kept != limit-1 {
			t.Fatalf("%d of %d duties stay after second %d", kept, limit, second)
		}
	}
}

// So a member gets a broadcast unless all of them have failed.
func TestEveryMemberHasAllItsSenders(t *testing.T) {
	for size := zone.AllNeighbors + 1; size < 60; size++ {
		c, senders := newCluster(size), make(map[zone.Placement]int)
		for _, from := range c.members {
			for _, to := range c.pick(from, zone.AllNeighbors, true, 0) {
				senders[to]++
			}
		}
		for _, e := range c.members {
			if senders[e] != zone.AllNeighbors {
				t.Fatalf("%v has %d senders among %d members", e, senders[e], size)
			}
		}
	}
}

// Repetitions cross as often as the transmissions of a single member would.
func TestRepetitionsRarelyCross(t *testing.T) {
	c := newCluster(20, 20, 20)
	all, crossing := 0, 0
	for second := range int64(100) {
		for _, from := range c.members {
			for _, to := range c.pick(from, 3, false, second) {
				if all++; to.Zone != from.Zone {
					crossing++
				}
			}
		}
	}
	if share := float64(crossing) / float64(all); share < 0.04 || share > 0.06 {
		t.Errorf("%.3f of the repetitions cross, want 1/20", share)
	}
}

func TestRandomHistories(t *testing.T) {
	for seed := range uint64(3) {
		checkRandomHistory(t, seed)
	}
}

// checkRandomHistory adds and removes members, and picks receivers after each
// change.
func checkRandomHistory(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	c := newCluster(1)
	self := c.members[0]
	for i := range 2000 {
		if at := r.IntN(len(c.members)); at > 0 && r.IntN(30) < len(c.members) {
			c.Remove(c.members[at], c.members[at])
			c.members = slices.Delete(c.members, at, at+1)
		} else {
			e := zone.Placement{Zone: fmt.Sprint("zone-", r.IntN(1+i%15)), Name: fmt.Sprint("new-", i), Alive: r.IntN(3) > 0}
			c.Add(e, e)
			c.members = append(c.members, e)
		}
		count := r.IntN(12)
		picked := c.pick(self, count, r.IntN(2) == 0, int64(i))
		for j, e := range picked {
			if len(picked) > count || e == self || !slices.Contains(c.members, e) || slices.Contains(picked[:j], e) {
				t.Fatalf("seed %d: picked %v for %d receivers among %v", seed, picked, count, c.members)
			}
		}
		if c.Len() != len(c.members) {
			t.Fatalf("seed %d: Len is %d, want %d", seed, c.Len(), len(c.members))
		}
	}
}

func TestClean(t *testing.T) {
	for name, want := range map[string]string{
		" eu-1a\r\n":                   "eu-1a",
		"x" + strings.Repeat("ü", 100): "x" + strings.Repeat("ü", 63),
	} {
		if got := zone.Clean(name); got != want {
			t.Errorf("Clean(%q) = %q, want %q", name, got, want)
		}
	}
}
