package main

// This file measures how the latency and the cost of a write depend on the write rate.

import (
	"cmp"
	"testing"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/dev/numfmt"
)

// writeRates are the writes per second in the experiment latency. Between 50 and
// 100, the reference with default settings becomes overloaded. The experiment steady
// has 20 per second.
var writeRates = []float64{50, 100, 200, 1000, 3000}

// overloaded stands for the figures of a cluster that did not keep up with the writes.
const overloaded = "overloaded"

// tunedName heads the column of a sender with tuned settings.
func (s sender) tunedName() string { return s.name + ", tuned" }

// latencyContenders returns the Outbox, and the reference with default and with tuned
// settings. The reference is fastest without compression.
func (r storeRow) latencyContenders() []contender {
	return []contender{
		{viaOutbox.name, r.defaultSetups(viaOutbox)},
		{viaReference.name, r.defaultSetups(viaReference)},
		{viaReference.tunedName(), r.setups(forRate, harness.Reference, false)},
	}
}

// runLatencies runs the experiment latency.
func runLatencies(_ *testing.T, r storeRow) ([]figure, error) { return latencyFigures(r, tryRate) }

// latencyFigures measures each contender at each write rate. After an error, it
// returns the figures that it has.
func latencyFigures(r storeRow, try func(Setup, float64) (rateTrial, error)) (all []figure, err error) {
	contenders := r.latencyContenders()
	for _, rate := range writeRates {
		measure := func(setups []Setup) (rateTrial, error) { return fastestTrial(setups, rate, try) }
		trials, err := medianTrials(contenders, r.rounds, measure, byLatency)
		for i, trial := range trials {
			all = append(all, trial.latencyFigures(r, contenders[i].name)...)
			if trial.latency == missed {
				contenders[i].setups = nil // would be overloaded at the higher rates too
			}
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// fastestTrial tries each setup at a rate, and returns the trial with the lowest latency.
func fastestTrial(setups []Setup, rate float64, try func(Setup, float64) (rateTrial, error)) (rateTrial, error) {
	best := rateTrial{rate: rate, latency: missed}
	for _, s := range setups {
		trial, err := try(s, rate)
		if err != nil {
			return best, err
		}
		if trial.latency < best.latency {
			best = trial
		}
	}
	return best, nil
}

func byLatency(a, b rateTrial) int { return cmp.Compare(a.latency, b.latency) }

// rateRow returns the name of the row for a write rate.
func rateRow(rate float64) string { return numfmt.Rounded(rate) + " writes/s" }

// latencyFigures returns the trial's cells. An overloaded cluster has no costs: it
// would seem cheap, because it has not sent all writes.
func (t rateTrial) latencyFigures(r storeRow, column string) []figure {
	latency, cpu, packets := overloaded, overloaded, overloaded
	if t.latency != missed {
		latency, cpu, packets = formatDelay(t.latency), formatCPU(t.cpu), numfmt.Rounded(t.packets)
	}
	row := rateRow(t.rate)
	return []figure{
		{r.title("Median latency"), row, column, latency},
		{r.title("CPU time per write and member"), row, column, cpu},
		{r.title("Packets per write and member"), row, column, packets},
	}
}
