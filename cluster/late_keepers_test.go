package cluster_test

// This file tests where the replicas of late maps are, and when they end.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// Both members that use the maps are in one zone.
func TestLateMapSurvivesItsZone(t *testing.T) {
	t.Parallel()
	const tenants = 6
	forTenants := func(f func(tenant string)) {
		for i := range tenants {
			f(tenant(i))
		}
	}
	for name, test := range map[string]func(*site){
		"a neighbor reads first": func(s *site) {
			s.start("b1", "b2")
			forTenants(func(tenant string) { s.wantCount("a2", tenant, 0); s.count("a1", tenant) })
		},
		"the keepers restart": func(s *site) {
			s.start("b1", "b2")
			forTenants(func(tenant string) { s.count("a1", tenant); s.wantCount("a2", tenant, 1) })
			for _, name := range []string{"b1", "b2"} {
				s.close(name)
				s.start(name)
			}
		},
		"the other zone comes later": func(s *site) {
			forTenants(func(tenant string) { s.count("a1", tenant) })
			s.start("b1", "b2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.configure = zoneByInitial
				s.start("a1", "a2")
				test(s)
				time.Sleep(time.Second)
				forTenants(func(tenant string) {
					if holders := s.holders(tenant); len(holders) > 3 {
						t.Errorf("%v have %s, but one keeper in the other zone is enough", holders, tenant)
					}
				})
				s.loseTogether("a1", "a2")
				forTenants(func(tenant string) { s.wantCount("b1", tenant, 1) })
			})
		})
	}
}

// The writer loses its disk, and all other members restart at once.
func TestKeeperHasDataDirectory(t *testing.T) {
	t.Parallel()
	for name, zones := range map[string]map[string]string{
		"one zone":                      nil,
		"no directory in another zone":  {"web1": "other", "web2": "other", "web3": "other"},
		"a directory in the other zone": {"db2": "other", "web1": "other"},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				const tenants = 10
				s.opts.Dir, s.hasNoDir = "/data", func(name string) bool { return strings.HasPrefix(name, "web") }
				s.configure = func(conf *memberlist.Config) { conf.Zone = cmp.Or(zones[conf.Name], "home") }
				s.start("db1", "db2", "web1", "web2", "web3")
				for i := range tenants {
					s.count("db1", tenant(i))
				}
				time.Sleep(2 * time.Second)
				for i := range tenants {
					holders := s.holders(tenant(i))
					if zones != nil && !slices.ContainsFunc(holders, func(name string) bool { return zones[name] != "" }) {
						t.Errorf("only %v have %s, which are in one zone", holders, tenant(i))
					}
					if len(holders) > 2 && (zones == nil || zones["db2"] != "") {
						t.Errorf("%v have %s, although one keeper is enough", holders, tenant(i))
					}
				}
				for _, name := range s.names() {
					s.kill(name)
				}
				s.start("db2")
				for i := range tenants {
					s.wantCount("db2", tenant(i), 1)
				}
			})
		})
	}
}

// has reports whether a member has a map, even an empty one.
func (s *site) has(name, tenant string) bool {
	return slices.ContainsFunc(s.nodes[name].Inspect(0), func(m cluster.SpaceInfo) bool { return m.Name == tenant })
}

// empty deletes the counter of a tenant, and waits until its tombstone has ended.
func (s *site) empty(name, tenant string) {
	s.t.Helper()
	s.must(s.open(name, tenant).Delete("n"))
	s.must(s.sync(name))
	time.Sleep(s.opts.TombstoneTTL + 3*time.Minute)
}

