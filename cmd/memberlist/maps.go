package main

// This file has the commands maps, get, put and delete. They open a map with the
// type string, whose values are the stored bytes, whatever type the members use.
// kv.go has their calls of a KV.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/cluster/admin"
	"github.com/memberlist/memberlist/internal/cluster/kv"
)

// maxEcho is the length of the longest value that put prints to a terminal. With
// escapes, it can fill a screen.
const maxEcho = 1 << 10

// listMaps lists the maps, or the keys of one. The arguments are the address of
// a member, and optionally a map and a prefix.
func listMaps(ctx context.Context, r *request) error {
	node, err := r.visit(ctx)
	if err != nil {
		return err
	}
	if len(r.args) == 1 {
		return r.printCatalog(r.readCatalog(ctx, node))
	}
	entries, err := r.readAll(ctx, node)
	if err != nil {
		return err
	}
	if len(r.args) > 2 {
		entries = slices.DeleteFunc(entries, func(e cluster.EntryInfo) bool { return !strings.HasPrefix(e.Key, r.args[2]) })
	}
	return r.printEntries(entries)
}

// readAll returns the entries of the map or KV in the arguments, sorted by key.
func (r *request) readAll(ctx context.Context, node *cluster.Node) ([]cluster.EntryInfo, error) {
	switch _, isKV, err := r.findKV(ctx, node); {
	case err != nil:
		return nil, err
	case isKV || r.kind == kindKV:
		return r.readKV(ctx, node, r.args[1])
	}
	return r.readMap(ctx, node, r.args[1])
}

// getKey prints a key. The arguments are an address, a map or KV, and the key.
func getKey(ctx context.Context, r *request) error {
	node, err := r.visit(ctx)
	if err != nil {
		return err
	}
	e, ok, err := r.lookUp(ctx, node, r.args[1], r.args[2])
	switch {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("%q has no key with this name", r.args[1]) // it can be a secret
	case r.raw:
		_, err := io.WriteString(r.out, e.Value)
		return err
	}
	return r.printEntry(e)
}

// lookUp returns the entry of a key in a map or else in the KV of that name.
func (r *request) lookUp(ctx context.Context, node *cluster.Node, name, key string) (_ cluster.EntryInfo, ok bool, _ error) {
	store, isKV, err := r.findKV(ctx, node)
	if err != nil {
		return cluster.EntryInfo{}, false, err
	}
	if !isKV && r.kind != kindKV {
		entries, err := r.readMap(ctx, node, name)
		if e, ok := findEntry(entries, key); ok || err != nil || store == nil {
			return e, ok, err
		}
	}
	if store != nil && !r.force {
		e, ok, err := store.get(ctx, key)
		if errors.Is(err, context.DeadlineExceeded) {
			err = withHint(err, "-force reads the replicas that are left, which may be stale.")
		}
		return e, ok, err
	}
	entries, err := r.readKV(ctx, node, name)
	e, ok := findEntry(entries, key)
	return e, ok, err
}

// putKey sets a key, and prints it. The arguments are those of getKey, and the
// value unless -value-file has it.
func putKey(ctx context.Context, r *request) error {
	node, err := r.visit(ctx)
	if err != nil {
		return err
	}
	var written cluster.EntryInfo
	switch store, isKV, notOpened := r.findKV(ctx, node); {
	case notOpened != nil:
		return notOpened
	case isKV:
		written, err = store.put(ctx, r.args[2])
	default:
		written, err = r.putInMap(ctx, node, r.args[1], r.args[2])
	}
	if err != nil {
		return err
	}
	if r.isTerminal && !r.json && len(written.Value) > maxEcho {
		written.Value = fmt.Sprintf("(%d bytes)", len(written.Value))
	}
	return r.printEntry(written)
}

// putInMap sets a key to the value of the request, and returns its entry.
func (r *request) putInMap(ctx context.Context, node *cluster.Node, name, key string) (cluster.EntryInfo, error) {
	written := cluster.EntryInfo{Key: key, Value: r.value}
	err := r.write(ctx, node, name, func(m *cluster.Map[string]) error {
		value, err := r.valueFor(ctx, node, admin.Value{Map: []byte(name)})
		if err != nil {
			return err
		}
		err = r.put(m, key, value)
		if e, ok := findEntry(entriesOf(node, kindMap), key); ok { // otherwise it has expired already
			written = e
		}
		return err
	})
	return written, err
}

// put writes a value. Without -ttl it keeps the key's TTL, so that repairing a
// session does not make it permanent.
func (r *request) put(m *cluster.Map[string], key, value string) error {
	if r.ttl != nil {
		return m.PutTTL(key, value, *r.ttl)
	}
	return m.Update(key, func(string, bool) (string, error) { return value, nil })
}

// deleteKey deletes a key. The arguments are those of getKey. An absent key is
// no error, so that the command can be retried.
func deleteKey(ctx context.Context, r *request) error {
	name, key := r.args[1], r.args[2]
	node, err := r.visit(ctx)
	if err != nil {
		return err
	}
	existed, err := r.delete(ctx, node, name, key)
	switch {
	case err != nil:
		return err
	case r.json:
		return printJSON(r.out, map[string]any{"key": key, "existed": existed})
	case !existed:
		fmt.Fprintf(r.notes, "memberlist: %q had no key with this name\n", name)
	}
	return nil
}

// delete deletes a key of a map or KV, and reports whether it had a value.
func (r *request) delete(ctx context.Context, node *cluster.Node, name, key string) (existed bool, _ error) {
	store, isKV, err := r.findKV(ctx, node)
	switch {
	case err != nil:
		return false, err
	case isKV:
		return store.delete(ctx, key)
	case store != nil: // success would be taken for the end of a session or lock there
		if _, isInKV, _ := store.get(ctx, key); isInKV {
			return false, withHint(fmt.Errorf("the KV %q has this key", name), "Nothing was written. Pass -kind kv or -kind map.")
		}
	}
	err = r.write(ctx, node, name, func(m *cluster.Map[string]) error {
		_, existed = m.Get(key)
		return m.Delete(key)
	})
	return existed, err
}

