package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// watchedCluster returns a cluster whose members have converged.
func watchedCluster(t *testing.T, seed uint64, size int, mode swim.WatchMode) *Sim {
	settings := LAN()
	settings.Watches = mode
	s := New(Options{Seed: seed, Settings: settings, Network: lan()})
	s.Bootstrap(size, time.Second)
	must(t, s.RunUntil(s.Now()+10*time.Second))
	return s
}

// timesToKnow returns the sorted times until all members know of the processes
// that are killed at once, in several runs.
func timesToKnow(t *testing.T, size, killed int, mode swim.WatchMode) (times []time.Duration) {
	for seed := range longtest.Pick[uint64](7, 41) {
		s := watchedCluster(t, seed, size, mode)
		running := s.Running()
		for i := range killed {
			running[(int(seed)*killed+i)%size].Kill()
		}
		took, err := s.Await(time.Minute, 10*time.Millisecond)
		must(t, err)
		times = append(times, took)
	}
	slices.Sort(times)
	return times
}

func TestCrashInALargerCluster(t *testing.T) {
	if times := timesToKnow(t, 50, 2, swim.WatchToDeclare); slices.Max(times) > 100*time.Millisecond {
		t.Errorf("all members know of two crashes after %v", times)
	}
}

// Some of them crash together with both of their watchers.
func TestCrashOfAThirdIsNoSlowerWithWatches(t *testing.T) {
	longtest.Require(t)
	with, without := timesToKnow(t, 50, 17, swim.WatchToDeclare), timesToKnow(t, 50, 17, swim.NoWatches)
	t.Logf("with watches %v, without %v", with, without)
	if median := len(with) / 2; with[median] > without[median] {
		t.Errorf("the median is %v with watches, and %v without", with[median], without[median])
	}
}

// The simulator does not count the headers of TCP: see watchStreamBytes.
func TestWatchesAddLittleIdleTraffic(t *testing.T) {
	// watchStreamBytes is a stream ping with the packets that open and close
	// its connection, and headerBytes are those of IP and UDP.
	const watchStreamBytes, headerBytes = 700, 28
	idleBytes := func(mode swim.WatchMode) (bytes int) {
		s := watchedCluster(t, 1, 10, mode)
		count := func() (sum int) {
			for _, n := range s.Running() {
				x := n.Traffic()
				sum += x.BytesOut + x.PacketsOut*headerBytes + x.StreamBytes + x.Streams*watchStreamBytes
			}
			return sum
		}
		before := count()
		must(t, s.RunUntil(s.Now()+4*swim.WatchLifetime))
		return count() - before
	}
	with, without := idleBytes(swim.WatchToDeclare), idleBytes(swim.NoWatches)
	t.Logf("%d bytes with watches, %d without", with, without)
	if with > without+without/10 {
		t.Errorf("%d bytes with watches, %d without", with, without)
	}
}
