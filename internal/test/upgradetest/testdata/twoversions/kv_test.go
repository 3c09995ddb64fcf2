package twoversions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	released "github.com/memberlist/memberlist/released"
	releasedcluster "github.com/memberlist/memberlist/released/cluster"
)

// kvMembers are the voters of a KV, a client, and a member that owns keys only in the
// release.
var kvMembers = append(slices.Clone(names), "client", "owner")

// A KV goes on through an upgrade and a rollback. Each voter is stopped for a while, so
// each pair of versions makes a majority. No call may fail, except for those that the
// release does not know.
func TestKVUpgradeAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKVHistory(t)
		k.startAll(k.earlier, k.earlier)
		var refused refusals
		for _, v := range []version{k.current, k.earlier} {
			for _, name := range kvMembers {
				k.check(k.members[name].node.Close())
				delete(k.members, name)
				k.work()
				k.start(v, name)
				time.Sleep(10 * time.Second) // until it owns keys
				k.tryNewCalls(&refused)
				k.work()
			}
		}
		if refused.keys == 0 || refused.upserts == 0 {
			t.Errorf("the owners of the release have refused %+v", refused)
		}
	})
}

// All members are killed, and restart at once with other versions. Each version
// must continue the values and the clock that the other one has stored.
func TestKVOutlastsKills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKVHistory(t)
		now, before := k.current, k.earlier
		for _, v := range [][2]version{{before, before}, {now, now}, {before, before}, {now, before}, {before, now}} {
			k.killAll()
			k.startAll(v[0], v[1])
		}
	})
}

// The member that is no voter closes last, so the voters may wait for its state. If
// they had no data directories, it has the only copy.
func TestKVOutlastsStopOfAll(t *testing.T) {
	for _, votersForget := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			k := newKVHistory(t)
			k.startAll(k.earlier)
			time.Sleep(10 * time.Second)
			for _, name := range kvMembers {
				k.check(k.members[name].node.Close())
				time.Sleep(2 * time.Second)
				if votersForget && slices.Contains(names, name) {
					k.check(os.RemoveAll(k.dirOf(name)))
				}
			}
			k.startAll(k.current)
			k.check(k.members["owner"].node.Close())
			delete(k.members, "owner")
			k.work()
		})
	}
}

// item is an Item of either version.
type item = struct {
	Value    int64
	Revision uint64
	TTL      time.Duration
}

// store has the calls of the Counters of either version.
type store struct {
	get func(ctx context.Context, key string) (item, error)
	add func(ctx context.Context, key string, n int64, ttlIfNew time.Duration) (item, error)
	cas func(ctx context.Context, key string, revision uint64, v int64) (item, error)
	del func(ctx context.Context, key string, revision uint64) error

	errNotFound error
	current     *cluster.Counters // nil in the release
}

// counterCalls is implemented by the Counters of either version.
type counterCalls[Item ~item] interface {
	Get(context.Context, string) (Item, error)
	Add(context.Context, string, int64, time.Duration) (Item, error)
	CompareAndSwap(context.Context, string, uint64, int64) (Item, error)
	CompareAndDelete(context.Context, string, uint64) error
}

func storeOf[Item ~item](c counterCalls[Item], errNotFound error) store {
	plain := func(i Item, err error) (item, error) { return item(i), err }
	return store{
		get: func(ctx context.Context, key string) (item, error) { return plain(c.Get(ctx, key)) },
		add: func(ctx context.Context, key string, n int64, ttl time.Duration) (item, error) {
			return plain(c.Add(ctx, key, n, ttl))
		},
		cas: func(ctx context.Context, key string, revision uint64, v int64) (item, error) {
			return plain(c.CompareAndSwap(ctx, key, revision, v))
		},
		del: c.CompareAndDelete, errNotFound: errNotFound,
	}
}

// kvHistory is a cluster with a model of its KV.
type kvHistory struct {
	*history
	stores    map[string]store // by member
	items     map[string]item  // of the keys that exist
	revisions map[string]uint64
}

