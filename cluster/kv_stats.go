package cluster

// This file counts the calls of a KV for the metrics of package status.

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/admin"
	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// kvOperations has the labels of the operations, by their number in a request.
var kvOperations = [...]string{
	"other", "get", "touch", "put", "create", "compare_and_swap", "delete", "compare_and_delete", "add", "replace", "keys",
}

// kvResult is the label of the errors that match err.
type kvResult struct {
	label string
	err   error
}

// kvResults has the results of calls. The first match applies, and the last one has the rest.
var kvResults = [...]kvResult{
	{"ok", nil}, {"not_found", ErrNotFound}, {"conflict", ErrConflict}, {"limit", ErrLimit}, {"full", ErrFull},
	{"uncertain", ErrUncertain}, {"overloaded", ErrOverloaded},
	{"timeout", context.DeadlineExceeded}, {"canceled", context.Canceled}, {"error", nil},
}

// kvStats counts the calls of a KV.
type kvStats struct {
	operations [len(kvOperations)]struct {
		results [len(kvResults)]atomic.Uint64
		time    atomic.Int64
	}
	buckets [len(admin.KVCalls{}.Buckets)]atomic.Uint64
}

// record counts a call that has returned.
func (s *kvStats) record(op kv.Op, err error, took time.Duration) {
	if int(op) >= len(kvOperations) {
		op = 0
	}
	result := slices.IndexFunc(kvResults[:], func(r kvResult) bool { return errors.Is(err, r.err) })
	if result < 0 {
		result = len(kvResults) - 1
	}
	s.operations[op].results[result].Add(1)
	s.operations[op].time.Add(int64(took))
	s.buckets[telemetry.Bucket(took)].Add(1)
}

// read returns the counts. They are read one after another, so some may include calls
// that others do not.
func (s *kvStats) read(name string) admin.KVCalls {
	calls := admin.KVCalls{Name: name}
	for i := range s.operations {
		op := admin.Operation{Name: kvOperations[i], Results: make(map[string]uint64), Time: time.Duration(s.operations[i].time.Load())}
		for j, result := range kvResults {
			if n := s.operations[i].results[j].Load(); n > 0 {
				op.Results[result.label] = n
			}
		}
		if len(op.Results) > 0 {
			calls.Operations = append(calls.Operations, op)
		}
	}
	for i := range s.buckets {
		calls.Buckets[i] = s.buckets[i].Load()
	}
	return calls
}

// KVCalls implements admin.KVs.
func (d *delegate) KVCalls() (all []admin.KVCalls) {
	for _, s := range d.node.openedKVs() {
		all = append(all, s.stats.read(s.name))
	}
	return all
}
