package cluster

// These tests are about the node that has lost all members. It is the last
// survivor if they have exited, and otherwise cut off.

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// walledTransport is a host whose firewall can reject its outgoing connections.
type walledTransport struct {
	*memberlisttest.Transport
	rejects atomic.Bool
}

func (w *walledTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if w.rejects.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return w.Transport.DialAddressTimeout(to, timeout)
}

// startWalled starts a node of newWalled.
func (c *testCluster) startWalled(noWatches bool) (job *Node, reject func()) {
	job, reject = c.newWalled(noWatches)
	return c.add(job), reject
}

// newWalled creates the node "job", and opens the map on all nodes. reject cuts
// it off as a firewall with REJECT does: new connections are refused, and open
// ones fall silent.
func (c *testCluster) newWalled(noWatches bool) (job *Node, reject func()) {
	wall := new(walledTransport)
	job = c.newWith("job", func(conf *memberlist.Config) {
		wall.Transport = conf.Transport.(*memberlisttest.Transport)
		conf.Transport, conf.DisableFastCrashDetection = wall, noWatches
	})
	openMaps(append([]*Node{job}, c.nodes...))
	return job, func() {
		wall.rejects.Store(true)
		c.net.Partition([]string{"job", "companion"})
	}
}

// wantFromSyncAndClose puts keys on a node for 15 s, and then closes it.
func (c *testCluster) wantFromSyncAndClose(n *Node, want error) {
	c.t.Helper()
	prices := OpenMap[price](n, "prices")
	for i := range 3 {
		c.put(prices, "tea", i)
		if err := n.Sync(c.t.Context()); !errors.Is(err, want) {
			c.t.Errorf("call %d of Sync returns %v, want %v", i+1, err, want)
		}
		time.Sleep(5 * time.Second)
	}
	if err := n.Close(); !errors.Is(err, want) {
		c.t.Errorf("Close returns %v, want %v", err, want)
	}
}

func TestRejectedNodeConfirmsNothing(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, test := range map[string]struct {
		others    int
		age       time.Duration // of the node when the firewall appears
		before    func(c *testCluster)
		noWatches bool
	}{
		"pair":                    {others: 1, age: 3 * time.Second},
		"just joined":             {others: 4},
		"pair, just joined":       {others: 1},
		"watches renew":           {others: 2, age: swim.WatchLifetime - time.Second},
		"no watches":              {others: 2, age: 5 * time.Second, noWatches: true},
		"no watches, just joined": {others: 2, age: 10 * time.Millisecond, noWatches: true},
		"after a crash": {others: 2, age: 3 * time.Second, before: func(c *testCluster) {
			c.crash("n1")
			time.Sleep(200 * time.Millisecond)
		}},
		"after a restart of a proxy": {others: 1, age: 3 * time.Second, before: func(c *testCluster) {
			c.net.Break("job", "n0")
			time.Sleep(20 * time.Millisecond)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, test.others, func(t *testing.T, c *testCluster) {
				job, reject := c.startWalled(test.noWatches)
				time.Sleep(test.age)
				if test.before != nil {
					test.before(c)
				}
				reject()
				c.wantFromSyncAndClose(job, ErrNotConfirmed)
			})
		})
	}
}

// A member without the map is on the same side of the firewall, and answers.
func TestRejectedNodeWithCompanion(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*testCluster){
		"just joined":  func(*testCluster) {},
		"after a join": func(*testCluster) { time.Sleep(3 * time.Second) },
		"after a crash": func(c *testCluster) {
			time.Sleep(65 * time.Second) // no member is new
			c.crash("n1")
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 0, func(t *testing.T, c *testCluster) {
				for _, name := range []string{"n0", "n1"} {
					node := c.new(name)
					openMaps([]*Node{node}) // before Start, so that the companion is not asked to keep it
					c.add(node)
				}
				job, reject := c.startWalled(false)
				c.start("companion")
				before(c)
				reject()
				c.wantFromSyncAndClose(job, ErrNotConfirmed)
			})
		})
	}
}

// The end of the companion's stream says nothing about the members beyond the
// firewall.
func TestRejectedNodeWhoseCompanionCloses(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		job, reject := c.startWalled(false)
		companion := c.start("companion")
		time.Sleep(3 * time.Second)
		reject()
		time.Sleep(40 * time.Second)
		_ = companion.Close()
		c.wantFromSyncAndClose(job, ErrNotConfirmed)
	})
}

