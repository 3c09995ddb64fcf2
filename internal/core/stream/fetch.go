package stream

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// Fetch requests the member table of the node at the other end of a connection.
// It sends no members itself. frame determines how the request is encrypted and
// compressed; frame.Label is ignored. If verify is set and there are keys, a
// response that is not encrypted is an error. Fetch closes the connection.
func Fetch(ctx context.Context, nc net.Conn, label string, frame wire.Frame, keys []*wire.Key, verify bool) ([]wire.Row, error) {
	defer awaitClose(ctx, func() { closeStream(nc) })
	stop := context.AfterFunc(ctx, func() { nc.SetDeadline(longAgo) }) // ends reads and writes
	defer stop()
	rows, err := fetch(nc, label, frame, keys, verify)
	return rows, ContextError(ctx, err)
}

// fetch is Fetch without a context.
func fetch(nc net.Conn, label string, frame wire.Frame, keys []*wire.Key, verify bool) ([]wire.Row, error) {
	request, err := wire.AppendLabel(nil, label)
	if err != nil {
		return nil, err
	}
	var nonce wire.Nonce
	_, _ = rand.Read(nonce[:]) // never returns an error
	frame.Label = label
	noMembers := (&wire.PushPullHeader{}).Append(nil)
	if request, err = frame.AppendStream(request, &nonce, noMembers); err != nil {
		return nil, err
	}
	if _, err := nc.Write(request); err != nil {
		return nil, err
	}
	in := wire.NewStreamReader(nc, nil)
	kind, _, err := in.Next(wire.StreamFrame{Keys: keys, Verify: verify, Label: label})
	if err != nil {
		return nil, noAnswer(kind, err)
	}
	switch kind {
	case wire.TypePushPull:
		state, err := in.PushPull()
		if err != nil {
			return nil, err
		}
		return state.Rows, nil
	case wire.TypeError:
		var reply wire.ErrorReply
		if err := in.ErrorReply(&reply); err != nil {
			return nil, err
		}
		return nil, &RemoteError{Text: logging.Truncate(reply.Error, maxErrorText)}
	default:
		return nil, fmt.Errorf("%w of type %v", errUnexpected, kind)
	}
}
