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

// key is the number of a key.
type key int

func (k key) String() string { return "customer-" + strconv.Itoa(int(k)) }

// member returns the member through which the key is written. That is unrelated to
// the key's owner in a KV, and to the leader of NATS.
func (k key) member() int { return int(k) % members }

// write changes a key, and returns when two members have the change.
type write func(ctx context.Context, k key) error

// load is callers that write random keys, each one write after the other. Each has
// its own keys, so that a compare-and-swap needs no read.
type load struct {
	keys, callers int
	duration      time.Duration
}

type result struct {
	rate float64 // writes per second
	p99  time.Duration
	cpu  time.Duration // of all members, for one write
}

func (l load) measure(ctx context.Context, w write) (result, error) {
	latencies := make([][]time.Duration, l.callers)
	begun, cpuBefore := time.Now(), cputime.Used()
	err := inParallel(l.callers, func(caller int) error {
		for len(latencies[caller]) == 0 || time.Since(begun) < l.duration {
			sent := time.Now()
			if err := w(ctx, key(caller+l.callers*rand.IntN(l.keys/l.callers))); err != nil {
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
func fill(ctx context.Context, w write, keys int) error {
	const callers = 200
	return inParallel(callers, func(caller int) error {
		for k := caller; k < keys; k += callers {
			if err := w(ctx, key(k)); err != nil {
				return err
			}
		}
		return nil
	})
}

// randomValue returns 100 bytes that cannot be compressed.
func randomValue() []byte {
	value := make([]byte, 100)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	return value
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
