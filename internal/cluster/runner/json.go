package runner

// This file encodes the queries that members send each other about shards.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
)

// maxOwnHandlers is the number of requests of one of these queries that are
// handled at once. It is the limit of a query of a program.
const maxOwnHandlers = 256

// caller calls members, as Link does.
type caller interface {
	Call(ctx context.Context, member, query string, request []byte) ([]byte, error)
}

// isAbsent reports whether the error of a call says that no process can answer
// it.
func isAbsent(err error) bool {
	return errors.Is(err, rpc.ErrNoMember) || errors.Is(err, rpc.ErrGone) || errors.Is(err, rpc.ErrRestarted) || errors.Is(err, rpc.ErrNoHandler)
}

// callJSON calls a member with a request and a response in JSON.
func callJSON[Resp any](ctx context.Context, q caller, member, query string, req any) (resp Resp, err error) {
	data, err := json.Marshal(req)
	if err != nil {
		return resp, err
	}
	answer, err := q.Call(ctx, member, query, data)
	if err != nil {
		return resp, err
	}
	err = json.Unmarshal(answer, &resp)
	return resp, err
}

// jsonHandler returns the handler for callJSON that calls f.
func jsonHandler[Req, Resp any](f func(context.Context, string, Req) (Resp, error)) rpc.HandlerFunc {
	return func(ctx context.Context, from string, data []byte) ([]byte, error) {
		var req Req
		if err := json.Unmarshal(data, &req); err != nil {
			return nil, fmt.Errorf("decode request: %w", err)
		}
		resp, err := f(ctx, from, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(resp)
	}
}
