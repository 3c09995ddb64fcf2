package apitest

// This file checks when a node with default settings starts an empty cluster.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/inspect"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
	"github.com/memberlist/memberlist/status"
)

func mayStartEmpty(c *memberlist.Config) { c.MayStartEmpty = true }

// An instance is a process of a program that keeps one value.
type instance struct {
	list    *memberlist.Memberlist
	log     nodetest.SafeBuffer
	started chan error // gets the result of WaitReady or Start
	stop    func()     // ends those, and the node
	leave   func()     // is stop with a graceful leave
	put     func()
	has     func() bool
}

// An instanceProgram starts an instance on a host.
type instanceProgram func(b *bootstrap, host string, seeds discover.Source, tweaks ...func(*memberlist.Config)) *instance

// forEachInstance runs f for a program with a Delegate, and for one with a map.
func forEachInstance(t *testing.T, f func(*bootstrap, instanceProgram)) {
	for name, program := range map[string]instanceProgram{"Delegate": startDelegateInstance, "map": startMapInstance} {
		t.Run(name, func(t *testing.T) { inBootstrap(t, func(b *bootstrap) { f(b, program) }) })
	}
}

func startDelegateInstance(b *bootstrap, host string, seeds discover.Source, tweaks ...func(*memberlist.Config)) *instance {
	var has atomic.Bool
	k := &instance{started: make(chan error, 1), put: func() { has.Store(true) }, has: has.Load}
	k.list = b.create(host, &nodetest.App{
		State:      func(bool) []byte { return fmt.Append(nil, has.Load()) },
		MergeState: func(state []byte, _ bool) { has.CompareAndSwap(false, string(state) == "true") },
	}, append(tweaks, logTo(&k.log))...)
	b.useDNS(k.list)
	ctx, cancel := context.WithCancel(b.t.Context())
	k.stop = func() { cancel(); synctest.Wait(); k.list.Shutdown() }
	k.leave = func() { k.list.Leave(time.Second); k.stop() }
	go discover.Run(b.t.Context(), k.list, seeds)
	go func() { k.started <- k.list.WaitReady(ctx) }()
	return k
}

func startMapInstance(b *bootstrap, host string, seeds discover.Source, tweaks ...func(*memberlist.Config)) *instance {
	k, conf, created := &instance{started: make(chan error, 1)}, b.LANConfig(host), make(chan *memberlist.Memberlist)
	for _, tweak := range append(tweaks, logTo(&k.log)) {
		tweak(conf)
	}
	node := cluster.New(conf, cluster.Options{Seeds: seeds, Created: func(list *memberlist.Memberlist) { b.useDNS(list); created <- list }})
	values := cluster.OpenMap[bool](node, "values")
	k.put = func() { values.Put("value", true) }
	k.has = func() bool { has, _ := values.Get("value"); return has }
	ctx, cancel := context.WithCancel(b.t.Context())
	k.stop = func() { cancel(); synctest.Wait(); node.Close() }
	k.leave = k.stop
	b.t.Cleanup(k.stop)
	go func() { k.started <- node.Start(ctx) }()
	k.list = <-created
	return k
}

