package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// newOrphanedGroup returns four members, of which only the last runs. It has never had
// the map. Members 1 and 2 have stopped with liveKeys keys, and a forgotten deletion.
// Member 0 has stopped before that deletion.
func newOrphanedGroup(t *testing.T) (*group, []*Restorer) {
	g := newForgetfulGroup(t, 4, 1)
	g.startWithoutMap(3)
	g.fill(1, liveKeys, "v")
	g.put(1, "deleted", "v")
	g.run(time.Minute)
	stored := []*Restorer{g.stop(0)}
	g.delete(1, "deleted")
	g.run(tooLong)
	return g, append(stored, g.stop(1), g.stop(2))
}

// wantOldEntries checks the members that have the map.
func (g *group) wantOldEntries(members ...int) {
	g.t.Helper()
	g.run(time.Minute)
	for _, i := range members {
		g.wantLiveKeys(i)
		if g.get(i, "deleted") != "" {
			g.t.Errorf("the deleted key is back on m%d", i)
		}
	}
}

func TestEmptyMemberErasesNothing(t *testing.T) {
	forget := func(g *group) {
		g.put(0, "new", "v")
		g.put(0, "brief", "v")
		g.delete(0, "brief")
		g.run(tooLong)
	}
	for name, work := range map[string]func(*group){
		"idle":               func(g *group) { g.run(tooLong) },
		"forgets a deletion": forget,
		"restarts":           func(g *group) { forget(g); g.restart(0) },
		"founds a cluster first": func(g *group) {
			g.partition(1, 1)
			g.create(0)
			g.join(0, nil)
			g.start(1, nil)
			g.settle(0)
			forget(g)
			g.partition()
			g.run(time.Minute)
		},
		"is replaced": func(g *group) {
			forget(g)
			g.start(1, nil)
			g.start(0, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			g, stored := newOrphanedGroup(t)
			g.start(0, nil)
			work(g)
			g.start(2, stored[2])
			g.wantOldEntries(0, 2)
			if len(g.dropped) > 0 {
				t.Errorf("the members have dropped %v", g.dropped)
			}
		})
	}
}

// The empty member has learned of the old history, but not received its entries.
func TestEmptyMemberErasesNothingWhileItCatchesUp(t *testing.T) {
	g, stored := newOrphanedGroup(t)
	g.run(tooLong)
	g.start(0, nil)
	g.lose = func(from, to int, msg []byte) bool { return from == 1 && to == 0 && kindOf(msg) == format.Requested }
	g.start(1, stored[1])
	g.run(SyncInterval)
	g.lose = func(from, to int, msg []byte) bool { return from == 1 && kindOf(msg) != format.Broadcast }
	g.create(2)
	g.join(2, stored[2])
	g.run(5 * time.Second)
	g.wantLiveKeys(2)
	g.lose = nil
	g.wantOldEntries(0, 1, 2)
}

// The first answer that the outdated member gets is that of the empty one.
func TestEmptyMemberBringsNoDeletedKeyBack(t *testing.T) {
	g, stored := newOrphanedGroup(t)
	g.start(2, nil)
	g.lose = func(from, to int, msg []byte) bool { return from == 1 && kindOf(msg) != format.Broadcast }
	g.create(1)
	g.join(1, stored[1])
	g.create(0)
	g.join(0, stored[0])
	g.run(2 * time.Second)
	g.lose = nil
	g.wantOldEntries(0, 1, 2)
}

// A map that is younger than its cluster shows what was deleted, whatever the clocks say.
func TestYoungMapShowsDeletions(t *testing.T) {
	for _, skew := range []time.Duration{0, time.Hour, -time.Hour} {
		t.Run(fmt.Sprint(skew), func(t *testing.T) {
			g := newForgetfulGroup(t, 3, 1)
			g.run(time.Minute)
			g.skew[1] = skew
			open := func(i int) {
				g.spaces[i], _ = g.members[i].Open(g.time(i), Map, "young")
				g.run(2 * time.Second)
			}
			open(1)
			open(0)
			g.put(0, "deleted", "v")
			g.put(0, "kept", "v")
			g.run(time.Minute)
			stored := g.stop(0)
			g.delete(1, "deleted")
			g.run(tooLong)
			open(2)
			g.stop(1)
			g.start(0, stored)
			open(0)
			g.want("deleted", "")
			g.want("kept", "v")
		})
	}
}
