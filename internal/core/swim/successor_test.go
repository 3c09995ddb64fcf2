package swim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func TestRingVisitsAllMembersAndLeavesEachZoneOnce(t *testing.T) {
	const size = 20
	name := func(i int) string { return fmt.Sprint("m", i) }
	for _, zones := range [][]string{{""}, {"x", "y", "z"}, {"", "x", "x"}} {
		zoneOf, next := map[string]string{}, map[string]string{}
		for i := range size {
			zoneOf[name(i)] = zones[i%len(zones)]
		}
		for i := range size {
			params := defaultParams()
			params.Zone = zoneOf[name(i)]
			m := New(params, rand.New(rand.NewPCG(1, uint64(i))))
			m.Start(noon, Identity{Name: name(i), Addr: addrOf(i + 1), Versions: ourVersions})
			for j := range size {
				if j != i {
					m.Alive(noon, inZone(aliveOf(name(j), j+1, 1), zoneOf[name(j)]))
				}
			}
			next[name(i)] = m.successor().Name
		}
		visited, crossings := map[string]bool{}, 0
		for at := name(0); !visited[at]; at = next[at] {
			visited[at] = true
			if zoneOf[at] != zoneOf[next[at]] {
				crossings++
			}
		}
		want := len(slices.Compact(slices.Clone(zones)))
		if want == 1 {
			want = 0
		}
		if len(visited) != size || crossings != want {
			t.Errorf("zones %q: the ring has %d of %d members, and %d crossings instead of %d", zones, len(visited), size, crossings, want)
		}
	}
}

// ring returns the names of the members that get a new user broadcast.
func (m *testMachine) ring() []string { return namesOfTargets(m.Receivers(m.now, 1).Ring) }

func TestRingIncludesSuspectsBeforeTheSuccessor(t *testing.T) {
	m := newTestMachine(t)
	if to := m.ring(); len(to) > 0 {
		t.Fatalf("a lone node has the successors %q", to)
	}
	m.addMembers("b", "c", "d", "e", "f", "g")
	var suspects []string
	for range 5 {
		to := m.ring()
		if want := suspects[:min(len(suspects), maxSuspectSuccessors)]; !slices.Equal(to[:len(to)-1], want) {
			t.Fatalf("the ring is %q, want %q and one more", to, want)
		}
		next := to[len(to)-1]
		m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: next, From: "x"})
		suspects = append(suspects, next)
	}
	m.Alive(m.now, aliveOf(suspects[0], int(suspects[0][0]-'a')+1, 2))
	if to := m.ring(); !slices.Equal(to, suspects[:1]) {
		t.Errorf("after %s has refuted, the ring is %q", suspects[0], to)
	}
}

func TestSuccessorIsSelected(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d")
	for _, name := range []string{"b", "c"} {
		m.Select(m.now, Selection{Members: []string{name}, Preferred: "d"})
		if to := m.ring(); !slices.Equal(to, []string{name}) {
			t.Errorf("the ring is %q, although only %s is selected", to, name)
		}
	}
	if m.fail("c"); len(m.ring()) > 0 {
		t.Errorf("the ring is %q, although no selected member is alive", m.ring())
	}
}

func TestNoRingWithoutGossip(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.GossipNodes = 0 })
	m.addMembers("b")
	if to := m.ring(); len(to) > 0 {
		t.Errorf("%q would get packets of broadcasts", to)
	}
}
