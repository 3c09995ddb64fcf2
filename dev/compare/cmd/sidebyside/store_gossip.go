package main

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/dev/numfmt"
)

// runGossip runs the experiment gossip.
func runGossip(t *testing.T, r storeRow) (all []figure, err error) {
	for _, s := range queueSenders {
		var result gossipResult
		synctest.Test(t, func(*testing.T) { result, err = measureGossip(s.library, r) })
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		all = append(all, result.figures(r, s.name)...)
	}
	return all, nil
}

// gossipResult holds the figures of one library.
type gossipResult struct {
	low, half      delays  // at lowRate, and at half of highestRate
	highestRate    float64 // in writes per second
	bytes, packets float64 // per write and member, at costRate
}

func (g gossipResult) figures(r storeRow, column string) []figure {
	details := r.title("Simulated gossip")
	return []figure{
		{"Peak writes per second, default settings", r.String(), column, numfmt.Rounded(g.highestRate)},
		{details, "writes that reach all, at half the peak rate", column, fmt.Sprintf("%g %%", g.half.share())},
		{details, "writes that reach all, at 10 per second", column, fmt.Sprintf("%g %%", g.low.share())},
		{details, "median latency", column, formatDelay(g.low.percentile(50))},
		{details, "99th percentile latency", column, formatDelay(g.low.percentile(99))},
		{details, "bytes per write and member", column, numfmt.Rounded(g.bytes)},
		{details, "packets per write and member", column, numfmt.Rounded(g.packets)},
	}
}

// measureGossip measures one library. It needs virtual time.
func measureGossip(library harness.Kind, r storeRow) (result gossipResult, err error) {
	c := new(virtualCluster)
	defer c.stop()
	if err := c.start(library, r); err != nil {
		return result, err
	}
	writes := max(200, min(1000, 6000/r.members)) // their CPU time grows with the cluster
	result.low = c.spread(lowRate, writes)

	const costWrites = 5 * costRate
	c.spread(costRate, costWrites)
	result.bytes = float64(c.bytes.Load()) / float64(costWrites*r.members)
	result.packets = float64(c.packets.Load()) / float64(costWrites*r.members)

	if result.highestRate, err = highestRate(c); err != nil {
		return result, err
	}
	half := result.highestRate / 2
	result.half = c.spread(half, max(writes, int(half*trialTime.Seconds())))
	return result, nil
}

// trialTime is the shortest time for which a cluster must sustain a rate.
const trialTime = 4 * time.Second

// highestRate finds the highest rate that the cluster sustains, by binary search.
// An overload does not show it: a node may then send less than it can.
func highestRate(c *virtualCluster) (highest float64, err error) {
	const lowest, limit = 10, 2000
	err = bisect(lowest, limit, func(rate float64) bool {
		carried, ok := sustains(c, rate)
		if ok {
			highest = min(rate, carried)
		}
		return ok
	})
	return highest, err
}

// bisect tries rates until the last one that has passed is the highest that does,
// to within 5 %.
func bisect(lowest, limit float64, passes func(rate float64) bool) error {
	const precision = 1.05
	low, high := lowest, limit
	for high > precision*low {
		if rate := math.Sqrt(low * high); passes(rate) {
			low = rate
		} else {
			high = rate
		}
	}
	if low == lowest || high == limit {
		return fmt.Errorf("the highest rate is not between %g and %g writes per second", lowest, limit)
	}
	return nil
}

// sustains writes at a rate, and reports whether the transmissions keep up and
// the queues stay short. carried is the rate for which the transmissions were
// enough. Only the second half counts, because a rested node may send a burst.
func sustains(c *virtualCluster, rate float64) (carried float64, ok bool) {
	const tolerance = 0.95 // for the writes that are on their way at both ends
	members, perHalf := len(c.nodes), rate*trialTime.Seconds()/2
	half := max(int(perHalf), 50, 600/members) // with fewer, chance exceeds the tolerance
	c.reset()
	c.write(rate, half)
	taken, began := c.taken.Load(), time.Now()
	c.write(rate, half)
	carried = float64(c.taken.Load()-taken) / float64(members*retransmitLimit(members)) / time.Since(began).Seconds()
	return carried, carried >= tolerance*rate && float64(c.queued()/members) < perHalf
}

// retransmitLimit returns how often a queue with the default RetransmitMult sends
// each broadcast.
func retransmitLimit(members int) int { return 4 * int(math.Ceil(math.Log10(float64(members+1)))) }

// delays holds for each write the time until all members had it, in ascending
// order.
type delays []time.Duration

// missed is the delay of a write that gossip has not brought to all members.
const missed time.Duration = math.MaxInt64

func (d delays) percentile(p int) time.Duration { return d[(len(d)*p+99)/100-1] }

// share returns the percentage of the writes that have reached all members. It
// rounds down, so that 100 means all.
func (d delays) share() float64 {
	reached, _ := slices.BinarySearch(d, missed)
	return float64(1000*reached/len(d)) / 10
}
