package twoversions

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	releasedcluster "github.com/memberlist/memberlist/released/cluster"
)

// counters is a map of either version.
type counters interface {
	Wait(context.Context) ([]string, error)
	Get(key string) (int, bool)
	Put(key string, value int) error
}

// count opens a map after Start, checks its counter, and increments it.
func (h *history) count(name, tenant string, want int) {
	h.t.Helper()
	var m counters
	var sync func(context.Context) error
	switch node := h.members[name].node.(type) {
	case *cluster.Node:
		m, sync = cluster.OpenMap[int](node, tenant), node.Sync
	case *releasedcluster.Node:
		m, sync = releasedcluster.OpenMap[int](node, tenant), node.Sync
	}
	_, err := m.Wait(h.t.Context())
	h.check(err)
	if got, _ := m.Get("n"); got != want {
		h.t.Errorf("%s reads %d in %s, want %d", name, got, tenant, want)
	}
	h.check(errors.Join(m.Put("n", want+1), sync(h.t.Context())))
}

func (h *history) restart(v version, name string) {
	h.check(h.members[name].node.Close())
	h.start(v, name)
	time.Sleep(5 * time.Second)
}

// After each step of an upgrade and a rollback, all members count in a new map.
func TestLateMapsInMixedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t)
		for _, name := range names {
			h.start(earlier, name)
		}
		for round, v := range []version{current, earlier} {
			for step, restarted := range names {
				h.restart(v, restarted)
				for i := range names {
					h.count(names[(step+i)%len(names)], fmt.Sprint("tenant", round, step), i)
				}
			}
		}
	})
}

// The release opens data directories with kept maps. After the next upgrade, the
// members still pass the maps on to new hosts.
func TestLateMapsOutlastRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t)
		for _, name := range names {
			h.start(current, name)
		}
		h.count("a", "read", 0)
		h.count("a", "idle", 0)
		for _, name := range names {
			h.restart(earlier, name)
		}
		h.count("c", "read", 1)
		for _, name := range names {
			h.restart(current, name)
		}
		h.dir = t.TempDir()
		for _, name := range names {
			h.restart(current, name)
		}
		h.count("b", "read", 2)
		h.count("b", "idle", 1)
	})
}

// A current keeper drops an emptied map. A member of the release writes to it again,
// and crashes without a call of Sync.
func TestDroppedMapGetsKeeperAgain(t *testing.T) {
	for _, otherMaps := range []int{0, 140} { // the keeper lists its maps, or has too many
		synctest.Test(t, func(t *testing.T) {
			h := newHistory(t)
			h.maxBytes = 1 << 20
			h.start(current, "a")
			h.start(earlier, "b")
			writer := h.members["b"].node.(*releasedcluster.Node)
			for i := range otherMaps {
				h.check(releasedcluster.OpenMap[int](writer, fmt.Sprint("other", i)).Put("n", 1))
			}
			m := releasedcluster.OpenMap[int](writer, "tenant")
			h.check(m.PutTTL("n", 1, 20*time.Second))
			time.Sleep(5 * time.Minute)
			h.check(m.Put("n", 2))
			time.Sleep(time.Second)
			h.net.Crash("b")
			time.Sleep(30 * time.Second)
			if got, _, err := cluster.OpenMap[int](h.members["a"].node.(*cluster.Node), "tenant").Lookup("n"); got != 2 {
				t.Errorf("beside %d other maps, Lookup returns %d and %v, want 2", otherMaps, got, err)
			}
		})
	}
}

// The release must read the lists of maps that members store when they close together.
func TestRollbackAfterJointClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t)
		for _, name := range names {
			h.start(current, name)
		}
		h.count("a", "tenant", 0)
		time.Sleep(5 * time.Second)
		var closing, starting sync.WaitGroup
		for _, m := range h.members {
			closing.Go(func() { _ = m.node.Close() })
		}
		closing.Wait()
		for _, name := range names {
			m := earlier(h, name)
			h.members[name] = m
			starting.Go(func() { _ = m.node.Start(t.Context()) })
		}
		starting.Wait()
		time.Sleep(time.Minute)
		h.count("c", "tenant", 1)
		h.count("c", "new", 0)
	})
}
