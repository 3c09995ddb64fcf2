package memberlist_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"go.uber.org/goleak"
)

// The tests in this file use the network in the same way as other packages do:
// through a MockTransport.

// addrOf returns the address of a transport.
func addrOf(tr *MockTransport) string {
	ip, port, err := tr.FinalAdvertiseAddr("", 0)
	if err != nil {
		panic(err)
	}
	return net.JoinHostPort(ip.String(), fmt.Sprint(port))
}

// mockPair returns two transports that are connected by a MockNetwork.
func mockPair() (a, b *MockTransport) {
	var n MockNetwork
	return n.NewTransport("a"), n.NewTransport("b")
}

// mockStream opens a stream from transport a to transport b, and returns both
// ends.
func mockStream(t *testing.T, a, b *MockTransport) (dialed, accepted net.Conn) {
	t.Helper()
	dialed, err := a.DialTimeout(addrOf(b), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return dialed, <-b.StreamCh()
}

// Transport b is shut down while a and b send packets to each other.
// Afterwards, b must neither send nor receive anything.
func TestClosedMockTransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := mockPair()
		var wg sync.WaitGroup
		flood := func(from, to *MockTransport) {
			for range 2 * memnet.InboxSize {
				from.WriteTo([]byte("gossip"), addrOf(to))
			}
		}
		wg.Go(func() { flood(a, b) })
		wg.Go(func() { flood(b, a) })
		if err := b.Shutdown(); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		wg.Wait()
		if err := b.Shutdown(); err != nil {
			t.Errorf("second shutdown: %v", err)
		}
		before := len(b.PacketCh()) // packets that arrived before the shutdown
		for _, to := range []Address{{Addr: addrOf(b)}, {Addr: addrOf(b), Name: "b"}, {Name: "b"}} {
			if _, err := a.WriteToAddress([]byte("x"), to); err == nil {
				t.Errorf("write to a closed transport at %v: no error", &to)
			}
			if _, err := a.DialAddressTimeout(to, time.Second); err == nil {
				t.Errorf("dial of a closed transport at %v: no error", &to)
			}
		}
		if got := len(b.PacketCh()); got != before {
			t.Errorf("%d packets arrived after shutdown", got-before)
		}
		if _, err := b.WriteTo([]byte("x"), addrOf(a)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("write from a closed transport: %v", err)
		}
		if _, err := b.DialTimeout(addrOf(a), time.Second); !errors.Is(err, net.ErrClosed) {
			t.Errorf("dial from a closed transport: %v", err)
		}
	})
}

func TestMockTransportAddresses(t *testing.T) {
	var n MockNetwork
	for _, want := range []string{"127.0.0.1:1", "127.0.0.1:2"} {
		tr := n.NewTransport("x")
		ip, port, err := tr.FinalAdvertiseAddr("10.0.0.1", 7) // it must ignore the arguments
		if text := net.JoinHostPort(ip.String(), fmt.Sprint(port)); err != nil || text != want || len(ip) != 4 {
			t.Errorf("advertises %s, want %s: %v", text, want, err)
		}
	}
}

func TestMockPacketIsCopied(t *testing.T) {
	a, b := mockPair()
	buf := []byte("hello")
	before := time.Now()
	sent, err := a.WriteTo(buf, addrOf(b))
	if err != nil {
		t.Fatal(err)
	}
	copy(buf, "XXXXX")
	p := <-b.PacketCh()
	if string(p.Buf) != "hello" || p.From.String() != addrOf(a) {
		t.Errorf("received %q from %v", p.Buf, p.From)
	}
	if sent.Before(before) || p.Timestamp.Before(sent) {
		t.Errorf("sent at %v, arrived at %v", sent, p.Timestamp)
	}
	if _, err := b.WriteTo([]byte("back"), p.From.String()); err != nil {
		t.Errorf("reply to the source address: %v", err)
	}
	if p := <-a.PacketCh(); string(p.Buf) != "back" {
		t.Errorf("the reply is %q", p.Buf)
	}
}

