package cluster_test

// This file has the cluster for the tests of maps that are opened after Start.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// roundTrip is that of the links of a site.
const roundTrip = 2 * time.Millisecond

// site is a cluster whose program opens no map before Start, unless prepare does.
type site struct {
	t     *testing.T
	net   *testbed.Bed
	nodes map[string]*cluster.Node // the running ones
	disks map[string]*disktest.FS  // by name; used if opts.Dir is set

	opts      cluster.Options
	hasNoDir  func(name string) bool // exempts members from opts.Dir
	configure func(*memberlist.Config)
	prepare   func(*cluster.Node)
	started   func(name string) // is called as soon as Start has returned
}

func withSite(t *testing.T, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, net: testbed.New(t), nodes: make(map[string]*cluster.Node), disks: make(map[string]*disktest.FS)}
		s.net.SetAll(memberlisttest.Conditions{Latency: roundTrip / 2})
		test(t, s)
	})
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) names() []string { return slices.Sorted(maps.Keys(s.nodes)) }

// start starts members one after another. Their seeds are the running ones.
func (s *site) start(names ...string) {
	s.t.Helper()
	for _, name := range names {
		conf, opts := s.net.LANConfig(name), s.opts
		conf.EnableCompression = false // to save time
		if s.hasNoDir != nil && s.hasNoDir(name) {
			opts.Dir = ""
		}
		if s.configure != nil {
			s.configure(conf)
		}
		var seeds []string
		for _, other := range s.names()[:min(3, len(s.nodes))] {
			seeds = append(seeds, s.net.Addr(other))
		}
		if seeds != nil {
			opts.Seeds = discover.Static(seeds...)
		}
		node := cluster.New(conf, opts)
		s.t.Cleanup(func() { _ = node.Close() })
		if s.disks[name] == nil {
			s.disks[name] = disktest.New()
		}
		s.disks[name] = s.disks[name].AfterKill()
		cluster.SetComputer(node, s.disks[name], 0)
		if s.prepare != nil {
			s.prepare(node)
		}
		s.must(node.Start(s.t.Context()))
		s.nodes[name] = node
		if s.started != nil {
			s.started(name)
		}
	}
	time.Sleep(2 * time.Second)
}

func (s *site) close(name string) {
	s.t.Helper()
	s.must(s.nodes[name].Close())
	delete(s.nodes, name)
}

// kill ends a process like SIGKILL.
func (s *site) kill(name string) {
	s.disks[name] = s.disks[name].AfterKill()
	s.net.Crash(name)
	_ = s.nodes[name].Memberlist().Shutdown()
	_ = s.nodes[name].Close()
	delete(s.nodes, name)
}

// lose ends a process together with its host, and waits until that is detected.
func (s *site) lose(name string) { s.loseTogether(name) }

// loseTogether is lose for several hosts at the same moment.
func (s *site) loseTogether(names ...string) {
	for _, name := range names {
		for _, other := range s.names() {
			if other != name {
				s.net.Link(name, other).Set(memberlisttest.Conditions{Cut: true})
				s.net.Link(other, name).Set(memberlisttest.Conditions{Cut: true})
			}
		}
	}
	for _, name := range names {
		s.kill(name)
	}
	time.Sleep(15 * time.Second)
}

// move starts a member that is gone under another name, with its data directory.
func (s *site) move(from, to string) {
	s.t.Helper()
	s.disks[to] = s.disks[from]
	s.start(to)
}

// closeAll closes all members at once, so none passes on its maps.
func (s *site) closeAll() {
	var closing sync.WaitGroup
	for _, node := range s.nodes {
		closing.Go(func() { _ = node.Close() })
	}
	closing.Wait()
	clear(s.nodes)
}

// zoneByInitial puts a member into the zone that its name begins with.
func zoneByInitial(conf *memberlist.Config) { conf.Zone = conf.Name[:1] }

func (s *site) open(name, tenant string) *cluster.Map[int] {
	return cluster.OpenMap[int](s.nodes[name], tenant)
}

func (s *site) sync(name string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	return s.nodes[name].Sync(ctx)
}

func plusOne(old int, _ bool) (int, error) { return old + 1, nil }

// count increments the counter of a tenant, and calls Sync.
func (s *site) count(name, tenant string) {
	s.t.Helper()
	s.must(s.open(name, tenant).Update("n", plusOne))
	s.must(s.sync(name))
}

func (s *site) wantCount(name, tenant string, want int) {
	s.t.Helper()
	m := s.open(name, tenant)
	_, err := m.Wait(s.t.Context())
	if got, _ := m.Get("n"); got != want || err != nil {
		s.t.Errorf("%s has %d in %s after Wait has returned %v, want %d", name, got, tenant, err, want)
	}
}

func (s *site) wantNotLoaded(name, tenant string) {
	s.t.Helper()
	if _, _, err := s.open(name, tenant).Lookup("n"); !errors.Is(err, cluster.ErrNotLoaded) {
		s.t.Errorf("Lookup in %s returns %v on %s, want ErrNotLoaded", tenant, err, name)
	}
}

// holders returns the members that store entries of a map.
func (s *site) holders(tenant string) []string {
	return slices.DeleteFunc(s.names(), func(name string) bool {
		return !slices.ContainsFunc(s.nodes[name].Inspect(0), func(m cluster.SpaceInfo) bool { return m.Name == tenant && m.Len > 0 })
	})
}

// others returns the members that are no holders.
func (s *site) others(tenant string) []string {
	holders := s.holders(tenant)
	return slices.DeleteFunc(s.names(), func(name string) bool { return slices.Contains(holders, name) })
}

// traffic returns the bytes that the running members send during f.
func (s *site) traffic(f func()) uint64 {
	sent := func() (bytes uint64) {
		for _, node := range s.nodes {
			stats := node.Memberlist().Stats()
			bytes += stats.Packets.OutBytes + stats.Streams.OutBytes
		}
		return bytes
	}
	before := sent()
	f()
	return sent() - before
}

func (s *site) idleTraffic() uint64 { return s.traffic(func() { time.Sleep(2 * time.Minute) }) }

// fill puts values of 10 kB.
func (s *site) fill(name, tenant string, keys int) {
	s.t.Helper()
	for i := range keys {
		s.must(cluster.OpenMap[string](s.nodes[name], tenant).Put(fmt.Sprint(i), strings.Repeat("x", 10_000)))
	}
}

// openTooMany gives a member more maps than its announcement lists.
func openTooMany(node *cluster.Node) {
	for i := range 130 {
		cluster.OpenMap[int](node, fmt.Sprint("early", i))
	}
}

func tenant(i int) string { return fmt.Sprint("tenant", i) }
