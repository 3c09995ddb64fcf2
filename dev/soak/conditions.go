package main

import (
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
)

// conditions holds the simulated network faults. They affect the packets that a
// faultyTransport sends and the connections that it opens. Half of the nodes
// use a faultyTransport.
type conditions struct {
	mu        sync.Mutex
	loss      float64              // probability that a packet is lost
	duplicate float64              // probability that a packet arrives twice
	breaks    float64              // probability that a stream breaks
	separated map[string]bool      // addresses of the nodes on one side of a partition
	blocked   map[string]time.Time // address of a node -> time until which its writes block
}

// reset removes all faults.
func (c *conditions) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loss, c.duplicate, c.breaks = 0, 0, 0
	c.separated, c.blocked = nil, nil
}

// change calls modify, which may write to all fields.
func (c *conditions) change(modify func(c *conditions)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	modify(c)
}

// packetFaults are the faults that affect one packet.
type packetFaults struct {
	lost, duplicate bool
	blockedFor      time.Duration // the write blocks for this time, if it is positive
}

// forPacket chooses the faults for a packet between two addresses.
func (c *conditions) forPacket(from, to string) (f packetFaults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f.lost = c.separated[from] != c.separated[to] || rand.Float64() < c.loss
	f.duplicate = rand.Float64() < c.duplicate
	f.blockedFor = time.Until(c.blocked[from])
	return f
}

// forStream reports whether a stream between two addresses can be opened, and
// whether it will break.
func (c *conditions) forStream(from, to string) (open, breaks bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.separated[from] == c.separated[to], rand.Float64() < c.breaks
}

// faultyTransport is a transport with simulated faults.
type faultyTransport struct {
	memberlist.Transport
	conditions *conditions
	local      string // host and port of the node
}

var errBroken = errors.New("connection broken by the test")

// WriteTo implements memberlist.Transport.
func (t *faultyTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	f := t.conditions.forPacket(t.local, addr)
	time.Sleep(f.blockedFor)
	if f.lost {
		return time.Now(), nil
	}
	if f.duplicate {
		if _, err := t.Transport.WriteTo(b, addr); err != nil {
			return time.Time{}, err
		}
	}
	return t.Transport.WriteTo(b, addr)
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *faultyTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

// DialTimeout implements memberlist.Transport.
func (t *faultyTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	open, breaks := t.conditions.forStream(t.local, addr)
	if !open {
		return nil, errBroken
	}
	conn, err := t.Transport.DialTimeout(addr, timeout)
	if err == nil && breaks {
		conn = &breakingConn{Conn: conn, left: rand.IntN(2000)}
	}
	return conn, err
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *faultyTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

// breakingConn is a connection that breaks during a Write.
type breakingConn struct {
	net.Conn
	left int // number of bytes that can still be written
}

// Write implements net.Conn.
func (c *breakingConn) Write(b []byte) (int, error) {
	if len(b) <= c.left {
		c.left -= len(b)
		return c.Conn.Write(b)
	}
	n, err := c.Conn.Write(b[:c.left])
	c.left -= n
	if err == nil {
		err = errBroken
	}
	_ = c.Conn.Close() // Write returns its own error
	return n, err
}