// A packet must be delivered to the node at the destination address. If the
// network has never assigned this address, the packet must be delivered to the
// latest node with the destination name.
func TestMockAddressing(t *testing.T) {
	var n MockNetwork
	from, first, second := n.NewTransport("from"), n.NewTransport("twin"), n.NewTransport("twin")
	for name, c := range map[string]struct {
		to   Address
		want *MockTransport
	}{
		"address only":                         {Address{Addr: addrOf(first)}, first},
		"address of one node, name of another": {Address{Addr: addrOf(first), Name: "from"}, first},
		"name only":                            {Address{Name: "twin"}, second},
		"name and an unknown address":          {Address{Addr: "example.org:1", Name: "twin"}, second},
		"unknown address":                      {Address{Addr: "127.0.0.1:9999"}, nil},
		"unknown name":                         {Address{Name: "unknown"}, nil},
		"empty address":                        {Address{}, nil},
		"the sender itself":                    {Address{Name: "from"}, from},
	} {
		_, err := from.WriteToAddress([]byte("x"), c.to)
		if (err == nil) != (c.want != nil) {
			t.Errorf("%s: the error is %v", name, err)
		}
		for _, tr := range []*MockTransport{from, first, second} {
			if got := len(tr.PacketCh()); got != 0 && tr != c.want {
				t.Errorf("%s: %s received the packet", name, addrOf(tr))
			} else if got == 0 && tr == c.want {
				t.Errorf("%s: %s did not receive the packet", name, addrOf(tr))
			}
			for len(tr.PacketCh()) > 0 {
				<-tr.PacketCh()
			}
		}
	}
}

// Node a is restarted: current has the name of former, but another address.
func TestMockTransportReusesName(t *testing.T) {
	var n MockNetwork
	former, current, other := n.NewTransport("a"), n.NewTransport("a"), n.NewTransport("other")
	former.Shutdown()
	if _, err := other.WriteToAddress([]byte("x"), Address{Name: "a"}); err != nil || len(current.PacketCh()) != 1 {
		t.Errorf("write to the name of the restarted node: %v", err)
	}
	if _, err := other.WriteToAddress([]byte("x"), Address{Addr: addrOf(former), Name: "a"}); err == nil {
		t.Error("write to the former address of the restarted node: no error")
	}
}

// Packets to a full inbox must be lost without an error.
func TestMockInboxLimit(t *testing.T) {
	a, b := mockPair()
	for i := range memnet.InboxSize + 10 {
		if _, err := a.WriteTo([]byte{1}, addrOf(b)); err != nil {
			t.Fatalf("datagram %d: %v", i, err)
		}
	}
	if got := len(b.PacketCh()); got != memnet.InboxSize {
		t.Errorf("%d packets are queued, want %d", got, memnet.InboxSize)
	}
}

func TestMockStreamReadAfterClose(t *testing.T) {
	a, b := mockPair()
	dialed, accepted := mockStream(t, a, b)
	if dialed.LocalAddr().String() != addrOf(a) || dialed.RemoteAddr().String() != addrOf(b) ||
		accepted.LocalAddr().String() != addrOf(b) || accepted.RemoteAddr().String() != addrOf(a) {
		t.Errorf("the addresses are %v to %v and %v to %v",
			dialed.LocalAddr(), dialed.RemoteAddr(), accepted.LocalAddr(), accepted.RemoteAddr())
	}
	want := bytes.Repeat([]byte("state"), 10_000)
	if n, err := dialed.Write(want); n != len(want) || err != nil {
		t.Fatalf("wrote %d: %v", n, err)
	}
	dialed.Close()
	got, err := io.ReadAll(accepted)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes, want %d: %v", len(got), len(want), err)
	}
	// As with TCP, only the second write fails.
	if n, err := accepted.Write([]byte("x")); n != 1 || err != nil {
		t.Errorf("first write to a stream that the peer has closed: %d, %v", n, err)
	}
	if _, err := accepted.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("second write to a stream that the peer has closed: %v", err)
	}
	if _, err := dialed.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("read from a closed stream: %v", err)
	}
	if _, err := dialed.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write to a closed stream: %v", err)
	}
}

// A write that is longer than the buffer of the stream must continue when the
// peer reads.
func TestMockStreamBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := mockPair()
		dialed, accepted := mockStream(t, a, b)
		want := make([]byte, 3*memnet.BufferSize+7)
		for i := range want {
			want[i] = byte(i * 31)
		}
		go func() {
			dialed.Write(want)
			dialed.Close()
		}()
		synctest.Wait() // until the buffer is full and Write blocks
		got, err := io.ReadAll(accepted)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d bytes of %d: %v", len(got), len(want), err)
		}
	})
}

