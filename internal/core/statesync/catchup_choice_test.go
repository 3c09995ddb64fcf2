package statesync

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
)

func TestPullGoesToBestSeed(t *testing.T) {
	ranked := []snapshot{ // the worst first
		{from: swim.Peer{Name: "empty"}, isHolder: true, isQuick: true},
		{from: swim.Peer{Name: "slow new node"}, hasData: true},
		{from: swim.Peer{Name: "quick new node"}, hasData: true, isQuick: true},
		{from: swim.Peer{Name: "slow holder"}, hasData: true, isHolder: true},
		{from: swim.Peer{Name: "quick holder"}, hasData: true, isHolder: true, isQuick: true},
	}
	for i, first := range ranked {
		for j, second := range ranked {
			second.from.Name += " (second)"
			want := first // of two equal seeds, the one that has answered sooner
			if j > i {
				want = second
			}
			var c catchUp
			c.add(first, true)
			c.add(second, false)
			if got := c.take(); want.hasData && got != want || got.hasData != want.hasData {
				t.Errorf("after %q and %q, the choice is %q", first.from.Name, second.from.Name, got.from.Name)
			}
		}
	}
}

func TestJoinsOfNewcomerShareOnePull(t *testing.T) {
	var c catchUp
	good := snapshot{hasData: true, isHolder: true, isQuick: true}
	if c.add(good, false) {
		t.Error("a member's join schedules a pull")
	}
	if !c.add(snapshot{}, true) || c.add(snapshot{}, true) {
		t.Error("only the first of a newcomer's joins must schedule a pull")
	}
	if c.take().hasData {
		t.Error("a join from before the node was a newcomer counts")
	}
	if !c.add(good, true) {
		t.Error("a join after the pull schedules none")
	}
}

// Serf's tests rely on this order, too: a node that joins two others pulls after them.
func TestFurtherJoinPostponesPull(t *testing.T) {
	own := snapshot{from: swim.Peer{Name: "seed"}, hasData: true, isHolder: true, isQuick: true}
	for calls, want := range map[int]time.Duration{0: catchUpDelay, 1: 2 * catchUpDelay, 100: maxQuickJoin} {
		synctest.Test(t, func(t *testing.T) {
			s := &Syncer{Tasks: task.NewGroup()}
			s.catchUp.add(own, true)
			var joins sync.WaitGroup
			defer joins.Wait()
			joins.Go(func() {
				for range calls {
					time.Sleep(catchUpDelay / 3)
					s.catchUp.add(own, false)
				}
			})
			if begun := time.Now(); !s.awaitJoins() || time.Since(begun) != want {
				t.Errorf("with %d further joins, the pull waits for %v, want %v", calls, time.Since(begun), want)
			}
		})
	}
}

func TestPullWaitsForSilentSeedOnlyBriefly(t *testing.T) {
	for joins, want := range []time.Duration{catchUpDelay, maxQuickJoin} {
		synctest.Test(t, func(t *testing.T) {
			s := &Syncer{Tasks: task.NewGroup()}
			s.catchUp.joins.Store(int64(joins))
			if begun := time.Now(); !s.awaitJoins() || time.Since(begun) != want {
				t.Errorf("with %d silent seeds, the pull waits for %v, want %v", joins, time.Since(begun), want)
			}
		})
	}
}
