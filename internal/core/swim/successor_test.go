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
			to, _ := m.Successor()
			next[name(i)] = to.Name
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

func TestSuccessorIsAliveAndSelected(t *testing.T) {
	m := newTestMachine(t)
	if to, ok := m.Successor(); ok {
		t.Fatalf("a lone node has the successor %v", to)
	}
	m.addMembers("b", "c", "d")
	first, _ := m.Successor()
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: first.Name, From: "b"})
	second, ok := m.Successor()
	if !ok || second == first {
		t.Fatalf("the successor is %v after %v was suspected", second, first)
	}
	third := slices.DeleteFunc([]string{"b", "c", "d"}, func(name string) bool { return name == first.Name || name == second.Name })
	m.Select(m.now, Selection{Members: third, Preferred: second.Name})
	if to, _ := m.Successor(); to.Name != third[0] {
		t.Errorf("the successor is %q, although only %q is selected", to.Name, third)
	}
	m.fail(third[0])
	if to, ok := m.Successor(); ok {
		t.Errorf("the successor is %q, although no selected member is alive", to.Name)
	}
}

func TestNoSuccessorWithoutGossip(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.GossipNodes = 0 })
	m.addMembers("b")
	if to, ok := m.Successor(); ok {
		t.Errorf("%v would get packets of broadcasts", to)
	}
}
