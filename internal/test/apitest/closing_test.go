package apitest

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// wrapping is a transport that passes each stream through a function.
type wrapping struct {
	memberlist.Transport
	wrap    func(net.Conn) net.Conn
	streams chan net.Conn
}

func (w wrapping) StreamCh() <-chan net.Conn { return w.streams }

func (w wrapping) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := w.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return w.wrap(conn), nil
}

// wrapStreams returns a tweak for a node with a wrapping transport.
func wrapStreams(t *testing.T, wrap func(net.Conn) net.Conn) func(*memberlist.Config) {
	return func(c *memberlist.Config) {
		w := wrapping{c.Transport, wrap, make(chan net.Conn, 100)}
		c.Transport = w
		go func() {
			for {
				select {
				case conn := <-w.Transport.StreamCh():
					w.streams <- wrap(conn)
				case <-t.Context().Done():
					return
				}
			}
		}()
	}
}

// fragileConn fails the test where an HTTP/2 response panics. Its reads and writes
// are late, like those of a goroutine that waits for a CPU.
type fragileConn struct {
	net.Conn
	t        *testing.T
	isClosed atomic.Bool
}

const cpuWait = 10 * time.Millisecond

func (c *fragileConn) Read(b []byte) (int, error) {
	defer time.Sleep(cpuWait)
	return c.Conn.Read(b)
}

func (c *fragileConn) Write(b []byte) (int, error) {
	if time.Sleep(cpuWait); c.isClosed.Load() {
		c.t.Error("the node writes to a stream that it has closed, which panics with ckit's transport")
	}
	return c.Conn.Write(b)
}

func (c *fragileConn) Close() error {
	c.isClosed.Store(true)
	return c.Conn.Close()
}

func TestNoWriteFollowsClose(t *testing.T) {
	for stop := cpuWait / 2; stop < 15*cpuWait; stop += cpuWait {
		synctest.Test(t, func(t *testing.T) {
			s := newVirtualCluster(t)
			fragile := wrapStreams(t, func(c net.Conn) net.Conn { return &fragileConn{Conn: c, t: t} })
			a, b := s.create("a", lan, fragile), s.create("b", lan)
			for from, to := range map[*memberlist.Memberlist]*memberlist.Node{a: b.LocalNode(), b: a.LocalNode()} {
				go from.Join([]string{to.Address()})
				go from.SendReliable(to, []byte("message"))
			}
			time.Sleep(stop)
			a.Shutdown()
			time.Sleep(time.Second)
		})
	}
}

// timelessConn ignores the deadlines of writes.
type timelessConn struct{ net.Conn }

func (c timelessConn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }
func (timelessConn) SetWriteDeadline(time.Time) error { return nil }

func TestShutdownEndsABlockedWrite(t *testing.T) {
	for limit, wrap := range map[time.Duration]func(net.Conn) net.Conn{
		50 * time.Millisecond:  func(c net.Conn) net.Conn { return c },
		500 * time.Millisecond: func(c net.Conn) net.Conn { return timelessConn{c} },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newVirtualCluster(t)
			a := s.create("a", lan, uncompressed, wrapStreams(t, wrap), func(c *memberlist.Config) { c.Transport = keepsStreams{c.Transport} })
			to := s.create("b", lan).LocalNode()
			s.SetLine("b", memberlisttest.Line{Down: 100 * memberlisttest.Kbit})
			sent := nodetest.Async(func() error { return a.SendReliable(to, make([]byte, 8<<20)) })
			time.Sleep(time.Second)
			begun := time.Now()
			a.Shutdown()
			if err := <-sent; err == nil || time.Since(begun) > limit {
				t.Errorf("SendReliable returns %v, %v after Shutdown has begun; want an error within %v", err, time.Since(begun), limit)
			}
		})
	}
}

// keepsStreams is a transport whose Shutdown leaves the streams to the node.
type keepsStreams struct{ memberlist.Transport }

func (keepsStreams) Shutdown() error { return nil }
