package main

import (
	"context"
	"fmt"
	"io"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

// clusterStore is a map of package cluster, with the default settings.
type clusterStore struct {
	nodes  []*cluster.Node
	values []*cluster.Map[[]byte]
}

func (s *clusterStore) start(ctx context.Context, keys int) error {
	var seeds []string
	for i := range members {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.LogOutput = fmt.Sprint("n", i), io.Discard
		conf.BindAddr, conf.BindPort = "127.0.0.1", 0
		node := cluster.New(conf, cluster.Options{Seeds: discover.Static(seeds...)})
		s.nodes = append(s.nodes, node)
		s.values = append(s.values, cluster.OpenMap[[]byte](node, "values"))
		if err := node.Start(ctx); err != nil {
			return err
		}
		seeds = append(seeds, node.Memberlist().LocalNode().Address())
	}
	return fill(ctx, s, keys)
}

func (s *clusterStore) write(ctx context.Context, member int, key string, value []byte) error {
	if err := s.values[member].Put(key, value); err != nil {
		return err
	}
	return s.nodes[member].Sync(ctx)
}

func (s *clusterStore) close() {
	for _, node := range s.nodes {
		_ = node.Close() // the data is no longer needed
	}
}
