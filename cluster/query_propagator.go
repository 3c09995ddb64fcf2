package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/rpc"
)

// Propagator carries values of the caller's context to the handler of a [Query]
// or [ShardQuery], such as a trace context or a request ID. With OpenTelemetry:
//
//	w3c := propagation.TraceContext{}
//	opts.Propagator = cluster.Propagator{
//		Inject: func(ctx context.Context, headers map[string]string) {
//			w3c.Inject(ctx, propagation.MapCarrier(headers))
//		},
//		Extract: func(ctx context.Context, headers map[string]string) context.Context {
//			return w3c.Extract(ctx, propagation.MapCarrier(headers))
//		},
//	}
//
// Both functions must be safe for concurrent use, and either may be nil. They
// also run when a node calls itself. A call can arrive without its headers if
// the called member has just restarted, so a handler must not depend on them.
type Propagator struct {
	// Inject adds headers to an empty map, once for each call. If they exceed
	// 16 KiB, the call returns memberlist.ErrMessageTooLarge.
	Inject func(ctx context.Context, headers map[string]string)

	// Extract returns the handler's context, which must be derived from ctx. It
	// is not called for a request without headers. A panic counts as the
	// handler's.
	Extract func(ctx context.Context, headers map[string]string) context.Context
}

// inject returns the context for a call of a query.
func (p Propagator) inject(ctx context.Context, query string) (context.Context, error) {
	isInternal := strings.HasPrefix(query, "\x00")
	if p.Inject == nil || isInternal {
		return ctx, nil
	}
	headers := make(map[string]string)
	p.Inject(ctx, headers)
	ctx, err := rpc.WithHeaders(ctx, headers)
	if err != nil {
		return nil, fmt.Errorf("%w: Propagator.Inject: %w", memberlist.ErrMessageTooLarge, err)
	}
	return ctx, nil
}

// extract returns the context for a handler.
func (p Propagator) extract(ctx context.Context, headers map[string]string) context.Context {
	if p.Extract == nil {
		return ctx
	}
	if extracted := p.Extract(ctx, headers); extracted != nil {
		return extracted
	}
	return ctx
}
