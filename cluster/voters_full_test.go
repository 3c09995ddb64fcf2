package cluster

// This file tests shards with a quorum on members whose store is full.

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const smallStore = 16 << 10

// fill writes up to four times smallStore, as far as the member's limit permits.
func (m *counter) fill() {
	for i := range 4 * smallStore / 400 {
		if m.counts.Put(fmt.Sprint(m.name, i, strings.Repeat("x", 230)), i) != nil {
			return
		}
	}
}

func TestFailoverPassesFullMember(t *testing.T) {
	t.Parallel()
	for _, small := range []int{0, 1} { // one of them is next in line
		withCounters(t, func(t *testing.T, c *counterCluster) {
			c.start(threeVoters)
			owner, second, third := c.roles()
			full, roomy := []*counter{second, third}[small], []*counter{third, second}[small]
			c.kill(full)
			c.heal()
			c.start([]string{full.name}, func(m *counter) { m.maxBytes = smallStore })
			owner.fill()
			time.Sleep(20 * time.Second)
			c.kill(owner)
			time.Sleep(40 * time.Second)
			if o, _ := roomy.shards.Owner("k"); o.Name != roomy.name || !roomy.runsShard() {
				t.Errorf("%s has room but does not run the shard; the owner is %s", roomy.name, o.Name)
			}
		})
	}
}

// runsShard reports whether the member admits requests.
func (m *counter) runsShard() bool {
	total, err := addQuery.Call(m.closing, m.shards, "k", 1)
	return total > 0 || err != nil && strings.Contains(err.Error(), "has stored them") // the full voter confirms nothing
}

func TestFailoverAmongFullMembersNamesLimit(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, onDisk, func(m *counter) { m.maxBytes = smallStore })
		owner, second, third := c.roles()
		c.kill(owner)
		c.heal()
		c.start([]string{owner.name}, withFilesOf(owner)) // with the default limit
		owner = c.members[owner.name]
		c.net.Partition([]string{"a"}, []string{"b"}, []string{"c"})
		time.Sleep(20 * time.Second)
		owner.fill()
		second.fill()
		third.fill()
		for _, apart := range []*counter{third, second} { // each ends up without keys of the other
			c.net.Partition([]string{apart.name})
			time.Sleep(40 * time.Second)
		}
		c.heal()
		time.Sleep(40 * time.Second)
		c.kill(owner)
		time.Sleep(90 * time.Second)
		next, _ := second.shards.Owner("k")
		c.wantProblem(c.members[next.Name], "shard_stuck", "Options.MaxBytes")
		c.wantRefusal(second, "Options.MaxBytes")

		c.kill(second, third)
		c.heal()
		c.start([]string{second.name, third.name}, withFilesOf(second, third))
		time.Sleep(30 * time.Second)
		c.wantTotal(c.members[second.name], 1, 1)
	})
}