// useDNS gives a node a resolver. The name hosts.test has the address of all hosts, but
// its lookup fails while b.isDNSDown is set. No other name exists.
func (b *bootstrap) useDNS(list *memberlist.Memberlist) {
	resolver := inspect.Node(list).Resolver
	resolver.Config = ""
	resolver.System = func(_ context.Context, _, name string) ([]netip.Addr, error) {
		switch {
		case name != "hosts.test":
			return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
		case b.isDNSDown.Load():
			return nil, &net.DNSError{Name: name, Err: "server misbehaving", IsTemporary: true}
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}
}

// seeds returns a source with the addresses of hosts.
func (b *bootstrap) seeds(hosts ...string) discover.Source {
	var addrs []string
	for _, host := range hosts {
		addrs = append(addrs, b.Addr(host))
	}
	return discover.Static(addrs...)
}

// setLinks sets the conditions between a host and some others, in both directions.
func (b *bootstrap) setLinks(c memberlisttest.Conditions, host string, others ...string) {
	for _, other := range others {
		b.Link(host, other).Set(c)
		b.Link(other, host).Set(c)
	}
}

func (b *bootstrap) wantStart(k *instance, within time.Duration) {
	b.t.Helper()
	select {
	case err := <-k.started:
		if err != nil {
			b.t.Fatal(err)
		}
	case <-time.After(within):
		b.t.Fatalf("%s has not started within %v: %v", k.list.LocalNode(), within, k.list.CheckReady())
	}
}

func (b *bootstrap) wantNoStart(instances ...*instance) {
	b.t.Helper()
	time.Sleep(4 * time.Minute) // longer than any timeout of a start
	for _, k := range instances {
		if len(k.started) > 0 {
			b.t.Fatalf("the start of %s has ended with %v; it has the value: %v", k.list.LocalNode(), <-k.started, k.has())
		}
	}
}

// An obstacle keeps the hosts "a" and "b" from the cluster on the host "old". It returns
// their seeds, what a report must name, and a function that removes the obstacle.
type obstacle func(*bootstrap) (seeds discover.Source, culprit string, remove func())

var obstacles = map[string]obstacle{
	"a firewall drops traffic": func(b *bootstrap) (discover.Source, string, func()) {
		b.Partition([]string{"old"})
		return b.seeds("a", "b", "old"), b.Addr("old"), b.Heal
	},
	"a sidecar refuses streams": func(b *bootstrap) (discover.Source, string, func()) {
		b.setLinks(memberlisttest.Conditions{Refuse: 1, Latency: 20 * time.Millisecond}, "old", "a", "b")
		return b.seeds("a", "b", "old"), b.Addr("old"), func() { b.setLinks(memberlisttest.Conditions{}, "old", "a", "b") }
	},
	"only a stateless seed reaches both sides": func(b *bootstrap) (discover.Source, string, func()) {
		b.Join(b.Create(b.LANConfig("gateway")), "old")
		b.setLinks(memberlisttest.Conditions{Cut: true}, "old", "a", "b")
		return b.seeds("gateway"), b.Addr("old"), func() { b.setLinks(memberlisttest.Conditions{}, "old", "a", "b") }
	},
	"DNS fails": func(b *bootstrap) (discover.Source, string, func()) {
		b.isDNSDown.Store(true)
		seed := strings.Replace(b.Addr("old"), "127.0.0.1", "hosts.test", 1)
		return discover.Static(b.Addr("a"), b.Addr("b"), seed), seed, func() { b.isDNSDown.Store(false) }
	},
	"the source fails": sourceObstacle(failingSource, "registry is down"),
	"the source hangs": sourceObstacle(hangingSource, "its seeds are unknown"),
	"one source fails, and the name of another does not exist": sourceObstacle(func(ctx context.Context) ([]string, error) {
		return discover.Merge(missingRecords, failingSource)(ctx)
	}, "registry is down"),
	"one source fails, and another lists only new nodes": func(b *bootstrap) (discover.Source, string, func()) {
		registry, culprit, repair := sourceObstacle(failingSource, "registry is down")(b)
		return discover.Merge(b.seeds("a", "b"), registry), culprit, repair
	},
}

func sourceObstacle(broken discover.Source, culprit string) obstacle {
	return func(b *bootstrap) (discover.Source, string, func()) {
		var works atomic.Bool
		return func(ctx context.Context) ([]string, error) {
			if works.Load() {
				return []string{b.Addr("old")}, nil
			}
			return broken(ctx)
		}, culprit, func() { works.Store(true) }
	}
}

// missingRecords is discover.SRV while no member is ready.
func missingRecords(context.Context) ([]string, error) {
	return nil, &net.DNSError{Name: "service.test", Err: "no such host", IsNotFound: true}
}

// behindObstacles runs f for each obstacle and program. f starts the new processes.
func behindObstacles(t *testing.T, f func(b *bootstrap, start func(host string) *instance, culprit string, remove func())) {
	for name, obstacle := range obstacles {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachInstance(t, func(b *bootstrap, start instanceProgram) {
				old := start(b, "old", discover.Static())
				b.wantStart(old, time.Minute)
				old.put()
				seeds, culprit, remove := obstacle(b)
				f(b, func(host string) *instance { return start(b, host, seeds) }, culprit, remove)
			})
		})
	}
}

