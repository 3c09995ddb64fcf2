package cluster

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// closingProxy is a transport behind a proxy. The proxy accepts a long message, but
// may close the connection instead of passing it on.
type closingProxy struct {
	memberlist.Transport
	closes *atomic.Int64 // how many further connections
}

func (p closingProxy) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := p.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return &proxiedConn{Conn: conn, closes: p.closes}, nil
}

type proxiedConn struct {
	net.Conn
	closes   *atomic.Int64
	isClosed atomic.Bool
}

func (c *proxiedConn) Write(b []byte) (int, error) {
	if len(b) > 2000 && c.closes.Add(-1) >= 0 {
		c.isClosed.Store(true)
		return len(b), c.Close()
	}
	return c.Conn.Write(b)
}

func (c *proxiedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.isClosed.Load() {
		return 0, io.EOF
	}
	return n, err
}

func TestLongDataOutlastsClosedConnections(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		var closes, heard atomic.Int64
		to, from := c.nodes[0], c.add(c.newWith("n1", func(conf *memberlist.Config) {
			conf.Transport, conf.EnableCompression = closingProxy{conf.Transport, &closes}, false
		}))
		values, messages := OpenMap[string](to, "m"), OpenTopic[string](to, "t").Subscribe(t.Context())
		go func() {
			for range messages {
				heard.Add(1)
			}
		}()
		writer, publisher, long := OpenMap[string](from, "m"), OpenTopic[string](from, "t"), strings.Repeat("x", 7000)
		wantArrival := func(what string, send func() error, hasArrived func() bool) {
			time.Sleep(5 * time.Second)
			closes.Store(2)
			if err := send(); err != nil {
				t.Fatal(err)
			}
			c.eventually(time.Minute, what+" arrives, although a proxy has closed its connection", hasArrived)
			if closes.Load() == 2 {
				t.Errorf("%s has not passed the proxy", what)
			}
		}
		for i := range 3 {
			wantArrival("a value", func() error { return writer.Put(fmt.Sprint(i), long) }, func() bool { return values.Len() > i })
			wantArrival("a message", func() error { return publisher.Publish(long) }, func() bool { return heard.Load() > int64(i) })
		}
	})
}
