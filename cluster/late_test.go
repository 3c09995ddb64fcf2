package cluster_test

// This file tests maps that are opened after Start, as a program with a map per
// tenant uses them.

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// Each member opens the map directly after the previous one has synced its write.
func TestFirstChangeSeesSyncedWrite(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b", "c", "d", "e")
		for i := range 5 {
			for _, name := range s.names() {
				s.count(name, tenant(i))
			}
			s.wantCount("e", tenant(i), 5)
		}
	})
}

// The replica that answers first has not received the synced write yet.
func TestLoadHearsMoreThanTheNearestReplica(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b", "near", "new")
		for _, name := range []string{"a", "b", "near"} {
			s.wantCount(name, "tenant", 0)
		}
		time.Sleep(5 * time.Second)
		for _, name := range []string{"a", "b", "new"} {
			s.net.Link(name, "near").Set(memberlisttest.Conditions{Latency: 200 * time.Millisecond})
		}
		for _, name := range []string{"a", "b"} {
			s.net.Link(name, "new").Set(memberlisttest.Conditions{Latency: 230 * time.Millisecond})
		}
		s.net.Link("new", "near").Set(memberlisttest.Conditions{Latency: time.Millisecond})
		s.count("a", "tenant")
		s.wantCount("new", "tenant", 1)
	})
}

func TestFirstCallTakesOneRoundTrip(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b", "c", "d")
		s.count("a", "used")
		for want, tenant := range []string{"new", "used"} {
			for _, name := range []string{"b", "c", "d"} {
				begun := time.Now()
				if got, _ := s.open(name, tenant).Get("n"); got != want || time.Since(begun) > roundTrip*3/2 {
					t.Errorf("%s reads %d in the %s map after %v, want %d after %v", name, got, tenant, time.Since(begun), want, roundTrip)
				}
			}
		}
	})
}

// messageHook is a Delegate that calls a function for each message.
type messageHook struct{ notify func() }

func (messageHook) NodeMeta(int) []byte             { return nil }
func (h messageHook) NotifyMsg([]byte)              { h.notify() }
func (messageHook) GetBroadcasts(int, int) [][]byte { return nil }
func (messageHook) LocalState(bool) []byte          { return nil }
func (messageHook) MergeRemoteState([]byte, bool)   {}

func TestFirstChangeInCallback(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		done := make(chan error)
		count := func(tenant string) { done <- s.open("c", tenant).Update("n", plusOne) }
		s.start("a", "b")
		s.configure = func(conf *memberlist.Config) { conf.Delegate = messageHook{func() { count("delegate") }} }
		s.start("c")
		a, c, query := s.nodes["a"], s.nodes["c"], cluster.Query[int, int]{Name: "count"}
		s.must(query.Handle(c, func(context.Context, string, int) (int, error) { count("handler"); return 0, nil }))
		for tenant, trigger := range map[string]func(){
			"delegate": func() { _ = a.Memberlist().SendBestEffort(c.Memberlist().LocalNode(), []byte("count")) },
			"handler":  func() { _, _ = query.Call(t.Context(), a, "c", 0) },
			"shard": func() {
				_ = cluster.OpenShards(c, "shards", 1, cluster.WithSplitBrain()).Run(t.Context(), func(ctx context.Context, _ cluster.Shard) { count("shard"); <-ctx.Done() })
			},
		} {
			s.count("a", tenant)
			go trigger()
			s.must(<-done)
			s.wantCount("c", tenant, 2)
		}
	})
}

func TestMapOfUnreachableMembersIsNotLoaded(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, test := range map[string]struct {
		cutOff  []string
		after   time.Duration
		prepare func(*cluster.Node)
	}{
		"just cut off":       {cutOff: []string{"e"}},
		"alone for long":     {cutOff: []string{"e"}, after: 10 * time.Minute},
		"a pair for long":    {cutOff: []string{"d", "e"}, after: 10 * time.Minute},
		"with too many maps": {cutOff: []string{"e"}, after: time.Minute, prepare: openTooMany},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.prepare = test.prepare
				s.start("a", "b", "c", "d", "e")
				s.net.Partition(test.cutOff)
				time.Sleep(test.after)
				s.count("a", "tenant")
				m := s.open("e", "tenant")
				_, _, lookupErr := m.Lookup("n")
				_, waitErr := m.Wait(t.Context())
				for i, err := range []error{lookupErr, waitErr, m.Update("n", plusOne), m.Put("n", 7), m.Delete("n")} {
					if !errors.Is(err, cluster.ErrNotLoaded) || !strings.Contains(err.Error(), "ForceRemove") {
						t.Errorf("call %d of Lookup, Wait, Update, Put and Delete returns %v, want ErrNotLoaded with advice", i+1, err)
					}
				}
				s.net.Heal()
				time.Sleep(time.Minute)
				s.wantCount("e", "tenant", 1)
			})
		})
	}
}

