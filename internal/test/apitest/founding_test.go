package apitest

// This file checks that running members find restarted seeds before those found a
// second cluster, and what that costs.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// startInstances starts a program on several hosts together, and waits until it is ready.
func (b *bootstrap) startInstances(start instanceProgram, seeds discover.Source, hosts ...string) (instances []*instance) {
	b.t.Helper()
	for _, host := range hosts {
		instances = append(instances, start(b, host, seeds))
	}
	for _, k := range instances {
		b.wantStart(k, time.Minute)
	}
	return instances
}

// fillCluster starts a cluster that has the value, and returns the instances on its seeds.
func (b *bootstrap) fillCluster(start instanceProgram, source discover.Source, seeds []string, others int) []*instance {
	instances := b.startInstances(start, source, seeds...)
	for _, k := range instances {
		k.put()
	}
	for i := range others {
		b.startInstances(start, source, fmt.Sprint("member", i))
	}
	time.Sleep(time.Minute)
	return instances
}

func (b *bootstrap) wantValueAtStart(instances ...*instance) {
	b.t.Helper()
	for _, k := range instances {
		if b.wantStart(k, 30*time.Second); !k.has() {
			b.t.Errorf("%s has started without the value", k.list.LocalNode())
		}
	}
}

// ends are the ways in which the processes on some hosts end. Network.Heal follows.
var ends = map[string]func(b *bootstrap, hosts []string){
	"leave": func(*bootstrap, []string) {},
	"crash": func(b *bootstrap, hosts []string) {
		for _, host := range hosts {
			b.Crash(host)
		}
	},
	"power loss": func(b *bootstrap, hosts []string) { b.Partition(hosts) },
}

func TestMembersFindRestartedSeeds(t *testing.T) {
	for name, end := range ends {
		for _, c := range []struct {
			seeds    []string
			others   int
			downtime time.Duration
		}{
			{[]string{"a"}, 1, 0},
			{[]string{"a"}, 1, 20 * time.Minute},
			{[]string{"a", "b"}, 4, time.Second},
			{[]string{"a", "b"}, 4, 8 * time.Minute},
			{[]string{"a", "b"}, 40, 70 * time.Second},
		} {
			t.Run(fmt.Sprint(name, c), func(t *testing.T) {
				if t.Parallel(); c.others > 10 || c.downtime > time.Minute {
					longtest.Require(t)
				}
				forEachInstance(t, func(b *bootstrap, start instanceProgram) {
					source := b.seeds(c.seeds...)
					old := b.fillCluster(start, source, c.seeds, c.others)
					end(b, c.seeds)
					for _, k := range old {
						k.leave()
					}
					time.Sleep(c.downtime)
					b.Heal()
					var restarted []*instance
					for _, host := range c.seeds {
						restarted = append(restarted, start(b, host, source))
					}
					b.wantValueAtStart(restarted...)
				})
			})
		}
	}
}

// A registry lists the seeds only while they run, and their successors have other addresses.
func TestReplacedSeedsGetTheState(t *testing.T) {
	longtest.Require(t)
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		var listed atomic.Value
		registry := func(ctx context.Context) ([]string, error) { return listed.Load().(discover.Source)(ctx) }
		listed.Store(b.seeds("a", "b"))
		for _, k := range b.fillCluster(start, registry, []string{"a", "b"}, 2) {
			k.leave()
		}
		listed.Store(b.seeds())
		time.Sleep(11 * time.Minute)
		listed.Store(b.seeds("c", "d"))
		b.wantValueAtStart(start(b, "c", registry), start(b, "d", registry))
	})
}

// The members look only at the seeds, so the age of another node proves nothing.
func TestNodeThatStartsBeforeTheSeedsGetsTheState(t *testing.T) {
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		source := b.seeds("a", "b")
		for _, k := range b.fillCluster(start, source, []string{"a", "b"}, 1) {
			k.leave()
		}
		b.Partition([]string{"member0"})
		early := start(b, "early", source)
		time.Sleep(6 * time.Second)
		time.AfterFunc(7*time.Second, b.Heal)
		b.wantValueAtStart(early, start(b, "a", source), start(b, "b", source))
	})
}

