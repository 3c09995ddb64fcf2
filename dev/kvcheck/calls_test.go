package kvcheck

// This file makes the calls of a history, and records them.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/memberlist/memberlist/cluster"
)

const (
	// keys is the number of keys. The even ones are counters, and half of each kind expire.
	keys = 12
	// callTimeout is shorter than a failover, so that calls end during faults.
	callTimeout = 2 * time.Second
	// maxValue is so large that sums of different values differ.
	maxValue = 1_000_000
	// maxUncertain is the number of uncertain calls after which a key is only read.
	// The checker tries their orders, which can take minutes for fourteen.
	maxUncertain = 6
)

func isCounter(key int) bool { return key%2 == 0 }

func keyName(key int) string { return fmt.Sprint("key", key) }

// keepCalling makes random calls on a process until ctx is done.
func (w *world) keepCalling(ctx context.Context, p *process, r *rand.Rand) {
	for ctx.Err() == nil {
		key := r.IntN(keys)
		w.beginCall(p, key, r)
		if r.IntN(3) == 0 {
			w.beginCall(p, key, r) // a rival
		}
		if r.IntN(8) == 0 {
			w.beginListing(p, r)
		}
		time.Sleep(time.Duration(r.Int64N(int64(time.Second))))
	}
}

// beginCall begins a random call.
func (w *world) beginCall(p *process, key int, r *rand.Rand) {
	if w.isQuiet.Load() {
		return
	}
	ops := []operation{get, get, touch, put, create, swap, swap, upsert, remove, removeIf}
	if isCounter(key) {
		ops = []operation{add, add, add, upsert, get, get}
	}
	in := randomInput(ops[r.IntN(len(ops))], key, r)
	if w.readsOnly.Load() || w.uncertainChanges(key) >= maxUncertain {
		in.op = get
	}
	w.begin(p, in)
}

func (w *world) uncertainChanges(key int) (count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.calls[key] {
		if call.Output.(output).err == cluster.ErrUncertain {
			count++
		}
	}
	return count
}

func randomInput(op operation, key int, r *rand.Rand) input {
	in := input{op: op, key: key, value: 1 + r.Int64N(maxValue), limit: math.MaxInt64, keepsTTL: r.IntN(2) == 0}
	if key/2%2 == 1 || op == touch {
		in.ttl = 100*time.Millisecond + time.Duration(r.Int64N(int64(8*time.Second)))
		in.limit = 3 * maxValue
	}
	return in
}

// begin begins a call. One that needs a revision reads the key first.
func (w *world) begin(p *process, in input) {
	w.running.Go(func() {
		if in.op == swap || in.op == removeIf {
			old, err := w.call(p, input{op: get, key: in.key})
			if err != nil {
				return
			}
			in.revision = old.Revision
		}
		_, _ = w.call(p, in) // it is recorded
	})
}

var errKilled = errors.New("the process was killed")

// call makes a call and records it. One that fails without ErrUncertain is left out,
// so the checker objects if it has had an effect.
func (w *world) call(p *process, in input) (cluster.Item[int64], error) {
	if p.isKilled.Load() {
		return cluster.Item[int64]{}, errKilled
	}
	in.from, in.at = p.name, time.Since(w.begun)
	began := w.tick.Add(1)
	item, err := send(p.kv, in)
	if w.retriesUncertain && errors.Is(err, cluster.ErrUncertain) {
		item, err = send(p.kv, in)
	}
	op := porcupine.Operation{Input: in, Call: began, Output: output{err, item.Value, item.Revision, time.Since(w.begun)}, Return: w.tick.Add(1)}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case p.isKilled.Load() && in.op == get:
		return item, errKilled
	case p.isKilled.Load(), errors.Is(err, cluster.ErrUncertain):
		op.Output, op.Return = output{err: cluster.ErrUncertain, at: never}, math.MaxInt64
		w.uncertain++
	case err != nil && err != cluster.ErrNotFound && err != cluster.ErrConflict && err != cluster.ErrLimit:
		w.failed++
		return item, err
	}
	w.calls[in.key] = append(w.calls[in.key], op)
	return item, err
}

func send(kv *cluster.Counters, in input) (item cluster.Item[int64], err error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	key := keyName(in.key)
	switch in.op {
	case touch:
		return kv.Touch(ctx, key, in.ttl)
	case put:
		return kv.Put(ctx, key, in.value, in.ttl)
	case create:
		return kv.Create(ctx, key, in.value, in.ttl)
	case swap:
		return kv.CompareAndSwap(ctx, key, in.revision, in.value)
	case remove:
		return item, kv.Delete(ctx, key)
	case removeIf:
		return item, kv.CompareAndDelete(ctx, key, in.revision)
	case add:
		return kv.AddUpTo(ctx, key, in.value, in.limit, in.ttl)
	case upsert:
		return kv.Upsert(ctx, key, func(item *cluster.Item[int64]) error {
			item.Value += in.value
			if item.Revision == 0 || !in.keepsTTL {
				item.TTL = in.ttl
			}
			return nil
		})
	}
	return kv.Get(ctx, key)
}