func TestNewNodesWaitForTheirCluster(t *testing.T) {
	longtest.Require(t)
	behindObstacles(t, func(b *bootstrap, start func(string) *instance, _ string, remove func()) {
		instances := []*instance{start("a"), start("b")}
		b.wantNoStart(instances...)
		remove()
		for _, k := range instances {
			if b.wantStart(k, 90*time.Second); !k.has() {
				b.t.Errorf("%s has started without the value", k.list.LocalNode())
			}
		}
	})
}

// The node has listed the member with the maps all along, but has never heard from it.
func TestMapsFollowTheStateAfterLongWait(t *testing.T) {
	for _, outage := range []time.Duration{11 * time.Second, 4 * time.Minute} {
		inBootstrap(t, func(b *bootstrap) {
			b.startInstances(startMapInstance, discover.Static(), "old")[0].put()
			b.Join(b.Create(b.LANConfig("gateway")), "old")
			b.setLinks(memberlisttest.Conditions{Cut: true}, "old", "a", "b")
			instances := []*instance{startMapInstance(b, "a", b.seeds("gateway")), startMapInstance(b, "b", b.seeds("gateway"))}
			time.Sleep(outage)
			b.setLinks(memberlisttest.Conditions{Latency: 20 * time.Millisecond}, "old", "a", "b")
			b.wantValueAtStart(instances...)
		})
	}
}

// The state of a member without maps does not show who has maps, so each member gets
// ten seconds to answer.
func TestMapsAreAwaitedAfterStateOfOtherProgram(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		old := startMapInstance(b, "old", discover.Static())
		b.wantStart(old, 11*time.Second)
		old.put()
		b.wantStart(startDelegateInstance(b, "other", b.seeds("old")), 15*time.Second)
		b.setLinks(memberlisttest.Conditions{Cut: true}, "old", "a", "b")
		time.AfterFunc(7*time.Second, func() { b.setLinks(memberlisttest.Conditions{}, "old", "a", "b") })
		seeds := b.seeds("old", "other")
		for _, k := range []*instance{startMapInstance(b, "a", seeds), startMapInstance(b, "b", seeds)} {
			if b.wantStart(k, 30*time.Second); !k.has() {
				b.t.Errorf("%s has started without the value", k.list.LocalNode())
			}
		}
	})
}

// The first nodes with maps cannot tell the other members from silent ones with maps.
func TestFirstMapsStartAfterStateOfOtherProgram(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		b.wantStart(startDelegateInstance(b, "other", discover.Static()), 15*time.Second)
		for _, k := range []*instance{startMapInstance(b, "a", b.seeds("other")), startMapInstance(b, "b", b.seeds("other"))} {
			b.wantStart(k, 11*time.Second)
		}
	})
}

// A strict first start takes ten seconds. A member that shares no data is awaited as
// long, and at the same time.
func TestPlainMemberIsAwaitedOnce(t *testing.T) {
	for _, refusal := range []time.Duration{0, time.Second} {
		inBootstrap(t, func(b *bootstrap) {
			seeds := b.seeds("a", "b")
			instances := []*instance{startMapInstance(b, "a", seeds, strictly), startMapInstance(b, "b", seeds, strictly), startMapInstance(b, "c", seeds, strictly)}
			time.Sleep(time.Second)
			b.Join(b.Create(b.LANConfig("plain")), "a")
			b.setLinks(memberlisttest.Conditions{Refuse: 1}, "plain", "b", "c")
			time.Sleep(refusal)
			b.setLinks(memberlisttest.Conditions{}, "plain", "b", "c")
			time.Sleep(12*time.Second - refusal)
			for _, k := range instances {
				b.wantStart(k, time.Millisecond)
			}
		})
	}
}

