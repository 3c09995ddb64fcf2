package tcptransport

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/util/errno"
)

// connected returns two transports with TLS. Transport a has opened the packet
// connection between them. Therefore a also opens the streams that b needs: b
// requests them from a over the packet connection.
func connected(t *testing.T) (a, b *Transport, aAddr, bAddr string) {
	t.Helper()
	ca := newAuthority(t)
	aConf, bConf := ca.config(t, "a"), ca.config(t, "b")
	aConf.VerifyNames, bConf.VerifyNames = true, true
	a, aAddr = listen(t, aConf)
	b, bAddr = listen(t, bConf)
	sendPacket(t, a, b, bAddr, "first")
	return a, b, aAddr, bAddr
}

// onlyConn returns the only packet connection of a node.
func onlyConn(t *testing.T, tr *Transport) *packetConn {
	t.Helper()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if len(tr.conns) != 1 {
		t.Fatalf("%d packet connections, want 1", len(tr.conns))
	}
	for c := range tr.conns {
		return c
	}
	return nil
}

// If transport a ignores a request for a stream, transport b must open the
// stream itself after requestTimeout.
func TestUnansweredRequest(t *testing.T) {
	a, b, aAddr, _ := connected(t)
	b.requestTimeout = 20 * time.Millisecond
	onlyConn(t, a).requested.Store(maxRequested) // at this limit, transport a ignores requests
	begun := time.Now()
	if err := openStream(b, a, memberlist.Address{Addr: aAddr, Name: "a"}); err != nil {
		t.Errorf("a stream that the peer does not open: %v", err)
	}
	if took := time.Since(begun); took < b.requestTimeout {
		t.Errorf("the stream was open after %v: the request was answered", took)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.requests) != 0 {
		t.Errorf("%d requests remain", len(b.requests))
	}
}

// Transport a has opened the packet connection, so it must not request streams
// from b. Transport b must ignore such a request: it has never dialed a, and
// knows only the address that a claims to have.
func TestUnwantedRequest(t *testing.T) {
	a, b, _, bAddr := connected(t)
	if err := onlyConn(t, a).writeRequest(token{}); err != nil {
		t.Fatal(err)
	}
	sendPacket(t, a, b, bAddr, "after the request")
	if n := onlyConn(t, b).requested.Load(); n != 0 {
		t.Errorf("the node opens %d streams", n)
	}
}

// TestForgedToken checks that a member can open a requested stream only with
// the token that is in the request, and only once.
func TestForgedToken(t *testing.T) {
	a, b, _, bAddr := connected(t)
	opened := make(chan net.Conn, 1)
	b.mu.Lock()
	b.requests[token{1}] = opened // as if transport b had requested a stream from transport a
	b.mu.Unlock()
	// open opens a stream from transport a to transport b, with a token.
	open := func(id token) net.Conn {
		conn, err := a.dial(t.Context(), memberlist.Address{Addr: bAddr}, append([]byte(preambleRequested), id[:]...))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetReadDeadline(time.Now().Add(patience))
		return conn
	}
	if _, err := open(token{2}).Read(make([]byte, 1)); !errors.Is(err, io.EOF) || len(opened) > 0 {
		t.Errorf("with another token: got %v, want the end of the stream", err)
	}
	open(token{1})
	select {
	case conn := <-opened:
		defer conn.Close()
	case <-time.After(patience):
		t.Fatal("the stream with the token does not arrive")
	}
	if _, err := open(token{1}).Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("with a used token: got %v, want the end of the stream", err)
	}
}

// Transport b must verify the name of the member to which it needs a stream.
// This also applies to a requested stream, which the member itself opens.
func TestRequestedStreamVerifiesName(t *testing.T) {
	a, b, aAddr, _ := connected(t)
	if err := openStream(b, a, memberlist.Address{Addr: aAddr, Name: "other"}); !errors.Is(err, errWrongName) {
		t.Errorf("got %v, want %v", err, errWrongName)
	}
	conn, err := b.DialAddressTimeout(memberlist.Address{Addr: aAddr, Name: "a"}, patience)
	if err != nil {
		t.Fatal(err)
	}
	if conn.LocalAddr().String() != b.listener.Addr().String() {
		t.Error("the stream was not opened by the peer")
	}
	if b.checkName(conn, memberlist.Address{Name: "other"}) != nil {
		t.Error("a stream of another member is accepted")
	}
	if _, err := conn.Write([]byte{1}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write to the refused stream: got %v, want %v", err, net.ErrClosed)
	}
}

