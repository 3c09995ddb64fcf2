package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

// clusterStore is a map, counters, a KV and locks of package cluster, with the default settings.
type clusterStore struct {
	nodes     []*cluster.Node
	maps      []*cluster.Map[[]byte]
	counters  []*cluster.Counters
	values    []*cluster.KV[[]byte]
	locks     []*cluster.Locks
	revisions []uint64 // of values, by key
}

// start starts the members. They keep the data in memory if dir is empty.
func (s *clusterStore) start(ctx context.Context, keys int, dir string) error {
	s.revisions = make([]uint64, keys)
	voters := cluster.KVOptions{Voters: []string{"n0", "n1", "n2"}, AllowInMemory: dir == ""}
	var seeds []string
	for _, name := range voters.Voters {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.LogOutput = name, io.Discard
		conf.BindAddr, conf.BindPort = "127.0.0.1", 0
		conf.MayStartEmpty = true // no cluster is running yet
		opts := cluster.Options{Seeds: discover.Static(seeds...)}
		if dir != "" {
			opts.Dir = filepath.Join(dir, name)
		}
		node := cluster.New(conf, opts)
		s.nodes = append(s.nodes, node)
		s.maps = append(s.maps, cluster.OpenMap[[]byte](node, "values"))
		s.counters = append(s.counters, cluster.OpenCounters(node, "counters", voters))
		s.values = append(s.values, cluster.OpenKV[[]byte](node, "values", voters))
		s.locks = append(s.locks, cluster.OpenLocks(node, "locks", voters))
		if err := node.Start(ctx); err != nil {
			return fmt.Errorf("start %s: %w", name, err)
		}
		seeds = append(seeds, node.Memberlist().LocalNode().Address())
	}
	return nil
}

func (s *clusterStore) putAndSync(ctx context.Context, k key) error {
	if err := s.maps[k.member()].Put(k.String(), randomValue()); err != nil {
		return err
	}
	return s.nodes[k.member()].Sync(ctx)
}

func (s *clusterStore) add(ctx context.Context, k key) error {
	_, err := s.counters[k.member()].Add(ctx, k.String(), 1, 0)
	return err
}

// swap replaces the value that the previous call has written.
func (s *clusterStore) swap(ctx context.Context, k key) (err error) {
	var item cluster.Item[[]byte]
	if values := s.values[k.member()]; s.revisions[k] == 0 {
		item, err = values.Create(ctx, k.String(), randomValue(), 0)
	} else {
		item, err = values.CompareAndSwap(ctx, k.String(), s.revisions[k], randomValue())
	}
	s.revisions[k] = item.Revision
	return err
}

// upsert keeps the TTL, as the Update of NATS does.
func (s *clusterStore) upsert(ctx context.Context, k key) error {
	_, err := s.values[k.member()].Upsert(ctx, k.String(), func(item *cluster.Item[[]byte]) error {
		item.Value = randomValue()
		return nil
	})
	return err
}

func (s *clusterStore) get(ctx context.Context, k key) error {
	_, err := s.values[k.member()].Get(ctx, k.String())
	return err
}

func (s *clusterStore) list(ctx context.Context, k key) error {
	var keys []string
	for key, err := range s.values[k.member()].Keys(ctx, k.prefix(), "") {
		if err != nil {
			return err
		}
		keys = append(keys, key)
	}
	return k.checkListing(keys)
}

func (s *clusterStore) close() {
	for _, node := range s.nodes {
		_ = node.Close() // the data is no longer needed
	}
}
