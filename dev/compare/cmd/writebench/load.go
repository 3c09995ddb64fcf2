package main

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

// load is callers that write random keys, each one write after the other.
type load struct {
	keys, callers int
	duration      time.Duration
}

type result struct {
	rate float64 // writes per second
	p99  time.Duration
	cpu  time.Duration // of all members, for one write
}

func (l load) measure(ctx context.Context, s store) (result, error) {
	latencies := make([][]time.Duration, l.callers)
	begun, cpuBefore := time.Now(), cputime.Used()
	err := inParallel(l.callers, func(caller int) error {
		for len(latencies[caller]) == 0 || time.Since(begun) < l.duration {
			sent := time.Now()
			if err := writeKey(ctx, s, rand.IntN(l.keys)); err != nil {
				return err
			}
			latencies[caller] = append(latencies[caller], time.Since(sent))
		}
		return nil
	})
	took, cpu := time.Since(begun), cputime.Used()-cpuBefore
	if err != nil {
		return result{}, err
	}
	all := slices.Concat(latencies...)
	slices.Sort(all)
	return result{rate: float64(len(all)) / took.Seconds(), p99: all[len(all)*99/100], cpu: cpu / time.Duration(len(all))}, nil
}

// fill writes each key once.
func fill(ctx context.Context, s store, keys int) error {
	const callers = 200
	return inParallel(callers, func(caller int) error {
		for k := caller; k < keys; k += callers {
			if err := writeKey(ctx, s, k); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeKey writes a value that cannot be compressed. Each key has one writer, as
// with shards.
func writeKey(ctx context.Context, s store, k int) error {
	value := make([]byte, 100)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	return s.write(ctx, k%members, "customer-"+strconv.Itoa(k), value)
}

// inParallel calls f n times at once, and returns one of the errors.
func inParallel(n int, f func(i int) error) error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = f(i) })
	}
	calls.Wait()
	return cmp.Or(errs...)
}

// median returns the result with the median rate.
func median(results []result) result {
	slices.SortFunc(results, func(a, b result) int { return cmp.Compare(a.rate, b.rate) })
	return results[len(results)/2]
}