// Both replicas are killed, and return with their data directories.
func TestMapOfRestartingMembersIsNotLoaded(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir = "/data"
		s.start("a", "b", "c", "d", "e")
		s.count("a", "tenant")
		time.Sleep(5 * time.Second)
		holders := s.holders("tenant")
		for _, name := range holders {
			s.kill(name)
		}
		time.Sleep(20 * time.Second)
		other := s.names()[0]
		if err := s.open(other, "tenant").Update("n", plusOne); !errors.Is(err, cluster.ErrNotLoaded) {
			t.Errorf("Update returns %v, want ErrNotLoaded", err)
		}
		s.count(other, "unrelated")
		s.start(holders[0])
		s.wantCount(other, "tenant", 1)
	})
}

// All members are killed. The first one to return has never had the map.
func TestMapIsNotLoadedAfterFullStop(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir = "/data"
		s.start("a", "b", "c")
		s.count("a", "tenant")
		holders := s.holders("tenant")
		first := s.others("tenant")[0]
		s.count(first, "own")
		s.wantCount(first, "empty", 0)
		time.Sleep(2 * time.Second)
		for _, name := range append([]string{first}, holders...) {
			s.kill(name)
		}
		s.start(first)
		s.count(first, "own")
		s.wantCount(first, "empty", 0)
		if err := s.open(first, "tenant").Update("n", plusOne); !errors.Is(err, cluster.ErrNotLoaded) {
			t.Errorf("Update returns %v, want ErrNotLoaded", err)
		}
		s.must(s.nodes[first].Memberlist().ForceRemove(holders[1]))
		s.count(first, "new") // one member cannot have the only copy of a synced write
		s.start(holders[0])
		s.wantCount(first, "tenant", 1)
	})
}

// The program exits after ErrNotLoaded, and is started again.
func TestRestartRemembersMissingMembers(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*site, string){"closed": (*site).close, "killed": (*site).kill} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.opts.Dir = "/data"
				s.start("a", "b", "c")
				s.count("a", "tenant")
				holders, last := s.holders("tenant"), s.others("tenant")[0]
				s.net.Partition([]string{last}) // so it gets no copy
				for _, name := range holders {
					s.kill(name)
				}
				for range 3 {
					s.wantNotLoaded(last, "tenant")
					time.Sleep(time.Minute)
					end(s, last)
					s.start(last)
				}
				s.net.Heal()
				s.start(holders[0])
				s.wantCount(last, "tenant", 1)
			})
		})
	}
}

// All members close at once, so none passes on its maps. Two without the map return.
func TestMapIsNotLoadedAfterJointClose(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir = "/data"
		s.start("a", "b", "c", "d", "e")
		s.count("a", "tenant")
		holders, first := s.holders("tenant"), s.others("tenant")[:2]
		s.closeAll()
		s.start(first...)
		time.Sleep(6 * time.Minute) // they are outnumbered, so they give nobody up
		for _, name := range first {
			s.wantNotLoaded(name, "tenant")
		}
		s.start(holders[0])
		s.wantCount(first[0], "tenant", 1)
	})
}

func TestCutOffMembersConfirmNothing(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, cutOff := range map[string][]string{"alone": {"e"}, "beside a member without the map": {"e", "other"}} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.opts.TombstoneTTL = 5 * time.Minute // the directory forgets the members after that
				s.start("other")
				s.prepare = func(node *cluster.Node) { cluster.OpenMap[int](node, "early") }
				s.start("a", "b", "c", "e")
				s.net.Partition(cutOff)
				time.Sleep(10 * time.Minute)
				s.must(s.open("e", "early").Put("n", 1))
				if err := s.sync("e"); !errors.Is(err, cluster.ErrNotConfirmed) || !strings.Contains(err.Error(), "ForceRemove") {
					t.Fatalf("Sync returns %v, want ErrNotConfirmed with advice", err)
				}
				for _, name := range []string{"a", "b", "c", "other"} {
					if !slices.Contains(cutOff, name) {
						s.must(s.nodes["e"].Memberlist().ForceRemove(name))
					}
				}
				s.must(s.sync("e"))
				s.count("e", "tenant")
				s.close("e")
			})
		})
	}
}

