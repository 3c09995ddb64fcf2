package memberlisttest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
)

// noDeliveriesAfterShutdown shuts down transport b while transport a sends data
// to it. Afterwards, b must not deliver anything.
func noDeliveriesAfterShutdown(pair *transports) error {
	if _, err := deliver(pair.a, pair.b, pair.b.addr, "hello", nil); err != nil {
		return err
	}
	var sending sync.WaitGroup
	stop := make(chan struct{})
	sending.Go(func() { pair.sendUntil(stop) })
	time.Sleep(shortDelay)
	err := pair.b.shutdownRepeatedly()
	if err == nil {
		err = pair.b.checkIdle()
	}
	close(stop)
	sending.Wait()
	_, _ = pair.b.write("after Shutdown", pair.a.addr) // may fail but must return
	return err
}

// sendUntil sends datagrams and opens streams from a to b until stop is closed.
func (pair *transports) sendUntil(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(time.Millisecond):
		}
		_, _ = pair.a.write("hello", pair.b.addr)
		if conn, err := pair.a.dial(pair.b.addr, shortDelay); err == nil {
			_ = conn.SetDeadline(time.Now().Add(shortDelay))
			_, _ = io.WriteString(conn, "hello")
			_ = conn.Close()
		}
	}
}

// shutdownRepeatedly calls Shutdown twice concurrently and then once more. Each
// call must succeed.
func (e *endpoint) shutdownRepeatedly() error {
	return within(eventTimeout, "Shutdown", func() error {
		errs := make([]error, 3)
		var both sync.WaitGroup
		both.Go(func() { errs[0] = e.Shutdown() })
		both.Go(func() { errs[1] = e.Shutdown() })
		both.Wait()
		errs[2] = e.Shutdown()
		if err := errors.Join(errs...); err != nil {
			return fmt.Errorf("Shutdown: %w", err)
		}
		return nil
	})
}

// checkIdle checks that a transport delivers nothing within idlePeriod. It
// ignores the data that is already in the channels.
func (e *endpoint) checkIdle() error {
	e.drain()
	timer := time.NewTimer(idlePeriod)
	defer timer.Stop()
	packets, streams := e.packets, e.streams
	for {
		select {
		case p, open := <-packets:
			if open {
				return fmt.Errorf("a datagram was delivered after Shutdown: %.20q", p.Buf)
			}
			packets = nil // the channel is closed; do not receive from it again
		case conn, open := <-streams:
			if open {
				_ = conn.Close()
				return errors.New("a stream was delivered after Shutdown")
			}
			streams = nil
		case <-timer.C:
			return nil
		}
	}
}

// shutdownWithFullChannels shuts down transport b after transport a has sent a
// lot of data that was not read from the channels of b.
func shutdownWithFullChannels(pair *transports) error {
	var dialing sync.WaitGroup
	defer dialing.Wait()
	for range 8 {
		dialing.Go(func() {
			if conn, err := pair.a.dial(pair.b.addr, eventTimeout); err == nil {
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(eventTimeout))
				_, _ = io.WriteString(conn, "hello")
			}
		})
	}
	err := within(eventTimeout, "WriteTo, to a node that takes nothing,", func() error {
		for i := range 3000 { // more than fit into the channel of a usual transport
			_, _ = pair.a.write(testData(i, usualDatagram), pair.b.addr)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := pair.b.shutdownRepeatedly(); err != nil {
		return fmt.Errorf("with full channels: %w", err)
	}
	return nil
}

// ingestion checks IngestPacket and IngestStream, if the transport has these
// methods.
func ingestion(pair *transports) error {
	aware, ok := pair.b.Transport.(memberlist.IngestionAwareTransport)
	if !ok {
		return nil
	}
	source, received := &net.UDPAddr{IP: net.IP{192, 0, 2, 1}, Port: 7}, time.Unix(1_000_000, 0)
	for _, shouldClose := range []bool{true, false} {
		conn := &stubConn{text: "a datagram"}
		result := make(chan error, 1)
		go func() { result <- aware.IngestPacket(conn, source, received, shouldClose) }()
		p := pair.b.next(eventTimeout)
		switch err := <-result; {
		case err != nil:
			return fmt.Errorf("IngestPacket: %w", err)
		case p == nil || string(p.Buf) != conn.text || p.From.String() != source.String() || !p.Timestamp.Equal(received):
			return fmt.Errorf("IngestPacket delivered %+v", p)
		case conn.closed != shouldClose:
			return fmt.Errorf("IngestPacket closed the connection: %t, want %t", conn.closed, shouldClose)
		}
	}
	conn := &stubConn{}
	result := make(chan error, 1)
	go func() { result <- aware.IngestStream(conn) }()
	got, err := pair.b.accept()
	if err := errors.Join(err, <-result); err != nil {
		return fmt.Errorf("IngestStream: %w", err)
	}
	if got != net.Conn(conn) || conn.closed {
		return fmt.Errorf("IngestStream delivered %v, closed: %t", got, conn.closed)
	}
	return refusedIngestion(pair, aware)
}

// refusedIngestion checks that IngestPacket returns an error if reading from
// the connection fails, and that IngestStream returns an error after Shutdown.
func refusedIngestion(pair *transports, aware memberlist.IngestionAwareTransport) error {
	broken := &stubConn{err: io.ErrUnexpectedEOF}
	if err := aware.IngestPacket(broken, &net.UDPAddr{}, time.Now(), true); err == nil || !broken.closed {
		return fmt.Errorf("IngestPacket with a broken connection returned %v, closed: %t", err, broken.closed)
	}
	if err := pair.b.Shutdown(); err != nil {
		return fmt.Errorf("Shutdown: %w", err)
	}
	return within(eventTimeout, "ingesting after Shutdown", func() error {
		late := &stubConn{}
		if err := aware.IngestStream(late); err == nil || late.closed {
			return fmt.Errorf("IngestStream after Shutdown returned %v, closed: %t", err, late.closed)
		}
		return nil
	})
}

// stubConn is a connection from which text can be read once. Further reads
// return err, or io.EOF if err is nil.
type stubConn struct {
	net.Conn // nil; only the methods below are called
	text     string
	err      error
	read     int // number of bytes of text that have been read
	closed   bool
}

// Read implements net.Conn.
func (c *stubConn) Read(b []byte) (int, error) {
	n := copy(b, c.text[c.read:])
	c.read += n
	switch {
	case n > 0:
		return n, nil
	case c.err != nil:
		return 0, c.err
	default:
		return 0, io.EOF
	}
}

// Close implements net.Conn.
func (c *stubConn) Close() error {
	c.closed = true
	return nil
}

// SetDeadline implements net.Conn. Deadlines have no effect because Read does
// not block.
func (c *stubConn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn.
func (c *stubConn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn.
func (c *stubConn) SetWriteDeadline(time.Time) error { return nil }

// RemoteAddr implements net.Conn.
func (c *stubConn) RemoteAddr() net.Addr { return &net.TCPAddr{} }