func TestEmptiedMapIsDropped(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir, s.opts.TombstoneTTL = "/data", time.Minute
		s.prepare = func(node *cluster.Node) { cluster.OpenMap[int](node, "early") }
		s.start("a", "b")
		s.count("a", "early")
		s.count("a", "late")
		s.count("a", "used")
		s.prepare = nil
		for _, name := range s.names() {
			s.close(name)
			s.start(name)
		}
		s.start("job")
		s.must(s.open("job", "early").Delete("n"))
		s.must(s.open("job", "late").Delete("n"))
		s.close("job")
		time.Sleep(5 * time.Minute)
		for _, when := range []string{"after its tombstones", "after a restart"} {
			for _, name := range s.names() {
				if maps := s.nodes[name].Inspect(0); len(maps) != 1 || maps[0].Name != "used" {
					t.Errorf("%s, %s has the maps %+v, want only the used one", when, name, maps)
				}
				s.kill(name)
				s.start(name)
			}
		}
		s.count("a", "late")
		s.wantCount("b", "late", 1)
	})
}

// The writer still has the map open, and does not call Sync.
func TestDroppedMapGetsKeeperAgain(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.TombstoneTTL = time.Minute
		s.start("a", "b")
		s.count("a", "tenant")
		s.empty("a", "tenant")
		if s.has("b", "tenant") {
			t.Error("the keeper still has the emptied map")
		}
		s.must(s.open("a", "tenant").Put("n", 7))
		time.Sleep(time.Second)
		s.kill("a")
		s.wantCount("b", "tenant", 7)
	})
}

// dropUnnoticed waits until some keepers have dropped a map whose values expire. They
// cannot tell the writer.
func (s *site) dropUnnoticed(writer, tenant string, keepers ...string) {
	s.t.Helper()
	for _, name := range keepers {
		s.net.Link(name, writer).Set(memberlisttest.Conditions{Refuse: 1})
	}
	time.Sleep(10 * time.Minute)
	for _, name := range keepers {
		s.net.Link(name, writer).Set(memberlisttest.Conditions{})
		if s.has(name, tenant) {
			s.t.Errorf("%s still has the emptied map", name)
		}
	}
}

// The announcement of a keeper with many maps does not show the drop either.
func TestMapDroppedUnnoticedGetsKeeperAgain(t *testing.T) {
	t.Parallel()
	for _, others := range []int{0, format.MaxListed + 1} {
		t.Run(fmt.Sprint(others, " other maps"), func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.start("a", "b")
				for i := range others {
					s.open("b", tenant(i))
				}
				s.must(s.open("a", "tenant").PutTTL("n", 1, time.Second))
				time.Sleep(time.Second)
				s.dropUnnoticed("a", "tenant", "b")
				s.must(s.open("a", "tenant").Put("n", 7))
				time.Sleep(time.Second)
				s.kill("a")
				s.wantCount("b", "tenant", 7)
			})
		})
	}
}

// A keeper has dropped the map, and the other holder has just been cut off.
func TestMapDroppedUnnoticedSkipsUnreachableHolder(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for _, test := range []struct {
		keeper, unreachable string
		hasItOpen           bool // otherwise it has dropped the map, too
	}{{"a", "b", false}, {"b", "a", false}, {"a", "b", true}, {"b", "a", true}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.opts.Dir, s.opts.TombstoneTTL = "/data", time.Minute
				s.start("writer", "a", "b")
				s.must(s.open("writer", "tenant").PutTTL("n", 1, time.Minute))
				for _, name := range []string{"a", "b"} { // a reader that restarts is a keeper
					s.wantCount(name, "tenant", 1)
					s.close(name)
					s.start(name)
				}
				if test.hasItOpen {
					s.open(test.unreachable, "tenant")
					s.dropUnnoticed("writer", "tenant", test.keeper)
				} else {
					s.dropUnnoticed("writer", "tenant", test.keeper, test.unreachable)
				}
				s.net.Partition([]string{test.unreachable})
				defer s.net.Heal()
				s.must(s.open("writer", "tenant").Put("n", 7))
				time.Sleep(time.Second)
				if holders := s.holders("tenant"); !slices.Contains(holders, test.keeper) {
					t.Errorf("only %v have the new value", holders)
				}
			})
		})
	}
}

