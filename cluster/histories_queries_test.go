package cluster_test

// This file has the queries of TestHistories. They run in the background, so
// that the following steps meet them in progress.

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/memberlisttest"
)

const (
	// callTimeout is how long a call without a deadline may take at all.
	callTimeout = 10 * time.Second
	// healthyDelay is a bound for what a call in a healthy cluster takes besides
	// its handler. It allows for several lost packets in a row.
	healthyDelay = 2 * time.Second
	// usualRoundTrips is a bound for the median of that delay: a connection
	// for each direction, the request and the response.
	usualRoundTrips = 4
	// callBytes is a generous bound for what a call sends besides its values.
	callBytes = 500
)

// historyQuery has the number of a call at the beginning of its request.
var historyQuery = cluster.Query[[]byte, []byte]{Name: "history"}

// noise returns random bytes, of which requests and responses are parts.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
})

// call is a query, and what has become of it.
type call struct {
	from, to          *host
	request, response []byte
	work              time.Duration // how long its handler takes
	begun             time.Time
	wasCalm           bool // the cluster was healthy when it began

	ended time.Time
	runs  int // of its handler
	err   error
}

func (c *call) String() string {
	return fmt.Sprintf("the call to %s with %d and %d bytes and a handler of %v", c.to.name, len(c.request), len(c.response), c.work)
}

// queries are the calls of a history.
type queries struct {
	r         *rand.Rand // its own, so that queries do not change the steps of a seed
	running   sync.WaitGroup
	disturbed []time.Time // when a healthy cluster has ceased to be so

	mu    sync.Mutex
	calls []*call
}

// handler returns the handler of the processes of a host.
func (q *queries) handler(x *host) func(context.Context, string, []byte) ([]byte, error) {
	return func(ctx context.Context, from string, request []byte) ([]byte, error) {
		q.mu.Lock()
		c := q.calls[binary.BigEndian.Uint32(request)]
		c.runs++
		q.mu.Unlock()
		if c.to != x || from != c.from.name || !bytes.Equal(request, c.request) {
			return nil, fmt.Errorf("%s has received %d other bytes from %s", x.name, len(request), from)
		}
		select {
		case <-time.After(c.work):
		case <-ctx.Done():
		}
		return c.response, nil
	}
}

// value returns a short, long or, rarely, very long value.
func (q *queries) value() []byte {
	sizes := []int{0, 100, 100, 400, 1300, 2000, 2000, 2000, 20_000}
	size := sizes[q.r.IntN(len(sizes))]
	if q.r.IntN(100) == 0 {
		size = 100_000 + q.r.IntN(900_000)
	}
	return noise()[q.r.IntN(1000):][:size]
}

// beginCall begins a call with random values between two running hosts.
func (h *history) beginCall(from, to *host, work time.Duration) *call {
	q, node := &h.queries, from.node
	c := &call{from: from, to: to, response: q.value(), work: work, begun: time.Now(), wasCalm: h.calmSince >= 0}
	q.mu.Lock()
	c.request = append(binary.BigEndian.AppendUint32(nil, uint32(len(q.calls))), q.value()...)
	q.calls = append(q.calls, c)
	q.mu.Unlock()
	h.costs.queried += len(c.request) + len(c.response) + callBytes
	q.running.Go(func() {
		response, err := historyQuery.Call(context.Background(), node, to.name, c.request)
		if err == nil && !bytes.Equal(response, c.response) {
			err = fmt.Errorf("the response has %d other bytes", len(response))
		}
		c.ended, c.err = time.Now(), err
	})
	return c
}

// beginQueries sometimes begins calls between random members, all at once.
func (h *history) beginQueries() {
	r, hosts := h.queries.r, h.running()
	if len(hosts) < 2 || r.IntN(3) > 0 {
		return
	}
	count := 1 + r.IntN(24)
	h.logf("%d calls begin", count)
	works := []time.Duration{0, 0, 0, 5 * time.Millisecond, 300 * time.Millisecond, 3 * time.Second}
	for range count {
		h.beginCall(hosts[r.IntN(len(hosts))], hosts[r.IntN(len(hosts))], works[r.IntN(len(works))])
	}
	h.wait(time.Duration(r.IntN(5)) * time.Millisecond) // the next step meets them at different stages
}

// checkQueries waits for all calls so far, and checks them.
func (h *history) checkQueries() {
	q := &h.queries
	q.running.Wait()
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.calls {
		if err := q.check(c); err != nil {
			h.check(c.from, fmt.Errorf("%v, begun at %.3f: %w", c, c.begun.Sub(h.begun).Seconds(), err))
		}
	}
}

// check returns an error if a call that has ended breaks a promise.
func (q *queries) check(c *call) error {
	calmUntil, stayedCalm := c.ended, true
	if i := slices.IndexFunc(q.disturbed, func(at time.Time) bool { return !at.Before(c.begun) && !at.After(c.ended) }); i >= 0 {
		calmUntil, stayedCalm = q.disturbed[i], false
	}
	switch took := c.ended.Sub(c.begun); {
	case c.runs > 1 || c.runs == 0 && c.err == nil:
		return fmt.Errorf("its handler has run %d times, and it returns %v", c.runs, c.err)
	case took > callTimeout:
		return fmt.Errorf("it returns %v after %v", c.err, took)
	case c.wasCalm && calmUntil.Sub(c.begun) > c.work+healthyDelay:
		return fmt.Errorf("it returns %v after %v in a healthy cluster", c.err, took)
	case c.wasCalm && stayedCalm || !isFaultOfCluster(c.err):
		return c.err
	}
	return nil
}

// isFaultOfCluster reports whether a call may return err while members fail,
// start or are apart.
func isFaultOfCluster(err error) bool {
	return slices.ContainsFunc([]error{cluster.ErrNoResponse, cluster.ErrMemberGone, cluster.ErrNoHandler, memberlist.ErrShutdown},
		func(allowed error) bool { return errors.Is(err, allowed) })
}

// checkSteadyQueries makes ten calls in each round trip from one member of a
// healthy cluster to another, so that calls which waited for each other would
// fall behind.
func (h *history) checkSteadyQueries() {
	const count, perRoundTrip = 150, 10
	r := h.queries.r
	roundTrip := []time.Duration{2 * time.Millisecond, 20 * time.Millisecond, 100 * time.Millisecond}[r.IntN(3)]
	loss := []float64{0, 0.02, 0.05}[r.IntN(3)]
	h.logf("steady calls with a round trip of %v and a loss of %v", roundTrip, loss)
	h.net.SetAll(memberlisttest.Conditions{Latency: roundTrip / 2, Loss: loss})
	var calls []*call
	for range count {
		calls = append(calls, h.beginCall(h.hosts[0], h.hosts[1], 0))
		time.Sleep(roundTrip / perRoundTrip)
	}
	h.checkQueries()
	var delays []time.Duration
	for _, c := range calls {
		delays = append(delays, c.ended.Sub(c.begun))
	}
	slices.Sort(delays)
	if median := delays[count/2]; median > usualRoundTrips*roundTrip {
		h.check(h.hosts[0], fmt.Errorf("half of the calls take %v or longer, with a round trip of %v", median, roundTrip))
	}
}
