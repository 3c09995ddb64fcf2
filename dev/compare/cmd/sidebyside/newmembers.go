package main

// This file measures new members that join many addresses, each with a large state.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

const (
	// valueSize is the number of characters in a record's value.
	valueSize = 200
	// recordSize is the size of a record and its key in JSON, in bytes.
	recordSize = valueSize + 37
	// catchUpTime is long enough for the pull that follows a join. The benchmark
	// cannot wait for that pull, because this library omits it after a slow join.
	catchUpTime = 3 * time.Second
)

// scaleUp describes new members that join a cluster of seeds at the same time.
type scaleUp struct{ newMembers, seeds, records int }

func newMemberBenchmarks() []benchmark {
	quantities := []quantity{{name: ": peak memory", unit: "MB"}, {name: ": time of Join", unit: "ms"}}
	return []benchmark{
		{name: "one new member, 20 addresses, 2 MB", quantities: quantities, run: scaleUp{1, 20, 2_000_000 / recordSize}.run},
		{name: "one new member, 10 addresses, 5 MB", quantities: quantities, run: scaleUp{1, 10, 5_000_000 / recordSize}.run},
		{name: "eight new members at once, 10 addresses, 2 MB", quantities: quantities, run: scaleUp{8, 10, 2_000_000 / recordSize}.run},
	}
}

// run returns the new members' highest peak memory, and their longest Join.
func (s scaleUp) run(library harness.Kind) ([]float64, error) {
	setup := Setup{Library: library, Compress: true, Records: true}
	nodes, stop, err := startCluster(s.seeds, setup)
	if err != nil {
		return nil, err
	}
	defer stop()
	for _, seed := range nodes {
		if err := seed.callWorker("WaitReady", Nothing{}); err != nil {
			return nil, err
		}
		if err := seed.callWorker("FillRecords", s.records); err != nil {
			return nil, err
		}
	}
	for i := range s.newMembers {
		setup.Name = nameOf(s.seeds + i)
		p, err := startProcess(setup)
		if err != nil {
			return nil, err
		}
		defer p.stop()
		nodes = append(nodes, p)
	}
	peaks, times, errs := make([]float64, s.newMembers), make([]float64, s.newMembers), make([]error, s.newMembers)
	var all sync.WaitGroup
	for i, p := range nodes[s.seeds:] {
		all.Go(func() { peaks[i], times[i], errs[i] = s.join(p, nodes) })
	}
	all.Wait()
	return []float64{slices.Max(peaks), slices.Max(times)}, errors.Join(errs...)
}

// join makes p join all other nodes, in random order as from DNS. It returns p's
// peak memory in megabytes, and the time of Join in milliseconds.
func (s scaleUp) join(p *process, nodes []*process) (peak, took float64, err error) {
	var addrs []string
	for _, i := range rand.Perm(len(nodes)) {
		if nodes[i] != p {
			addrs = append(addrs, nodes[i].addr)
		}
	}
	begun := time.Now()
	if err := p.callWorker("JoinAll", addrs); err != nil {
		return 0, 0, err
	}
	took = milliseconds(time.Since(begun))
	if err := p.callWorker("CheckRecords", s.records); err != nil {
		return 0, 0, err
	}
	time.Sleep(catchUpTime)
	u, err := p.usage()
	return float64(u.PeakMemory) / 1e6, took, err
}

// WaitReady waits until a node of this library is ready, as the members of a
// running cluster are. A join needs more memory if its seeds are not.
func (w *Worker) WaitReady(Nothing, *Nothing) error {
	if w.node.Kind() != harness.Ours {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
	defer cancel()
	return ours.List(w.node).WaitReady(ctx)
}

// JoinAll calls Join once, with all addresses.
func (w *Worker) JoinAll(addrs []string, _ *Nothing) error {
	_, err := w.node.Join(addrs...)
	return err
}

// FillRecords stores count records, which are the same on each node. Their values
// are random base32 characters.
func (w *Worker) FillRecords(count int, _ *Nothing) error {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	random, value := rand.New(rand.NewPCG(1, 2)), make([]byte, valueSize)
	for number := range count {
		for i := range value {
			value[i] = alphabet[random.IntN(len(alphabet))]
		}
		w.mergeRecord(keyOf(number), record{Value: string(value), Time: 1})
	}
	return nil
}

// CheckRecords fails unless the node has count records.
func (w *Worker) CheckRecords(count int, _ *Nothing) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.records) != count {
		return fmt.Errorf("%s has %d of %d records", w.node.Name(), len(w.records), count)
	}
	return nil
}

// record is a value of a key-value store in which the last write wins.
type record struct {
	Value string
	Time  int64
}

func (w *Worker) mergeRecord(key string, r record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.Time > w.records[key].Time {
		w.records[key] = r
	}
}

// marshalRecords implements Delegate.LocalState.
func (w *Worker) marshalRecords() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	state, _ := json.Marshal(w.records) // cannot fail with these types
	return state
}

// mergeRecords implements Delegate.MergeRemoteState.
func (w *Worker) mergeRecords(state []byte, _ bool) {
	var remote map[string]record
	_ = json.Unmarshal(state, &remote) // CheckRecords reports missing records
	for key, r := range remote {
		w.mergeRecord(key, r)
	}
}