// The only watched member has left, and the one that stays cannot be watched.
func TestRejectedNodeAfterItsLastWatch(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		c.add(c.newWith("unwatched", func(conf *memberlist.Config) { conf.DisableFastCrashDetection = true }))
		job, reject := c.startWalled(false)
		time.Sleep(3 * time.Second)
		_ = c.nodes[0].Close()
		time.Sleep(3 * time.Second)
		reject()
		c.wantFromSyncAndClose(job, ErrNotConfirmed)
	})
}

// The members are still listed when Close gives up.
func TestCloseBehindNewFirewall(t *testing.T) {
	t.Parallel()
	for name, noWatches := range map[string]bool{"watches": false, "no watches": true} {
		t.Run(name, func(t *testing.T) {
			runWith(t, 2, Options{LeaveTimeout: time.Second}, func(t *testing.T, c *testCluster) {
				job, reject := c.startWalled(noWatches)
				time.Sleep(3 * time.Second)
				reject()
				c.put(OpenMap[price](job, "prices"), "tea", 250)
				if err := job.Close(); !errors.Is(err, ErrNotConfirmed) {
					t.Errorf("Close returns %v", err)
				}
			})
		})
	}
}

func TestLastSurvivorConfirms(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	ends := map[string]func(*testCluster, string){"crash": (*testCluster).crash, "shut down": (*testCluster).kill}
	for how, end := range ends {
		for _, others := range []int{1, 4} {
			for _, gap := range []time.Duration{0, 30 * time.Millisecond, 8 * time.Second} {
				if others == 1 && gap > 0 {
					continue
				}
				t.Run(fmt.Sprint(others, " ", how, " ", gap, " apart"), func(t *testing.T) {
					run(t, others+1, func(t *testing.T, c *testCluster) {
						openMaps(c.nodes)
						time.Sleep(65 * time.Second) // no member is new
						for i := range others {
							end(c, fmt.Sprint("n", i))
							time.Sleep(gap)
						}
						c.wantFromSyncAndClose(c.nodes[0], nil)
					})
				})
			}
		}
	}
}

// Users' tests kill members at once.
func TestLastSurvivorOfNewCluster(t *testing.T) {
	t.Parallel()
	for _, age := range []time.Duration{0, 10 * time.Millisecond, 500 * time.Millisecond} {
		run(t, 3, func(t *testing.T, c *testCluster) {
			openMaps(c.nodes)
			time.Sleep(age)
			c.crash("n0")
			c.kill("n1")
			c.wantFromSyncAndClose(c.nodes[0], nil)
		})
	}
}

// Any member crashes as soon as the last one has started, and the others close
// much later. The last of them must still know that it was a crash.
func TestScaleDownAfterEarlyCrash(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	const size = 6
	for i := range size {
		run(t, 0, func(t *testing.T, c *testCluster) {
			for j := range size {
				n := c.new(fmt.Sprint("n", j))
				OpenMap[price](n, "prices")
				c.add(n)
			}
			c.crash(fmt.Sprint("n", i))
			time.Sleep(30 * time.Second)
			for _, n := range c.nodes[1:] {
				if err := n.Close(); err != nil {
					t.Error(err)
				}
			}
			c.wantFromSyncAndClose(c.nodes[0], nil)
		})
	}
}

// The firewall appears before Start has seen any watch.
func TestNodeRejectedDuringStartConfirmsNothing(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		job, reject := c.newWalled(false)
		time.AfterFunc(50*time.Millisecond, reject)
		c.add(job)
		time.Sleep(50 * time.Millisecond)
		c.wantFromSyncAndClose(job, ErrNotConfirmed)
	})
}

// The watch of a member without the map goes on, and the others are still listed
// when Close gives up.
func TestCloseOfLastReplica(t *testing.T) {
	t.Parallel()
	runWith(t, 3, Options{LeaveTimeout: time.Second}, func(t *testing.T, c *testCluster) {
		prices := openMaps(c.nodes)[2]
		c.start("companion")
		time.Sleep(3 * time.Second)
		_ = c.nodes[0].Memberlist().Shutdown()
		_ = c.nodes[1].Memberlist().Shutdown()
		c.put(prices, "tea", 250)
		if err := c.nodes[2].Close(); err != nil {
			t.Error(err)
		}
	})
}
