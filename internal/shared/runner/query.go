package runner

import (
	"context"
	"errors"

	"github.com/memberlist/memberlist/internal/shared/field"
)

// Handler handles an encoded request for a key.
type Handler func(ctx context.Context, key string, request []byte) ([]byte, error)

// Register sets the handler of a query. It returns false if there is one.
func (g *Gate) Register(query string, h Handler) bool {
	g.Shards.mu.Lock()
	defer g.Shards.mu.Unlock()
	if g.handlers[query] != nil {
		return false
	}
	if g.handlers == nil {
		g.handlers = make(map[string]Handler)
	}
	g.handlers[query] = h
	g.Shards.isCalled = true
	return true
}

const (
	// shardQueryName is the query that carries each shardRequest. Its response
	// is empty if the request was not admitted. Otherwise it is the byte 1,
	// followed by the response of the handler.
	shardQueryName = "\x00shard"
	// maxShardHandlers is the number of these requests that a node handles at
	// once. It is enough for 16 queries with the limit of a Query.
	maxShardHandlers = 16 * 256
)

// shardRequest is a call of a ShardQuery. Its fields are sent in this order,
// each but the value preceded by its length.
type shardRequest struct {
	shards, query, key string
	value              []byte
}

// Request is a call of a ShardQuery that is ready to be sent.
type Request struct {
	query, key string
	Encoded    []byte
}

// NewRequest returns the request of a query for the shard of a key.
func (s *Shards) NewRequest(query, key string, value []byte) Request {
	return Request{query, key, shardRequest{s.opts.Name, query, key, value}.encode()}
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
func (g *Group) serveShardRequest(ctx context.Context, _ string, encoded []byte) (response []byte, err error) {
	r, ok := decodeShardRequest(encoded)
	if !ok {
		return nil, errors.New("invalid request")
	}
	s := g.find(r.shards)
	if s == nil {
		return nil, nil
	}
	s.lockCurrent()
	s.isCalled = true
	p, admitted := s.admit(r.query, r.key)
	s.mu.Unlock()
	if !admitted {
		return nil, nil
	}
	p.use(ctx, func(ctx context.Context) { response, err = p.handler(ctx, r.key, r.value) })
	return append([]byte{1}, response...), err
}
