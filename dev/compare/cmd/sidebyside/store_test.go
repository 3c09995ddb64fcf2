package main

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// inVirtualCluster calls f with a running cluster of this library.
func inVirtualCluster(t *testing.T, r storeRow, f func(*virtualCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := new(virtualCluster)
		defer c.stop()
		if err := c.start(harness.Ours, r); err != nil {
			t.Fatal(err)
		}
		f(c)
	})
}

func TestSpreadCountsMisses(t *testing.T) {
	inVirtualCluster(t, storeRow{members: 3}, func(c *virtualCluster) {
		if d := c.spread(lowRate, 20); d.share() != 100 || d.percentile(50) <= 0 || d.percentile(99) > time.Second {
			t.Errorf("delays on a perfect network: %v", d)
		}
		if got, want := c.taken.Load(), int64(20*3*retransmitLimit(3)); got != want {
			t.Errorf("%d transmissions, but highestRate expects %d", got, want)
		}
		c.network.Partition([][]string{{nameOf(0)}})
		if d := c.spread(lowRate, 5); d.share() != 0 || d.percentile(50) != missed {
			t.Errorf("delays while a member is cut off: %v", d)
		}
	})
}

// Nobody notices so short an outage, so its writes wait for a periodic push/pull.
func TestRepairTimeIncludesPushPull(t *testing.T) {
	times, err := repairTimes(t, harness.Ours, storeRow{members: 3}, 150*time.Millisecond, 3)
	if err != nil || times.percentile(100) < time.Second || times.percentile(100) == missed {
		t.Errorf("the times are %v: %v", times, err)
	}
}

// Each of three members of the reference sends 12 packets per second: 5 gossip
// rounds to two members, a ping and an ack. A packet holds 9 writes, and each
// is sent 4 times. That is enough for 27 writes per second.
func TestReferenceSustainsItsPackets(t *testing.T) {
	if testing.Short() {
		t.Skip("the reference has data races, and the race detector runs with -short")
	}
	synctest.Test(t, func(t *testing.T) {
		c := new(virtualCluster)
		defer c.stop()
		if err := c.start(harness.Reference, storeRow{members: 3}); err != nil {
			t.Fatal(err)
		}
		for rate, want := range map[float64]bool{22: true, 32: false} {
			if carried, got := sustains(c, rate); got != want {
				t.Errorf("sustains %v writes per second: %v; it carries %.1f", rate, got, carried)
			}
		}
	})
}

func TestMedianTrialsIgnoreOutliers(t *testing.T) {
	rates := []float64{17, 6, 10, 1, 11, 7} // of two contenders that take turns
	got, err := medianTrials(make([]contender, 2), 3, func([]Setup) (trial rateTrial, err error) {
		trial.rate, rates = rates[0], rates[1:]
		return trial, nil
	}, byRate)
	if want := []rateTrial{{rate: 11}, {rate: 6}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
}

func TestSelectExperiments(t *testing.T) {
	for tables, want := range map[string][]string{
		"gossip,cpu":           {"gossip", "steady", "idle"},
		"outbox, rate,latency": {"steady", "rate", "latency"},
		"outbox-outage,outage": {"outage"},
		"gossip,unknown":       nil,
	} {
		if got, err := selectExperiments(tables); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%q selects %q, want %q: %v", tables, got, want, err)
		}
	}
}
