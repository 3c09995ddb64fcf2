package sockets

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// failingSocket is a TCP listener and a UDP socket. All calls of Accept and of
// ReadFromUDPAddrPort fail, except at most one.
type failingSocket struct {
	net.Listener
	attempts int       // number of calls
	succeeds int       // the number of the call that succeeds; 0: none
	closedAt time.Time // when the socket is closed
}

var errSocket = errors.New("socket error")

// nextError counts a call and returns its error.
func (f *failingSocket) nextError() error {
	f.attempts++
	switch {
	case !time.Now().Before(f.closedAt):
		return net.ErrClosed
	case f.attempts == f.succeeds:
		return nil
	default:
		return errSocket
	}
}

func (f *failingSocket) Accept() (net.Conn, error) {
	if err := f.nextError(); err != nil {
		return nil, err
	}
	client, server := net.Pipe()
	client.Close()
	return server, nil
}

func (f *failingSocket) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	return copy(b, "x"), netip.MustParseAddrPort("10.0.0.7:80"), f.nextError()
}

// newTestSockets returns a Sockets value without open sockets, and a channel
// with the packets that are passed to the handler.
func newTestSockets() (*Sockets, chan string) {
	packets := make(chan string, 1)
	s := newSockets(slog.New(slog.DiscardHandler), telemetry.New(nil))
	s.SetHandler(func() func(*Datagram) {
		return func(d *Datagram) { packets <- string(d.Buf) }
	})
	s.Conns = make(chan net.Conn, 1)
	return s, packets
}

// While a socket returns only errors, the loop that reads it must pause between
// the attempts. When the socket is closed, the loop must end.
func TestBackoffWhileErrorsContinue(t *testing.T) {
	for name, loop := range map[string]func(*Sockets, *failingSocket){
		"accept":  func(s *Sockets, f *failingSocket) { s.accept(f) },
		"receive": func(s *Sockets, f *failingSocket) { s.receive(f) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &failingSocket{closedAt: time.Now().Add(time.Minute)}
				s, _ := newTestSockets()
				loop(s, f)
				if f.attempts < 20 || f.attempts > 80 { // about 70, because the pauses grow to one second
					t.Errorf("%d attempts in a minute", f.attempts)
				}
				if late := time.Since(f.closedAt); late > time.Second {
					t.Errorf("returned %v after the socket was closed", late)
				}
			})
		})
	}
}

// After a successful call, the pauses start again with the shortest one.
func TestBackoffEndsWithTheErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, packets := newTestSockets()
		for name, loop := range map[string]func(*failingSocket){
			"accept":  func(f *failingSocket) { s.accept(f) },
			"receive": func(f *failingSocket) { s.receive(f) },
		} {
			start := time.Now()
			// The pauses are 5, 10 and 20 ms. After the successful call they
			// are 5 and 10 ms.
			loop(&failingSocket{succeeds: 4, closedAt: start.Add(50 * time.Millisecond)})
			if took := time.Since(start); took != 50*time.Millisecond {
				t.Errorf("%s returned after %v", name, took)
			}
		}
		(<-s.Conns).Close()
		if got := <-packets; got != "x" {
			t.Errorf("received %q", got)
		}
	})
}

func TestCloseEndsBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newTestSockets()
		start := time.Now()
		go func() {
			time.Sleep(30 * time.Second)
			s.Close()
		}()
		s.receive(&failingSocket{closedAt: start.Add(time.Hour)})
		if took := time.Since(start); took != 30*time.Second {
			t.Errorf("returned after %v", took)
		}
	})
}

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Backoff
		closed := make(chan struct{}) // so that Wait computes the pause, but does not wait
		close(closed)
		for _, want := range []time.Duration{5, 10, 20, 40, 80, 160, 320, 640, 1000, 1000} {
			if b.Wait(closed) {
				t.Fatal("Wait blocks although the sockets are closed")
			}
			if time.Duration(b) != want*time.Millisecond {
				t.Errorf("the pause is %v, want %v", time.Duration(b), want*time.Millisecond)
			}
		}
		b = 0
		if !b.Wait(nil) {
			t.Error("Wait returns false although the sockets are open")
		}
	})
}