func TestRestartDoesNotEndCutOff(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.Dir = "/data"
		s.prepare = func(node *cluster.Node) { cluster.OpenMap[int](node, "early") }
		s.start("a", "b")
		s.lose("a")
		restart := func() { time.Sleep(15 * time.Second); s.kill("b"); s.start("b") }
		for range 2 {
			restart()
			s.must(s.open("b", "early").Put("n", 1))
			if err := s.sync("b"); !errors.Is(err, cluster.ErrNotConfirmed) {
				t.Fatalf("Sync returns %v, want ErrNotConfirmed", err)
			}
		}
		s.must(s.nodes["b"].Memberlist().ForceRemove("a"))
		s.must(s.sync("b"))
		restart()
		s.count("b", "early")
	})
}

// No other member has the map, but each of them would have kept it.
func TestCutOffMemberConfirmsNoLateMap(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b")
		s.wantCount("b", "tenant", 0)
		s.net.Partition([]string{"b"})
		time.Sleep(time.Minute)
		s.must(s.open("b", "tenant").Put("n", 1))
		for i, err := range []error{s.sync("b"), s.nodes["b"].Close()} {
			if !errors.Is(err, cluster.ErrNotConfirmed) {
				t.Errorf("call %d of Sync and Close returns %v, want ErrNotConfirmed", i+1, err)
			}
		}
	})
}

// The lost member has opened a map that nobody else has. The others are no minority.
func TestClusterGivesUpLostHost(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b", "c")
		s.wantCount("c", "empty", 0)
		time.Sleep(5 * time.Second)
		s.lose("c")
		s.count("a", "new")
		time.Sleep(6 * time.Minute)
		s.count("a", "empty")
		s.close("b")
		s.count("a", "empty")
		s.close("a")
	})
}

func TestSyncedWriteSurvivesCrash(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*site, string){"process": (*site).kill, "host": (*site).lose} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.start("a", "b", "c")
				s.count("c", "tenant")
				end(s, "c")
				s.wantCount("a", "tenant", 1)
			})
		})
	}
}

// A handler opens the map while Start is still running.
func TestMapOpenedDuringStartIsKept(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b")
		s.prepare = func(node *cluster.Node) {
			go func() {
				time.Sleep(roundTrip / 2)
				cluster.OpenMap[int](node, "tenant")
			}()
		}
		s.start("c")
		s.count("c", "tenant")
		s.kill("c")
		s.wantCount("a", "tenant", 1)
	})
}

// The second replica is on a member that has opened the map before its Start.
func TestEveryReplicaPassesOnLateMap(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a")
		s.count("a", "tenant")
		s.prepare = func(node *cluster.Node) { cluster.OpenMap[int](node, "tenant") }
		s.start("early")
		s.prepare = nil
		s.start("c")
		s.kill("a")
		s.close("early")
		s.wantCount("c", "tenant", 1)
	})
}

// No new process opens the maps.
func TestLateMapsSurviveDeploys(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	restart := func(end func(*site, string)) func(*site, string) {
		return func(s *site, name string) { end(s, name); s.start(name) }
	}
	replace := func(end func(*site, string)) func(*site, string) {
		return func(s *site, name string) { s.start(name + "+"); end(s, name) }
	}
	type rounds []func(*site, string)
	for name, test := range map[string]struct {
		dir     string
		tenants int
		rounds  rounds
	}{
		"closed":                   {"", 10, rounds{restart((*site).close), replace((*site).close)}},
		"killed":                   {"", 10, rounds{restart((*site).kill), replace((*site).lose)}},
		"too many maps to list":    {"", 300, rounds{restart((*site).kill), restart((*site).close)}},
		"restarted, then replaced": {"/data", 10, rounds{restart((*site).close), replace((*site).close)}},
		"restarted, then lost":     {"/data", 300, rounds{restart((*site).kill), replace((*site).lose)}},
	} {
		t.Run(name, func(t *testing.T) {
			if test.tenants > 100 && test.dir != "" {
				longtest.Require(t)
			}
			withSite(t, func(t *testing.T, s *site) {
				s.opts.Dir = test.dir
				s.start("a", "b", "c")
				for i := range test.tenants {
					s.count(s.names()[i%3], tenant(i))
				}
				for _, step := range test.rounds {
					for _, name := range s.names() {
						step(s, name)
					}
				}
				for i := range test.tenants {
					s.wantCount(s.names()[0], tenant(i), 1)
				}
			})
		})
	}
}

