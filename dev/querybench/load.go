package main

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

// load is a number of callers, each of which begins its next call as soon as it
// has a response.
type load struct {
	callers int
	request []byte // random, so that compression does not shorten it
}

func newLoad(callers, size int) load {
	request := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(request) // never fails
	return load{callers, request}
}

// run begins calls for some time, and waits for the last responses.
func (l load) run(call func([]byte) ([]byte, error), d time.Duration) (total result) {
	results := make([]result, l.callers)
	begun, cpu := time.Now(), cputime.Used()
	var callers sync.WaitGroup
	for i := range results {
		callers.Go(func() { results[i] = l.callUntil(call, begun.Add(d)) })
	}
	callers.Wait()
	total.took, total.cpu = time.Since(begun), cputime.Used()-cpu
	for _, r := range results {
		total.add(r)
	}
	return total
}

var errWrongResponse = errors.New("the response differs from the request")

// callUntil is one caller. It makes at least one call.
func (l load) callUntil(call func([]byte) ([]byte, error), end time.Time) (r result) {
	for {
		switch response, err := call(l.request); {
		case err == nil && bytes.Equal(response, l.request):
			r.succeeded++
		default:
			r.add(result{failed: 1, err: cmp.Or(err, errWrongResponse)})
		}
		if !time.Now().Before(end) {
			return r
		}
	}
}

// result is what calls have achieved and cost.
type result struct {
	succeeded int
	failed    int
	err       error // of a failed call
	took      time.Duration
	cpu       time.Duration // of the whole process
}

func (r *result) add(other result) {
	r.succeeded += other.succeeded
	r.failed += other.failed
	r.err = cmp.Or(r.err, other.err)
	r.took += other.took
	r.cpu += other.cpu
}

// failures returns the result without successes and times.
func (r result) failures() result { return result{failed: r.failed, err: r.err} }

// rate returns the successful calls per second.
func (r result) rate() float64 { return float64(r.succeeded) / r.took.Seconds() }

// microseconds returns the CPU time for each successful call.
func (r result) microseconds() float64 {
	return float64(r.cpu.Microseconds()) / float64(max(1, r.succeeded))
}
