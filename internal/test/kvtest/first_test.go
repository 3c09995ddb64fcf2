package kvtest

// This file tests the first call after Start, and what it costs Start.

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/memberlisttest"
)

// wantPromptCalls adds to all keys, none of which may wait for its owner.
func wantPromptCalls(t *testing.T, c counting) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	forKeys(func(key string) { want(t, errOf(c.Add(ctx, key, 1, 0)), nil) })
}

// startAndCall starts some members together. Each calls as soon as it has started.
func (f *fleet) startAndCall(opts cluster.Options, o cluster.KVOptions, names ...string) (members []counting) {
	var starts sync.WaitGroup
	for _, name := range names {
		c := f.counting(name, opts, o)
		members = append(members, c)
		starts.Go(func() {
			want(f.t, c.node.Start(f.t.Context()), nil)
			wantPromptCalls(f.t, c)
		})
	}
	starts.Wait()
	return members
}

func closeAll(members ...counting) {
	var closes sync.WaitGroup
	for _, c := range members {
		closes.Go(func() { _ = c.node.Close() })
	}
	closes.Wait()
}

// wantWithin checks the duration of f.
func wantWithin(t *testing.T, limit time.Duration, what string, f func()) {
	t.Helper()
	begun := time.Now()
	f()
	if took := time.Since(begun); took > limit {
		t.Errorf("%s takes %v, want at most %v", what, took, limit)
	}
}

func TestFirstCallInSingleProcess(t *testing.T) {
	for name, opts := range map[string]cluster.Options{"memory": {}, "disk": onDisk} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				for range 2 {
					node := f.node("alone", opts)
					c := counting{cluster.OpenCounters(node, "counts", cluster.KVOptions{}), node}
					wantWithin(t, 10*time.Millisecond, "Start", func() { f.start(node) })
					wantPromptCalls(t, c)
					want(t, node.Close(), nil)
				}
			})
		})
	}
}

func TestFirstCallInCluster(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		const limit = 10*time.Second + time.Second/2 // the nodes look for a running cluster for 10 seconds
		var m []counting
		start := func() { m = f.startAndCall(onDisk, withVoters, "a", "b", "c", "client") }
		wantWithin(t, limit, "the first start", start)
		closeAll(m...)
		wantWithin(t, limit, "a restart", start)
		f.cutPower(m[0].node, m[1].node, m[2].node, m[3].node)
		start()
		wantCounts(t, m[3], 12)
	})
}

func TestFirstCallWithSplitBrain(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		f.startAndCall(cluster.Options{}, cluster.KVOptions{AllowSplitBrain: true}, "a", "b", "c")
	})
}

func TestRestartOfAllVotersStallsClientForTwoLeases(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		m := f.startAndCall(onDisk, withVoters, "a", "b", "c", "client")
		closeAll(m[:3]...)
		var starting sync.WaitGroup
		defer starting.Wait()
		starting.Go(func() { f.startAndCall(onDisk, withVoters, voters...) })
		wantWithin(t, 2500*time.Millisecond, "the client's call", func() { increment(t, m[3]) })
	})
}

func TestRunningKVDoesNotDelayStart(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		for i, c := range f.startAndCall(onDisk, withVoters, "client", "a", "b", "c") { // each is too new to count when the next one starts
			want(t, c.node.Close(), nil)
			name := c.node.Self().Name
			wantWithin(t, time.Second/4, "the start of "+name, func() { f.startAndCall(onDisk, withVoters, name) })
			if i > 0 {
				time.Sleep(2 * time.Second)
			}
		}
	})
}

func TestStartDoesNotWaitForMissingVoters(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		f.start(f.node("c", f.seeded(onDisk))) // without the KV
		for _, name := range []string{"client", "a"} {
			wantWithin(t, time.Second/4, "the start of "+name, func() { f.start(f.counting(name, onDisk, withVoters).node) })
		}
		wantWithin(t, 2500*time.Millisecond, "the start of the second voter", func() { f.startAndCall(onDisk, withVoters, "b") })
	})
}

// The voters never finish their start, because they wait for further members.
func TestStartGivesUpOnStuckVoters(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		f.start(f.node("c", f.seeded(onDisk)))
		ctx, cancel := context.WithCancel(t.Context())
		var starting sync.WaitGroup
		for _, name := range []string{"a", "b"} {
			c := f.counting(name, cluster.Options{MinMembers: 9, BootstrapTimeout: time.Minute}, withVoters)
			starting.Go(func() { want(t, c.node.Start(ctx), context.Canceled) })
		}
		time.Sleep(time.Second)
		wantWithin(t, 4500*time.Millisecond, "Start", func() { f.start(f.counting("client", cluster.Options{}, withVoters).node) })
		cancel()
		starting.Wait()
	})
}

// In an ordered deploy, the other seeds start only when this one has started.
func TestStartDoesNotWaitForMissingSeeds(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a := f.counting("a", onDisk, cluster.KVOptions{AllowSplitBrain: true})
		wantWithin(t, 10*time.Second+time.Second/2, "the first start", func() { f.start(a.node) })
	})
}

// The owners' answers arrive during the pauses between two questions.
func TestStartHearsDistantOwners(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		f.SetAll(memberlisttest.Conditions{Latency: 150 * time.Millisecond})
		o := cluster.KVOptions{Voters: voters, Lease: 10 * time.Second}
		var nodes []*cluster.Node
		for _, name := range []string{"a", "b", "c", "client"} {
			nodes = append(nodes, f.counting(name, onDisk, o).node)
		}
		wantWithin(t, 2*o.Lease+5*time.Second, "the first start", func() { f.start(nodes...) })
	})
}
