package regions_test

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/test/regions"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// docs/measurements.md has the figure that this test logs. Package vivaldi checks the
// limit of 15 %, with a fixed seed.
func TestDistancesBetweenRegions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, setup{size: regions.Count, delay: regions.Delay})
		time.Sleep(longtest.Pick(time.Minute, 5*time.Minute))
		var errs []float64
		for a := range c.size {
			for b := range a {
				rtt, ok := c.members[0].Distance(name(a), name(b))
				if !ok {
					t.Fatalf("no distance between %s and %s", name(a), name(b))
				}
				errs = append(errs, math.Abs(rtt.Seconds()/(2*regions.Delay(a, b)).Seconds()-1))
			}
		}
		slices.Sort(errs)
		median := errs[len(errs)/2]
		if t.Logf("median error %.1f %%", 100*median); median > 0.35 {
			t.Error("the estimates are useless")
		}

		const london, paris, sydney = 7, 8, 18
		nodes := []*memberlist.Node{nil, {Name: "unknown"}, {Name: name(sydney)}, {Name: name(paris)}, {Name: name(london)}}
		want := []*memberlist.Node{nodes[4], nodes[3], nodes[2], nodes[0], nodes[1]}
		if c.members[0].SortByDistance(name(london), nodes); !slices.Equal(nodes, want) {
			t.Errorf("sorted from London: %v, want %v", nodes, want)
		}
	})
}

func TestDistantMemberIsProbedDirectly(t *testing.T) {
	for _, rtt := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			const distant = 4
			c := start(t, setup{
				size: distant + 1,
				delay: func(a, b int) time.Duration {
					if a == distant || b == distant {
						return rtt / 2
					}
					return time.Millisecond
				},
				configure: func(_ int, c *memberlist.Config) { c.PushPullInterval = 0 },
			})
			time.Sleep(time.Minute) // each member probes each other one
			began := time.Now()
			c.streams.Store(0)
			time.Sleep(time.Minute)
			if n := c.streams.Load(); n > 0 { // a stream ping accompanies all indirect pings
				t.Errorf("%v: %d probes were not answered in time", rtt, n)
			}
			if rtt < time.Second {
				c.wantNoSuspicion(t)
			}
			for _, m := range c.members {
				for _, e := range m.History("") {
					if e.Time.After(began) || e.Kind == memberlist.HistoryDied {
						t.Errorf("%v: %+v", rtt, e)
					}
				}
			}
		})
	}
}
