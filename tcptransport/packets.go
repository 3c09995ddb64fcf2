package tcptransport

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/sockets"
	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	// maxQueued is the maximum size of a sendQueue in bytes, with
	// queuedOverhead for the memory of each packet besides its content. Above
	// it, the oldest packets are dropped. Thousands of usual packets fit, so
	// only a connection that hangs loses any.
	maxQueued      = 4 << 20
	queuedOverhead = 64
	// maxBatch is the maximum number of packets in one write, which must end
	// within writeTimeout. So many share the cost of a system call, and usual
	// ones are less than 100 KB together.
	maxBatch = 64
	// maxConns is the maximum number of open packet connections. A node that
	// talks to all members of a large cluster would otherwise use up the files
	// of its process.
	maxConns = 1024
	// idleTimeout is how long an unused packet connection stays open. With the
	// default settings, each member is probed sooner in a cluster of up to
	// several hundred, so no new handshake is needed.
	idleTimeout = 10 * time.Minute
	// keepAliveAfter is the idle time after which the system sends a keepalive.
	// Firewalls forget idle connections and then drop their packets without an
	// answer: some security groups of EC2 after 350 s
	// (ConnectionTrackingConfiguration in the EC2 API Reference). The time is not
	// shorter, because with setAckTimeout a single lost keepalive closes the
	// connection (TCP_USER_TIMEOUT in tcp(7)).
	keepAliveAfter = 50 * time.Second
	// dialTimeout is the timeout for opening a packet connection. TCP can
	// repeat a lost SYN twice in it, after 1 and 3 s (RFC 6298).
	dialTimeout = 5 * time.Second
	// writeTimeout is how long the peer may take to acknowledge data. It is
	// also the shortest timeout of a write. TCP retransmits several times in
	// it, but would take minutes to give up by itself.
	writeTimeout = 5 * time.Second
	// readBuffer is the size of the read buffer of a packet connection. A usual
	// packet fits. It is no larger, because each connection has one.
	readBuffer = 2 << 10

	// maxUnanswered is a limit for packetConn.unanswered, in bytes. Below it,
	// WriteToAddress writes a packet directly to the connection. This does not
	// block, because the socket buffers of both ends are larger (tcp_wmem and
	// tcp_rmem in tcp(7)). Above it, WriteToAddress adds the packet to a
	// sendQueue.
	maxUnanswered = 16 << 10
	// packetOverhead is the memory in the socket buffers that a packet needs
	// besides its content, in bytes.
	packetOverhead = 1 << 10
)

// peerKey identifies a member that packets are sent to. Without
// Config.VerifyNames, the name is empty.
type peerKey struct{ addr, name string }

// keyOf returns the peerKey of a member.
func (t *Transport) keyOf(to memberlist.Address) peerKey {
	if t.verifyNames {
		return peerKey{to.Addr, to.Name}
	}
	return peerKey{addr: to.Addr}
}

// sendQueue contains packets that wait to be sent to one member. A goroutine
// sends them (sendQueued). When the queue is empty, the goroutine ends and the
// queue is removed. The fields are guarded by Transport.mu.
type sendQueue struct {
	packets [][]byte
	size    int // in bytes, with queuedOverhead for each packet
}

// add adds a packet. It reports whether it has dropped others.
func (q *sendQueue) add(b []byte) (dropped bool) {
	q.packets = append(q.packets, b)
	for q.size += len(b) + queuedOverhead; q.size > maxQueued; dropped = true {
		q.take(1)
	}
	return dropped
}

// take removes and returns the first n packets, or all if there are fewer.
func (q *sendQueue) take(n int) [][]byte {
	n = min(n, len(q.packets))
	first := slices.Clone(q.packets[:n])
	for _, b := range first {
		q.size -= len(b) + queuedOverhead
	}
	clear(q.packets[:n]) // for the garbage collector
	q.packets = q.packets[n:]
	return first
}