// TestEndedPeer checks that DialTimeout returns ECONNREFUSED after the process
// of the peer has ended, regardless of which end had opened the packet
// connection.
func TestEndedPeer(t *testing.T) {
	for _, dialed := range []bool{true, false} { // whether the remaining node had opened the packet connection
		a, b, aAddr, bAddr := connected(t) // a has opened it
		remaining, ended, endedAddr := a, b, bAddr
		if !dialed {
			remaining, ended, endedAddr = b, a, aAddr
		}
		ended.Shutdown()
		begun := time.Now()
		if _, err := remaining.DialTimeout(endedAddr, 4*patience); !errno.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dialed %v: got %v, want %v", dialed, err, syscall.ECONNREFUSED)
		}
		if took := time.Since(begun); took >= remaining.requestTimeout {
			t.Errorf("dialed %v: the error took %v", dialed, took)
		}
	}
}

// A program that retries a failed start with the same Config dials with a
// transport that is shut down.
func TestDialAfterShutdownNamesCause(t *testing.T) {
	for kind, conf := range map[string]Config{"TCP": {BindAddr: "127.0.0.1"}, "TLS": newAuthority(t).config(t, "a")} {
		_, addr := listen(t, conf)
		closed, _ := listen(t, conf)
		closed.Shutdown()
		if _, err := closed.DialTimeout(addr, patience); err == nil || !strings.Contains(err.Error(), "transport is shut down") {
			t.Errorf("%s: got %v", kind, err)
		}
	}
}

// TestRejectedByPeer checks that DialTimeout returns an error if the peer does
// not accept the certificate of this node.
func TestRejectedByPeer(t *testing.T) {
	ca := newAuthority(t)
	_, addr := listen(t, ca.config(t, "server"))
	conf := ca.config(t, "client")
	cert, key := newAuthority(t).issue(t, "client", time.Hour) // an authority that the server does not trust
	certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, cert, key, ca.pem())
	client, _ := listen(t, conf)
	_, err := client.DialTimeout(addr, patience)
	var remote *net.OpError
	if !errors.As(err, &remote) || remote.Op != "remote error" && !errno.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want the error of the peer", err)
	}
}

// TestSimultaneousConnections opens a packet connection in each direction, as two
// nodes do that connect to each other at the same time. Packets and streams must
// arrive in both directions.
func TestSimultaneousConnections(t *testing.T) {
	ca := newAuthority(t)
	a, aAddr := listen(t, ca.config(t, "a"))
	b, bAddr := listen(t, ca.config(t, "b"))
	for from, to := range map[*Transport]string{a: bAddr, b: aAddr} {
		if _, err := from.dialPackets(t.Context(), peerKey{addr: to}); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		sendPacket(t, a, b, bAddr, "from a")
		sendPacket(t, b, a, aAddr, "from b")
		if err := errors.Join(openStream(a, b, memberlist.Address{Addr: bAddr}), openStream(b, a, memberlist.Address{Addr: aAddr})); err != nil {
			t.Error(err)
		}
	}
}

// TestConnectionToItself checks that a node can connect to itself. This happens
// when the addresses for Join include the address of the node.
func TestConnectionToItself(t *testing.T) {
	a, addr := listen(t, newAuthority(t).config(t, "a"))
	if _, _, err := a.FinalAdvertiseAddr("192.0.2.1", a.Port()); err != nil { // differs from addr, which is dialed
		t.Fatal(err)
	}
	var handshakes handshakeCounter
	handshakes.watch(a)
	for range 3 {
		if err := openStream(a, a, memberlist.Address{Addr: addr}); err != nil {
			t.Fatal(err)
		}
		sendPacket(t, a, a, addr, "to itself")
	}
	if full, _ := handshakes.count(); full != 1 {
		t.Errorf("%d full handshakes, want 1", full)
	}
}