// A write blocks because the buffer is full. It must return when the peer
// closes the stream.
func TestMockStreamCloseDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := mockPair()
		dialed, accepted := mockStream(t, a, b)
		time.AfterFunc(time.Second, func() { accepted.Close() })
		if n, err := dialed.Write(make([]byte, 2*memnet.BufferSize)); n != memnet.BufferSize || !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write during Close of the peer: %d, %v", n, err)
		}
	})
}

func TestMockDeadlines(t *testing.T) {
	var (
		read  = func(c net.Conn) (int, error) { return c.Read(make([]byte, 1)) }
		write = func(c net.Conn) (int, error) { return c.Write(make([]byte, 2*memnet.BufferSize)) } // blocks when the buffer is full
	)
	for name, c := range map[string]struct {
		set  func(net.Conn, time.Time) error
		call func(net.Conn) (int, error)
		n    int // bytes that call transfers before the deadline
	}{
		"reading":              {net.Conn.SetReadDeadline, read, 0},
		"reading, SetDeadline": {net.Conn.SetDeadline, read, 0},
		"writing":              {net.Conn.SetWriteDeadline, write, memnet.BufferSize},
		"writing, SetDeadline": {net.Conn.SetDeadline, write, memnet.BufferSize},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := mockPair()
				conn, _ := mockStream(t, a, b)
				start := time.Now()
				c.set(conn, start.Add(time.Minute))
				n, err := c.call(conn)
				var timeout net.Error
				if !errors.Is(err, os.ErrDeadlineExceeded) || !errors.As(err, &timeout) || !timeout.Timeout() {
					t.Errorf("the error is %v, want a timeout", err)
				}
				if waited := time.Since(start); n != c.n || waited != time.Minute {
					t.Errorf("%d bytes after %v, want %d after a minute", n, waited, c.n)
				}
			})
		})
	}
}

// The deadline is changed while Read blocks. Read must return at the new
// deadline.
func TestMockDeadlineChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := mockPair()
		conn, _ := mockStream(t, a, b)
		conn.SetReadDeadline(time.Now().Add(time.Hour))
		start := time.Now()
		go func() {
			time.Sleep(time.Second)
			conn.SetReadDeadline(time.Now().Add(time.Second))
		}()
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != 2*time.Second {
			t.Errorf("ended after %v: %v", time.Since(start), err)
		}
		conn.SetDeadline(time.Time{}) // no deadline
		go func() {
			time.Sleep(time.Second)
			conn.Close()
		}()
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("read during Close: %v", err)
		}
	})
}

// Shutdown must close the streams that the node has not accepted yet. Accepted
// streams must stay open.
func TestMockShutdownClosesStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := mockPair()
		dialed, accepted := mockStream(t, a, b)
		notAccepted, err := a.DialTimeout(addrOf(b), 0)
		if err != nil {
			t.Fatal(err)
		}
		b.Shutdown()
		if _, err := notAccepted.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("read from a stream that was not accepted: %v, want EOF", err)
		}
		dialed.Write([]byte("x"))
		if n, err := accepted.Read(make([]byte, 1)); n != 1 || err != nil {
			t.Errorf("read from an accepted stream after Shutdown: %v", err)
		}
	})
}

// Transport a dials b. The dial blocks because the backlog of b is full: b has
// accepted none of the earlier streams.
func TestMockDialWithFullBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		then func(a, b *MockTransport) // called when the dial has blocked for a second
		want error
		wait time.Duration // the time after which the dial must return
	}{
		"a stream is accepted":             {func(_, b *MockTransport) { <-b.StreamCh() }, nil, time.Second},
		"the peer shuts down":              {func(_, b *MockTransport) { b.Shutdown() }, memnet.ErrRefused, time.Second},
		"the dialing transport shuts down": {func(a, _ *MockTransport) { a.Shutdown() }, net.ErrClosed, time.Second},
		"timeout":                          {func(_, _ *MockTransport) {}, os.ErrDeadlineExceeded, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := mockPair()
				for range memnet.BacklogSize {
					if _, err := a.DialTimeout(addrOf(b), time.Minute); err != nil {
						t.Fatal(err)
					}
				}
				start := time.Now()
				go func() {
					time.Sleep(time.Second)
					c.then(a, b)
				}()
				_, err := a.DialTimeout(addrOf(b), time.Minute)
				if !errors.Is(err, c.want) || time.Since(start) != c.wait {
					t.Errorf("after %v: %v, want %v after %v", time.Since(start), err, c.want, c.wait)
				}
			})
		})
	}
}

