package main

// This file adds latency in user space, in the same way for both sides: each
// write reaches its socket later, and a dial takes a round trip. TCP itself sees
// no latency, so there is no slow start.

import (
	"net"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
)

// maxDelayed is the number of writes that a delayLine holds before it blocks,
// like a full socket buffer. No row has so many on one line.
const maxDelayed = 1024

// delayLine carries out writes after a constant latency, in their order.
type delayLine struct {
	latency time.Duration
	writes  chan delayedWrite
	closed  chan struct{}
	close   func()
}

type delayedWrite struct {
	due   time.Time
	data  *[]byte // from buffers
	write func([]byte)
}

// buffers keeps the copies of delayed data from adding garbage to the
// measurement.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// newDelayLine starts a line. After close, the line carries out the remaining
// writes, and then calls drained.
func newDelayLine(latency time.Duration, drained func()) *delayLine {
	l := &delayLine{latency: latency, writes: make(chan delayedWrite, maxDelayed), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() { close(l.closed) })
	go func() {
		defer drained()
		for w, ok := l.next(); ok; w, ok = l.next() {
			time.Sleep(time.Until(w.due))
			w.write(*w.data)
			buffers.Put(w.data)
		}
	}()
	return l
}

// next waits for a write. ok is false if the line is closed and empty.
func (l *delayLine) next() (w delayedWrite, ok bool) {
	select {
	case w = <-l.writes:
		return w, true
	case <-l.closed:
		if len(l.writes) == 0 {
			return w, false
		}
		return <-l.writes, true
	}
}

func (l *delayLine) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// add calls write with a copy of data after the latency.
func (l *delayLine) add(data []byte, write func([]byte)) error {
	if l.isClosed() {
		return net.ErrClosed
	}
	w := delayedWrite{time.Now().Add(l.latency), buffers.Get().(*[]byte), write}
	*w.data = append((*w.data)[:0], data...)
	select {
	case l.writes <- w:
		return nil
	case <-l.closed:
		return net.ErrClosed
	}
}

// delayedConn delays what is written to a connection. Writes have no deadline.
type delayedConn struct {
	net.Conn
	line *delayLine
}

func delayConn(conn net.Conn, latency time.Duration) net.Conn {
	return &delayedConn{conn, newDelayLine(latency, func() { _ = conn.Close() })}
}

func (c *delayedConn) Write(data []byte) (int, error) {
	if err := c.line.add(data, c.writeNow); err != nil {
		return 0, err
	}
	return len(data), nil
}

func (c *delayedConn) writeNow(data []byte) {
	if _, err := c.Conn.Write(data); err != nil {
		c.line.close()
	}
}

func (c *delayedConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *delayedConn) SetWriteDeadline(time.Time) error { return nil }

func (c *delayedConn) Close() error {
	c.line.close()
	return nil
}

// delayDial opens a delayed connection, in a round trip.
func delayDial(latency time.Duration, dial func() (net.Conn, error)) (net.Conn, error) {
	time.Sleep(2 * latency)
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	return delayConn(conn, latency), nil
}

// delayedListener delays the connections that it accepts.
type delayedListener struct {
	net.Listener
	latency time.Duration
}

func (l delayedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return delayConn(conn, l.latency), nil
}

// delayedTransport delays the packets and streams that a node sends.
type delayedTransport struct {
	memberlist.Transport
	packets *delayLine
	streams chan net.Conn
}

func delayTransport(inner memberlist.Transport, latency time.Duration) memberlist.Transport {
	t := &delayedTransport{inner, newDelayLine(latency, func() {}), make(chan net.Conn)}
	go t.accept()
	return t
}

// accept passes the incoming streams on, until Shutdown.
func (t *delayedTransport) accept() {
	for incoming := t.Transport.StreamCh(); ; {
		select {
		case conn := <-incoming:
			conn = delayConn(conn, t.packets.latency)
			select {
			case t.streams <- conn:
			case <-t.packets.closed:
				_ = conn.Close()
			}
		case <-t.packets.closed:
			return
		}
	}
}

func (t *delayedTransport) StreamCh() <-chan net.Conn { return t.streams }

func (t *delayedTransport) WriteTo(packet []byte, addr string) (time.Time, error) {
	return time.Now(), t.packets.add(packet, func(packet []byte) { _, _ = t.Transport.WriteTo(packet, addr) })
}

func (t *delayedTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return delayDial(t.packets.latency, func() (net.Conn, error) { return t.Transport.DialTimeout(addr, timeout) })
}

func (t *delayedTransport) Shutdown() error {
	t.packets.close()
	return t.Transport.Shutdown()
}
