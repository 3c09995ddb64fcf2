package apitest

// This file checks starts while seeds are stopped, and restarts from a data directory.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/inspect"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// The members look only at the seeds, so they never find such a node.
func TestNonSeedWaitsForStoppedSeeds(t *testing.T) {
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		source := b.seeds("a", "b")
		for _, k := range b.fillCluster(start, source, []string{"a", "b"}, 1) {
			k.leave()
		}
		late := start(b, "late", source)
		time.Sleep(90 * time.Second)
		if reason := fmt.Sprint(late.list.CheckReady()); !strings.Contains(reason, b.Addr("a")) || !strings.Contains(reason, "start one") {
			b.t.Fatalf("CheckReady lacks the seeds or the way out: %s", reason)
		}
		b.wantValueAtStart(late, start(b, "a", source))
	})
}

func TestFirstDeployMayBeginWithNonSeed(t *testing.T) {
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		early := start(b, "early", b.seeds("a", "b"))
		time.Sleep(time.Minute)
		b.wantStart(start(b, "a", b.seeds("a", "b")), 11*time.Second)
		b.wantStart(early, 35*time.Second) // its retries have slowed down
	})
}

// Seeds that are gone for good look like seeds that return late.
func TestSearchForLostSeedsSlowsDown(t *testing.T) {
	longtest.Require(t)
	empty := func(context.Context) ([]string, error) { return nil, nil }
	for name, later := range map[string]discover.Source{"stopped": nil, "unlisted": empty, "unknown": failingSource} {
		t.Run(name, func(t *testing.T) {
			inBootstrap(t, func(b *bootstrap) {
				var calls atomic.Int64
				var isGone atomic.Bool
				seeds := b.seeds("a")
				source := func(ctx context.Context) ([]string, error) {
					if calls.Add(1); isGone.Load() && later != nil {
						return later(ctx)
					}
					return seeds(ctx)
				}
				b.fillCluster(startDelegateInstance, source, []string{"a"}, 5)[0].leave()
				isGone.Store(true)
				time.Sleep(6 * time.Minute)
				calls.Store(0)
				if time.Sleep(2 * time.Minute); calls.Load() > 18 {
					t.Errorf("five members call their source %d times in two minutes, want at most 18", calls.Load())
				}
				isGone.Store(false)
				b.wantValueAtStart(startDelegateInstance(b, "a", source))
			})
		})
	}
}

// A counter is a process with a data directory and one number.
type counter struct {
	*cluster.Node
	numbers *cluster.Map[int]
}

// newCounter creates a counter whose data directory is in dirs.
func (b *bootstrap) newCounter(dirs, host string, o cluster.Options, tweaks ...func(*memberlist.Config)) counter {
	conf := b.LANConfig(host)
	for _, tweak := range tweaks {
		tweak(conf)
	}
	o.Dir = filepath.Join(dirs, host)
	node := cluster.New(conf, o)
	b.t.Cleanup(func() { node.Close() })
	return counter{node, cluster.OpenMap[int](node, "numbers")}
}

func (c counter) add() error {
	return c.numbers.Update("n", func(n int, _ bool) (int, error) { return n + 1, nil })
}

func (c counter) value() int { n, _ := c.numbers.Get("n"); return n }

// startCounters starts processes together, and returns their errors.
func startCounters(timeout time.Duration, counters ...counter) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	results := make(chan error)
	for _, c := range counters {
		go func() { results <- c.Start(ctx) }()
	}
	for range counters {
		err = errors.Join(err, <-results)
	}
	return err
}

func (b *bootstrap) wantNoError(errs ...error) {
	b.t.Helper()
	if err := errors.Join(errs...); err != nil {
		b.t.Fatal(err)
	}
}

