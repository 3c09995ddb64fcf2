package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// wantUnreached checks because of which members a change of member 0 is not confirmed.
func (g *group) wantUnreached(want ...string) {
	g.t.Helper()
	g.put(0, "k", "v")
	m := g.members[0]
	ticket := m.Confirm(g.time(0))
	defer m.Release(ticket)
	g.run(3 * time.Second)
	if _, got := m.Unreached(ticket, slices.Max(g.side) > 0); !slices.Equal(got, want) {
		g.t.Errorf("after %v, the unreached members are %q, want %q", g.now, got, want)
	}
}

// startWithoutMap replaces a member by one that opens no space.
func (g *group) startWithoutMap(i int) {
	g.stop(i)
	o := g.options
	o.Self, o.Rand, g.born[i] = name(i), g.rand, g.now
	g.members[i] = NewMember(o)
	g.join(i, nil)
	g.settle(i)
}

func TestRestartWhileCutOffConfirmsNothing(t *testing.T) {
	for situation, stop := range map[string]func(*group) *Restorer{
		"killed": func(g *group) *Restorer { return g.stop(0) },
		"older records": func(g *group) *Restorer {
			stored := g.stop(0)
			stored.Retention.Replicas = nil
			return stored
		},
		"the others have no directory": func(g *group) *Restorer {
			g.options.Persistent = false
			g.start(1, nil)
			g.start(2, nil)
			g.options.Persistent = true
			return g.stop(0)
		},
		"all close": func(g *group) *Restorer {
			for i, m := range g.members {
				m.Close(g.time(i))
			}
			g.run(time.Second)
			g.stop(1)
			g.stop(2)
			g.run(2 * fateDelay)
			return g.stop(0)
		},
	} {
		t.Run(situation, func(t *testing.T) {
			g := newGroup(t, 3, Map)
			stored := stop(g)
			g.partition(1)
			g.start(0, stored)
			g.wantUnreached("m1", "m2")
			g.run(2 * peers.UnreachableTimeout)
			g.restart(0)
			g.wantUnreached("m1", "m2")
			if !g.members[0].Remove(g.time(0), "m1") {
				t.Error("Remove does not know the member")
			}
			g.restart(0)
			g.wantUnreached("m2")
			g.start(2, nil)
			g.partition()
			g.run(time.Minute)
			g.wantUnreached()
		})
	}
}

func TestRestartBesideMemberWithoutMapConfirmsNothing(t *testing.T) {
	g := newGroup(t, 4, Map)
	g.startWithoutMap(1)
	stored := g.stop(0)
	g.run(10 * time.Minute)
	g.partition(1, 1)
	g.start(0, stored)
	g.wantUnreached("m2", "m3")
	g.run(peers.UnreachableTimeout + SyncInterval) // two members are not outnumbered by two
	g.wantUnreached()
}

func TestLastMemberConfirmsAfterRestart(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.members[1].Close(g.time(1))
	g.run(time.Second)
	g.stop(1)
	g.members[0].Exited(g.time(0), "m2")
	g.stop(2)
	g.wantUnreached()
	g.restart(0)
	g.wantUnreached()
}

func TestUnsharedMapIsConfirmedWhileHostIsDown(t *testing.T) {
	g := newGroup(t, 3, Map)
	stored := []*Restorer{g.stored(0), g.stored(1)}
	for i := range g.members {
		g.stop(i)
	}
	g.start(1, stored[1])
	g.spaces[0], _ = g.create(0).Open(g.time(0), Map, "private")
	g.join(0, stored[0])
	g.settle(0)
	g.wantUnreached()
}

func TestReplacedMembersWithoutDirectoryDoNotCount(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.options.Persistent = false
	g.start(1, nil)
	g.start(2, nil)
	stored := g.stop(0)
	g.stop(1)
	g.stop(2)
	g.options.Persistent = true
	g.start(0, stored)
	g.wantUnreached("m1", "m2")
	g.start(1, nil)
	g.run(time.Second)
	g.members[1].Close(g.time(1))
	g.run(time.Second)
	g.stop(1)
	g.wantUnreached()
}
