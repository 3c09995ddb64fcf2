package cluster

// This file lets concurrent calls of a KV share a request to their owner. A request
// costs more than twice as much as the write that it carries.

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/kv"
)

const (
	// maxBatchedValue is the length of the longest value that shares a request. A longer
	// one would delay the other calls.
	maxBatchedValue = 4 << 10
	// batchGap is how long a batch waits for the response to the previous one. So batches
	// grow with the load on a LAN, and on a WAN no call waits for two round trips.
	batchGap = time.Millisecond
)

// kvBatch is the calls that share a request.
type kvBatch struct {
	calls    []kv.Call
	deadline time.Time       // the latest one of the calls, or zero
	isSealed bool            // it takes no further calls
	previous <-chan struct{} // done of the owner's previous batch, or nil

	done      chan struct{} // closed when the fields below are set
	responses []kv.Response
	err       error
}

// batchKey is equal for calls that may share a request. The request's timeout also ends
// the calls without a deadline, so those that wait longer need another one.
type batchKey struct {
	owner     string
	isPatient bool // the deadline is later than callTimeout
}

// kvBatches has the latest batch of each key, until that is done.
type kvBatches struct {
	mu     sync.Mutex // also guards the calls and deadlines of batches that are not sealed
	latest map[batchKey]*kvBatch
}

// add adds a call to a batch. The call with the position 0 must have it sent.
func (all *kvBatches) add(key batchKey, c kv.Call, deadline time.Time) (b *kvBatch, position int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	b = all.latest[key]
	switch {
	case b == nil, len(b.calls) == kv.MaxCalls:
		b = &kvBatch{done: make(chan struct{})}
	case b.isSealed:
		b = &kvBatch{calls: make([]kv.Call, 0, len(b.calls)+1), previous: b.done, done: make(chan struct{})}
	}
	if all.latest == nil {
		all.latest = make(map[batchKey]*kvBatch)
	}
	if deadline.After(b.deadline) {
		b.deadline = deadline
	}
	all.latest[key], b.calls = b, append(b.calls, c)
	return b, len(b.calls) - 1
}

// seal waits while further calls may join a batch, and then ends the additions.
func (all *kvBatches) seal(b *kvBatch) {
	if b.previous != nil {
		select {
		case <-b.previous:
		case <-time.After(batchGap):
		}
	}
	runtime.Gosched() // the goroutines that are ready to run may have calls
	all.mu.Lock()
	defer all.mu.Unlock()
	b.isSealed = true
}

// finish passes a batch's result to its calls.
func (all *kvBatches) finish(key batchKey, b *kvBatch) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.latest[key] == b {
		delete(all.latest, key)
	}
	close(b.done)
}

// sendBatched is like send, but shares the request. It does not wait for the key's shard:
// the response is then kv.Unavailable.
func (s *kvStore) sendBatched(ctx context.Context, c kv.Call) (kv.Response, error) {
	owner := s.shards.runner.Owner(c.Key)
	if owner == nil || len(c.Value) > maxBatchedValue || ctx.Err() != nil {
		return s.send(ctx, c)
	}
	deadline, hasDeadline := ctx.Deadline()
	key := batchKey{owner.Name, hasDeadline && time.Until(deadline) > callTimeout}
	b, position := s.batches.add(key, c, deadline)
	if position == 0 {
		go s.sendBatch(key, b) // it must outlast the context of any one call
	}
	select {
	case <-b.done:
	case <-ctx.Done():
		return kv.Response{}, s.node.callError(ctx.Err(), owner.Name)
	}
	switch {
	case errors.Is(b.err, ErrNotAdmitted):
		return kv.Failure(kv.Unavailable, b.err), nil
	case b.err != nil:
		return kv.Response{}, s.shards.requestError(b.err)
	}
	return b.responses[position], nil
}

// sendBatch sends a batch, and waits for the response.
func (s *kvStore) sendBatch(key batchKey, b *kvBatch) {
	defer s.batches.finish(key, b)
	s.batches.seal(b)
	ctx, cancel := context.WithTimeout(context.Background(), max(callTimeout, time.Until(b.deadline)))
	defer cancel()
	answer, err := s.shards.runner.TryCall(ctx, s.shards.runner.NewRequest(ctx, kvQuery.Name, b.calls[0].Key, kv.EncodeCalls(b.calls...)))
	if err != nil {
		b.err = err
		return
	}
	b.responses, b.err = kv.DecodeResponses(answer, len(b.calls))
}
