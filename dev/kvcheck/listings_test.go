package kvcheck

// This file records the loops over Keys. For each key in its range, a loop counts as a
// read that says only whether the key has a value. That read fits some order exactly if
// the loop has yielded a key that was present throughout, and no key that was absent.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/memberlist/memberlist/cluster"
)

// listing is a loop over Keys that has ended without an error.
type listing struct {
	member       string
	prefix, from string
	keys         []string

	call, ret  int64 // as in porcupine.Operation
	begin, end time.Duration
}

// beginListing begins a loop over all keys, or over some.
func (w *world) beginListing(p *process, r *rand.Rand) {
	l := listing{member: p.name}
	if r.IntN(4) == 0 {
		l.prefix, l.from = []string{"key", "key1"}[r.IntN(2)], keyName(r.IntN(keys))
	}
	if !w.isQuiet.Load() {
		w.running.Go(func() { _ = w.list(p, l) }) // it is recorded
	}
}

// list runs a loop, and records it.
func (w *world) list(p *process, l listing) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	l.begin, l.call = time.Since(w.begun), w.tick.Add(1)
	for key, err := range p.kv.Keys(ctx, l.prefix, l.from) {
		if err != nil {
			return err
		}
		l.keys = append(l.keys, key)
	}
	l.end, l.ret = time.Since(w.begun), w.tick.Add(1)
	if p.isKilled.Load() {
		return errKilled
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listings = append(w.listings, l)
	return nil
}

func (l listing) covers(key string) bool { return strings.HasPrefix(key, l.prefix) && key >= l.from }

// checkForm returns an error unless the keys ascend, and lie in the range.
func (l listing) checkForm() error {
	for i, key := range l.keys {
		if !l.covers(key) || i > 0 && key <= l.keys[i-1] {
			return fmt.Errorf("Keys(%q, %q) yields %q", l.prefix, l.from, l.keys)
		}
	}
	return nil
}

// callsOf returns the calls of a key, and the listings that promise something about it.
func (w *world) callsOf(key int) []porcupine.Operation {
	calls := slices.Clone(w.calls[key])
	for _, l := range w.listings {
		if !l.covers(keyName(key)) || l.followsUncertainChange(w.calls[key]) {
			continue
		}
		out := output{at: l.end}
		if !slices.Contains(l.keys, keyName(key)) {
			out.err = cluster.ErrNotFound
		}
		in := input{op: list, key: key, from: l.member, at: l.begin}
		calls = append(calls, porcupine.Operation{Input: in, Call: l.call, Output: out, Return: l.ret})
	}
	return calls
}

// followsUncertainChange reports whether one of a key's calls is uncertain, and no later
// change has succeeded before the loop.
func (l listing) followsUncertainChange(calls []porcupine.Operation) bool {
	var settled time.Duration // the begin of the latest change that has succeeded
	for _, call := range calls {
		in := call.Input.(input)
		if call.Return < l.call && call.Output.(output).err == nil && in.op != get && in.op != touch {
			settled = max(settled, in.at)
		}
	}
	return slices.ContainsFunc(calls, func(call porcupine.Operation) bool {
		return call.Call < l.ret && call.Output.(output).err == cluster.ErrUncertain && call.Input.(input).at+callTimeout >= settled
	})
}
