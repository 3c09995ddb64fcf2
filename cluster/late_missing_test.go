package cluster_test

// This file tests which missing members keep a late map from loading, and for how long.

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// listedOrNot has the values of site.prepare for members that list their maps, and
// for those that have too many.
var listedOrNot = map[string]func(*cluster.Node){"listed": nil, "too many maps to list": openTooMany}

// loseBothReplicas starts five members with data directories, and loses the hosts of
// the two that have a tenant's counter.
func (s *site) loseBothReplicas(tenant string) (lost []string) {
	s.opts.Dir = "/data"
	s.start("a", "b", "c", "d", "e")
	s.count("a", tenant)
	time.Sleep(2 * time.Second)
	lost = s.holders(tenant)
	s.loseTogether(lost...)
	return lost
}

// blockedLoads returns the text of a member's problem with blocked loads, or "".
func (s *site) blockedLoads(name string) string {
	for _, p := range s.nodes[name].Memberlist().Problems() {
		if p.Code == memberlist.CodeMapNotLoaded {
			return p.Text
		}
	}
	return ""
}

func TestDataDirectoryIsNotGivenUp(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, prepare := range listedOrNot {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.prepare = prepare
				lost := s.loseBothReplicas("tenant")
				time.Sleep(11 * time.Minute)
				s.wantNotLoaded(s.names()[0], "tenant")
				s.move(lost[0], "returned")
				s.wantCount("returned", "tenant", 1)
				for _, name := range s.names() {
					s.wantCount(name, "tenant", 1)
				}
			})
		})
	}
}

// No process that has seen the failure remains.
func TestNewProcessesAwaitDataDirectory(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, prepare := range listedOrNot {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.prepare = prepare
				s.loseBothReplicas("tenant")
				time.Sleep(2 * time.Minute)
				for _, name := range s.names() {
					s.close(name)
					s.start(name)
				}
				s.started = func(name string) { s.wantNotLoaded(name, "tenant") }
				s.start("new")
			})
		})
	}
}

// The removal comes when the members' lists and the directory have forgotten the names.
func TestBlockedLoadIsProblemUntilRemoval(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.TombstoneTTL = time.Minute
		lost := s.loseBothReplicas("tenant")
		time.Sleep(6 * time.Minute)
		s.start("new")
		for _, name := range s.names() {
			s.wantNotLoaded(name, "tenant")
			if text := s.blockedLoads(name); !strings.Contains(text, `"tenant"`) || !strings.Contains(text, "memberlist remove") || !strings.HasSuffix(text, strings.Join(lost, " ")) {
				t.Errorf("%s has the problem %q, want the map, and the command that removes %v", name, text, lost)
			}
		}
		for _, name := range lost {
			s.must(s.nodes["new"].Memberlist().ForceRemove(name))
		}
		time.Sleep(15 * time.Second)
		for _, name := range s.names() {
			s.wantCount(name, "tenant", 0)
			if text := s.blockedLoads(name); text != "" {
				t.Errorf("after the removal, %s has the problem %q", name, text)
			}
		}
	})
}

// The others have copied the maps of each lost host before the next one is lost.
func TestHostsThatAreLostOneByOneBlockNoMap(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, prepare := range listedOrNot {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.opts.Dir, s.prepare = "/data", prepare
				s.start("a", "b", "c", "d")
				for _, name := range []string{"c", "d"} {
					s.lose(name)
					s.count("a", "without "+name)
					time.Sleep(6 * time.Minute)
				}
				s.kill("a")
				s.kill("b")
				s.start("a", "b")
				s.count("a", "after a restart")
			})
		})
	}
}