// packetConn is a connection that carries packets in both directions.
type packetConn struct {
	net.Conn
	dialed bool               // this node has opened the connection
	to     memberlist.Address // the address that was dialed

	peerAddr netip.AddrPort    // the address that the peer listens on
	addr     string            // key in Transport.byAddr: the address that was dialed, or peerAddr as text
	lastUsed atomic.Int64      // time of the last packet, in nanoseconds since 1970
	leaf     *x509.Certificate // the certificate of the peer; nil without TLS
	expires  time.Time         // when the certificate of either end expires; zero without TLS
	timer    *time.Timer       // calls closeExpired

	// unanswered is the number of bytes that were sent since the latest packet
	// was received from the peer, plus packetOverhead for each sent packet.
	unanswered atomic.Int64

	writeMu       sync.Mutex // held during writes
	writeDeadline time.Time  // guarded by writeMu

	ended     chan struct{} // closed after the connection has been closed
	requested atomic.Int32  // number of streams that this node is opening at the peer's request
}

// WriteTo sends b as one packet to addr, "host:port". It does not wait for a
// connection.
func (t *Transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress sends b as one packet to a member. It does not wait for a
// connection, and may retain b. It returns memberlist.ErrMessageTooLarge if b
// is longer than 65,535 bytes. Packets to an unreachable member and empty
// packets are dropped without an error.
func (t *Transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if len(b) > maxPacket {
		return time.Time{}, fmt.Errorf("write %d bytes to %s: %w: the maximum is %d", len(b), &to, memberlist.ErrMessageTooLarge, maxPacket)
	}
	if len(b) == 0 {
		return time.Now(), nil
	}
	key := t.keyOf(to)
	if c := t.lockReadyConn(key, len(b)); c != nil {
		err := c.writePackets(b)
		c.writeMu.Unlock()
		if err == nil {
			return time.Now(), nil
		}
		t.closeConn(c)
	}
	if !t.enqueue(b, key) {
		return time.Time{}, fmt.Errorf("write to %s: %w", &to, net.ErrClosed)
	}
	return time.Now(), nil
}

// lockReadyConn returns a connection to which the caller can write size bytes
// without blocking. The caller must unlock its writeMu. lockReadyConn returns
// nil if there is no such connection, or if other packets to the member are
// queued.
func (t *Transport) lockReadyConn(key peerKey, size int) *packetConn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues[key] != nil {
		return nil
	}
	if c := t.findConn(key); c != nil && c.unanswered.Load()+int64(size) < maxUnanswered && c.writeMu.TryLock() {
		return c
	}
	return nil
}

// enqueue adds a packet to the sendQueue of a member. It returns false after
// Shutdown.
func (t *Transport) enqueue(b []byte, key peerKey) bool {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return false
	}
	q := t.queues[key]
	if q == nil {
		q = new(sendQueue)
		t.queues[key] = q
		t.tasks.Go(func() { t.sendQueued(key, q) })
	}
	dropped := q.add(b)
	t.mu.Unlock()
	if dropped {
		t.log.Warn("queue", "dropped packets to a member that cannot be reached or reads too slowly", slog.String("to", key.addr))
	}
	return true
}

// sendQueued sends the packets in the queue of a member. When the queue is
// empty, it removes the queue and returns.
func (t *Transport) sendQueued(key peerKey, q *sendQueue) {
	for t.keepQueue(key, q) {
		conn := t.connForPackets(key)
		t.mu.Lock()
		if conn == nil { // the member is unreachable: drop the packets
			*q = sendQueue{}
		}
		batch := q.take(maxBatch)
		t.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		conn.writeMu.Lock()
		err := conn.writePackets(batch...)
		conn.writeMu.Unlock()
		if err != nil {
			t.closeConn(conn)
		}
	}
}

// keepQueue reports whether the queue of a member contains packets that can
// still be sent. Otherwise, it removes the queue.
func (t *Transport) keepQueue(key peerKey, q *sendQueue) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(q.packets) > 0 && !t.closed {
		return true
	}
	delete(t.queues, key)
	return false
}