// visit joins the cluster until the command ends.
func (r *request) visit(ctx context.Context) (*cluster.Node, error) {
	node, err := joinCluster(ctx, r)
	if err != nil {
		return nil, err
	}
	r.atEnd(func() { _ = node.Close() }) // write has reported what is not confirmed
	if len(replicasOf(node)) == 0 {
		return nil, fmt.Errorf("no member shares data: they do not use package cluster, or do not reach this program at %s",
			node.Memberlist().LocalNode().Address())
	}
	return node, nil
}

// openMap opens and downloads a map.
func (r *request) openMap(ctx context.Context, node *cluster.Node, name string) (*cluster.Map[string], error) {
	m := cluster.OpenMap[string](node, name)
	return m, r.download(ctx, node, name, waitFor(m))
}

// waitFor returns the method Wait of a map, in the form of a member map's.
func waitFor(m *cluster.Map[string]) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := m.Wait(ctx)
		return err
	}
}

// download calls the method Wait of a map or member map, with a timeout. Wait
// also returns nil if the last replica is lost, which leaves a part of the map.
func (r *request) download(ctx context.Context, node *cluster.Node, name string, wait func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, r.downloadTimeout)
	defer cancel()
	members := len(replicasOf(node))
	err := wait(limited)
	if errors.Is(err, context.DeadlineExceeded) {
		return withHint(fmt.Errorf("the download of %q has not finished within %v", name, r.downloadTimeout),
			"The map is large, or a member does not answer. Raise -timeout.")
	}
	if err != nil || len(replicasOf(node)) >= members {
		return err
	}
	if c := r.readCatalog(ctx, node); c.missing == nil && !c.has(kindMap, name) && !c.has(kindMemberMap, name) && !c.has(kindKV, name) {
		return fmt.Errorf("a member was lost during the download, and no other has %q", name)
	}
	return nil
}

// readMap returns the entries of a map, KV or member map, sorted by key.
func (r *request) readMap(ctx context.Context, node *cluster.Node, name string) ([]cluster.EntryInfo, error) {
	if _, err := r.openMap(ctx, node, name); err != nil {
		return nil, err
	}
	if entries := entriesOf(node, kindMap); len(entries) > 0 {
		return entries, nil
	}
	switch c := r.readCatalog(ctx, node); {
	case c.has(kindKV, name) && r.kind == "": // an emptied map of that name must not hide it
		return r.readKV(ctx, node, name)
	case c.has(kindMap, name):
		return entriesOf(node, kindMap), nil
	case c.has(kindMemberMap, name):
		err := r.download(ctx, node, name, cluster.OpenMemberMap[string](node, name).Wait)
		return entriesOf(node, kindMemberMap), err
	default:
		return nil, c.notFound(name)
	}
}

// readKV returns the entries of a KV, sorted by key. They come from the replicas that
// answer, which need not be a majority.
func (r *request) readKV(ctx context.Context, node *cluster.Node, name string) ([]cluster.EntryInfo, error) {
	err := r.download(ctx, node, name, waitFor(cluster.OpenMap[string](node, kv.MapName(name))))
	entries := entriesOf(node, kindKV)
	if err == nil && len(entries) == 0 {
		if c := r.readCatalog(ctx, node); !c.has(kindKV, name) {
			return nil, errors.Join(fmt.Errorf("no member stores the KV %q", name), c.missing)
		}
	}
	return entries, err
}

// write changes a map, and waits until a member confirms that.
func (r *request) write(ctx context.Context, node *cluster.Node, name string, change func(*cluster.Map[string]) error) error {
	if r.kind == kindKV {
		return withOutcome(errKVNotOpen(name))
	}
	m, err := r.openMap(ctx, node, name)
	if err != nil {
		return err
	}
	var notFound error
	if m.Len() == 0 {
		switch c := r.readCatalog(ctx, node); {
		case c.has(kindMap, name):
		case c.has(kindKV, name) && r.kind == "":
			return withOutcome(errKVNotOpen(name))
		default:
			notFound = c.notFound(name)
			if c.missing == nil { // otherwise only a confirmation can tell
				return notFound
			}
		}
	}
	if err := ctx.Err(); err != nil { // Close would deliver the change
		return err
	}
	if err := change(m); err != nil {
		return err
	}
	if err := r.confirm(ctx, node); err != nil {
		return errors.Join(err, notFound)
	}
	return nil
}

// confirm waits until a member has the write. A visitor's Sync fails if no member
// has the map.
func (r *request) confirm(ctx context.Context, node *cluster.Node) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	if err := node.Sync(ctx); err != nil {
		return withHint(fmt.Errorf("the write is not confirmed: %w", err),
			"The map's replicas are unreachable or full, or there are none. The write may still take effect: check with memberlist get.")
	}
	return nil
}

// entriesOf returns the entries of the one map of a kind that the command has
// opened.
func entriesOf(node *cluster.Node, kind string) []cluster.EntryInfo {
	for _, s := range node.Inspect(math.MaxInt) {
		if s.Kind == kind {
			return s.Entries
		}
	}
	return nil
}

func findEntry(entries []cluster.EntryInfo, key string) (cluster.EntryInfo, bool) {
	if i := slices.IndexFunc(entries, func(e cluster.EntryInfo) bool { return e.Key == key }); i >= 0 {
		return entries[i], true
	}
	return cluster.EntryInfo{}, false
}