func newKVHistory(t *testing.T) *kvHistory {
	return &kvHistory{newHistory(t), make(map[string]store), make(map[string]item), make(map[string]uint64)}
}

func (k *kvHistory) current(h *history, name string) member {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, h.net.Transport(name), io.Discard
	node := cluster.New(conf, cluster.Options{Seeds: h.seeds, Dir: h.dirOf(name)})
	counters := cluster.OpenCounters(node, "counters", cluster.KVOptions{Voters: names, Client: name == "client"})
	s := storeOf(counters, cluster.ErrNotFound)
	s.current = counters
	k.stores[name] = s
	return member{node: node}
}

func (k *kvHistory) earlier(h *history, name string) member {
	conf := released.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, adapt(h.t.Context(), h.net.Transport(name)), io.Discard
	node := releasedcluster.New(conf, releasedcluster.Options{Seeds: h.seeds, Dir: h.dirOf(name)})
	counters := releasedcluster.OpenCounters(node, "counters", releasedcluster.KVOptions{Voters: names, Client: name == "client"})
	k.stores[name] = storeOf(counters, releasedcluster.ErrNotFound)
	return member{node: node}
}

// startAll starts all members together, every second one with each version, and lets them work.
func (k *kvHistory) startAll(versions ...version) {
	var starting sync.WaitGroup
	for i, name := range kvMembers {
		m := versions[i%len(versions)](k.history, name)
		k.members[name] = m
		starting.Go(func() {
			if err := m.node.Start(k.t.Context()); err != nil {
				k.t.Error(err)
			}
		})
	}
	starting.Wait()
	k.work()
}

// killAll ends all members without a word. Their successors get copies of the data
// directories, because Close writes to them.
func (k *kvHistory) killAll() {
	for name := range k.members {
		k.net.Crash(name)
	}
	synctest.Wait()
	copied := k.t.TempDir()
	k.check(os.CopyFS(copied, os.DirFS(k.dir)))
	k.dir = copied
	for _, m := range k.members {
		k.t.Cleanup(func() { _ = m.node.Close() }) // the other members are gone
	}
	clear(k.members)
}

// work lets random members read and change each key. There are enough keys for all owners.
func (k *kvHistory) work() {
	ctx, cancel := context.WithTimeout(k.t.Context(), 2*time.Minute)
	defer cancel()
	running := slices.Sorted(maps.Keys(k.members))
	for i := range 24 {
		key := fmt.Sprint("key-", i)
		k.read(ctx, k.stores[pick(k.rand, running)], key)
		k.change(ctx, k.stores[pick(k.rand, running)], key)
	}
}

// read compares a key with the model.
func (k *kvHistory) read(ctx context.Context, s store, key string) {
	got, err := s.get(ctx, key)
	if !errors.Is(err, s.errNotFound) {
		k.check(err)
	}
	if want := k.items[key]; got.Value != want.Value || got.Revision != want.Revision || got.TTL.Round(time.Hour) != want.TTL {
		k.t.Fatalf("%s has %+v, want %+v", key, got, want)
	}
}

// change creates, increments, replaces or deletes a key.
func (k *kvHistory) change(ctx context.Context, s store, key string) {
	want, exists := k.items[key]
	var got item
	var err error
	switch choice := k.rand.IntN(4); {
	case !exists:
		want.TTL = pick(k.rand, []time.Duration{0, 24 * time.Hour})
		got, err = s.add(ctx, key, 1, want.TTL)
	case choice == 0:
		k.check(s.del(ctx, key, want.Revision))
		delete(k.items, key)
		return
	case choice == 1:
		got, err = s.cas(ctx, key, want.Revision, want.Value+1)
	default:
		got, err = s.add(ctx, key, 1, 0)
	}
	k.check(err)
	if got.Value != want.Value+1 || got.Revision <= k.revisions[key] {
		k.t.Fatalf("%s becomes %+v after %+v and the revision %d", key, got, want, k.revisions[key])
	}
	k.items[key], k.revisions[key] = item{got.Value, got.Revision, got.TTL.Round(time.Hour)}, got.Revision
}
