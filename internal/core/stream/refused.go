package stream

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// closeMargin is how much longer than twice its first time a proxy may need to
// close a second connection. It covers a busy proxy, and is still far below the
// time for which a node waits for a request.
const closeMargin = 250 * time.Millisecond

// Refused reports whether err, the error of a push/pull that has taken the given
// time, shows that a node runs at the address and does not accept this one.
// Silence shows nothing.
//
// A node with another label closes the stream without an answer. So does a proxy
// whose destination does not run. Only the node waits for a request, so Refused
// then opens another connection and sends none. overTCP opens it without the
// transport, for transports that send a handshake of their own.
func (s *Server) Refused(ctx context.Context, by swim.Peer, err error, took time.Duration, overTCP bool) bool {
	switch {
	case IsTimeout(err), errors.Is(err, context.Canceled):
		return false
	case errors.As(err, new(*RemoteError)):
		return true
	case isClosed(err):
		return s.awaitsRequest(ctx, by, 2*took+closeMargin, overTCP)
	}
	invalidAnswer := errors.As(err, new(*wire.Error)) || errors.Is(err, errUnexpected)
	return invalidAnswer || isHandshakeError(err)
}

// maxAwait limits the wait of awaitsRequest, because a node closes the connection
// after its own Timeout.
func (s *Server) maxAwait() time.Duration { return s.Timeout / 2 }

// awaitsRequest reports whether the other side keeps a connection open for the
// given time although no request is sent. Some proxies connect or give up only
// after the first byte. So it sends the first byte of a label, after which a node
// keeps waiting, unless the other side expects a handshake.
func (s *Server) awaitsRequest(ctx context.Context, to swim.Peer, wait time.Duration, overTCP bool) bool {
	ctx, cancel := context.WithTimeout(ctx, min(wait, s.maxAwait()))
	defer cancel()
	var conn net.Conn
	var err error
	if overTCP {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", to.Addr.String())
	} else {
		conn, err = s.connect(ctx, to)
	}
	if err != nil {
		return IsTimeout(err) // no evidence against the refusal
	}
	defer awaitClose(ctx, func() { closeStream(conn) })
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(longAgo) })()
	if !overTCP {
		_, _ = conn.Write([]byte{byte(wire.TypeLabel)}) // Read meets the same error
	}
	_, err = conn.Read(make([]byte, 1))
	return !isClosed(err)
}
