package kvtest

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/memberlisttest"
)

var onDisk = cluster.Options{Dir: "/node"}

// cutPower ends nodes at once. Their next processes find what was on the disks.
func (f *fleet) cutPower(nodes ...*cluster.Node) {
	for _, node := range nodes {
		name := node.Self().Name
		f.disks[name] = f.disks[name].AfterPowerFailure(rand.New(rand.NewPCG(1, 0)))
		f.Crash(name)
	}
	for _, node := range nodes {
		_ = node.Memberlist().Shutdown()
		_ = node.Close()
	}
}

func TestFirstCallAfterCrashOfAllVoters(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		o := cluster.KVOptions{Voters: voters, Lease: 5 * time.Second}
		open := func() (a, b, c counting) {
			return f.counting("a", onDisk, o), f.counting("b", onDisk, o), f.counting("c", onDisk, o)
		}
		a, b, c := open()
		f.start(a.node, b.node, c.node)
		want(t, errOf(a.Add(t.Context(), "k", 1, 0)), nil)
		f.cutPower(a.node, b.node, c.node)

		a, b, c = open()
		client := f.counting("client", cluster.Options{}, cluster.KVOptions{Voters: voters, Lease: o.Lease, Client: true})
		time.AfterFunc(15*time.Second, func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := a.Get(ctx, "k"); err == nil || !strings.Contains(err.Error(), "after a crash") {
				t.Errorf("a call during the wait returns %v", err)
			}
		})
		go f.start(a.node, b.node, c.node)
		f.start(client.node)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if count, err := client.Add(ctx, "k", 1, 0); err != nil || count.Value != 2 {
			t.Errorf("the first call returns %d, %v", count.Value, err)
		}
		time.Sleep(10 * time.Second)

		f.cutPower(a.node)
		begun := time.Now()
		f.start(f.counting("a", onDisk, o).node)
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("a single voter restarts in %v", took)
		}
	})
}

func TestSyncAfterRestartWhileCutOff(t *testing.T) {
	for name, together := range map[string]bool{"the other keeps running": false, "both close": true} {
		t.Run(name, func(t *testing.T) { restartCutOff(t, together) })
	}
}

func restartCutOff(t *testing.T, together bool) {
	run(t, func(t *testing.T, f *fleet) {
		a, _ := f.openStored("a")
		b, _ := f.openStored("b")
		f.start(a, b)
		if together {
			go b.Close()
		}
		want(t, a.Close(), nil)
		f.Partition([]string{"a"})
		a, m := f.openStored("a")
		f.start(a)
		want(t, m.Put("k", 1), nil)
		err := a.Sync(t.Context())
		if want(t, err, cluster.ErrNotConfirmed); err != nil && !strings.Contains(err.Error(), `"b"`) {
			t.Errorf("the error does not name the member: %v", err)
		}
		want(t, a.Sync(t.Context()), cluster.ErrNotConfirmed) // without a further change
		want(t, a.Memberlist().ForceRemove("b"), nil)
		want(t, a.Sync(t.Context()), nil)
	})
}

func TestUpdateAfterRestartWhileCutOffFromMajority(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		plusOne := func(n int, _ bool) (int, error) { return n + 1, nil }
		a, _ := f.openStored("a")
		b, current := f.openStored("b")
		c, _ := f.openStored("c")
		f.start(a, b, c)
		want(t, a.Close(), nil)
		want(t, current.Put("k", 500), nil)
		f.Partition([]string{"a"})
		a, m := f.openStored("a")
		f.start(a)
		want(t, m.Update("k", plusOne), cluster.ErrNotLoaded)
		want(t, m.Put("other", 1), nil)
		f.Heal()
		time.Sleep(time.Minute)
		want(t, m.Update("k", plusOne), nil)
		if n, _ := m.Get("k"); n != 501 {
			t.Errorf("the count is %d, want 501", n)
		}
	})
}

// openStored returns a node with a data directory and a map.
func (f *fleet) openStored(name string) (*cluster.Node, *cluster.Map[int]) {
	node := f.node(name, f.seeded(onDisk))
	return node, cluster.OpenMap[int](node, "m")
}

func TestFirstMemberConfirmsAfterAllHaveStopped(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _ := f.openStored("a")
		b, _ := f.openStored("b")
		f.start(a, b)
		time.Sleep(time.Second)
		want(t, a.Close(), nil)
		want(t, b.Close(), nil)
		a, m := f.openStored("a")
		f.start(a)
		want(t, m.Put("k", 1), nil)
		want(t, a.Sync(t.Context()), nil)
		want(t, a.Close(), nil)
	})
}

// A sidecar refuses connections like a host without a process.
func TestRestartBehindSidecarConfirmsNothing(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		open := func(name string) (*cluster.Node, *cluster.Map[int]) {
			node := f.node(name, cluster.Options{Dir: onDisk.Dir, Seeds: discover.Static(f.Addr("a"))})
			return node, cluster.OpenMap[int](node, "m")
		}
		a, _ := open("a")
		b, _ := open("b")
		f.start(a, b)
		time.Sleep(time.Second)
		want(t, a.Close(), nil)
		time.Sleep(time.Minute)
		f.SetAll(memberlisttest.Conditions{Refuse: 1})
		a, m := open("a")
		f.start(a)
		want(t, m.Put("k", 1), nil)
		want(t, a.Sync(t.Context()), cluster.ErrNotConfirmed)
	})
}
