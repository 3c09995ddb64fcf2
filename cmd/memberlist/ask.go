package main

import (
	"context"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/util/task"
)

// reply is a member's response to a query. value is zero after an error.
type reply[T any] struct {
	member string
	value  T
	err    error
}

// askAll sends a query of package admin to all members that share data.
func askAll[Req, Resp any](ctx context.Context, r *request, node *cluster.Node, query string, req Req) []reply[Resp] {
	members := replicasOf(node)
	replies := make([]reply[Resp], len(members))
	task.ForEach(members, callsAtOnce, func(i int, m cluster.Member) {
		ctx, cancel := context.WithTimeout(ctx, r.timeout)
		defer cancel()
		value, err := cluster.Query[Req, Resp]{Name: query}.Call(ctx, node, m.Name, req)
		replies[i] = reply[Resp]{m.Name, value, err}
	})
	return replies
}
