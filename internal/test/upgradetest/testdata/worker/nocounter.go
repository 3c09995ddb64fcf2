//go:build !counter

package main

import (
	"context"

	"github.com/memberlist/memberlist/cluster"
)

// counter does nothing, because version 0.2.0 has no ShardQuery.
type counter struct{}

func newCounter(*cluster.Node, *cluster.Shards) counter { return counter{} }

func (counter) serve(context.Context, cluster.Shard) {}

func (counter) call(context.Context) {}
