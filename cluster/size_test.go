//go:build unix

package cluster

import (
	"flag"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

var measureSize = flag.Bool("size", false, "run TestCostOfMembers, which takes a minute")

var changeLoads = []struct {
	name             string
	changes, writers int
	pause            time.Duration
}{
	{"20 changes per second", 100, 15, 50 * time.Millisecond},
	{"200 changes per second", 400, 15, 5 * time.Millisecond},
	{"a burst of one member", 5000, 1, 0},
}

// TestCostOfMembers logs the CPU time that the same changes take in all members
// of a cluster of 150, compared with one of 15. Ten of these run at once, so that
// the heap and the caches are as full. It is not a Benchmark, because that cannot
// use virtual time: in real time, waking idle threads costs more than the changes.
// The figures are in docs/cluster/measurements.md.
func TestCostOfMembers(t *testing.T) {
	if !*measureSize {
		t.Skip("a measurement; set -size to run it")
	}
	small, large := costOfLoads(t, 10, 15), costOfLoads(t, 1, 150)
	for i, load := range changeLoads {
		t.Logf("%s: %v and %v, %.1f times", load.name, small[i], large[i], float64(large[i])/float64(small[i]))
	}
}

// costOfLoads returns the CPU time of each load in one of several clusters.
func costOfLoads(t *testing.T, clusters, size int) (took []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		var all [][]*Map[price]
		for range clusters {
			c := &testCluster{t: t, net: testbed.New(t)}
			for i := range size {
				defer c.start(fmt.Sprint("n", i)).Memberlist().Shutdown() // cheaper than a leave
			}
			all = append(all, openMaps(c.nodes))
		}
		time.Sleep(20 * time.Second)
		for _, load := range changeLoads {
			runtime.GC()
			begun := cpuTime()
			for i := range load.changes {
				for _, maps := range all {
					if err := maps[i%load.writers].Put(fmt.Sprint(load.changes, "-", i), price{i}); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(load.pause)
			}
			time.Sleep(5 * time.Second)
			took = append(took, (cpuTime()-begun)/time.Duration(clusters))
			if !sameData(all[0]) {
				t.Errorf("%s: %d members do not agree after 5 s", load.name, size)
			}
		}
	})
	return took
}
