package stream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/errno"
)

// errNotAcked is the error of a message that may not have been received.
var errNotAcked = errors.New("the message was not acknowledged")

// minCompressed is the length from which a message on a kept connection is
// compressed. A shorter one would lose fewer bytes than the headers of TCP and
// IP take.
const minCompressed = 256

// userHead returns the encoded header of a user message, in the memory of
// scratch if it fits. kind is wire.TypeUser or wire.TypeAckedUser.
func userHead(scratch []byte, kind wire.Type, id uint64, body []byte) []byte {
	head := (&wire.UserHeader{UserMsgLen: len(body), ID: id}).Append(scratch[:0])
	head[0] = byte(kind)
	return head
}

// Frame encodes a user message for SendFramed.
func (s *Server) Frame(body []byte) ([]byte, error) {
	const first = true
	b, rest, err := s.Framer.AppendStream(nil, s.Label, userHead(nil, wire.TypeUser, 0, body), body, first, wire.AsConfigured)
	return append(b, rest...), err
}

// Send sends a user message. A node with wire.FeatureAck acknowledges the
// message, and the connection is kept for the next one. A node without this
// feature does not acknowledge messages. Once it is known as such, Send returns
// an error only if writing fails or the node refuses the message at once (see
// dialed.awaitAnswer).
//
// If a connection was kept and does not work any more, the message is sent
// again on a new one. The other node recognizes a repeated message by its ID.
//
// how applies to nodes that are known to have wire.FeatureAck. Each of them
// also has wire.FeatureSnappy.
func (s *Server) Send(ctx context.Context, to swim.Peer, body []byte, how wire.Compression) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m := outgoing{to: to, id: newMessageID(), body: body, how: how, timeout: s.Timeout}
	if isDone, err := s.sendOnIdle(ctx, &m); isDone {
		return err
	}
	features, known := s.features.get(to, time.Now())
	c, err := s.dialConn(ctx, to)
	if err != nil {
		return err
	}
	if features&wire.FeatureAck != 0 {
		err := s.sendOn(ctx, c, &m, true)
		if !shouldRetry(ctx, err) || IsBusy(err) {
			return ContextError(ctx, err)
		}
		s.features.forget(to) // the node may no longer acknowledge messages
		if c, err = s.dialConn(ctx, to); err != nil {
			return err
		}
	} else if known { // the node does not acknowledge messages
		m.id = 0
	}
	return ContextError(ctx, s.sendFirst(ctx, c, to, m.id, body))
}

// outgoing is a user message that is being sent.
type outgoing struct {
	to      swim.Peer
	id      uint64
	body    []byte
	how     wire.Compression
	timeout time.Duration // for writing it, and reading its acknowledgement
}

// newMessageID returns a random number that is not 0.
func newMessageID() uint64 { return rand.Uint64() | 1 }

// sendOnIdle sends a message on a connection that was kept. isDone is false if
// the message needs a new connection.
func (s *Server) sendOnIdle(ctx context.Context, m *outgoing) (isDone bool, err error) {
	c := s.idle.take(m.to)
	if c == nil {
		return false, nil
	}
	c.nextReader(c, true) // releases the memory of earlier acknowledgements
	const first = false
	if err := s.sendOn(ctx, c, m, first); !shouldRetry(ctx, err) {
		return true, ContextError(ctx, err)
	}
	s.idle.drop(m.to) // the other idle connections are probably closed as well
	return false, nil
}

// Departed closes the idle connections to a member that has failed or left. It
// also forgets the member's features: the next node with this name or address
// may run another release of this library.
func (s *Server) Departed(member swim.Peer) {
	s.features.forget(member)
	s.idle.drop(member)
}

// shouldRetry reports whether a message must be sent again on a new connection.
// It returns false if err is nil, if ctx is done, if a deadline has passed, or
// if the message is too large.
func shouldRetry(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, ErrTooLarge)
}

// sendOn sends a message to a node with wire.FeatureAck and waits for the
// acknowledgement. The parameter first is true if nothing was sent on the
// connection yet.
func (s *Server) sendOn(ctx context.Context, c *dialed, m *outgoing, first bool) error {
	how := m.how
	if len(m.body) < minCompressed {
		how = wire.Uncompressed
	}
	stop := c.applyTimeout(ctx, m.timeout)
	err := wrapTooLarge(s.writeParts(c.nc, c.label, userHead(c.scratch[:], wire.TypeAckedUser, m.id, m.body), m.body, first, how))
	if err == nil {
		err = c.readAck(m.id)
	}
	if stopped := stop(); err != nil || !stopped {
		c.end()
		return err
	}
	s.idle.put(m.to, c)
	return nil
}

// readAck waits until the other node has accepted a message.
func (c *dialed) readAck(id uint64) error {
	kind, err := c.next()
	if err != nil {
		return fmt.Errorf("%w: %w", errNotAcked, err)
	}
	switch kind {
	case wire.TypeError:
		return c.readError()
	case wire.TypeAck:
		if err := c.in.Ack(&c.ack); err != nil {
			return err
		}
		if c.ack.SeqNo == uint32(id) {
			return nil
		}
	}
	return fmt.Errorf("%w: %w of type %v", errNotAcked, errUnexpected, kind)
}