// The keeper is in another zone, and a member in the writer's zone has the map open.
func TestMapDroppedUnnoticedReturnsToOtherZone(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.configure = zoneByInitial
		s.start("a1", "a2", "b1", "b2")
		s.wantCount("a2", "tenant", 0)
		s.must(s.open("a1", "tenant").PutTTL("n", 1, 2*time.Second))
		time.Sleep(time.Second)
		s.dropUnnoticed("a1", "tenant", s.holders("tenant")[2])
		s.must(s.open("a1", "tenant").Put("n", 7))
		time.Sleep(time.Second)
		s.loseTogether("a1", "a2")
		s.wantCount("b1", "tenant", 7)
	})
}

// The keeper's announcement arrives after the next write.
func TestMapDroppedJustNowGetsKeeperAgain(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b")
		s.must(s.open("a", "tenant").PutTTL("n", 1, time.Second))
		time.Sleep(time.Second)
		s.net.Link("b", "a").Set(memberlisttest.Conditions{Refuse: 1, Latency: 300 * time.Millisecond})
		for end := time.Now().Add(10 * time.Minute); s.has("b", "tenant"); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the keeper still has the emptied map")
			}
		}
		s.must(s.open("a", "tenant").Put("n", 7))
		time.Sleep(500 * time.Millisecond)
		s.net.Link("b", "a").Set(memberlisttest.Conditions{})
		time.Sleep(2 * time.Second)
		s.kill("a")
		s.wantCount("b", "tenant", 7)
	})
}

// All members have some maps open, which are empty for some time.
func TestFirstWriteAsksFewHolders(t *testing.T) {
	t.Parallel()
	for maps, maxAsked := range map[int]int{1: 0, format.MaxListed + 1: 1} {
		t.Run(fmt.Sprint(maps, " maps"), func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.configure = func(conf *memberlist.Config) { conf.PushPullInterval = 0 }
				readers := []string{"a", "b", "c", "d"}
				s.start("writer")
				s.start(readers...)
				for _, name := range s.names() {
					for i := range maps {
						s.open(name, tenant(i))
					}
				}
				time.Sleep(time.Minute)
				streamed := func(name string) uint64 { return s.nodes[name].Memberlist().Stats().Streams.InBytes }
				before := make(map[string]uint64)
				for _, name := range readers {
					before[name] = streamed(name)
				}
				s.must(s.open("writer", tenant(0)).Put("n", 7))
				time.Sleep(time.Second)
				asked := slices.DeleteFunc(readers, func(name string) bool { return streamed(name) == before[name] })
				if len(asked) > maxAsked {
					t.Errorf("the writer has sent streams to %v, want at most %d", asked, maxAsked)
				}
			})
		})
	}
}

// A member returns with the values of a map that the others have emptied and dropped.
func TestDroppedMapStaysEmpty(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir, s.opts.TombstoneTTL = "/data", time.Minute
		s.start("a", "b", "old")
		s.count("old", "tenant")
		s.close("old")
		s.start("job")
		s.empty("job", "tenant")
		s.close("job")
		for _, name := range s.names() {
			s.kill(name)
			s.start(name)
			if s.has(name, "tenant") {
				t.Errorf("%s still has the emptied map", name)
			}
		}
		s.start("old")
		s.wantCount("a", "tenant", 0)
		s.wantCount("old", "tenant", 0)
	})
}

func TestSameHashAffectsOnlyThatName(t *testing.T) {
	t.Parallel()
	const first, second = "tenant/d1dbb6db", "tenant/30f3a068"
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir = "/data"
		s.start("a", "b", "c")
		s.count("a", first)
		other := s.others(first)[0]
		m := s.open(other, second)
		_, waitErr := m.Wait(t.Context())
		for i, err := range []error{waitErr, m.Put("n", 1), s.open(other, second).Put("n", 1)} {
			if !errors.Is(err, cluster.ErrInvalidName) || !strings.Contains(fmt.Sprint(err), first) {
				t.Errorf("call %d of Wait, Put and Put returns %v, want ErrInvalidName with the other name", i+1, err)
			}
		}
		s.count(other, "unrelated")
		s.count(other, first)
		s.kill(other)
		s.start(other)
		s.wantCount(other, first, 2)
	})
}
