package tcptransport

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// sendPacket sends packets from sender to receiver until one arrives. addr is
// the address of receiver. situation is their content.
func sendPacket(t *testing.T, sender, receiver *Transport, addr, situation string) {
	t.Helper()
	for begun := time.Now(); time.Since(begun) < patience; { // like UDP, the transport may lose packets while connections change
		if _, err := sender.WriteTo([]byte(situation), addr); err != nil {
			t.Fatalf("%s: %v", situation, err)
		}
		if awaitPacket(receiver, situation, 100*time.Millisecond) {
			return
		}
	}
	t.Fatalf("%s: no packet arrives", situation)
}

// awaitPacket reports whether a packet with a text arrives in time. It skips
// others, which sendPacket may have repeated.
func awaitPacket(receiver *Transport, text string, within time.Duration) bool {
	for limit := time.After(within); ; {
		select {
		case p := <-receiver.PacketCh():
			if string(p.Buf) == text {
				return true
			}
		case <-limit:
			return false
		}
	}
}

func TestPacketsShareOneConnection(t *testing.T) {
	a, aAddr := listen(t, Config{BindAddr: "127.0.0.1"})
	b, bAddr := listen(t, Config{BindAddr: "127.0.0.1"})
	for i := range 20 {
		if _, err := a.WriteTo([]byte{byte(i)}, bAddr); err != nil {
			t.Fatal(err)
		}
		p := <-b.PacketCh()
		if !bytes.Equal(p.Buf, []byte{byte(i)}) || p.From.String() != aAddr {
			t.Fatalf("received %v from %v, want %d from %s", p.Buf, p.From, i, aAddr)
		}
		if _, err := b.WriteTo([]byte{byte(i)}, p.From.String()); err != nil {
			t.Fatal(err)
		}
		if p := <-a.PacketCh(); p.From.String() != bAddr {
			t.Fatalf("received from %v, want %s", p.From, bAddr)
		}
	}
	for _, tr := range []*Transport{a, b} {
		tr.mu.Lock()
		if n := len(tr.conns); n != 1 {
			t.Errorf("%d connections, want 1", n)
		}
		tr.mu.Unlock()
	}
}

// TestSourceAddress checks the source address of packets from a host with
// several IP addresses. It must be the one that the node listens on, because
// peers reply to it.
func TestSourceAddress(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux assigns all of 127.0.0.0/8 to the loopback interface")
	}
	a, aAddr := listen(t, Config{BindAddr: "127.0.0.2"})
	b, bAddr := listen(t, Config{BindAddr: "127.0.0.3"})
	if _, err := a.WriteTo([]byte("hello"), bAddr); err != nil {
		t.Fatal(err)
	}
	if p := <-b.PacketCh(); p.From.String() != aAddr {
		t.Errorf("received a packet from %v, want %s", p.From, aAddr)
	}
}

// TestSilentPeer checks that packets to one peer are not delayed while another
// peer does not complete the handshake, or does not read.
func TestSilentPeer(t *testing.T) {
	ca := newAuthority(t)
	plain := Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)}
	// The silent peer accepts the TCP connection, but never reads. With TLS,
	// the handshake is therefore never completed.
	for name, conf := range map[string]Config{"no handshake": ca.config(t, "a"), "does not read": plain} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, _ := listen(t, conf)
			b, bAddr := listen(t, conf)
			// A blocked write or dial delays each attempt, a busy computer only some.
			for begun := time.Now(); timeBesideSilentPeer(t, a, b, bAddr) >= min(writeTimeout, dialTimeout); {
				if time.Since(begun) > patience {
					t.Fatal("the packets wait for the silent peer")
				}
			}
		})
	}
}

// timeBesideSilentPeer returns how long a needs to send many packets to a new
// silent peer, and then some to b.
func timeBesideSilentPeer(t *testing.T, a, b *Transport, bAddr string) time.Duration {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	begun := time.Now()
	for range 1000 { // more than the socket buffers can hold
		if _, err := a.WriteTo(make([]byte, 16<<10), silent.Addr().String()); err != nil {
			t.Fatal(err)
		}
		if time.Since(begun) > patience {
			break
		}
	}
	for i := range 10 {
		sendPacket(t, a, b, bAddr, fmt.Sprint("packet ", i, " beside ", silent.Addr()))
	}
	return time.Since(begun)
}

// TestBurst sends many packets at once. The peer reads them, so none may be lost.
func TestBurst(t *testing.T) {
	const packets = 2000
	a, _ := listen(t, Config{BindAddr: "127.0.0.1"})
	b, bAddr := listen(t, Config{BindAddr: "127.0.0.1"})
	for range packets {
		if _, err := a.WriteTo(make([]byte, 1400), bAddr); err != nil {
			t.Fatal(err)
		}
	}
	for i := range packets {
		select {
		case <-b.PacketCh():
		case <-time.After(patience):
			t.Fatalf("only %d of %d packets arrive", i, packets)
		}
	}
}

// TestUnreachablePeer checks that a packet to a peer that refuses connections
// causes only one attempt to connect.
func TestUnreachablePeer(t *testing.T) {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	var attempts atomic.Int32
	go func() {
		for conn, err := peer.Accept(); err == nil; conn, err = peer.Accept() {
			attempts.Add(1)
			conn.Close()
		}
	}()
	a, _ := listen(t, newAuthority(t).config(t, "a"))
	if _, err := a.WriteTo([]byte("hello"), peer.Addr().String()); err != nil {
		t.Fatal(err)
	}
	for queues := 1; queues > 0; time.Sleep(time.Millisecond) {
		a.mu.Lock()
		queues = len(a.queues)
		a.mu.Unlock()
	}
	if n := attempts.Load(); n != 1 {
		t.Errorf("%d attempts to connect, want 1", n)
	}
}
