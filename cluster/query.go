package cluster

import (
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// Query is a remote procedure call (RPC) from one member to another. Declare it
// once, and use it on both sides:
//
//	var load = cluster.Query[struct{}, float64]{Name: "load"}
//
// To call the member that runs the shard of a key, use [ShardQuery].
type Query[Req, Resp any] struct{ Name string }

// Response is the result of a call to one member.
type Response[Resp any] struct {
	From  string // the member that was called
	Value Resp   // the response, if Err is nil
	Err   error  // what Query.Call would return for this member
}

const (
	// maxCalls is the number of members that CallAll calls simultaneously. Their
	// responses fit into the receive buffer of a socket.
	maxCalls = 64
	// maxHandlers is the number of requests of one query that are handled at
	// once. It limits the goroutines of a handler that hangs.
	maxHandlers = 256
)

// Handle registers f as the handler of the query on this node. f must be safe
// for concurrent use: up to 256 requests are handled simultaneously. Further requests
// queue for half of their call's timeout, and at most 5 seconds. Then their
// callers get [ErrOverloaded], and Dropped of Memberlist.Stats counts those of
// other members.
//
// If f returns an error, the caller gets its text, and the errors of
// Options.Errors that it matches. The caller also gets an error if the encoded
// response exceeds 1 MiB, or if f panics. A panic is logged, at most once in 10
// seconds.
//
// For a request of another member, f's context is canceled after 30 seconds, when
// the node is closed, or when the caller has given up and a queued request needs
// the place. For a call from this node, it is derived from the caller's context.
//
// Handle returns ErrInvalidName if the name is invalid or already has a
// handler.
func (q Query[Req, Resp]) Handle(n *Node, f func(ctx context.Context, from string, req Req) (Resp, error)) error {
	switch err := checkQueryName(q.Name); {
	case err != nil:
		return err
	case !n.isCreated():
		return errNoNode
	case f == nil:
		return errNoFunc
	}
	if !n.rpc.Handle(q.Name, maxHandlers, encodedHandler(f)) {
		return fmt.Errorf("%w: query %q has a handler", ErrInvalidName, q.Name)
	}
	return nil
}

// checkQueryName returns an error if a query cannot have this name.
func checkQueryName(name string) error {
	if name == "" || len(name) > replica.MaxName {
		return fmt.Errorf("%w: query %.70q: it has %d bytes, but must have 1 to %d", ErrInvalidName, name, len(name), replica.MaxName)
	}
	return nil
}

// encodedHandler returns a handler that decodes the request for f, and encodes
// its response. It passes the string on: the caller or the key of the request.
func encodedHandler[Req, Resp any](f func(context.Context, string, Req) (Resp, error)) func(context.Context, string, []byte) ([]byte, error) {
	return func(ctx context.Context, s string, data []byte) ([]byte, error) {
		req, err := decodeBytes[Req](data)
		if err != nil {
			return nil, fmt.Errorf("decode request: %w", err)
		}
		resp, err := f(ctx, s, req)
		if err != nil {
			return nil, err
		}
		return encodeBytes(resp)
	}
}

// Call sends a request to a member and waits for the response. The handler runs
// at most once, even if its process restarts. It may have run if Call returns
// ErrNoResponse or ErrMemberGone, but not after ErrOverloaded, or if ctx was done
// before the call. If ctx has no deadline, Call waits for up to 10 seconds.
// Requests and responses are compressed only if the member has another
// Config.Zone.
//
// A timeout matches both [ErrNoResponse] and context.DeadlineExceeded. A
// handler's error matches *memberlist.RemoteError, and what Options.Errors
// declares. The other errors are [ErrOverloaded], [ErrMemberGone],
// [ErrNoHandler], memberlist.ErrMessageTooLarge for a request over 1 MiB,
// memberlist.ErrShutdown, context.Canceled, and those of the encoding.
//
// Under overload, a call with a deadline of a few round trips can time out
// before ErrOverloaded arrives. If a firewall near the caller refuses TCP, a
// call to a distant member can return ErrMemberGone until this node has
// measured the round trip.
func (q Query[Req, Resp]) Call(ctx context.Context, n *Node, member string, req Req) (resp Resp, err error) {
	if !n.isCreated() {
		return resp, errNoNode
	}
	data, err := encodeBytes(req)
	if err != nil {
		return resp, err
	}
	if err := checkRequest(data); err != nil {
		return resp, err
	}
	ctx, err = n.opts.Propagator.inject(ctx, q.Name)
	if err != nil {
		return resp, err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	answer, err := n.call(ctx, member, q.Name, data)
	if err != nil {
		return resp, n.callError(err, member)
	}
	return decodeBytes[Resp](answer)
}

// CallAll calls all other members that use this package, up to 64 at a time. It
// returns one Response for each member, in the order of arrival. Ending the
// loop cancels the remaining calls.
func (q Query[Req, Resp]) CallAll(ctx context.Context, n *Node, req Req) iter.Seq[Response[Resp]] {
	return q.callEach(ctx, n, req, func() []string {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.store.Peers()
	})
}

// CallMatching is like CallAll, but calls the members that match a filter,
// including this one.
func (q Query[Req, Resp]) CallMatching(ctx context.Context, n *Node, f Filter, req Req) iter.Seq[Response[Resp]] {
	return q.callEach(ctx, n, req, func() (names []string) {
		for _, m := range n.Members(f) {
			names = append(names, m.Name)
		}
		return names
	})
}

// callEach calls the members whose names the function returns when the loop
// begins.
func (q Query[Req, Resp]) callEach(ctx context.Context, n *Node, req Req, members func() []string) iter.Seq[Response[Resp]] {
	return func(yield func(Response[Resp]) bool) {
		if !n.isCreated() {
			yield(Response[Resp]{Err: errNoNode})
			return
		}
		peers := members()
		names := make(chan string, len(peers))
		for _, name := range peers {
			names <- name
		}
		close(names)
		responses := make(chan Response[Resp], len(peers))
		ctx, cancel := context.WithCancel(ctx)
		var calls sync.WaitGroup
		defer calls.Wait()
		defer cancel()
		for range min(len(peers), maxCalls) {
			calls.Go(func() {
				for name := range names {
					v, err := q.Call(ctx, n, name, req)
					responses <- Response[Resp]{From: name, Value: v, Err: err}
				}
			})
		}
		for range peers {
			if !yield(<-responses) {
				return
			}
		}
	}
}
