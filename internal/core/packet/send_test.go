package packet

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// heldWriter is a Writer that blocks until release is called.
type heldWriter struct {
	released chan struct{}
	mu       sync.Mutex
	written  []string
}

func newHeldWriter() *heldWriter { return &heldWriter{released: make(chan struct{})} }

func (w *heldWriter) WritePacket(b []byte, _ swim.Peer) error {
	<-w.released
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written = append(w.written, string(b))
	return nil
}

// release returns the packets that were queued.
func (w *heldWriter) release() []string {
	close(w.released)
	synctest.Wait()
	return w.written
}

func packetTo(to swim.Peer, body string) *swim.Packet {
	return &swim.Packet{To: swim.Target{Peer: to}, Body: []byte(body)}
}

func TestEncryptionAndCompressionAreOptional(t *testing.T) {
	text := bytes.Repeat([]byte("text "), 100)
	for _, c := range []struct{ encrypt, compress bool }{{false, false}, {true, false}, {false, true}} {
		synctest.Test(t, func(t *testing.T) {
			n := newUDPNode(t, func(s *nodeSettings) { useKey(s); s.Encrypt, s.Compress = c.encrypt, c.compress })
			if err := n.SendUser(peer(1), false, text, wire.AsConfigured); err != nil {
				t.Fatal(err)
			}
			packet := n.take()[0].buf
			if readable := bytes.Contains(packet, text); readable != (!c.encrypt && !c.compress) || len(packet) < len(text) != c.compress {
				t.Errorf("%+v: a packet of %d bytes, readable: %v", c, len(packet), readable)
			}
		})
	}
}

func TestUserMessageMaySkipCompression(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, text := newUDPNode(t, func(s *nodeSettings) { s.Compress = true }), bytes.Repeat([]byte("text "), 100)
		if err := n.SendUser(peer(1), false, text, wire.Uncompressed); err != nil || !bytes.Contains(n.take()[0].buf, text) {
			t.Errorf("the packet is compressed or not sent: %v", err)
		}
	})
}

func TestCustomTransportMayKeepUserMessages(t *testing.T) {
	var kept [][]byte
	e := newTestEndpoint(t, Options{Writer: writeFunc(func(b []byte, _ swim.Peer) error { kept = append(kept, b); return nil })})
	for i := range byte(10) {
		_ = e.SendUser(peer(1), false, []byte{i}, wire.AsConfigured)
	}
	if len(kept) != 10 {
		t.Fatalf("%d of 10 packets are written", len(kept))
	}
	for i, packet := range kept {
		if !bytes.HasSuffix(packet, []byte{byte(i)}) {
			t.Errorf("packet %d has changed to %x", i, packet)
		}
	}
}

// The key is added after the application has asked for the limit.
func TestLongestUserMessageFitsWithAnyKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := (&Options{Size: 1400, SealVersion: 1, Keyring: true}).MaxUserMessage()
		n := newUDPNode(t, func(s *nodeSettings) { useKey(s); s.Compress = false })
		if err := n.SendUser(peer(1), withChecksum, make([]byte, limit), wire.AsConfigured); err != nil {
			t.Fatal(err)
		}
		if got := len(n.take()[0].buf); got != 1400 {
			t.Errorf("a message of %d bytes makes a packet of %d", limit, got)
		}
	})
}

func TestOnlyLargerSizeExceedsADatagram(t *testing.T) {
	for size, want := range map[int]error{MaxSize: ErrTooLarge, 2 * MaxSize: nil} {
		e := newTestEndpoint(t, Options{Writer: writeFunc(func([]byte, swim.Peer) error { return nil })})
		e.Size = size
		if err := e.SendUser(peer(1), false, make([]byte, MaxSize), wire.AsConfigured); !errors.Is(err, want) {
			t.Errorf("Size is %d: %v, want %v", size, err, want)
		}
	}
}

func TestWhatCannotBeFramedIsNotSent(t *testing.T) {
	label := strings.Repeat("x", 256)
	e := newTestEndpoint(t, Options{Label: label, Direct: true}) // without a Writer
	e.Send(packetTo(peer(1), "ping"))
	e.sendLarge(swim.Target{Peer: peer(1)}, make([]byte, MaxSize))
	wantDropped(t, e, map[string]uint64{"packet: cannot be framed": 1, "user data: too large": 1})
	if err := e.SendUser(peer(1), false, nil, wire.AsConfigured); err == nil {
		t.Error("SendUser succeeds")
	}
	if _, _, err := e.AppendStream(nil, label, []byte("head"), nil, true, wire.AsConfigured); err == nil {
		t.Error("AppendStream succeeds")
	}
}