// connForPackets calls connTo. If that fails, it returns nil. It logs the error
// only if one end does not accept the certificate of the other.
func (t *Transport) connForPackets(key peerKey) *packetConn {
	c, err := t.connTo(t.ctx, key)
	var untrusted *tls.CertificateVerificationError
	if errors.As(err, &untrusted) || errors.Is(err, errWrongName) {
		t.log.Warn("certificate", "could not verify the certificate of a member", slog.String("to", key.addr), logging.Error(err))
	}
	var refused *net.OpError
	if errors.As(err, &refused) && refused.Op == "remote error" { // an alert of TLS
		t.log.Warn("refused", "a member refuses the certificate of this node", slog.String("to", key.addr), logging.Error(err))
	}
	return c
}

// findConn returns an open packet connection to a member. Either end may have
// opened it. findConn returns nil if there is none, or if the certificate of
// the member does not contain the name in key. t.mu is held.
func (t *Transport) findConn(key peerKey) *packetConn {
	c := t.byAddr[key.addr]
	if c == nil || key.name != "" && verifyName(c.leaf, key.name) != nil {
		return nil
	}
	return c
}

// newPacketConn returns a packetConn that uses conn. See packetConn for
// peerAddr and addr.
func newPacketConn(conn net.Conn, peerAddr netip.AddrPort, addr string) *packetConn {
	c := &packetConn{Conn: conn, peerAddr: peerAddr, addr: addr, ended: make(chan struct{})}
	c.lastUsed.Store(time.Now().UnixNano())
	setAckTimeout(tcpConn(conn), writeTimeout)
	_ = tcpConn(conn).SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveAfter, Interval: writeTimeout})
	return c
}

// addConn registers a packet connection. If there are maxConns already, it
// closes the one that has not been used for the longest time. After Shutdown it
// closes c and returns false.
func (t *Transport) addConn(c *packetConn) bool {
	if secure, ok := c.Conn.(*tls.Conn); ok {
		c.leaf = secure.ConnectionState().PeerCertificates[0]
		c.expires = t.tls.expiry(c.leaf)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		tcpConn(c.Conn).Close()
		return false
	}
	if len(t.conns) >= maxConns {
		var oldest *packetConn
		for other := range t.conns {
			if oldest == nil || other.lastUsed.Load() < oldest.lastUsed.Load() {
				oldest = other
			}
		}
		t.removeConn(oldest)
		oldest.closeTCP()
	}
	t.conns[c] = struct{}{}
	t.byAddr[c.addr] = c
	c.timer = time.AfterFunc(c.timeLeft(), func() { t.closeExpired(c) })
	return true
}

// timeLeft returns how long the connection may stay open if it is not used. The
// limits are idleTimeout and the expiry of the certificates.
func (c *packetConn) timeLeft() time.Duration {
	left := time.Until(time.Unix(0, c.lastUsed.Load()).Add(idleTimeout))
	if !c.expires.IsZero() {
		left = min(left, time.Until(c.expires))
	}
	return left
}

