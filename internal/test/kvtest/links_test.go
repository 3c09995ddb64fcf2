package kvtest

// This file breaks single links. The members at both ends stay alive, because they
// answer the pings of others.

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestBrokenLinkFailsNoCall(t *testing.T) {
	for name, breakLinks := range map[string]func(*fleet){
		"between voters": func(f *fleet) { f.cutLink("a", "b") },
		"one way":        func(f *fleet) { f.Link("a", "b").Set(memberlisttest.Conditions{Cut: true}) },
		"rejecting": func(f *fleet) {
			f.Link("a", "b").Set(memberlisttest.Conditions{NoUDP: true, Refuse: 1})
			f.Link("b", "a").Set(memberlisttest.Conditions{NoUDP: true, Refuse: 1})
			f.Break("a", "b")
			time.Sleep(5 * time.Second) // at first, a refusal looks like a crash
		},
		"of a client": func(f *fleet) { f.cutLink("client", "a"); f.cutLink("client", "b") },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				a, b, c := f.startVoters(onDisk)
				client := f.counting("client", cluster.Options{}, withVoters)
				f.start(client.node)
				increment(t, client)
				breakLinks(f)
				for range 2 { // at once, and after a time without calls
					for _, m := range []counting{a, b, c, client} {
						increment(t, m)
						want(t, m.node.CheckReady(), nil)
					}
					time.Sleep(15 * time.Second)
				}
				wantCounts(t, a, 9)
			})
		})
	}
}

// Keys move between the two ends, which needs their reports and their state.
func TestStartAndDeployOverBrokenLink(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		f.cutLink("a", "b")
		a, b, _ := f.startVoters(onDisk)
		stop := keepAdding(t, b)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		want(t, errors.Join(a.node.Drain(ctx), a.node.Close()), nil)
		time.Sleep(3 * time.Second)
		a = f.counting("a", onDisk, withVoters)
		f.start(a.node)
		time.Sleep(10 * time.Second)
		wantCounts(t, a, stop())
		want(t, a.node.CheckReady(), nil)
		if info := a.node.InspectShards()[0]; len(info.Running) == 0 || len(info.Waiting) > 0 {
			t.Errorf("a runs %d shards, and waits for %d", len(info.Running), len(info.Waiting))
		}
	})
}

func TestLargeValuesCrossBrokenLink(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		var all []*cluster.KV[string]
		var nodes []*cluster.Node
		for _, name := range voters {
			node := f.node(name, f.seeded(cluster.Options{}))
			all, nodes = append(all, cluster.OpenKV[string](node, "values", withVoters)), append(nodes, node)
		}
		f.start(nodes...)
		time.Sleep(10 * time.Second)
		f.cutLink("a", "b")
		time.Sleep(5 * time.Second)
		value := strings.Repeat("v", 100_000)
		forKeys(func(key string) {
			want(t, errOf(all[0].Put(t.Context(), key, value, 0)), nil)
			if item, err := all[1].Get(t.Context(), key); item.Value != value || err != nil {
				t.Errorf("key %s has %d bytes, %v", key, len(item.Value), err)
			}
		})
	})
}

// Before the round trip is known, the client's pings seem lost. So each voter
// gets its echo, and takes another voter as a relay.
func TestDistantClientStartsPromptly(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		f.startVoters(cluster.Options{})
		slow := memberlisttest.Conditions{Latency: 200 * time.Millisecond}
		for _, client := range []string{"x", "y", "z"} {
			for _, voter := range voters {
				f.Link(client, voter).Set(slow)
				f.Link(voter, client).Set(slow)
			}
			wantWithin(t, 3*time.Second, "Start", func() { f.start(f.counting(client, cluster.Options{}, withVoters).node) })
		}
	})
}