// Run promises pauses of about 30 seconds while a source fails.
func TestWaitingNodeRetriesFailedPartOfSource(t *testing.T) {
	longtest.Require(t)
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		var calls atomic.Int64
		registry := func(ctx context.Context) ([]string, error) {
			calls.Add(1)
			return failingSource(ctx)
		}
		instances := []*instance{start(b, "a", discover.Merge(b.seeds("a", "b"), registry)), start(b, "b", discover.Merge(b.seeds("a", "b"), failingSource))}
		b.wantNoStart(instances...)
		calls.Store(0)
		b.wantNoStart(instances...)
		if n := calls.Load(); n < 5 {
			b.t.Errorf("the failing source was called %d times in four minutes, want at least 5", n)
		}
	})
}

func TestWaitForClusterIsVisible(t *testing.T) {
	longtest.Require(t)
	behindObstacles(t, func(b *bootstrap, start func(string) *instance, culprit string, _ func()) {
		k := start("a")
		b.wantNoStart(k)
		page := func(path string) string {
			w := httptest.NewRecorder()
			status.Handler(k.list).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			return w.Body.String()
		}
		reports := map[string]string{
			"Problems": warningOf(k.list, memberlist.CodeNotReady), "CheckReady": fmt.Sprint(k.list.CheckReady()),
			"Explain": k.list.Explain("a"), "/json": page("/json"), "/ready": page("/ready"), "the log": k.log.String(),
		}
		if alert := `memberlist_problems{code="not_ready",severity="warning"} 1`; !strings.Contains(page("/metrics"), alert) {
			b.t.Errorf("the metrics lack %s", alert)
		}
		k.stop()
		err := <-k.started
		reports["the error of the start"] = fmt.Sprint(err)
		if !errors.Is(err, context.Canceled) {
			b.t.Errorf("the start has ended with %v", err)
		}
		for where, text := range reports {
			if !strings.Contains(text, culprit) || !strings.Contains(text, "MayStartEmpty") {
				b.t.Errorf("%s lacks %q or the way out: %s", where, culprit, text)
			}
		}
	})
}

// A second warning would lack the way out, and cause a second alert.
func TestWaitForSeedIsOneWarning(t *testing.T) {
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		b.Partition([]string{"gone"})
		k := start(b, "a", b.seeds("a", "gone"))
		b.wantNoStart(k)
		if log := k.log.String(); strings.Count(log, "[WARN]") != 1 || !strings.Contains(log, "remove them from the seeds") {
			b.t.Errorf("the log is:\n%s", log)
		}
	})
}

// The operator restarts one node without the seed whose host is gone.
func TestOneNodeWithoutSilentSeedEndsWait(t *testing.T) {
	longtest.Require(t)
	for name, setting := range map[string]func(*memberlist.Config){"default": func(*memberlist.Config) {}, "strict": strictly} {
		t.Run(name, func(t *testing.T) {
			forEachInstance(t, func(b *bootstrap, start instanceProgram) {
				b.Partition([]string{"gone"})
				seeds := b.seeds("a", "b", "gone")
				first, second := start(b, "a", seeds, setting), start(b, "b", seeds, setting)
				b.wantNoStart(first, second)
				first.stop()
				b.wantStart(start(b, "a", b.seeds("a", "b"), setting), 15*time.Second)
				b.wantStart(second, 5*time.Second)
			})
		})
	}
}

func TestNodeStartsAloneIfSeedsHaveAnswered(t *testing.T) {
	for name, c := range map[string]struct {
		seeds  func(*bootstrap) discover.Source
		within time.Duration
	}{
		"they refuse connections":      {func(b *bootstrap) discover.Source { return b.seeds("a", "b", "c") }, 10 * time.Second},
		"a test has yet to start them": {func(b *bootstrap) discover.Source { b.Transport("b"); return b.seeds("a", "b") }, 22 * time.Second},
		"their name does not exist":    {func(*bootstrap) discover.Source { return discover.Static("b.test") }, time.Minute},
		"there are no SRV records":     {func(*bootstrap) discover.Source { return missingRecords }, time.Minute},
		"further sources do not exist": {func(b *bootstrap) discover.Source {
			return discover.Merge(b.seeds("a", "b"), missingRecords, discover.File("testdata/missing"))
		}, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			forEachInstance(t, func(b *bootstrap, start instanceProgram) {
				b.wantStart(start(b, "a", c.seeds(b)), c.within+100*time.Millisecond)
			})
		})
	}
}

