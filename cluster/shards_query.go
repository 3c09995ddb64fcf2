package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/memberlist/memberlist/internal/shared/field"
)

// ShardQuery is a request to the member that runs the shard of a key. Declare
// it once, and use it on both sides:
//
//	var add = cluster.ShardQuery[int, int]{Name: "add"}
//
// The function of each shard loads its state, and then calls Handle. In a
// planned move, the shard stops admitting requests, its handlers return, and
// then its context ends. Further requests wait for the next owner. So none
// fails, none runs twice, and the function can store the final state when its
// context ends.
//
// To call a member by its name, use [Query]. Its limit of requests per second
// applies to both together.
type ShardQuery[Req, Resp any] struct{ Name string }

// shardHandler handles an encoded request for a key.
type shardHandler func(ctx context.Context, key string, request []byte) ([]byte, error)

// Handle registers f for the keys of a shard, and calls [Shard.Ready]. Call it
// in the function of the shard, when that has loaded its state. The
// registration lasts until the shard ends or the function returns. Until then,
// requests wait.
//
// f must be safe for concurrent use. Its errors, its panics and its context are
// as for [Query.Handle]. A planned move waits up to 30 seconds for f before the
// context of the shard ends, and [Node.Close] for Options.LeaveTimeout. After a
// failure, it ends at once. The context of f then ends, too. f must not wait
// for a request to its own shard, also through other shards: in a planned move,
// that request would wait for f until it times out.
//
// Handle returns [ErrInvalidName] if the name is invalid or has a handler for
// this shard. It is no error if the shard has just ended.
func (q ShardQuery[Req, Resp]) Handle(shard Shard, f func(ctx context.Context, key string, req Req) (Resp, error)) error {
	switch err := checkQueryName(q.Name); {
	case err != nil:
		return err
	case shard.gate == nil:
		return errNoShard
	case f == nil:
		return errNoFunc
	}
	if !shard.register(q.Name, encodedHandler(f)) {
		return fmt.Errorf("%w: query %q has a handler for shard %d", ErrInvalidName, q.Name, shard.Index)
	}
	shard.Ready()
	return nil
}

// register sets the handler of a query. It returns false if there is one.
func (s Shard) register(query string, h shardHandler) bool {
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	if s.gate.handlers[query] != nil {
		return false
	}
	if s.gate.handlers == nil {
		s.gate.handlers = make(map[string]shardHandler)
	}
	s.gate.handlers[query] = h
	s.shards.isCalled = true
	return true
}

// Call sends a request to the member that runs the shard of a key, and waits
// for the response. That member may be this one, which need not call
// [Shards.Run]. If no member admits the request, for example during a move,
// Call waits. If ctx has no deadline, it takes up to 10 seconds in all. The
// handler runs at most once.
//
// After [ErrNotAdmitted], the handler has not run. The other errors are those
// of [Query.Call] and [OpenShards]. After ErrMemberGone or ErrNoResponse, it
// may have run: the owner has failed, or is too slow. The request, its key and
// the names have at most 1 MiB together.
func (q ShardQuery[Req, Resp]) Call(ctx context.Context, s *Shards, key string, req Req) (resp Resp, err error) {
	if err := s.check(); err != nil {
		return resp, err
	}
	if err := checkQueryName(q.Name); err != nil {
		return resp, err
	}
	data, err := encodeBytes(req)
	if err != nil {
		return resp, err
	}
	answer, err := s.call(ctx, shardRequest{s.opts.Name, q.Name, key, data})
	if err != nil {
		return resp, err
	}
	return decodeBytes[Resp](answer)
}

const (
	// shardQueryName is the query that carries each shardRequest. Its response
	// is empty if the request was not admitted. Otherwise it is the byte 1,
	// followed by the response of the handler.
	shardQueryName = "\x00shard"
	// maxShardHandlers is the number of these requests that a node handles at
	// once. It is enough for 16 queries with the limit of a Query.
	maxShardHandlers = 16 * maxHandlers
)

// shardRequest is a call of a ShardQuery. Its fields are sent in this order,
// each but the value preceded by its length.
type shardRequest struct {
	shards, query, key string
	value              []byte
}

func (r shardRequest) encode() []byte {
	const lengths = 8 // enough for all but huge keys; otherwise the buffer grows
	b := make([]byte, 0, lengths+len(r.shards)+len(r.query)+len(r.key)+len(r.value))
	for _, s := range [...]string{r.shards, r.query, r.key} {
		b = field.AppendString(b, s)
	}
	return append(b, r.value...)
}

func decodeShardRequest(b []byte) (r shardRequest, ok bool) {
	in := field.NewReader(b)
	for _, s := range [...]*string{&r.shards, &r.query, &r.key} {
		*s = in.String(field.NoLimit)
	}
	if in.Failed() {
		return shardRequest{}, false
	}
	r.value = in.Rest()
	return r, r.query != ""
}

// serveShardRequest handles shardQueryName. It never waits for a shard: the
// caller could not know whether a request has run if this member then failed.
func (s *serving) serveShardRequest(ctx context.Context, _ string, encoded []byte) (response []byte, err error) {
	r, ok := decodeShardRequest(encoded)
	if !ok {
		return nil, errors.New("invalid request")
	}
	sh := s.find(r.shards)
	if sh == nil {
		return nil, nil
	}
	sh.lockCurrent()
	sh.isCalled = true
	p, admitted := sh.admit(r.query, r.key)
	sh.mu.Unlock()
	if !admitted {
		return nil, nil
	}
	p.use(ctx, func(ctx context.Context) { response, err = p.handler(ctx, r.key, r.value) })
	return append([]byte{1}, response...), err
}