// IngestPacket reads a connection until its end and handles the data as a
// received packet.
func TestMockIngestsPackets(t *testing.T) {
	a, b := mockPair()
	from, now := &net.UDPAddr{IP: net.IP{10, 0, 0, 7}, Port: 7946}, time.Unix(1000, 0)
	ingest := func(data []byte, shouldClose bool) (net.Conn, error) {
		writer, conn := mockStream(t, b, a)
		writer.Write(data)
		writer.Close()
		return conn, b.IngestPacket(conn, from, now, shouldClose)
	}
	conn, err := ingest([]byte("datagram"), false)
	if err != nil {
		t.Fatal(err)
	}
	if p := <-b.PacketCh(); string(p.Buf) != "datagram" || p.From != net.Addr(from) || !p.Timestamp.Equal(now) {
		t.Errorf("ingested %q from %v at %v", p.Buf, p.From, p.Timestamp)
	}
	if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the connection was closed although it should stay: %v", err)
	}
	if conn, err = ingest([]byte("datagram"), true); err != nil {
		t.Error(err)
	}
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the connection was not closed: %v", err)
	}
	if _, err := ingest(nil, true); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("an empty datagram: %v", err)
	}
	if _, err := ingest(make([]byte, memnet.MaxIngestSize+1), true); !errors.Is(err, ErrMessageTooLarge) {
		t.Errorf("a datagram that is too long: %v", err)
	}
	for len(b.PacketCh()) < memnet.InboxSize { // fill the inbox
		a.WriteTo([]byte("x"), addrOf(b))
	}
	if _, err := ingest([]byte("x"), true); !errors.Is(err, memnet.ErrFull) {
		t.Errorf("a full inbox: %v", err)
	}
	writer, conn := mockStream(t, b, a)
	writer.Write([]byte("x"))
	writer.Close()
	b.Shutdown()
	if err := b.IngestPacket(conn, from, now, true); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after shutdown: %v", err)
	}
}

// IngestStream handles a connection as a stream that a peer has opened.
func TestMockIngestsStreams(t *testing.T) {
	a, b := mockPair()
	conn, _ := mockStream(t, b, a)
	if err := b.IngestStream(conn); err != nil {
		t.Fatal(err)
	}
	if got := <-b.StreamCh(); got != conn {
		t.Errorf("StreamCh returns another stream: %v", got)
	}
	for range memnet.BacklogSize { // fill the backlog
		b.IngestStream(conn)
	}
	if err := b.IngestStream(conn); !errors.Is(err, memnet.ErrFull) {
		t.Errorf("a full backlog: %v", err)
	}
	b.Shutdown()
	if err := b.IngestStream(conn); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after shutdown: %v", err)
	}
}

// Goroutines create transports, send with them and shut them down at the same
// time. The race detector must find no unprotected access.
func TestMockNetworkConcurrentUse(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	var (
		n  MockNetwork
		wg sync.WaitGroup
	)
	for i := range 8 {
		wg.Go(func() {
			for range 50 {
				exerciseTransport(n.NewTransport(fmt.Sprint("node", i)))
			}
		})
	}
	wg.Wait()
}

// exerciseTransport sends packets and streams to the nodes of
// TestMockNetworkConcurrentUse. It then receives some and shuts the transport
// down.
func exerciseTransport(tr *MockTransport) {
	for i := range 8 {
		to := Address{Name: fmt.Sprint("node", i)}
		tr.WriteToAddress([]byte("datagram"), to)
		if conn, err := tr.DialAddressTimeout(to, 10*time.Millisecond); err == nil {
			conn.Write([]byte("stream"))
			conn.Close()
		}
	}
	for range 4 {
		select {
		case <-tr.PacketCh():
		case conn := <-tr.StreamCh():
			io.Copy(conn, conn) // return the data
			conn.Close()
		default:
		}
	}
	tr.Shutdown()
}