// The keeper misses the deletion, and returns when all other processes are new.
func TestKeeperBringsNoDeletedKeyBack(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, prepare := range map[string]func(*cluster.Node){"listed": nil, "too many maps to list": openTooMany} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				s.prepare, s.opts.TombstoneTTL = prepare, 10*time.Minute
				s.start("a", "b", "c", "d")
				s.count("a", "tenant")
				keeper := s.holders("tenant")[1]
				s.net.Partition([]string{keeper})
				time.Sleep(30 * time.Second)
				s.must(s.open("a", "tenant").Delete("n"))
				s.must(s.sync("a"))
				away := s.nodes[keeper]
				delete(s.nodes, keeper)
				for _, name := range s.names() {
					s.close(name)
					s.start(name)
				}
				s.net.Heal()
				s.nodes[keeper] = away
				time.Sleep(12 * time.Minute) // until the tombstone is forgotten
				s.wantCount("a", "tenant", 0)
			})
		})
	}
}

func TestMapsOpenedBeforeStartAreNotKept(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b")
		s.prepare = func(node *cluster.Node) { cluster.OpenMap[int](node, "private") }
		s.start("c")
		s.count("c", "private")
		s.close("c")
		if holders := s.holders("private"); len(holders) > 0 {
			t.Errorf("%v store the private map of another member", holders)
		}
	})
}

// One process after another leaves a map of 200 kB to a member whose own store is
// nearly full.
func TestKeptMapsHaveTheirOwnLimit(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		const maxBytes = 256 << 10
		s.opts.MaxBytes = maxBytes
		s.prepare = func(node *cluster.Node) { cluster.OpenMap[string](node, "own") }
		s.start("keeper")
		s.fill("keeper", "own", 24)
		s.prepare = nil
		for i := range 2 {
			s.start("job")
			s.fill("job", tenant(i), 20)
			s.close("job")
		}
		s.start("job")
		s.fill("job", tenant(2), 20)
		for i, err := range []error{s.sync("job"), s.nodes["job"].Close()} {
			if !errors.Is(err, cluster.ErrNotConfirmed) || !strings.Contains(err.Error(), "MaxBytes") {
				t.Errorf("without room, call %d of Sync and Close returns %v, want ErrNotConfirmed with advice", i+1, err)
			}
		}
		s.fill("keeper", "own", 25)
		var kept []string
		for _, m := range s.nodes["keeper"].Inspect(0) {
			if m.Kept {
				kept = append(kept, m.Name)
			}
		}
		store := s.nodes["keeper"].InspectStore()
		if !slices.Equal(kept, []string{tenant(0), tenant(1)}) || store.KeptBytes < 400_000 || store.KeptBytes > 2*maxBytes || store.LiveBytes > maxBytes {
			t.Errorf("the keeper shows the kept maps %q and %+v", kept, store)
		}
	})
}

// Three maps begin small on the only keeper, and outgrow it.
func TestFullKeeper(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.opts.MaxBytes = 64 << 10
		s.start("keeper")
		s.opts.MaxBytes = 0
		s.start("writer")
		quiet := s.idleTraffic()
		for _, keys := range []int{1, 20} {
			for i := range 3 {
				s.fill("writer", tenant(i), keys)
			}
			time.Sleep(20 * time.Second)
		}
		if err := s.sync("writer"); !errors.Is(err, cluster.ErrNotConfirmed) {
			t.Errorf("Sync returns %v, want ErrNotConfirmed", err)
		}
		if idle := s.idleTraffic(); idle > 2*quiet {
			t.Errorf("idle members send %d bytes, and %d without maps", idle, quiet)
		}

		s.must(cluster.OpenMap[string](s.nodes["writer"], tenant(0)).Delete("0"))
		s.start("roomy")
		s.must(s.sync("writer"))
		time.Sleep(2 * time.Minute)
		for _, m := range s.nodes["keeper"].Inspect(1) {
			if m.Name == tenant(0) && m.Len > 0 && m.Entries[0].Key == "0" {
				t.Error("the full keeper still has a deleted key")
			}
		}
		s.kill("writer")
		s.start("reader")
		for i, want := range []int{19, 20, 20} {
			if got := cluster.OpenMap[string](s.nodes["reader"], tenant(i)).Len(); got != want {
				t.Errorf("a new member reads %d keys of %s, want %d", got, tenant(i), want)
			}
		}
	})
}

// The members have too many maps to list them, and each has other ones.
func TestIdleTrafficDoesNotGrowWithLateMaps(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.start("a", "b", "c")
		quiet := s.idleTraffic()
		for i := range 400 {
			s.count(s.names()[i%3], tenant(i))
		}
		time.Sleep(time.Minute)
		if idle := s.idleTraffic(); idle > quiet*3/2 {
			t.Errorf("idle members send %d bytes, and %d without maps", idle, quiet)
		}
	})
}
