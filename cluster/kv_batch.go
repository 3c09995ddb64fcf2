package cluster

// This file lets concurrent calls of a KV share a request to their owner. A request
// costs more than twice as much as the write that it carries.

import (
	"context"
	"errors"
	"runtime"
	"sync"

	"github.com/memberlist/memberlist/internal/cluster/kv"
)

// maxBatchedValue is the length of the longest value that shares a request. A longer
// one would delay the other calls.
const maxBatchedValue = 4 << 10

// kvBatch is the calls that share a request.
type kvBatch struct {
	calls []kv.Call

	done      chan struct{} // closed when the fields below are set
	responses []kv.Response
	err       error
}

// kvBatches has the batches that are about to be sent.
type kvBatches struct {
	mu      sync.Mutex
	byOwner map[string]*kvBatch
}

// add adds a call to an owner's batch. The call with the position 0 must have it sent.
func (all *kvBatches) add(owner string, c kv.Call) (b *kvBatch, position int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	b = all.byOwner[owner]
	if b == nil || len(b.calls) == kv.MaxCalls {
		if all.byOwner == nil {
			all.byOwner = make(map[string]*kvBatch)
		}
		b = &kvBatch{done: make(chan struct{})}
		all.byOwner[owner] = b
	}
	b.calls = append(b.calls, c)
	return b, len(b.calls) - 1
}

// seal ends the additions to a batch.
func (all *kvBatches) seal(owner string, b *kvBatch) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byOwner[owner] == b {
		delete(all.byOwner, owner)
	}
}

// sendBatched is like send, but shares the request. It does not wait for the key's shard:
// the response is then kv.Unavailable.
func (s *kvStore) sendBatched(ctx context.Context, c kv.Call) (kv.Response, error) {
	owner := s.shards.runner.Owner(c.Key)
	if owner == nil || len(c.Value) > maxBatchedValue || ctx.Err() != nil {
		return s.send(ctx, c)
	}
	b, position := s.batches.add(owner.Name, c)
	if position == 0 {
		go s.sendBatch(owner.Name, b) // it must outlast the context of any one call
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

// sendBatch sends a batch when the goroutines that are ready to run have added their
// calls. So no call waits for a timer, or for an earlier batch.
func (s *kvStore) sendBatch(owner string, b *kvBatch) {
	defer close(b.done)
	runtime.Gosched()
	s.batches.seal(owner, b)
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	answer, err := s.shards.runner.TryCall(ctx, s.shards.runner.NewRequest(ctx, kvQuery.Name, b.calls[0].Key, kv.EncodeCalls(b.calls...)))
	if err != nil {
		b.err = err
		return
	}
	b.responses, b.err = kv.DecodeResponses(answer, len(b.calls))
}
