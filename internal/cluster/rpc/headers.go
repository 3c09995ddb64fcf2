package rpc

import (
	"context"
	"fmt"

	"github.com/memberlist/memberlist/internal/cluster/field"
)

// maxHeaders is the length of the longest encoded headers. It has room for a
// trace context and 8 KiB of baggage.
const maxHeaders = 16 << 10

// headers are encoded pairs of strings that go with a request.
type headers []byte

type headersKey struct{}

// WithHeaders returns a context whose calls pass pairs to the receiver's
// Options.Extract. It returns an error if they are too large.
func WithHeaders(ctx context.Context, pairs map[string]string) (context.Context, error) {
	var h headers
	for name, value := range pairs {
		h = field.AppendString(field.AppendString(h, name), value)
	}
	if len(h) > maxHeaders {
		return nil, fmt.Errorf("the headers have %d bytes, and the maximum is %d", len(h), maxHeaders)
	}
	return context.WithValue(ctx, headersKey{}, h), nil
}

// withoutHeaders undoes WithHeaders.
func withoutHeaders(ctx context.Context) context.Context {
	if headersOf(ctx) == nil {
		return ctx
	}
	return context.WithValue(ctx, headersKey{}, nil)
}

func headersOf(ctx context.Context) headers {
	h, _ := ctx.Value(headersKey{}).(headers)
	return h
}

// decode returns the pairs that are complete.
func (h headers) decode() map[string]string {
	pairs := make(map[string]string)
	for in := field.NewReader(h); !in.Empty(); {
		name, value := in.String(field.NoLimit), in.String(field.NoLimit)
		if !in.Failed() {
			pairs[name] = value
		}
	}
	return pairs
}