// closeExpired closes a connection if it has been idle for too long, or if a
// certificate has expired. Otherwise it restarts the timer of the connection.
func (t *Transport) closeExpired(c *packetConn) {
	if c.timeLeft() <= 0 {
		t.closeConn(c)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, open := t.conns[c]; open {
		c.timer.Reset(max(c.timeLeft(), time.Second))
	}
}

// verifyConns is called when the certificate files have changed. It closes the
// packet connections to members whose certificates are no longer valid.
func (t *Transport) verifyConns() {
	t.mu.Lock()
	conns := slices.Collect(maps.Keys(t.conns))
	t.mu.Unlock()
	for _, c := range conns {
		if err := t.tls.verify(c.Conn.(*tls.Conn).ConnectionState(), x509.ExtKeyUsageAny); err != nil {
			t.closeConn(c)
		}
	}
}

// closeConn closes a packet connection and removes it from the Transport.
func (t *Transport) closeConn(c *packetConn) {
	t.mu.Lock()
	t.removeConn(c)
	t.mu.Unlock()
	c.closeTCP()
}

// removeConn removes a packet connection from the Transport. t.mu is held.
func (t *Transport) removeConn(c *packetConn) {
	delete(t.conns, c)
	if t.byAddr[c.addr] == c {
		delete(t.byAddr, c.addr)
	}
}

// closeTCP closes the TCP connection. It does not send the close_notify alert
// of TLS (RFC 8446, section 6.1), because that could block.
func (c *packetConn) closeTCP() {
	c.timer.Stop()
	tcpConn(c.Conn).Close()
}

// tcpConn returns conn, or with TLS the TCP connection that conn uses.
func tcpConn(conn net.Conn) *net.TCPConn {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(*net.TCPConn)
}

// writePackets sends packets in one write. Each packet is preceded by its
// length in two bytes. c.writeMu is held.
func (c *packetConn) writePackets(packets ...[]byte) error {
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	*buf = (*buf)[:0]
	for _, b := range packets {
		*buf = binary.BigEndian.AppendUint16(*buf, uint16(len(b)))
		*buf = append(*buf, b...)
	}
	c.unanswered.Add(int64(len(*buf) + packetOverhead*len(packets)))
	return c.writeBytes(*buf)
}

// writeRequest sends a request for a stream. It consists of two zero bytes in
// place of the length of a packet, and a token.
func (c *packetConn) writeRequest(id token) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	return c.writeBytes(append([]byte{0, 0}, id[:]...))
}

// writeBytes writes b to the connection. Its timeout is between one and two
// times writeTimeout. c.writeMu is held.
func (c *packetConn) writeBytes(b []byte) error {
	now := time.Now()
	c.lastUsed.Store(now.UnixNano())
	if c.writeDeadline.Sub(now) < writeTimeout { // not for each write, because these calls are slow
		// From an address that the host has lost, nothing arrives. TCP may notice
		// that only after half a minute.
		if sockets.OfHost(netip.Addr{}).IsForeign(address.Of(c.LocalAddr()).Addr()) {
			return net.ErrClosed
		}
		c.writeDeadline = now.Add(2 * writeTimeout)
		c.SetWriteDeadline(c.writeDeadline)
	}
	_, err := c.Write(b)
	return err
}

// buffers contains reusable buffers for packetConn.writePackets.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// addAccepted registers an accepted packet connection. With TLS, it also sends
// the byte ready, for which the peer waits. It returns nil after Shutdown.
func (t *Transport) addAccepted(conn net.Conn, peerAddr netip.AddrPort) *packetConn {
	c := newPacketConn(conn, peerAddr, peerAddr.String())
	c.writeMu.Lock() // no packet may be sent before ready
	defer c.writeMu.Unlock()
	if !t.addConn(c) {
		return nil
	}
	if t.tls != nil {
		_ = c.writeBytes([]byte{ready}) // after an error, receive fails as well
	}
	return c
}

// receive reads packets from a connection until it is closed.
func (t *Transport) receive(c *packetConn) {
	defer close(c.ended)
	defer t.closeConn(c)
	r := bufio.NewReaderSize(c.Conn, readBuffer)
	from := net.UDPAddrFromAddrPort(c.peerAddr)
	for {
		b, err := t.readPacket(c, r)
		if err != nil {
			return
		}
		now := time.Now()
		c.lastUsed.Store(now.UnixNano())
		c.unanswered.Store(0)
		select {
		case t.packets <- &memberlist.Packet{Buf: b, From: from, Timestamp: now}:
		case <-t.ctx.Done():
			return
		}
	}
}

// readPacket returns the next packet from r, which reads from c. It also
// handles the requests for streams that precede the packet.
func (t *Transport) readPacket(c *packetConn, r *bufio.Reader) ([]byte, error) {
	for {
		var size [2]byte
		if _, err := io.ReadFull(r, size[:]); err != nil {
			return nil, err
		}
		if n := binary.BigEndian.Uint16(size[:]); n > 0 {
			b := make([]byte, n)
			_, err := io.ReadFull(r, b)
			return b, err
		}
		var id token // the length 0 means a request for a stream
		if _, err := io.ReadFull(r, id[:]); err != nil {
			return nil, err
		}
		t.handleRequest(c, id)
	}
}
