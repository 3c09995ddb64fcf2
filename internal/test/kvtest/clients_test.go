package kvtest

// This file tests the members that are no voters.

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func increment(t *testing.T, c counting) {
	t.Helper()
	forKeys(func(key string) { want(t, errOf(c.Add(t.Context(), key, 1, 0)), nil) })
}

// cutLink drops all traffic between two members.
func (f *fleet) cutLink(a, b string) {
	f.Link(a, b).Set(memberlisttest.Conditions{Cut: true})
	f.Link(b, a).Set(memberlisttest.Conditions{Cut: true})
}

func (c counting) lacksQuorum() bool {
	return slices.ContainsFunc(c.node.Memberlist().Problems(), func(p memberlist.Problem) bool { return p.Code == memberlist.CodeNoQuorum })
}

func listing(names ...string) cluster.KVOptions {
	return cluster.KVOptions{Voters: names, AllowInMemory: true}
}

// keepAdding adds to all keys again and again. No call may fail.
func keepAdding(t *testing.T, c counting) (stop func() (rounds int64)) {
	var isOver atomic.Bool
	var rounds int64
	var calls sync.WaitGroup
	calls.Go(func() {
		for ; !isOver.Load(); rounds++ {
			increment(t, c)
			time.Sleep(500 * time.Millisecond)
		}
	})
	return func() int64 {
		isOver.Store(true)
		calls.Wait()
		return rounds
	}
}

func TestOtherMemberCannotFailVotersCalls(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		_, b, _ := f.startVoters(onDisk)
		d := f.counting("d", cluster.Options{}, cluster.KVOptions{Voters: voters})
		f.start(d.node)
		time.Sleep(5 * time.Second)
		increment(t, d)
		if spaces := d.node.Inspect(0); len(spaces) > 0 {
			t.Errorf("the member stores %+v", spaces)
		}
		f.cutLink("d", "b")
		f.cutLink("d", "c")
		increment(t, b)
		wantCounts(t, b, 2)
	})
}

func TestClientReportsMissingVoters(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		f.startVoters(cluster.Options{})
		d := f.counting("d", cluster.Options{}, withVoters)
		f.start(d.node)
		for _, crashed := range []string{"c", "b"} {
			f.Crash(crashed)
			time.Sleep(20 * time.Second)
			if got := d.lacksQuorum(); got != (crashed == "b") {
				t.Errorf("after the crash of %s, the problems are %v", crashed, d.node.Memberlist().Problems())
			}
			want(t, d.node.CheckReady(), nil) // it may have other work
		}
	})
}

// A voter with misspelled names takes itself for a client. If it were ready, a rolling
// deploy would go on until no voter is left.
func TestMisspelledVotersStopDeploy(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(cluster.Options{})
		want(t, a.node.Close(), nil)
		a = f.counting("a", cluster.Options{}, listing("a.lan", "b.lan", "c.lan"))
		f.start(a.node)
		for range 20 {
			if err := a.node.CheckReady(); err == nil || !strings.Contains(err.Error(), `"a.lan"`) {
				t.Fatalf("CheckReady returns %v", err)
			}
			time.Sleep(time.Second)
		}
		if !a.lacksQuorum() {
			t.Errorf("the problems are %v", a.node.Memberlist().Problems())
		}
	})
}

// The new voter is the last to learn that it is one, and the removed one is the first
// to learn that it is none.
func TestChangeOfVotersFailsNoCall(t *testing.T) {
	longtest.Require(t)
	for name, opts := range map[string]cluster.Options{"memory": {}, "disk": onDisk} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				a, b, c := f.startVoters(opts)
				d, client := f.counting("d", opts, withVoters), f.counting("client", opts, withVoters)
				f.start(d.node, client.node)
				members, rounds := map[string]counting{"a": a, "b": b, "c": c, "d": d, "client": client}, int64(0)
				restart := func(name string, o cluster.KVOptions) {
					want(t, errors.Join(members[name].node.Drain(t.Context()), members[name].node.Close()), nil)
					time.Sleep(3 * time.Second)
					members[name] = f.counting(name, opts, o)
					f.start(members[name].node)
					time.Sleep(4 * time.Second)
				}
				for _, o := range []cluster.KVOptions{listing("a", "b", "c", "d"), listing("b", "c", "d")} {
					stop := keepAdding(t, members["client"])
					for _, name := range []string{"a", "b", "c", "d"} {
						restart(name, o)
					}
					rounds += stop()
					restart("client", o)
				}
				want(t, members["a"].node.Close(), nil)
				f.Crash("b")
				wantCounts(t, members["d"], rounds)
			})
		})
	}
}

// Only a and b have the values, and a forgets them when it becomes a client. It is still
// a voter for c, which must not conclude from their majority that there are none.
func TestFormerVoterDoesNotVouchForLostData(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _, c := f.startVoters(cluster.Options{})
		f.Partition([]string{"c"})
		time.Sleep(10 * time.Second)
		increment(t, a)
		f.Crash("a")
		_ = a.node.Memberlist().Shutdown()
		f.Partition([]string{"b"})
		f.start(f.counting("a", cluster.Options{}, listing("b", "c")).node)
		time.Sleep(20 * time.Second)
		forKeys(func(key string) {
			if _, err := c.Get(t.Context(), key); errors.Is(err, cluster.ErrNotFound) {
				t.Errorf("key %s has lost its value", key)
			}
		})
	})
}

// A client's data directory can have the KV, for example from a restored backup.
func TestVotersGetWhatClientHasStored(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		node := f.node("d", onDisk)
		d := counting{cluster.OpenCounters(node, "counts", cluster.KVOptions{}), node}
		f.start(node)
		increment(t, d)
		want(t, node.Close(), nil)

		d = f.counting("d", onDisk, withVoters)
		var starting sync.WaitGroup
		starting.Go(func() { f.start(d.node) })
		a, _, _ := f.startVoters(onDisk)
		starting.Wait()
		wantCounts(t, d, 1)
		f.Crash("d")
		wantCounts(t, a, 1)
	})
}
