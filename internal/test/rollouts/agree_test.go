package rollouts

// This file tests the guarantee "Members agree", which has no exception.

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// outage is longer than the 5 minutes in which discover.Run retries most often.
const outage = 6 * time.Minute

// A single Join leaves the cluster split in each of these situations.
func TestMembersAgree(t *testing.T) {
	t.Parallel()
	for name, situation := range map[string]func(seededCluster){
		"only one seed runs, and it starts last": func(c seededCluster) {
			c.start("a", "b")
			time.Sleep(outage)
			c.start("seed1")
		},
		"the network comes late": func(c seededCluster) {
			c.Partition([]string{"seed1"}, []string{"seed2"}, []string{"a"})
			c.start("seed1", "seed2", "a")
			time.Sleep(outage)
			c.Heal()
		},
		"a seed leaves while the members wait for a silent one": func(c seededCluster) {
			c.Partition([]string{"seed1", "a", "b"}, []string{"seed2"})
			c.start("seed1", "a", "b")
			c.WantComplete(5 * time.Second) // less than TCPTimeout
			c.leave("seed1")
			time.Sleep(time.Minute)
			c.start("seed1")
		},
		"all members restart during a partition": func(c seededCluster) {
			hosts := []string{"seed1", "seed2", "a", "b"}
			c.start(hosts...)
			c.WantComplete(time.Minute)
			c.Partition(hosts[:2], hosts[2:])
			c.leave(hosts...)
			c.start(hosts...)
			time.Sleep(outage)
			c.Heal()
		},
	} {
		for _, label := range []string{"shop", ""} {
			t.Run(fmt.Sprintf("%s, label %q", name, label), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := seededCluster{testbed.New(t), t, label}
					c.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
					situation(c)
					c.WantComplete(2 * time.Minute)
				})
			})
		}
	}
}

// seededCluster has members that pass the hosts seed1 and seed2 to discover.Run.
type seededCluster struct {
	*testbed.Bed
	t     *testing.T
	label string
}

func (c seededCluster) start(hosts ...string) {
	seeds := []string{c.Addr("seed1"), c.Addr("seed2")}
	for _, host := range hosts {
		conf := c.LANConfig(host)
		conf.Label = c.label
		go discover.Run(c.t.Context(), c.Create(conf), discover.Static(seeds...))
	}
}

func (c seededCluster) leave(hosts ...string) {
	for _, host := range hosts {
		if err := c.Nodes[host].Leave(5 * time.Second); err != nil {
			c.t.Fatalf("%s: %v", host, err)
		}
		c.Stop(host)
	}
}