// sendFirst sends a message on a new connection. It is used if this node does
// not know whether the other node has wire.FeatureAck. The answer shows this.
// It is also used if the other node does not have this feature. Then id is 0.
func (s *Server) sendFirst(ctx context.Context, c *dialed, to swim.Peer, id uint64, body []byte) error {
	const first = true
	stop := c.applyContext(ctx)
	err := wrapTooLarge(s.writeParts(c.nc, c.label, userHead(c.scratch[:], wire.TypeUser, id, body), body, first, wire.AsConfigured))
	if !errors.Is(err, ErrTooLarge) {
		err = c.awaitAnswer(err, id)
	}
	if err == nil && id != 0 && !c.acked {
		err = s.checkReceiver(ctx, c, to, id)
	}
	stopped := stop()
	switch {
	case err == nil && c.acked && stopped:
		s.features.set(to, OwnFeatures, time.Now())
		s.idle.put(to, c)
		return nil
	case err == nil && c.closedByPeer && id != 0: // the node has read the message, but does not acknowledge messages
		s.features.set(to, 0, time.Now())
	}
	c.end()
	return err
}

// checkReceiver is called if a first message on c gets no acknowledgement. A
// node without wire.FeatureAck sends none, but neither does a proxy whose
// destination does not run. So checkReceiver returns an error unless a node
// answers a ping.
func (s *Server) checkReceiver(ctx context.Context, c *dialed, to swim.Peer, id uint64) error {
	const anyName = "" // like the message
	if err := s.ping(ctx, to, wire.Ping{SeqNo: uint32(id), Node: anyName}, func() {}); err != nil {
		return fmt.Errorf("%w, and no node answers a ping: %w", errNotAcked, err)
	}
	if c.closedByPeer || c.received > 0 {
		return nil
	}
	c.nextReader(c, true)
	return c.awaitAnswer(nil, id) // the answer may have arrived meanwhile
}

// wrapTooLarge turns an encoding error into one that wraps ErrTooLarge.
// Encoding fails only if the encrypted message is longer than the other side
// accepts.
func wrapTooLarge(err error) error {
	if err == nil {
		return nil
	}
	var invalid *wire.Error
	if errors.As(err, &invalid) {
		return &tooLargeError{err}
	}
	return err
}

// SendFramed sends a message that Frame has encoded.
func (s *Server) SendFramed(ctx context.Context, to swim.Peer, framed []byte) error {
	c, end, err := s.dial(ctx, to)
	if err != nil {
		return err
	}
	defer end()
	n, err := c.nc.Write(framed)
	s.Metrics.TCPSent(n)
	return c.awaitAnswer(err, 0)
}

const (
	// nearby is the connect time up to which a node counts as near. If a node
	// does not acknowledge messages, a sender waits for a possible refusal only
	// if the node is near. For other nodes, another round trip takes too long.
	nearby = 5 * time.Millisecond
	// refusalWait is how long a sender waits for a refusal. If the other side
	// may acknowledge the message, the sender waits for two more round trips. A
	// near node refuses within a round trip, which is at most half as long.
	refusalWait = 10 * time.Millisecond
)

// awaitAnswer waits briefly for the answer to a message, and returns why the
// other side refused the message. A node with wire.FeatureAck acknowledges the
// message. Another node closes the stream after it has read the message. A node
// without a free slot answers "busy".
//
// writeErr is the error of writing the message. awaitAnswer returns it if the
// answer gives no other reason. id is the ID of the message, or 0 if the other
// side does not acknowledge messages. If id is 0 and writeErr is nil,
// awaitAnswer waits only for a node that is near.
func (c *dialed) awaitAnswer(writeErr error, id uint64) error {
	wait := refusalWait
	if id != 0 {
		wait += 2 * c.connectTime
	} else if writeErr == nil && c.connectTime > nearby {
		return nil
	}
	if errors.Is(writeErr, os.ErrDeadlineExceeded) {
		return writeErr
	}
	c.setReadDeadline(earlier(c.deadline, time.Now().Add(wait)))
	kind, err := c.next()
	switch {
	case err == nil && kind == wire.TypeError:
		return c.readError()
	case err == nil && kind == wire.TypeAck && writeErr == nil:
		c.acked = c.in.Ack(&c.ack) == nil && id != 0 && c.ack.SeqNo == uint32(id)
		return nil
	case writeErr != nil || c.received > 0: // the answer gives no reason
		return writeErr
	case errno.Is(err, syscall.ECONNRESET):
		return fmt.Errorf("the other side closed the stream before it had read the message: %w", err)
	}
	if isAlert(err) {
		return err
	}
	c.closedByPeer = errors.Is(err, io.EOF)
	return nil
}
