package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

// key is the number of a key.
type key int

func (k key) String() string { return k.prefix() + strconv.Itoa(int(k)%keysPerPrefix) }

// keysPerPrefix is the length of a listing.
const keysPerPrefix = 10

// prefix ends with a dot, because NATS filters only whole tokens.
func (k key) prefix() string { return "customer-" + strconv.Itoa(int(k)/keysPerPrefix) + "." }

// checkListing returns an error if a listing of the key's prefix lacks the key.
func (k key) checkListing(keys []string) error {
	if !slices.Contains(keys, k.String()) {
		return fmt.Errorf("the listing %q lacks %s", keys, k)
	}
	return nil
}

// member returns the member through which the key is used. That is unrelated to
// the key's owner in a KV, and to the leader of NATS.
func (k key) member() int { return int(k) % members }

// call reads or changes a key. A change returns when two members have it.
type call func(ctx context.Context, k key) error

// load is callers that use random keys, each one call after the other. Each has
// its own keys, so that a compare-and-swap needs no read.
type load struct {
	keys, callers int
	duration      time.Duration
}

type result struct {
	rate float64 // calls per second
	p99  time.Duration
	cpu  time.Duration // of all members, for one call
}

func (l load) measure(ctx context.Context, c call) (result, error) {
	latencies := make([][]time.Duration, l.callers)
	begun, cpuBefore := time.Now(), cputime.Used()
	err := inParallel(l.callers, func(caller int) error {
		for len(latencies[caller]) == 0 || time.Since(begun) < l.duration {
			sent := time.Now()
			if err := c(ctx, key(caller+l.callers*rand.IntN(l.keys/l.callers))); err != nil {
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
func fill(ctx context.Context, c call, keys int) error {
	const callers = 200
	return inParallel(callers, func(caller int) error {
		for k := caller; k < keys; k += callers {
			if err := c(ctx, key(k)); err != nil {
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
