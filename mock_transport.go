package memberlist

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/emulation"
	"github.com/memberlist/memberlist/internal/memnet"
)

// MockNetwork is a network in memory for tests. It connects the transports that
// NewTransport returns. Packets arrive immediately and in order. A packet is
// lost if the receiver's channel is full. Streams have buffers, like TCP
// connections. The network works with testing/synctest. The zero value is an
// empty network. MockNetwork is safe for concurrent use.
//
// MockNetwork exists for compatibility. New tests should use package
// memberlisttest, which also simulates latency, packet loss, partitions and
// pauses.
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
	return t
}

// MockAddress is the address of a MockTransport.
type MockAddress struct {
	addr, name string
}

// Network returns "mock".
func (a *MockAddress) Network() string { return "mock" }

// String returns the address as "ip:port", the form that WriteTo and
// DialTimeout accept.
func (a *MockAddress) String() string { return a.addr }

// MockTransport is the Transport of a node in a MockNetwork. It also implements
// NodeAwareTransport and IngestionAwareTransport. MockNetwork.NewTransport
// creates it. It is safe for concurrent use.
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

// WriteTo is WriteToAddress without a node name.
func (t *MockTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.node.Write(b, addr, "")
}

// WriteToAddress sends a copy of b as a packet to the node at addr. It does not
// block. If the node's PacketCh is full, the packet is lost, and WriteToAddress
// returns no error. A packet may have any size. WriteToAddress returns an error
// if there is no such node, and after Shutdown.
func (t *MockTransport) WriteToAddress(b []byte, addr Address) (time.Time, error) {
	return t.node.Write(b, addr.Addr, addr.Name)
}

// PacketCh returns the channel of received packets. Shutdown does not close it.
func (t *MockTransport) PacketCh() <-chan *Packet { return t.packets }

// DialTimeout is DialAddressTimeout without a node name.
func (t *MockTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.node.Dial(addr, "", timeout)
}

// DialAddressTimeout opens a stream to the node at addr. It returns an error if
// there is no such node, and after Shutdown. If the node's StreamCh is full, it
// blocks for at most timeout. A timeout of 0 means no limit.
func (t *MockTransport) DialAddressTimeout(addr Address, timeout time.Duration) (net.Conn, error) {
	return t.node.Dial(addr.Addr, addr.Name, timeout)
}

// StreamCh returns the channel of streams that other nodes have opened.
// Shutdown does not close it.
func (t *MockTransport) StreamCh() <-chan net.Conn { return t.node.Streams() }

// IngestPacket reads all data from conn and puts it into PacketCh as one packet
// from addr, with the given time as its Timestamp. IngestPacket returns an
// error if reading fails, if the packet is empty or longer than 64 KiB, if the
// channel is full, and after Shutdown. If shouldClose is true, it always closes
// conn.
func (t *MockTransport) IngestPacket(conn net.Conn, addr net.Addr, now time.Time, shouldClose bool) error {
	err := t.node.IngestPacket(conn, addr, now, shouldClose)
	if errors.Is(err, memnet.ErrTooLarge) {
		return fmt.Errorf("%w: %w", ErrMessageTooLarge, err)
	}
	return err
}

// IngestStream puts conn into StreamCh. It returns an error if the channel is
// full, and after Shutdown. After an error, the caller must close conn.
func (t *MockTransport) IngestStream(conn net.Conn) error { return t.node.IngestStream(conn) }

// Shutdown removes the transport from the network and closes the streams that
// are still in StreamCh. Other streams stay open. It always returns nil.
// Further calls have no effect.
func (t *MockTransport) Shutdown() error {
	t.node.Shutdown()
	return nil
}
