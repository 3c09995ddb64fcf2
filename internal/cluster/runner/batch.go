package runner

// This file lets one request carry further keys of the same member. Neither side waits
// for a shard, so no key holds up the others.

import (
	"context"
	"errors"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// TryCall is like Call, but makes one attempt. If no member admits the request at once,
// the error is ErrNotAdmitted.
func (s *Shards) TryCall(ctx context.Context, req Request) ([]byte, error) {
	response, err := s.router.tryCall(ctx, &req, "")
	if errors.Is(err, errNotRun) {
		return nil, ErrNotAdmitted
	}
	return response, err
}

// AdmitAlso admits a further key for a handler of a query, or returns nil. The handler must
// release the pass before it returns.
func (s *Shards) AdmitAlso(query, key string) *Pass {
	return s.admission.admit(shards.Index(key, s.opts.Count), query, time.Time{})
}

// Context returns ctx with the lease of the pass's shard. Unlike that of Use, it does not
// end with the shard.
func (p *Pass) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, passKey{}, p)
}

// Release ends a pass that is not used with Use.
func (p *Pass) Release() {
	p.returned.Store(true)
	p.Gate.leave()
}
