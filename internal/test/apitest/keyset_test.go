package apitest

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// keySet is a Delegate that replicates a set of keys. Only push/pulls spread them,
// unless it gossips.
type keySet struct {
	gossips   bool          // it queues each new key, except those of a join
	onlyJoins bool          // other push/pulls carry no state
	coding    time.Duration // that it takes to encode or decode a padded state

	keys    sync.Map
	queue   memberlist.TransmitLimitedQueue
	padding atomic.Int64 // further bytes in the state; they are replicated, too
	copies  atomic.Int64 // calls of LocalState
}

func (s *keySet) has(key string) bool {
	_, ok := s.keys.Load(key)
	return ok
}

func (s *keySet) add(key string) {
	if _, isKnown := s.keys.LoadOrStore(key, nil); !isKnown && s.gossips {
		s.queue.QueueBroadcast(numbered(key))
	}
}

func (s *keySet) NodeMeta(int) []byte  { return nil }
func (s *keySet) NotifyMsg(key []byte) { s.add(string(key)) }

func (s *keySet) GetBroadcasts(overhead, limit int) [][]byte {
	return s.queue.GetBroadcasts(overhead, limit)
}

func (s *keySet) LocalState(join bool) (state []byte) {
	s.copies.Add(1)
	if s.onlyJoins && !join {
		return nil
	}
	if s.padding.Load() > 0 {
		time.Sleep(s.coding)
	}
	for key := range s.keys.Range {
		state = append(state, key.(string)+" "...)
	}
	return append(state, make([]byte, 1+s.padding.Load())...)
}

func (s *keySet) MergeRemoteState(state []byte, join bool) {
	keys, padding, _ := bytes.Cut(state, []byte{0})
	if len(padding) > 0 {
		time.Sleep(s.coding)
		s.padding.Store(int64(len(padding)))
	}
	for key := range strings.FieldsSeq(string(keys)) {
		if join {
			s.keys.Store(key, nil)
		} else {
			s.add(key)
		}
	}
}

// A setOption changes a member before it starts.
type setOption func(*keySet, *memberlist.Config)

func gossiping(s *keySet, _ *memberlist.Config) { s.gossips = true }

// rarePushPulls keeps periodic push/pulls from hiding that another one is missing.
func rarePushPulls(_ *keySet, c *memberlist.Config) { c.PushPullInterval = time.Hour }

// setCluster has members with a keySet and the default timers.
type setCluster struct {
	*testbed.Bed
	t       *testing.T
	sets    map[string]*keySet // by host
	options []setOption
}

// withSets calls f in virtual time, with a settled cluster of the given hosts.
// The first one is "a".
func withSets(t *testing.T, hosts string, f func(*testing.T, *setCluster), options ...setOption) {
	synctest.Test(t, func(t *testing.T) {
		c := &setCluster{testbed.New(t), t, make(map[string]*keySet), options}
		c.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		random := longtest.Rand(t)
		for host := range strings.FieldsSeq(hosts) {
			m := c.create(host)
			c.Join(m, "a")
			if !holdsWithin(time.Minute, func() bool { return m.CheckReady() == nil }) {
				t.Fatalf("%s: %v", host, m.CheckReady())
			}
			time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		f(t, c)
	})
}

// create starts a member with an empty set. It joins nobody.
func (c *setCluster) create(host string) *memberlist.Memberlist {
	conf, set := c.LANConfig(host), new(keySet)
	conf.Delegate, conf.Label, conf.EnableCompression = set, "sets", false
	for _, option := range c.options {
		option(set, conf)
	}
	c.sets[host] = set
	return c.Create(conf)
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
		for {
			f()
			select {
			case <-time.After(pause):
			case <-c.t.Context().Done():
				return
			}
		}
	}()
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

// holdsWithin waits for a condition, and reports whether it was met in time.
func holdsWithin(limit time.Duration, condition func() bool) bool {
	for end := time.Now().Add(limit); !condition(); time.Sleep(100 * time.Millisecond) {
		if !time.Now().Before(end) {
			return false
		}
	}
	return true
}
