package churn_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/churn"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/sim"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

var runs = flag.Int("runs", 0, "number of random histories of TestNodes; 0: default")

// TestNodes checks that after random histories Members returns exactly the
// living members that a node can reach. It runs complete nodes with an in-memory
// network. sim.ChurnRun checks the same with simulated nodes, which are faster.
func TestNodes(t *testing.T) {
	longtest.ForEachSeed(t, cmp.Or(*runs, longtest.Runs(5, 50)), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			play(t, churn.Random(r), r, memberlisttest.WithSeed(seed))
		})
	})
}

// play runs a history and checks the member lists at its end.
func play(t *testing.T, h *churn.History, r *rand.Rand, options ...memberlisttest.Option) {
	c := &cluster{
		t: t, rand: r, Cluster: churn.NewCluster(h.Size), network: testbed.New(t, options...),
		nodes: make([]*memberlist.Memberlist, h.Size), crashed: make([]bool, h.Size),
	}
	defer c.leaving.Wait()
	for i := range c.nodes {
		c.create(i)
		if i > 0 {
			c.join(i, []int{0})
		}
	}
	time.Sleep(time.Minute)
	for _, e := range h.Events {
		time.Sleep(e.After)
		c.Apply(e)
		c.play(e)
	}
	settings := sim.LAN()
	limit := settings.SettleTime(h.Size)
	time.Sleep(limit)
	for _, i := range c.Running() {
		if got, want := testbed.Listed(c.nodes[i]), c.names(c.Members(i)); !slices.Equal(got, want) {
			t.Errorf("%v after the last event %s lists %v, want %v\n%v", limit, name(i), got, want, h)
			return
		}
	}
}

// cluster has the nodes of a history.
type cluster struct {
	*churn.Cluster
	t       *testing.T
	rand    *rand.Rand
	network *testbed.Bed
	nodes   []*memberlist.Memberlist // the latest process with each number
	crashed []bool                   // its host has failed
	cutOff  []int                    // the first part of a partition that drops packets
	leaving sync.WaitGroup
}

func name(i int) string { return fmt.Sprintf("n%02d", i) }

// names returns the names of some processes.
func (c *cluster) names(list []int) []string {
	var names []string
	for _, i := range list {
		names = append(names, name(i))
	}
	return names
}

// create starts a process with the default LAN settings.
func (c *cluster) create(i int) { c.nodes[i] = c.network.Create(c.network.LANConfig(name(i))) }

// join makes a process join one of the others.
func (c *cluster) join(i int, others []int) {
	if len(others) > 0 {
		c.network.Join(c.nodes[i], name(others[c.rand.IntN(len(others))]))
	}
}

// play does what the event says.
func (c *cluster) play(e churn.Event) {
	switch e.Kind {
	case churn.Heal:
		c.cutOff = nil
		c.network.SetAll(memberlisttest.Conditions{})
	case churn.Split:
		c.cutOff = e.Processes
	case churn.Reject:
		c.reject(e.Processes)
	}
	for _, i := range e.Processes {
		switch e.Kind {
		case churn.Kill, churn.Crash:
			c.crashed[i] = e.Kind == churn.Crash
			c.partition() // before the node closes its connections
			c.end(i)
		case churn.Leave:
			list := c.nodes[i]
			c.leaving.Go(func() {
				list.Leave(5 * time.Second) // an error means that the time was too short
				list.Shutdown()
			})
		case churn.Pause:
			c.network.Pause(name(i))
		case churn.Resume:
			c.network.Resume(name(i))
		case churn.Start:
			c.end(i) // it may still be leaving
			c.crashed[i] = false
		}
	}
	c.partition()
	if e.Kind == churn.Start {
		c.start(e.Processes)
	}
}

// end ends a process without leaving.
func (c *cluster) end(i int) {
	c.nodes[i].Shutdown()
	c.network.Resume(name(i))
}

// start starts processes, which join a running member.
func (c *cluster) start(processes []int) {
	for _, i := range processes {
		c.create(i)
		c.join(i, slices.DeleteFunc(c.Members(i), func(j int) bool { return slices.Contains(processes, j) }))
	}
}

// partition isolates the hosts that have failed, and those that are cut off.
func (c *cluster) partition() {
	groups := [][]string{nil}
	for i := range c.nodes {
		switch {
		case c.crashed[i]:
			groups = append(groups, []string{name(i)})
		case slices.Contains(c.cutOff, i):
			groups[0] = append(groups[0], name(i))
		}
	}
	c.network.Partition(groups...)
}

// reject separates some processes from the others: packets are lost, and
// connections are refused at once.
func (c *cluster) reject(processes []int) {
	for i := range c.nodes {
		for _, j := range processes {
			if !slices.Contains(processes, i) {
				refusing := memberlisttest.Conditions{Refuse: 1, Loss: 1 - 1e-12} // a Loss of 1 would block connections
				c.network.Link(name(i), name(j)).Set(refusing)
				c.network.Link(name(j), name(i)).Set(refusing)
			}
		}
	}
}
