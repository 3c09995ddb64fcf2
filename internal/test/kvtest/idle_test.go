package kvtest

// This file tests what KVs cost while nobody calls them.

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// withKVs creates a node with a data directory, and counters with these names.
func (f *fleet) withKVs(name string, kvs ...string) (c counting) {
	c.node = f.node(name, f.seeded(onDisk))
	for _, kv := range kvs {
		c.Counters = cluster.OpenCounters(c.node, kv, withVoters)
	}
	return c
}

// packetRates returns how many packets per second each member sends.
func packetRates(members ...counting) []int {
	const seconds = 10
	rates := make([]int, len(members))
	for i, c := range members {
		rates[i] = int(c.node.Memberlist().Stats().Packets.Out)
	}
	time.Sleep(seconds * time.Second)
	for i, c := range members {
		rates[i] = (int(c.node.Memberlist().Stats().Packets.Out) - rates[i]) / seconds
	}
	return rates
}

func TestIdleKVsSharePackets(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		var kvs []string
		for i := range 5 {
			kvs = append(kvs, fmt.Sprint("kv", i))
		}
		a, b, c, client := f.withKVs("a", kvs...), f.withKVs("b", kvs...), f.withKVs("c", kvs...), f.withKVs("client", kvs...)
		f.start(a.node, b.node, c.node, client.node)
		time.Sleep(5 * time.Second)
		if rates := packetRates(a, client); rates[0] > 9 || rates[1] > 4 {
			t.Errorf("a voter and a client send %v packets per second", rates)
		}
	})
}

// starts returns how often shards have started on a member.
func (c counting) starts() uint64 { return c.node.InspectShards()[0].Starts }

func TestCalledKVKeepsLeaseThroughOutage(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(cluster.Options{})
		before := a.starts()
		for range 4 { // at several phases of the renewals
			increment(t, a)
			f.Partition([]string{"a"})
			time.Sleep(750 * time.Millisecond)
			f.Heal()
			time.Sleep(250 * time.Millisecond)
			if a.starts() != before {
				t.Fatal("the lease has ended")
			}
			time.Sleep(32*time.Second + 100*time.Millisecond)
		}
	})
}

func TestIdleKVKeepsLeaseWithoutOneVoter(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, b, _ := f.startVoters(cluster.Options{})
		running := func() int { return len(a.node.InspectShards()[0].Running) + len(b.node.InspectShards()[0].Running) }
		before := running()
		f.Partition([]string{"c"})
		time.Sleep(3 * time.Second) // its failure is detected later
		if running() != before {
			t.Error("a lease has ended")
		}
		time.Sleep(40 * time.Second)
		if rates := packetRates(a, b); rates[0] > 9 || rates[1] > 9 {
			t.Errorf("the remaining voters send %v packets per second", rates)
		}
	})
}