// namedSeeds returns options whose seeds are the names of the hosts a, b and c. DNS
// answers the failing ones with a server failure.
func (b *bootstrap) namedSeeds(failing string) cluster.Options {
	var seeds []string
	for _, host := range []string{"a", "b", "c"} {
		seeds = append(seeds, strings.Replace(b.Addr(host), "127.0.0.1", host, 1))
	}
	return cluster.Options{Seeds: discover.Static(seeds...), Created: func(list *memberlist.Memberlist) {
		resolver := inspect.Node(list).Resolver
		resolver.Config = ""
		resolver.System = func(_ context.Context, _, name string) ([]netip.Addr, error) {
			if strings.Contains(failing, name) {
				return nil, &net.DNSError{Name: name, Err: "server misbehaving", IsTemporary: true}
			}
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		}
	}}
}

func TestRestartWhileNamesFail(t *testing.T) {
	for _, c := range []struct {
		name, failing, restarting string
		within                    time.Duration // 0: they wait
	}{
		{"two members meet", "c", "ab", 11 * time.Second},
		{"the first member resolves another name", "c", "a", 61 * time.Second},
		{"only the own name resolves", "bc", "a", 0},
		{"all of DNS fails", "abc", "ab", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			dirs := t.TempDir()
			inBootstrap(t, func(b *bootstrap) {
				create := func(hosts, failing string) (all []counter) {
					for _, host := range hosts {
						all = append(all, b.newCounter(dirs, string(host), b.namedSeeds(failing)))
					}
					return all
				}
				all := create("abc", "")
				b.wantNoError(startCounters(time.Minute, all...), all[0].add(), all[2].Close(), all[1].Close(), all[0].Close())
				all = create(c.restarting, c.failing)
				if c.within == 0 {
					if err := startCounters(90*time.Second, all...); !strings.Contains(fmt.Sprint(err), "check DNS") {
						t.Errorf("Start returns %v", err)
					}
					return
				}
				if b.wantNoError(startCounters(c.within, all...)); all[0].value() != 1 {
					t.Error("the member has started without its data")
				}
				time.Sleep(time.Second)
				if len(all) == 1 && !strings.Contains(warningOf(all[0].Memberlist(), memberlist.CodeStartedAlone), "server misbehaving") {
					t.Errorf("no warning names the failure: %v", all[0].Memberlist().Problems())
				}
			})
		})
	}
}

// The first node of a cluster often has no seeds, and is the seed of the others.
func TestRestartWithoutSeedsWaitsToBeFound(t *testing.T) {
	dirs := t.TempDir()
	inBootstrap(t, func(b *bootstrap) {
		first, second := b.newCounter(dirs, "a", cluster.Options{}), b.newCounter(dirs, "b", cluster.Options{Seeds: b.seeds("a")})
		b.wantNoError(startCounters(time.Second, first), first.add(), startCounters(time.Minute, second), first.Close(), second.add())
		time.Sleep(20 * time.Second)
		first = b.newCounter(dirs, "a", cluster.Options{})
		if b.wantNoError(startCounters(10*time.Second, first)); first.value() != 2 {
			t.Errorf("Start returns with the count %d, want 2", first.value())
		}
		b.wantNoError(second.Close(), first.Close())

		err := startCounters(5*time.Second, b.newCounter(dirs, "a", cluster.Options{}))
		if text := fmt.Sprint(err); !strings.Contains(text, "running members") || !strings.Contains(text, "MayStartEmpty") {
			t.Fatalf("the error of Start lacks the cause or the way out: %v", err)
		}
		for _, c := range []struct {
			setting func(*memberlist.Config)
			within  time.Duration
		}{{func(*memberlist.Config) {}, 11 * time.Second}, {strictly, 11 * time.Second}, {mayStartEmpty, time.Second}} {
			alone := b.newCounter(dirs, "a", cluster.Options{}, c.setting)
			b.wantNoError(startCounters(c.within, alone), alone.Close())
		}
	})
}

func TestSingleProcessRestartsAtOnce(t *testing.T) {
	dirs := t.TempDir()
	inBootstrap(t, func(b *bootstrap) {
		for range 3 {
			single := b.newCounter(dirs, "a", cluster.Options{})
			b.wantNoError(startCounters(time.Millisecond, single), single.add())
			visitor := b.newCounter(b.t.TempDir(), "visitor", cluster.Options{Seeds: b.seeds("a"), Visitor: true})
			b.wantNoError(startCounters(time.Minute, visitor), visitor.Close(), single.Close())
		}
	})
}
