package sockets

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// connected returns both ends of a TCP connection on loopback.
func connected(t *testing.T) (dialed, accepted *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if dialed, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close() })
	if accepted, err = l.AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return dialed, accepted
}

func TestStreamWritesMoreThanOneCallTakes(t *testing.T) {
	from, to := connected(t)
	sent := bytes.Repeat([]byte("0123456"), 200_000)
	go func() {
		defer from.Close()
		if n, err := Stream(from).Write(sent); n != len(sent) || err != nil {
			t.Errorf("Write of %d bytes returns %d, %v", len(sent), n, err)
		}
	}()
	if got, err := io.ReadAll(Stream(to)); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes are sent, but %d arrive, or others: %v", len(sent), len(got), err)
	}
}

func TestStreamReportsReset(t *testing.T) {
	from, to := connected(t)
	_ = from.SetLinger(0)
	from.Close()
	_, err := Stream(to).Read(make([]byte, 1))
	if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "read" {
		t.Errorf("after a reset, Read returns %v", err)
	}
}

func TestStreamObeysDeadlineAndClose(t *testing.T) {
	conn, _ := connected(t)
	s := Stream(conn)
	want := func(target error) {
		t.Helper()
		for name, call := range map[string]func([]byte) (int, error){"Read": s.Read, "Write": s.Write} {
			if n, err := call(make([]byte, 1)); n != 0 || !errors.Is(err, target) {
				t.Errorf("%s returns %d, %v, want %v", name, n, err, target)
			}
		}
	}
	_ = conn.SetDeadline(time.Unix(1, 0))
	want(os.ErrDeadlineExceeded)
	conn.Close()
	want(net.ErrClosed)
}
