package replica

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// liveKeys makes an outdated member request its entries, because they are too many
// to be sent unasked.
const liveKeys = 300

// newOutdatedGroup returns three members. Member 0 is cut off, and has missed a
// change, and a deletion that the others have forgotten. Its write of "alone" is
// older than that deletion.
func newOutdatedGroup(t *testing.T) *group {
	g := newForgetfulGroup(t, 3, 1)
	g.fill(1, liveKeys, "v")
	g.put(1, "changed", "old")
	g.put(1, "deleted", "v")
	g.run(2 * time.Minute)
	g.partition(1)
	g.run(time.Minute)
	g.put(0, "alone", "v")
	g.run(time.Minute)
	g.put(1, "changed", "new")
	g.delete(1, "deleted")
	g.run(tooLong)
	return g
}

// interruptFetch lets member 0 learn that it is outdated, and cuts it off again before
// any entry of the map has arrived or left.
func (g *group) interruptFetch() {
	g.lose = func(_, _ int, msg []byte) bool { return kindOf(msg) == format.Buckets }
	g.partition()
	g.run(2 * SyncInterval)
	g.partition(1)
	g.lose = nil
	g.run(time.Minute)
}

func (g *group) wantLiveKeys(i int) {
	g.t.Helper()
	for k := range liveKeys {
		if key := fmt.Sprint("key", k); g.get(i, key) != "v" {
			g.t.Fatalf("after %v, m%d denies %s", g.now, i, key)
		}
	}
}

func (g *group) wantCaughtUp() {
	g.t.Helper()
	for key, value := range map[string]string{"key0": "v", "changed": "new", "deleted": "", "alone": "v"} {
		g.want(key, value)
	}
	g.wantLiveKeys(0)
	g.wantEqual()
}

func TestReturningMemberShowsOnlyTheDifference(t *testing.T) {
	g := newOutdatedGroup(t)
	changes := make(map[string]int)
	g.lose = func(_, _ int, _ []byte) bool {
		g.wantLiveKeys(0)
		out := &g.members[0].out
		for _, c := range out.Changes {
			changes[c.Key]++
		}
		out.Changes = nil
		return false
	}
	g.partition()
	g.run(time.Minute)
	g.wantCaughtUp()
	if want := map[string]int{"changed": 1, "deleted": 1}; !maps.Equal(changes, want) {
		t.Errorf("the application is told of %d keys, want only %v", len(changes), want)
	}
	for _, discarded := range g.read(g.members[0].Unsaved(g.time(0)).Discarded).Maps {
		if keys := slices.Collect(maps.Keys(discarded.Entries)); !slices.Equal(keys, []string{"deleted"}) {
			t.Errorf("the copy of the discarded entries has %d keys, want only the deleted one", len(keys))
		}
	}
}

func TestInterruptedFetchKeepsKeys(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts: ", restarts), func(t *testing.T) {
			g := newOutdatedGroup(t)
			g.interruptFetch()
			if restarts {
				g.restart(0)
			}
			g.wantLiveKeys(0)
			g.put(0, "meanwhile", "v")
			g.partition()
			g.run(time.Minute)
			g.wantCaughtUp()
			g.want("meanwhile", "v")
			if g.restart(0); g.spaces[0].LacksData() || g.stored(0).Maps[g.spaces[0].ID].Current == 0 {
				t.Error("the map is still stored as outdated")
			}
		})
	}
}

// Neither of two members whose fetch was interrupted shows what the other should keep.
func TestInterruptedMembersKeepKeys(t *testing.T) {
	g := newForgetfulGroup(t, 4, 1)
	g.fill(2, liveKeys, "v")
	g.put(2, "deleted", "v")
	g.run(2 * time.Minute)
	g.partition(1, 2)
	g.delete(2, "deleted")
	g.run(tooLong)
	g.interruptFetch()
	g.partition(1, 1)
	g.run(time.Minute)
	g.wantLiveKeys(0)
	g.wantLiveKeys(1)
	g.partition()
	g.run(time.Minute)
	g.want("deleted", "")
	g.wantEqual()
}
