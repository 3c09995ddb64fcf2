package memberlist_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// DialTimeout of a custom transport may return a nil *tls.Conn with an error.
// As a net.Conn it is not nil, but closing it would panic. Here it is returned
// after the timeout, when Join has already given up.
func TestLateDialError(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", Intercept(&Interceptor{Dial: func(_ Address, limit time.Duration) (net.Conn, bool, error) {
			time.Sleep(limit + time.Second)
			return (*tls.Conn)(nil), true, errors.New("no handshake")
		}}))
		_, err := a.Join([]string{"10.0.0.9:7946"})
		// The timeout of the dial is reported, not that of a context.
		if !errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("join: %v", err)
		}
		time.Sleep(time.Minute) // until DialTimeout has returned
	})
}

// The second call of Leave must not return before the leave message is sent,
// because Shutdown follows.
func TestSecondLeaveWaitsForFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		events, slow := new(EventRecorder), new(atomic.Bool)
		a := env.Create("a", func(c *Config) { c.Events = events })
		z := env.Create("z", DelayWrites(slow, 20*time.Millisecond))
		env.Join(z, a)
		time.Sleep(20 * time.Second)
		slow.Store(true)
		first := make(chan error)
		go func() { first <- z.Leave(5 * time.Second) }() // as in a signal handler
		synctest.Wait()
		second := z.Leave(5 * time.Second) // as at the end of main
		z.Shutdown()
		if err := errors.Join(second, <-first); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if s := events.String(); !strings.HasSuffix(s, "left z") {
			t.Errorf("events %q, want \"left z\" at the end", s)
		}
	})
}

func TestSecondShutdownWaitsForFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", func(c *Config) { c.Transport = &slowShutdown{c.Transport.(*MockTransport)} })
		go a.Shutdown()
		synctest.Wait()
		begun := time.Now()
		a.Shutdown()
		if took := time.Since(begun); took != 400*time.Millisecond {
			t.Errorf("the second Shutdown took %v, want 400ms", took)
		}
	})
}

// slowShutdown is a transport whose Shutdown takes 400 ms and returns an error.
type slowShutdown struct{ *MockTransport }

func (l *slowShutdown) Shutdown() error {
	time.Sleep(400 * time.Millisecond)
	return errors.Join(l.MockTransport.Shutdown(), errors.New("listener already closed"))
}

// rejectingTransport is a RejectingTransport that is not a NodeAwareTransport.
type rejectingTransport struct {
	Transport
	report func(from net.Addr, err error)
}

func (t *rejectingTransport) OnRejected(report func(from net.Addr, err error)) { t.report = report }

func TestRejectionsOfTransportAreExplained(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		transport := new(rejectingTransport)
		m := env.Create("m", func(c *Config) { transport.Transport, c.Transport = c.Transport, transport })
		transport.report(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 50000}, errors.New("unknown badge"))
		if got := m.Explain("10.0.0.7"); !strings.Contains(got, "unknown badge") {
			t.Errorf("Explain does not show the reason: %s", got)
		}
	})
}

// scriptedConn is a connection without a peer. Read returns the data of in.
// Write appends to out or, if writeErr is set, returns this error.
type scriptedConn struct {
	net.Conn
	in       io.Reader
	out      bytes.Buffer
	writeErr error
}

