package main

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// gossipCells measures a row of the table gossip.
func gossipCells(t *testing.T, r storeRow) (cells []string, err error) {
	var results [2]gossipResult
	for i, library := range bothLibraries {
		synctest.Test(t, func(*testing.T) { results[i], err = measureGossip(library, r) })
		if err != nil {
			return nil, fmt.Errorf("%s: %w", library, err)
		}
	}
	ours, reference := results[0], results[1]
	return []string{
		shareCell(ours.low, reference.low),
		pairCell(formatDelay, ours.low.percentile(50), reference.low.percentile(50)),
		pairCell(formatDelay, ours.low.percentile(99), reference.low.percentile(99)),
		pairCell(formatNumber, ours.highestRate, reference.highestRate),
		shareCell(ours.half, reference.half),
		pairCell(formatNumber, ours.bytes, reference.bytes),
		pairCell(formatNumber, ours.packets, reference.packets),
	}, nil
}

// gossipResult holds the figures of one library.
type gossipResult struct {
	low, half      delays  // at lowRate, and at half of highestRate
	highestRate    float64 // in writes per second
	bytes, packets float64 // per write and member, at costRate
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

func shareCell(ours, reference delays) string {
	return fmt.Sprintf("%g / %g", ours.share(), reference.share())
}

func delayCell(ours, reference time.Duration) string {
	if ours != missed && reference != missed {
		return ratioCell(milliseconds(ours), milliseconds(reference))
	}
	return pairCell(formatDelay, ours, reference)
}

func formatDelay(d time.Duration) string {
	if d == missed {
		return "missed"
	}
	return formatNumber(milliseconds(d))
}