// After a power failure, the hosts of a rack run before its switch does.
func TestSeedsThatWereCutOffGetTheState(t *testing.T) {
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		source := b.seeds("a", "b")
		old := b.fillCluster(start, source, []string{"a", "b"}, 1)
		b.Partition([]string{"a"}, []string{"b"})
		for _, k := range old {
			k.leave()
		}
		restarted := []*instance{start(b, "a", source), start(b, "b", source)}
		time.Sleep(2 * time.Minute)
		b.Partition([]string{"member0"})
		time.AfterFunc(5*time.Second, b.Heal)
		b.wantValueAtStart(restarted...)
	})
}

func TestFirstStartTakesTenSeconds(t *testing.T) {
	for _, hosts := range [][]string{{"a"}, {"a", "b"}, {"a", "b", "c"}} {
		forEachInstance(t, func(b *bootstrap, start instanceProgram) {
			var instances []*instance
			for _, host := range hosts {
				instances = append(instances, start(b, host, b.seeds(hosts[:min(len(hosts), 2)]...)))
			}
			time.Sleep(10*time.Second - time.Millisecond)
			for _, k := range instances {
				if len(k.started) > 0 {
					b.t.Errorf("%s has not waited", k.list.LocalNode())
				}
			}
			for _, k := range instances {
				b.wantStart(k, 500*time.Millisecond)
			}
		})
	}
}

func TestMayStartEmptyStartsAtOnce(t *testing.T) {
	forEachInstance(t, func(b *bootstrap, start instanceProgram) {
		seeds := b.seeds("a", "b", "stopped")
		for _, k := range []*instance{start(b, "a", seeds, mayStartEmpty), start(b, "b", seeds, mayStartEmpty)} {
			b.wantStart(k, 500*time.Millisecond)
		}
	})
	inBootstrap(t, func(b *bootstrap) {
		b.wantStart(startMapInstance(b, "a", b.seeds("a"), mayStartEmpty), 500*time.Millisecond)
	})
}

func TestWaitOfFirstStartIsVisible(t *testing.T) {
	for _, hosts := range [][]string{{"a"}, {"a", "b"}} {
		forEachInstance(t, func(b *bootstrap, start instanceProgram) {
			var k *instance
			for _, host := range hosts {
				k = start(b, host, b.seeds(hosts...))
			}
			time.Sleep(5 * time.Second)
			reports := map[string]string{"CheckReady": fmt.Sprint(k.list.CheckReady()), "the log": k.log.String()}
			k.stop()
			err := <-k.started
			reports["the error of the start"] = fmt.Sprint(err)
			if !errors.Is(err, context.Canceled) {
				b.t.Errorf("the start has ended with %v", err)
			}
			for where, text := range reports {
				if !strings.Contains(text, "running members") || !strings.Contains(text, "MayStartEmpty") || strings.Contains(text, "[WARN]") {
					b.t.Errorf("%s lacks the cause or the way out, or warns: %s", where, text)
				}
			}
		})
	}
}

// Seeds that are gone for good look like seeds that are about to return.
func TestSearchForLostSeedsIsBounded(t *testing.T) {
	longtest.Require(t)
	for _, c := range []struct {
		name          string
		stopped       int
		others, limit int
	}{
		{"one seed remains", 1, 10, 25},
		{"one member remains", 2, 1, 9},
		{"ten members remain", 2, 10, 20},
	} {
		inBootstrap(t, func(b *bootstrap) {
			var calls atomic.Int64
			seeds := b.seeds("a", "b")
			source := func(ctx context.Context) ([]string, error) { calls.Add(1); return seeds(ctx) }
			for _, k := range b.fillCluster(startDelegateInstance, source, []string{"a", "b"}, c.others)[:c.stopped] {
				k.leave()
			}
			time.Sleep(10 * time.Minute)
			calls.Store(0)
			if time.Sleep(time.Minute); calls.Load() > int64(c.limit) {
				t.Errorf("%s: %d attempts in a minute, want at most %d", c.name, calls.Load(), c.limit)
			}
		})
	}
}