func TestWriteErrorsAreCounted(t *testing.T) {
	for _, direct := range []bool{true, false} {
		for err, want := range map[error]map[string]uint64{errors.New("no route"): {"packet: write failed": 1}, net.ErrClosed: nil, nil: nil} {
			synctest.Test(t, func(t *testing.T) {
				e := newTestEndpoint(t, Options{Direct: direct, Writer: writeFunc(func([]byte, swim.Peer) error { return err })})
				e.Send(packetTo(peer(1), "ping"))
				synctest.Wait()
				wantDropped(t, e, want)
			})
		}
	}
}

func TestSendDoesNotWaitForAHostName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHeldWriter()
		newTestEndpoint(t, Options{Direct: true, Writer: w}).Send(packetTo(swim.Peer{Opaque: "seed:7946"}, "ping"))
		if got := w.release(); !slices.Equal(got, []string{"ping"}) {
			t.Errorf("written: %q", got)
		}
	})
}

func TestBroadcastsDoNotDelayPingsToASlowMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHeldWriter()
		e := newTestEndpoint(t, Options{Writer: w})
		e.Send(packetTo(peer(1), "first ping"))
		time.Sleep(2 * slowAfter)
		e.GossipRound([]swim.Packet{*packetTo(peer(1), "gossip")})
		e.Send(packetTo(peer(1), "second ping"))
		if got := w.release(); !slices.Equal(got, []string{"first ping", "second ping"}) {
			t.Errorf("written: %q", got)
		}
	})
}

func TestBroadcastsTakeAsManyPacketsAsTheyNeed(t *testing.T) {
	var sizes []int
	e := newTestEndpoint(t, Options{Direct: true, Writer: writeFunc(func(b []byte, _ swim.Peer) error {
		sizes = append(sizes, len(b))
		return nil
	})})
	e.SendBroadcasts(swim.Target{Peer: peer(1)}, [][]byte{make([]byte, 1000), make([]byte, 900), make([]byte, 10), make([]byte, 5000)})
	if want := []int{5001, 2 + 1003 + 13, 901}; !slices.Equal(sizes, want) {
		t.Errorf("the packets have %d bytes, want %d", sizes, want)
	}
}

func TestSendQueueDropsTheOldestPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHeldWriter()
		e := newTestEndpoint(t, Options{Writer: w})
		for i := range 1 + 2 + maxWaiting { // the first one is being written
			e.sendQueue.put([]byte{byte(i)}, peer(1))
			synctest.Wait()
		}
		if got := w.release(); len(got) != 1+maxWaiting || got[1] != "\x03" {
			t.Errorf("written: %q", got)
		}
		wantDropped(t, e, map[string]uint64{"packet: send queue full": 2})
	})
}

func TestSendQueueLimitsDestinations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHeldWriter()
		e := newTestEndpoint(t, Options{Writer: w})
		members := false
		e.sendQueue.isMember = func(swim.Peer) bool { return members }
		for i := range maxDestinations/2 + 1 {
			e.sendQueue.put(nil, peer(i))
		}
		e.sendQueue.put(nil, peer(0)) // it has a queue already
		wantDropped(t, e, map[string]uint64{"packet: send queue full": 1})
		members = true
		for i := range maxDestinations/2 + 1 {
			e.sendQueue.put(nil, peer(maxDestinations+i))
		}
		wantDropped(t, e, map[string]uint64{"packet: send queue full": 2})
		w.release()
	})
}

func TestOnlyTheFirstMessageOfAStreamHasTheLabel(t *testing.T) {
	e := newTestEndpoint(t, Options{})
	for _, first := range []bool{true, false} {
		head, _, err := e.AppendStream(nil, "blue", []byte("head"), nil, first, wire.AsConfigured)
		if err != nil || bytes.Contains(head, []byte("blue")) != first {
			t.Errorf("first is %v: %q, %v", first, head, err)
		}
	}
}

func TestFullSendQueueDropsFromTheLongestQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := make(chan struct{})
		defer close(released)
		q := newTestEndpoint(t, Options{Writer: writeFunc(func([]byte, swim.Peer) error { <-released; return nil })}).sendQueue
		const others = 8
		for i := range 2 * others {
			q.put([]byte("ping"), peer(i%others))
		}
		large := make([]byte, maxQueuedBytes/8)
		for range 200 {
			q.put(large, peer(others))
		}
		synctest.Wait()
		for i := range others {
			if len(q.destinations[peer(i)].waiting) != 1 {
				t.Errorf("a ping to peer %d is dropped", i)
			}
		}
	})
}
