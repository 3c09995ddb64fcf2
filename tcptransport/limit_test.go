package tcptransport

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"strconv"
	"testing"
	"time"
)

// A transport has maxConns packet connections. A further one must replace the
// one that has not been used for the longest time.
func TestMaxConns(t *testing.T) {
	tr, _ := listen(t, Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	// dial returns both ends of a new connection.
	dial := func() (ours, theirs net.Conn) {
		ours, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if theirs, err = l.Accept(); err != nil {
			t.Fatal(err)
		}
		return ours, theirs
	}
	oldest, peer := dial()
	defer peer.Close()
	others, peerOfOthers := dial() // saves file descriptors: all other entries have the same connection
	defer peerOfOthers.Close()
	now := time.Now()
	for i := range maxConns + 1 {
		conn, lastUsed := others, now
		if i == 1 {
			conn, lastUsed = oldest, now.Add(-time.Second)
		}
		c := newPacketConn(conn, l.Addr().(*net.TCPAddr).AddrPort(), strconv.Itoa(i))
		c.lastUsed.Store(lastUsed.UnixNano())
		if !tr.addConn(c) {
			t.Fatal("the connection was refused")
		}
	}
	if n := len(tr.conns); n != maxConns {
		t.Errorf("%d connections are open, want %d", n, maxConns)
	}
	peer.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := peer.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the oldest connection ended with %v, want EOF", err)
	}
}

// A transport is opening maxOpening packet connections. A further attempt must
// succeed, and end the oldest one.
func TestMaxOpening(t *testing.T) {
	ca := newAuthority(t)
	tr, _ := listen(t, ca.config(t, "a"))
	member, addr := listen(t, ca.config(t, "b"))
	silent, err := net.Listen("tcp", "127.0.0.1:0") // never answers the handshake
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	tr.mu.Lock()
	oldest := tr.startOpening(peerKey{addr: silent.Addr().String()})
	for i := range maxOpening - 1 { // saves file descriptors: these have no socket
		tr.opening[peerKey{name: strconv.Itoa(i)}] = &opening{begun: oldest.begun.Add(time.Second), cancel: func(error) {}}
	}
	tr.mu.Unlock()
	sendPacket(t, tr, member, addr, "at the limit")
	inTime := time.Since(oldest.begun) < dialTimeout // on a busy computer, it may have timed out before
	if <-oldest.done; inTime && !errors.Is(oldest.err, errTooManyDials) {
		t.Errorf("the oldest attempt ended with %v, want that it is given up", oldest.err)
	}
}