func (c *scriptedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

func (c *scriptedConn) Write(p []byte) (int, error) {
	if c.writeErr != nil {
		return 0, c.writeErr
	}
	return c.out.Write(p)
}

func (c *scriptedConn) Close() error { return nil }

// connWith returns a connection from which b can be read.
func connWith(b []byte) *scriptedConn { return &scriptedConn{in: bytes.NewReader(b)} }

// The tests in this file add and remove label headers. A label header is the byte
// \xf4, one byte with the length of the label, and the label. The data after it
// is "\x08hello", a user message.

func TestLabelHeaderRoundTrip(t *testing.T) {
	for _, label := range []string{"", "b", "blue", strings.Repeat("L", LabelMaxSize)} {
		packet, err := AddLabelHeaderToPacket([]byte("\x08hello"), label)
		if err != nil {
			t.Fatal(err)
		}
		rest, got, err := RemoveLabelHeaderFromPacket(packet)
		if err != nil || got != label || string(rest) != "\x08hello" {
			t.Errorf("packet: got label %q, rest %q, error %v; want label %q", got, rest, err, label)
		}

		conn := connWith(nil)
		if err := AddLabelHeaderToStream(conn, label); err != nil {
			t.Fatal(err)
		}
		conn.out.WriteString("\x08hello")
		unlabeled, got, err := RemoveLabelHeaderFromStream(connWith(conn.out.Bytes()))
		if err != nil || got != label {
			t.Fatalf("stream: got label %q, error %v; want %q", got, err, label)
		}
		if rest, _ := io.ReadAll(unlabeled); string(rest) != "\x08hello" {
			t.Errorf("stream: got rest %q", rest)
		}
	}
}

func TestTooLongLabel(t *testing.T) {
	label := strings.Repeat("L", LabelMaxSize+1)
	if _, err := AddLabelHeaderToPacket(nil, label); err == nil {
		t.Error("packet: no error")
	}
	conn := connWith(nil)
	if err := AddLabelHeaderToStream(conn, label); err == nil || conn.out.Len() > 0 {
		t.Errorf("stream: got error %v after %d bytes", err, conn.out.Len())
	}
}

func TestInvalidPacketLabelHeader(t *testing.T) {
	for name, packet := range map[string]string{
		"only the type byte": "\xf4",
		"empty label":        "\xf4\x00\x08hello",
		"truncated label":    "\xf4\xc8blue", // the length is 200
	} {
		if rest, label, err := RemoveLabelHeaderFromPacket([]byte(packet)); err == nil || rest != nil || label != "" {
			t.Errorf("%s: got rest %q, label %q, error %v", name, rest, label, err)
		}
	}
	if rest, label, err := RemoveLabelHeaderFromPacket(nil); err != nil || len(rest) != 0 || label != "" {
		t.Errorf("empty packet: got rest %q, label %q, error %v", rest, label, err)
	}
}

func TestInvalidStreamLabelHeader(t *testing.T) {
	for name, stream := range map[string]string{
		"only the type byte": "\xf4",
		"empty label":        "\xf4\x00\x08hello",
		"truncated label":    "\xf4\x04bl", // the length is 4
	} {
		in := connWith([]byte(stream))
		conn, label, err := RemoveLabelHeaderFromStream(in)
		// Together with an error, the original connection must be returned.
		if err == nil || label != "" || conn != net.Conn(in) {
			t.Errorf("%s: got conn %v, label %q, error %v", name, conn, label, err)
		}
	}
	conn, label, err := RemoveLabelHeaderFromStream(connWith(nil))
	if err != nil || label != "" || conn == nil {
		t.Errorf("a stream that ends at once: got conn %v, label %q, error %v", conn, label, err)
	}
}

// The peer sends no label header, or only a part of it, and leaves the stream
// open. RemoveLabelHeaderFromStream must return when the read deadline expires.
func TestLabelHeaderTimeout(t *testing.T) {
	for _, sent := range []string{"", "\xf4", "\xf4\x04bl"} {
		synctest.Test(t, func(t *testing.T) {
			conn, peer := net.Pipe()
			defer peer.Close()
			defer conn.Close()
			go func() { _, _ = peer.Write([]byte(sent)) }()
			if err := conn.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, _, err := RemoveLabelHeaderFromStream(conn); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("after %q: got %v", sent, err)
			}
		})
	}
}

func TestLabelHeaderWriteError(t *testing.T) {
	conn := connWith(nil)
	conn.writeErr = io.ErrClosedPipe
	if err := AddLabelHeaderToStream(conn, "blue"); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v", err)
	}
}
