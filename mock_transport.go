package memberlist

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/core/memnet"
)

// MockNetwork is a network in memory for tests. Packets arrive immediately and
// in order, unless the receiver's channel is full. The zero value is an empty
// network. It is safe for concurrent use, and works with testing/synctest.
//
// New tests should use package memberlisttest, which also simulates faults.
type MockNetwork struct {
	net memnet.Network
}

// NewTransport adds a node to the network and returns its transport. The first
// transport has the address 127.0.0.1:1, the second 127.0.0.1:2, and so on.
// Other nodes can also reach the node by its name.
func (n *MockNetwork) NewTransport(name string) *MockTransport {
	const firstPort = 1 // as in hashicorp/memberlist
	at := n.net.NextAddr(firstPort)
	t := &MockTransport{
		net:     n,
		at:      at,
		addr:    &MockAddress{addr: at.String(), name: name},
		packets: make(chan *Packet, memnet.InboxSize),
	}
	t.node = n.net.Attach(name, t.addr, t.enqueue)
	emulation.SetNeighbors(t, t.node)
	emulation.SetDirect(t)
	return t
}

// MockAddress is the address of a [MockTransport].
type MockAddress struct {
	addr, name string
}

// Network returns "mock".
func (a *MockAddress) Network() string { return "mock" }

// String returns the address as "ip:port", the form that WriteTo and
// DialTimeout accept.
func (a *MockAddress) String() string { return a.addr }

// MockTransport is the [Transport] of a node in a [MockNetwork]. It is safe for
// concurrent use.
type MockTransport struct {
	//lint:ignore U1000 its method marks the type
	emulatedHost
	net     *MockNetwork
	node    *memnet.Node   // the connection to the network
	at      netip.AddrPort // the address
	addr    *MockAddress   // the same address as a net.Addr
	packets chan *Packet
}

// emulatedHost is embedded under this name, so that the field is not exported.
//
//lint:ignore U1000 it is embedded
type emulatedHost = emulation.Host

var (
	_ NodeAwareTransport      = (*MockTransport)(nil)
	_ IngestionAwareTransport = (*MockTransport)(nil)
	_ emulation.Transport     = (*MockTransport)(nil)
)

// enqueue puts a received packet into PacketCh. It returns false if the channel
// is full.
func (t *MockTransport) enqueue(b []byte, from net.Addr, at time.Time) bool {
	select {
	case t.packets <- &Packet{Buf: b, From: from, Timestamp: at}:
		return true
	default:
		return false
	}
}

// FinalAdvertiseAddr returns the address of the transport in the network. It
// ignores its arguments.
func (t *MockTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.at.Addr().AsSlice(), int(t.at.Port()), nil
}

// WriteTo sends a copy of b to the node at addr: see
// [MockTransport.WriteToAddress].
func (t *MockTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.node.Write(b, addr, "")
}

// WriteToAddress implements [NodeAwareTransport]. It sends a copy of b, of any
// size, and returns an error if there is no such node.
func (t *MockTransport) WriteToAddress(b []byte, addr Address) (time.Time, error) {
	return t.node.Write(b, addr.Addr, addr.Name)
}

// PacketCh implements [Transport]. The channel is never closed.
func (t *MockTransport) PacketCh() <-chan *Packet { return t.packets }

// DialTimeout opens a stream to the node at addr: see
// [MockTransport.DialAddressTimeout].
func (t *MockTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.node.Dial(addr, "", timeout)
}

// DialAddressTimeout implements [NodeAwareTransport]. While the other node's
// [MockTransport.StreamCh] is full, it blocks for at most timeout; 0 means no
// limit.
func (t *MockTransport) DialAddressTimeout(addr Address, timeout time.Duration) (net.Conn, error) {
	return t.node.Dial(addr.Addr, addr.Name, timeout)
}

// StreamCh implements [Transport]. The channel is never closed.
func (t *MockTransport) StreamCh() <-chan net.Conn { return t.node.Streams() }

// IngestPacket implements [IngestionAwareTransport]. It returns an error if the
// packet is empty or longer than 64 KiB, or if [MockTransport.PacketCh] is full.
func (t *MockTransport) IngestPacket(conn net.Conn, addr net.Addr, now time.Time, shouldClose bool) error {
	err := t.node.IngestPacket(conn, addr, now, shouldClose)
	if errors.Is(err, memnet.ErrTooLarge) {
		return fmt.Errorf("%w: %w", ErrMessageTooLarge, err)
	}
	return err
}

// IngestStream implements [IngestionAwareTransport]. It returns an error if
// [MockTransport.StreamCh] is full.
func (t *MockTransport) IngestStream(conn net.Conn) error { return t.node.IngestStream(conn) }

// Shutdown removes the transport from the network. Streams that were already
// received stay open.
func (t *MockTransport) Shutdown() error {
	t.node.Shutdown()
	return nil
}
