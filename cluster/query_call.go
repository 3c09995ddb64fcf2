package cluster

// This file connects the calls of package rpc to the members of a node.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/cluster/rpc"
)

// callTimeout applies to calls whose context has no deadline. It is longer than
// the usual detection of a failure.
const callTimeout = 10 * time.Second

// newEndpoint returns the endpoint for the queries of a node that has its
// store.
func newEndpoint(n *Node) *rpc.Endpoint {
	return rpc.New(rpc.Options{
		Self: n.conf.Name, Process: n.store.Process, Closing: n.closing, Log: n.log,
		Link:       n.link,
		Uptime:     func() time.Duration { return time.Since(n.host.Load().since) },
		Dropped:    n.reportDroppedQuery,
		Extract:    n.opts.Propagator.extract,
		ErrorNames: declaredErrors(n.opts.Errors).namesOf,
	})
}

// withCallTimeout returns ctx with callTimeout, unless it has a deadline.
func withCallTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, callTimeout)
}

// checkRequest returns an error if an encoded request cannot be sent.
func checkRequest(request []byte) error {
	if len(request) > rpc.MaxValue {
		return fmt.Errorf("%w: the request has %d bytes, and the maximum is %d", memberlist.ErrMessageTooLarge, len(request), rpc.MaxValue)
	}
	return nil
}

// call sends an encoded request to a member, which may be this one, and waits
// for the response. The errors are those of package rpc: see callError.
func (n *Node) call(ctx context.Context, member, query string, request []byte) ([]byte, error) {
	if member == n.conf.Name {
		return n.rpc.CallSelf(ctx, query, request)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	process, err := n.awaitProcess(ctx, member)
	if err != nil {
		return nil, err
	}
	return n.rpc.Call(ctx, member, process, query, request)
}

// awaitProcess returns the process of another member. One that has just joined
// needs a moment to announce it, so awaitProcess waits up to replica.JoinDelay.
func (n *Node) awaitProcess(ctx context.Context, name string) (uint64, error) {
	const pause = replica.JoinDelay / 50 // adds little to the time that gossip needs
	for begun := time.Now(); ; time.Sleep(pause) {
		process, err := n.processOf(name)
		if !errors.Is(err, rpc.ErrNoHandler) || time.Since(begun) >= replica.JoinDelay || ctx.Err() != nil {
			return process, err
		}
	}
}

// processOf is awaitProcess without waiting.
func (n *Node) processOf(name string) (uint64, error) {
	peer, isMember := n.link.Member(name)
	switch {
	case n.closing.Err() != nil:
		return 0, rpc.ErrClosed
	case !isMember:
		return 0, rpc.ErrNoMember
	case !peer.Shares: // it does not use this package, or has not said so yet
		return 0, rpc.ErrNoHandler
	}
	return peer.Process, nil
}