// DNS caches for 30 seconds that a name does not exist.
func TestVisitorDoesNotEndWaitForDNS(t *testing.T) {
	for name, outdated := range map[string]discover.Source{"host name": discover.Static("old.test"), "SRV records": missingRecords} {
		t.Run(name, func(t *testing.T) {
			forEachInstance(t, func(b *bootstrap, start instanceProgram) {
				old := start(b, "old", discover.Static())
				b.wantStart(old, time.Minute)
				old.put()
				seeds, _, expire := sourceObstacle(outdated, "")(b)
				k := start(b, "a", seeds)
				time.AfterFunc(30*time.Second, expire)
				time.Sleep(2 * time.Second)
				b.Join(b.Create(b.LANConfig("visitor")), "a")
				if readyWithin(k.list, 25*time.Second) == nil {
					b.t.Fatal("the node is ready before it has found its cluster")
				}
				if b.wantStart(k, 35*time.Second); !k.has() {
					b.t.Error("the node has started without the value")
				}
			})
		})
	}
}

func TestVisitorDoesNotCancelBootstrapTimeout(t *testing.T) {
	for _, visitAt := range []time.Duration{time.Second, 5 * time.Second} {
		inBootstrap(t, func(b *bootstrap) {
			node := cluster.New(b.LANConfig("a"), cluster.Options{Seeds: missingRecords, BootstrapTimeout: 3 * time.Second})
			defer node.Close()
			cluster.OpenMap[bool](node, "values")
			go node.Start(b.t.Context())
			time.Sleep(visitAt)
			visitor := cluster.New(b.LANConfig("visitor"), cluster.Options{Seeds: b.seeds("a"), Visitor: true})
			defer visitor.Close()
			go visitor.Start(b.t.Context())
			time.Sleep(3 * time.Second)
			if err := node.CheckReady(); err != nil {
				b.t.Errorf("3 seconds after a visit at %v, the node is not ready: %v", visitAt, err)
			}
		})
	}
}

func TestMayStartEmptyEndsEachWait(t *testing.T) {
	for name, obstacle := range obstacles {
		t.Run(name, func(t *testing.T) {
			forEachInstance(t, func(b *bootstrap, start instanceProgram) {
				b.wantStart(start(b, "old", discover.Static()), time.Minute)
				seeds, _, _ := obstacle(b)
				b.wantStart(start(b, "a", seeds, mayStartEmpty), 90*time.Second)
			})
		})
	}
}

func TestStrictBootstrapOverridesMayStartEmpty(t *testing.T) {
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		b.Partition([]string{"gone"})
		b.wantNoStart(start(b, "a", b.seeds("a", "gone"), mayStartEmpty, strictly))
	})
}

func TestOtherProgramsStartBesideSilentSeed(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		b.Partition([]string{"gone"})
		plain, joining := b.Create(b.LANConfig("plain")), b.create("joining", new(nodetest.App))
		stateless := b.create("stateless", new(nodetest.App), func(c *memberlist.Config) { c.Stateless = true })
		b.discover(plain, "gone")
		b.discover(stateless, "gone")
		go joining.Join([]string{b.Addr("gone")})
		time.Sleep(10*time.Second + time.Millisecond)
		for _, m := range []*memberlist.Memberlist{plain, stateless, joining} {
			b.wantReady(m, 0)
		}
	})
}

func TestEndOfRunDoesNotEndWait(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		b.Partition([]string{"gone"})
		for host, source := range map[string]discover.Source{"a": b.seeds("a", "gone"), "b": failingSource, "c": hangingSource} {
			m := b.create(host, new(nodetest.App))
			runFor(500*time.Millisecond, m, source)
			if readyWithin(m, 4*time.Minute) == nil {
				b.t.Errorf("%s has started a cluster", host)
			}
		}
		b.Heal()
		b.wantReady(b.Nodes["a"], 15*time.Second)
	})
}
