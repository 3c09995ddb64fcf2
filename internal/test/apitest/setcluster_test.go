package apitest

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// setCluster has members with a keySet and the default timers.
type setCluster struct {
	*testbed.Bed
	t       *testing.T
	sets    map[string]*keySet // by host
	options []setOption
	streams firewall
}

// withSets calls f in virtual time, with a settled cluster of the given hosts.
// The first one is "a".
func withSets(t *testing.T, hosts string, f func(*testing.T, *setCluster), options ...setOption) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * time.Minute) }) // slow delegates and transports outlast Shutdown
		c := &setCluster{Bed: testbed.New(t), t: t, sets: make(map[string]*keySet), options: options}
		c.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		c.form(hosts)
		f(t, c)
	})
}

// form starts members one after another, and lets them settle.
func (c *setCluster) form(hosts string) {
	random := longtest.Rand(c.t)
	for host := range strings.FieldsSeq(hosts) {
		m := c.create(host)
		c.Join(m, "a")
		if !holdsWithin(time.Minute, func() bool { return m.CheckReady() == nil }) {
			c.t.Fatalf("%s: %v", host, m.CheckReady())
		}
		time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond)
	}
	time.Sleep(5 * time.Second)
}

// create starts a member with an empty set. It joins nobody.
func (c *setCluster) create(host string) *memberlist.Memberlist {
	conf, set := c.LANConfig(host), new(keySet)
	conf.Delegate, conf.Label, conf.EnableCompression = set, "sets", false
	c.streams.install(conf)
	for _, option := range c.options {
		option(set, conf)
	}
	c.sets[host] = set
	return c.Create(conf)
}

// discover lets a member join the given hosts in the background, with retries.
func (c *setCluster) discover(m *memberlist.Memberlist, seeds string) {
	go discover.Run(c.t.Context(), m, discover.Static(c.addrs(seeds)...))
}

func (c *setCluster) addrs(hosts string) (all []string) {
	for host := range strings.FieldsSeq(hosts) {
		all = append(all, c.Addr(host))
	}
	return all
}

// dropDials lets new streams from some hosts to others time out. Packets pass, and
// so do streams in the other direction.
func (c *setCluster) dropDials(from, to string) {
	for host := range strings.FieldsSeq(from) {
		for _, addr := range c.addrs(to) {
			c.streams.dropped.Store(dialPath{host, addr}, nil)
		}
	}
}

// split begins a partition such as "a b | c". The other hosts form a further side.
func (c *setCluster) split(sides string) {
	var groups [][]string
	for side := range strings.SplitSeq(sides, "|") {
		groups = append(groups, strings.Fields(side))
	}
	c.Partition(groups...)
}

// lose ends members together with their hosts, in place of any partition.
func (c *setCluster) lose(hosts string) {
	c.split(hosts)
	for host := range strings.FieldsSeq(hosts) {
		c.Stop(host)
	}
}

// repeat calls f in the background, with pauses, until the test ends.
func (c *setCluster) repeat(pause time.Duration, f func()) {
	go func() {
		for c.t.Context().Err() == nil {
			f()
			time.Sleep(pause)
		}
	}()
}

// copiesDuring waits, and counts all members' calls of LocalState meanwhile.
func (c *setCluster) copiesDuring(d time.Duration) (n int64) {
	for _, set := range c.sets {
		set.copies.Store(0)
	}
	time.Sleep(d)
	for _, set := range c.sets {
		n += set.copies.Load()
	}
	return n
}

// pad gives each member's state so many further bytes.
func (c *setCluster) pad(size int64) {
	for _, set := range c.sets {
		set.padding.Store(size)
	}
}

// limitLines puts each of the hosts behind a line. A bandwidth of 0 removes it.
func (c *setCluster) limitLines(hosts string, bandwidth int64) {
	for host := range strings.FieldsSeq(hosts) {
		c.SetLine(host, memberlisttest.Line{Up: bandwidth, Down: bandwidth})
	}
}

// writeEverywhere lets each running member add its own name.
func (c *setCluster) writeEverywhere() {
	for _, host := range slices.Sorted(maps.Keys(c.Nodes)) {
		c.sets[host].add(host)
	}
}

// hasConverged reports whether the running members have each other's keys from
// writeEverywhere.
func (c *setCluster) hasConverged() bool {
	for host := range c.Nodes {
		for writer := range c.Nodes {
			if !c.sets[host].has(writer) {
				return false
			}
		}
	}
	return true
}

// isReady reports whether a member is ready. The test fails if it then lacks the
// padded state.
func (c *setCluster) isReady(host string) bool {
	isReady := c.Nodes[host].CheckReady() == nil
	if isReady && c.sets[host].padding.Load() == 0 {
		c.t.Fatalf("%s serves an empty state, although members have the data", host)
	}
	return isReady
}

// holdsWithin waits for a condition, and reports whether it was met in time.
func holdsWithin(limit time.Duration, condition func() bool) bool {
	for end := time.Now().Add(limit); !condition(); time.Sleep(100 * time.Millisecond) {
		if !time.Now().Before(end) {
			return false
		}
	}
	return true
}
