package memnet

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

// stream is a connection between two nodes. The client is the node that dialed,
// the server is the other one.
type stream struct {
	net       *Network
	direction direction // from the client to the server

	client, server     *conn // the two ends
	toClient, toServer *flow // the data in each direction
}

// connect creates a stream between two nodes. The network's mutex must be held.
func (n *Network) connect(client, server *Node) *stream {
	s := newStream(n, client.addr, server.addr)
	s.client.node, s.server.node = client, server
	s.direction = direction{client.name, server.name}
	n.streams[s] = struct{}{}
	s.toServer.rand = n.newStreamRand(s.direction)
	s.toClient.rand = n.newStreamRand(s.direction.reverse())
	n.applyFaults(s)
	return s
}

// Pipe returns the two ends of a stream that belongs to no network. a is the
// address of the first end, b is the address of the second.
func Pipe(a, b net.Addr) (net.Conn, net.Conn) {
	s := newStream(new(Network), a, b)
	return s.client, s.server
}

// newStream creates a stream between two addresses, without faults.
func newStream(n *Network, client, server net.Addr) *stream {
	s := &stream{net: n, toClient: new(flow), toServer: new(flow)}
	s.client = &conn{stream: s, in: s.toClient, out: s.toServer, local: client, remote: server}
	s.server = &conn{stream: s, in: s.toServer, out: s.toClient, local: server, remote: client}
	return s
}

// reset resets both directions. Data in transit is lost.
func (s *stream) reset() {
	s.toServer.change(s.toServer.reset)
	s.toClient.change(s.toClient.reset)
	s.forget()
}

// forget removes the stream from the network.
func (s *stream) forget() {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	delete(s.net.streams, s)
}

// conn is one end of a stream.
type conn struct {
	stream        *stream
	node          *Node // the node at this end; nil for a Pipe
	in, out       *flow // received and sent data
	local, remote net.Addr
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.in.read(b)
	if err != nil && err != io.EOF { // io.EOF must not be wrapped
		err = c.opError("read", err)
	}
	return n, err
}

// Write implements net.Conn. It blocks while the buffer is full.
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.out.write(b)
	if err == errBroken {
		// The other end can still read the data that was sent, but this
		// end receives nothing more.
		c.in.change(c.in.reset)
		err = syscall.ECONNRESET
	}
	if err != nil {
		err = c.opError("write", err)
	}
	return n, err
}

// Close closes both directions. The other end can still read the data that was
// written. The sending direction is closed first: as with TCP, a goroutine
// whose Read has failed for the Close cannot write any more.
func (c *conn) Close() error {
	c.out.change(c.out.closeWrite)
	c.in.change(c.in.closeRead)
	if c.in.bothClosed() && c.out.bothClosed() {
		c.stream.forget()
	}
	return nil
}

// CloseWrite closes the sending direction, like (*net.TCPConn).CloseWrite.
func (c *conn) CloseWrite() error {
	c.out.change(c.out.closeWrite)
	return nil
}

// LocalAddr returns the address of this end's node.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr returns the address of the other end's node.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.readDeadline = t })
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.change(func() { c.out.writeDeadline = t })
	return nil
}

// opError returns err as a *net.OpError.
func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: c.local.Network(), Source: c.local, Addr: c.remote, Err: err}
}
