package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// fakeTrial has a latency that identifies the setup. The reference with default
// settings is overloaded from 100 writes per second.
func fakeTrial(s Setup, rate float64) (rateTrial, error) {
	trial := rateTrial{rate: rate, latency: missed, cpu: 70 * time.Microsecond, packets: 2.5}
	switch {
	case s.Outbox:
		trial.latency = 20 * time.Millisecond
	case s.GossipInterval > 0 && !s.Compress:
		trial.latency = 16 * s.GossipInterval
	case rate < 100:
		trial.latency = 160 * time.Millisecond
	}
	return trial, nil
}

func TestLatencyTables(t *testing.T) {
	figures, err := latencyFigures(storeRow{members: 5, rounds: 1}, func(s Setup, rate float64) (rateTrial, error) {
		if s.Library == harness.Reference && s.Tuning == (Tuning{}) && rate > 100 {
			t.Errorf("an overloaded setup is tried again at %g writes per second", rate)
		}
		return fakeTrial(s, rate)
	})
	if err != nil {
		t.Fatal(err)
	}
	tables := tablesOf(figures).String()
	for _, line := range []string{
		"| Median latency, 5 members | Outbox | hashicorp/memberlist | hashicorp/memberlist, tuned |",
		"| 50 writes/s | 20 ms | 160 ms | 4.0 ms |",
		"| 3,000 writes/s | 20 ms | overloaded | 4.0 ms |",
		"| 100 writes/s | 70 µs | overloaded | 70 µs |",
		"| 100 writes/s | 2.5 | overloaded | 2.5 |",
	} {
		if !strings.Contains(tables, line) {
			t.Errorf("the line %s is not in\n%s", line, tables)
		}
	}
}

func TestLatencyIsTheMedianOfTheRounds(t *testing.T) {
	latencies := []time.Duration{missed, time.Millisecond, 2 * time.Millisecond} // of the first cell
	figures, _ := latencyFigures(storeRow{members: 5, rounds: 3}, func(s Setup, rate float64) (rateTrial, error) {
		trial, err := fakeTrial(s, rate)
		if s.Outbox && len(latencies) > 0 {
			trial.latency, latencies = latencies[0], latencies[1:]
		}
		return trial, err
	})
	if want := (figure{loadTitle, "50 writes/s", viaOutbox.name, "2.0 ms"}); !slices.Contains(figures, want) {
		t.Errorf("%v is not in %v", want, figures)
	}
}

func TestFailedTrialIsNoOverload(t *testing.T) {
	failure := errors.New("no process")
	figures, err := latencyFigures(storeRow{members: 5, rounds: 1}, func(s Setup, rate float64) (rateTrial, error) {
		if rate > 50 {
			return rateTrial{}, failure
		}
		return fakeTrial(s, rate)
	})
	if !errors.Is(err, failure) {
		t.Errorf("the error is %v", err)
	}
	if table, err := tablesOf(figures).grid(loadTitle); err != nil || len(table.rows) != 1 {
		t.Errorf("want only the row before the failure, got %v: %v", table, err)
	}
}
