package apitest

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// firewall drops the dials on some paths, and counts the bytes of all streams.
type firewall struct {
	dropped sync.Map // each key is a dialPath
	bytes   atomic.Int64
}

// A dialPath leads from a member to an address.
type dialPath struct{ from, to string }

func (f *firewall) install(c *memberlist.Config) {
	c.Transport = dialWith{c.Transport.(*memberlisttest.Transport), func(inner *memberlisttest.Transport, to memberlist.Address, timeout time.Duration) (net.Conn, error) {
		if _, isDropped := f.dropped.Load(dialPath{c.Name, to.Addr}); isDropped {
			time.Sleep(timeout)
			return nil, os.ErrDeadlineExceeded
		}
		conn, err := inner.DialAddressTimeout(to, timeout)
		if err != nil {
			return nil, err
		}
		return meteredConn{conn, &f.bytes}, nil
	}}
}

// meteredConn counts the bytes of both directions.
type meteredConn struct {
	net.Conn
	total *atomic.Int64
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.total.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.total.Add(int64(n))
	return n, err
}