// More workers vanish than there are servers, but never at the same time.
func TestVanishedWorkersBlockNoMap(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	workers := []string{"w1", "w2", "w3", "w4"}
	for name, vanish := range map[string]func(*site){
		"short-lived": func(s *site) {
			for _, name := range workers {
				s.start(name)
				s.lose(name)
			}
		},
		"long-lived": func(s *site) {
			s.start(workers...)
			for _, name := range workers {
				s.lose(name)
				time.Sleep(45 * time.Second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.start("a", "b", "c")
				vanish(s)
				s.count("a", "at once")
				time.Sleep(6 * time.Minute)
				s.count("a", "later")
			})
		})
	}
}

// A volume knows members that the cluster has dismissed and forgotten.
func TestOldVolumeBlocksNoMap(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*site){
		"after TombstoneTTL": func(*site) { time.Sleep(6 * time.Minute) },
		"after a restart of all members": func(s *site) {
			time.Sleep(90 * time.Second)
			s.closeAll()
			s.start("p0", "p1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.opts.Dir, s.opts.TombstoneTTL = "/data", 3*time.Minute
				for i := range 6 {
					s.start(fmt.Sprint("p", i))
				}
				for _, name := range s.names()[2:] {
					s.close(name)
				}
				meanwhile(s)
				s.start("p2")
				s.count("p2", "tenant")
			})
		})
	}
}

// The former names never return.
func TestVolumesUnderNewNamesBlockNoMap(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir = "/data"
		names := []string{"a", "b", "c", "d"}
		s.start(names...)
		s.closeAll()
		for _, name := range names {
			s.move(name, name+"2")
		}
		time.Sleep(15 * time.Second)
		for _, name := range s.names() {
			s.count(name, "tenant of "+name)
		}
	})
}

// The missing members' lists of maps are final, because they were closing.
func TestSmallerRestartBlocksOnlyMissingMaps(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir = "/data"
		s.start("a", "b", "c", "d", "e")
		s.count("a", "tenant")
		time.Sleep(2 * time.Second)
		holders, others := s.holders("tenant"), s.others("tenant")
		s.closeAll()
		for round := range 3 {
			s.start(others...)
			s.start(fmt.Sprint("new", round))
			for _, name := range s.names() {
				s.count(name, fmt.Sprint(name, " in round ", round))
				s.wantNotLoaded(name, "tenant")
			}
			time.Sleep(time.Duration(round) * 6 * time.Minute)
			s.close(fmt.Sprint("new", round))
			s.closeAll()
		}
		s.start(others...)
		s.start(holders[0])
		s.wantCount(others[0], "tenant", 1)
	})
}

// The members that close last have a map that the first ones have never heard of.
func TestMembersThatKeptRunningMayHaveAnyMap(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, closeFirst := range map[string]func(*site){
		"the others close before them": func(s *site) {
			for _, name := range []string{"a", "b", "c"} {
				s.close(name)
			}
		},
		"one of the others has seen them restart": func(s *site) {
			s.closeAll()
			s.start("c", "d", "e")
			s.close("c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.opts.Dir = "/data"
				s.start("a", "b", "c", "d", "e")
				closeFirst(s)
				s.count("d", "tenant")
				s.closeAll()
				s.start("a", "b", "c")
				time.Sleep(11 * time.Minute)
				for _, name := range s.names() {
					s.wantNotLoaded(name, "tenant")
				}
			})
		})
	}
}

// The map is emptied while a member that lists it is missing.
func TestEmptiedMapIsNotBlocked(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir, s.opts.TombstoneTTL = "/data", time.Minute
		s.start("a", "b", "lost", "job")
		s.count("lost", "tenant")
		time.Sleep(2 * time.Second)
		s.lose("lost")
		s.must(s.open("job", "tenant").Delete("n"))
		s.close("job")
		time.Sleep(10 * time.Minute)
		s.start("new")
		s.wantCount("new", "tenant", 0)
		s.close("new")

		s.must(s.nodes["a"].Memberlist().ForceRemove("lost"))
		time.Sleep(time.Minute)
		if s.has("a", "tenant") || s.has("b", "tenant") {
			t.Error("a keeper still has the emptied map after the removal")
		}
	})
}
