package tcptransport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/util/address"
)

// maxOpening is the maximum number of packet connections that this node opens
// at the same time. Each holds a socket for up to dialTimeout.
const maxOpening = 1024

var errTooManyDials = fmt.Errorf("gave up the oldest of %d connection attempts", maxOpening)

// opening is a packet connection that this node is opening.
type opening struct {
	begun  time.Time
	cancel context.CancelCauseFunc

	done chan struct{} // closed after conn and err have been set
	conn *packetConn
	err  error
}

// connTo returns an open packet connection to a member. If there is none, it
// opens one. Concurrent calls for the same member share one connection.
func (t *Transport) connTo(ctx context.Context, key peerKey) (*packetConn, error) {
	t.mu.Lock()
	if c := t.findConn(key); c != nil {
		t.mu.Unlock()
		return c, nil
	}
	if t.closed {
		t.mu.Unlock()
		return nil, net.ErrClosed
	}
	o := t.opening[key]
	if o == nil {
		o = t.startOpening(key)
	}
	t.mu.Unlock()
	select {
	case <-o.done:
		return o.conn, o.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// startOpening starts to open a packet connection. If there are maxOpening
// attempts already, it gives up the oldest, so that addresses that do not answer
// cannot block the others. t.mu is held.
func (t *Transport) startOpening(key peerKey) *opening {
	if len(t.opening) >= maxOpening {
		var oldest peerKey
		var first *opening
		for k, o := range t.opening {
			if first == nil || o.begun.Before(first.begun) {
				oldest, first = k, o
			}
		}
		first.cancel(errTooManyDials)
		delete(t.opening, oldest)
	}
	ctx, cancel := context.WithCancelCause(t.ctx)
	o := &opening{begun: time.Now(), cancel: cancel, done: make(chan struct{})}
	t.opening[key] = o
	t.tasks.Go(func() { t.open(ctx, key, o) })
	return o
}

// open opens a packet connection to a member and stores the result in o. If the
// member has opened one in the meantime, that is the result of a failure, too.
func (t *Transport) open(ctx context.Context, key peerKey, o *opening) {
	defer close(o.done)
	defer o.cancel(nil)
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := t.dialPackets(ctx, key)
	if err != nil && context.Cause(ctx) == errTooManyDials {
		err = errTooManyDials
		t.log.Warn("dials", "gave up a connection attempt, because too many are in progress", slog.String("to", key.addr))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.opening[key] == o { // otherwise it was given up
		delete(t.opening, key)
	}
	if err != nil {
		if accepted := t.findConn(key); accepted != nil {
			conn, err = accepted, nil
		}
	}
	o.conn, o.err = conn, err
}

// dialPackets dials a packet connection, registers it and starts to receive
// packets.
func (t *Transport) dialPackets(ctx context.Context, key peerKey) (*packetConn, error) {
	t.mu.Lock()
	advertised := t.advertised
	t.mu.Unlock()
	head := append([]byte(preamblePackets), byte(len(advertised)))
	head = append(head, advertised...)
	to := memberlist.Address{Addr: key.addr, Name: key.name}
	conn, err := t.dial(ctx, to, head)
	if err != nil {
		return nil, err
	}
	peerAddr, err := address.Parse(key.addr)
	if err != nil { // key.addr contains a host name
		peerAddr = address.Of(conn.RemoteAddr())
	}
	c := newPacketConn(conn, peerAddr, key.addr)
	c.dialed, c.to = true, to
	if !t.addConn(c) {
		return nil, net.ErrClosed
	}
	t.tasks.Go(func() { t.receive(c) })
	return c, nil
}
