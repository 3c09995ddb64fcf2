package main

// This file has the commands get, put and delete for a KV. The visitor is one more client:
// each call runs on the key's owner, and a majority of the voters confirms it.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/cluster/admin"
	"github.com/memberlist/memberlist/internal/cluster/kv"
)

// visitedKV is a KV that the members have open.
type visitedKV struct {
	*request
	admin.KVClient
	node *cluster.Node
	name string
}

// findKV returns the KV with the name in the arguments, or nil if no member has opened
// one. isMeant is false if the name stands for a map: as -kind says, or because a program
// has that open, too.
func (r *request) findKV(ctx context.Context, node *cluster.Node) (_ *visitedKV, isMeant bool, _ error) {
	if r.kind == kindMap {
		return nil, false, nil
	}
	name := r.args[1]
	client, err := node.Memberlist().Delegate().(admin.KVs).VisitKV(name)
	if client == nil || err != nil {
		return nil, false, err
	}
	isMeant = r.kind == kindKV || !r.isMapOpen(ctx, node, name)
	if !isMeant {
		fmt.Fprintf(r.notes, "memberlist: %q is both a map and a KV: the map comes first, unless you pass -kind kv\n", name)
	}
	return &visitedKV{r, client, node, name}, isMeant, nil
}

// isMapOpen reports whether a member's program has opened a map. One that a KV has replaced
// stays in the data directories.
func (r *request) isMapOpen(ctx context.Context, node *cluster.Node, name string) bool {
	replies := askAll[admin.Value, admin.Verdict](ctx, r, node, admin.Decode, admin.Value{Map: []byte(name)})
	return slices.ContainsFunc(replies, func(r reply[admin.Verdict]) bool { return r.value.Type != "" })
}

// errKVNotOpen returns the error for a KV that no member serves.
func errKVNotOpen(name string) error {
	return fmt.Errorf("no member has opened the KV %q", name)
}

// get returns the entry of a key. An owner writes what it reveals, so it is the writer.
func (k *visitedKV) get(ctx context.Context, key string) (_ cluster.EntryInfo, exists bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, k.kvTimeout)
	defer cancel()
	state, err := k.Call(ctx, key, kv.Request{Op: kv.Get})
	if errors.Is(err, cluster.ErrNotFound) {
		return cluster.EntryInfo{}, false, nil
	}
	return cluster.EntryInfo{Key: key, Value: state.Value, Writer: k.Owner(key), TTL: state.TTL}, err == nil, err
}

// put sets a key to the value of the request, and returns its entry.
func (k *visitedKV) put(ctx context.Context, key string) (cluster.EntryInfo, error) {
	value, err := k.valueFor(ctx, k.node, admin.Value{KV: k.name})
	if err != nil {
		return cluster.EntryInfo{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, k.kvTimeout)
	defer cancel()
	var state kv.State
	if k.ttl != nil {
		state, err = k.Call(ctx, key, kv.Request{Op: kv.Put, Value: value, TTL: *k.ttl})
	} else {
		state, err = k.replace(ctx, key, value)
	}
	return cluster.EntryInfo{Key: key, Value: value, Writer: k.Owner(key), TTL: state.TTL}, withOutcome(err)
}

// replace sets the value of a key, and keeps its TTL. If the key is deleted or expires
// meanwhile, it fails: the new one would never expire.
func (k *visitedKV) replace(ctx context.Context, key, value string) (kv.State, error) {
	state, err := k.Call(ctx, key, kv.Request{Op: kv.Get})
	switch {
	case errors.Is(err, cluster.ErrNotFound):
		state, err = k.Call(ctx, key, kv.Request{Op: kv.Create, Value: value})
	case err == nil:
		state, err = k.Call(ctx, key, kv.Request{Op: kv.CompareAndSwap, Revision: state.Revision, Value: value})
	}
	for conflicts := 0; errors.Is(err, cluster.ErrConflict); conflicts++ { // state is the current one
		if conflicts == maxConflicts {
			return state, errors.New("other calls keep changing the key; with -ttl, put need not read it first")
		}
		state, err = k.Call(ctx, key, kv.Request{Op: kv.CompareAndSwap, Revision: state.Revision, Value: value})
	}
	if errors.Is(err, cluster.ErrNotFound) {
		return state, errors.New("the key has just expired or been deleted; to create it again, pass -ttl")
	}
	return state, err
}

// maxConflicts ends the attempts for a key that changes in each round trip.
const maxConflicts = 100

// delete deletes a key, and reports whether it had a value just before.
func (k *visitedKV) delete(ctx context.Context, key string) (existed bool, err error) {
	if _, existed, err = k.get(ctx, key); err != nil {
		return false, withOutcome(err)
	}
	ctx, cancel := context.WithTimeout(ctx, k.kvTimeout)
	defer cancel()
	_, err = k.Call(ctx, key, kv.Request{Op: kv.Delete}) // also without a value, so that it stops an uncertain write
	return existed, withOutcome(err)
}

// withOutcome adds to the error of a change whether that may have happened. It returns
// nil for nil.
func withOutcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cluster.ErrUncertain):
		return withHint(fmt.Errorf("the write is not confirmed: %w", err), "It may still take effect. Repeat the command until it succeeds.")
	}
	return withHint(err, "Nothing was written.")
}
