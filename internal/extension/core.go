package extension

import (
	"context"
	"errors"
	"time"

	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/wire"
)

// Core is the network and the failure detector of a node.
type Core interface {
	Carrier
	Facts
}

// Carrier sends messages. It keeps none of them after it has returned.
type Carrier interface {
	// MaxPacket returns the length of the longest message that fits into a
	// packet.
	MaxPacket() int
	// SendPacket sends a message in a packet.
	SendPacket(to swim.Target, msg []byte)
	// SendStream sends a message over a stream, and waits for its
	// acknowledgement. Two of its errors are ErrRefused and ErrBusy.
	SendStream(ctx context.Context, to swim.Peer, msg []byte, how wire.Compression) error
}

var (
	// ErrRefused means that the host of a member has refused a connection.
	ErrRefused = errors.New("the connection was refused")
	// ErrBusy means that a member has its limit of streams, or of their memory.
	ErrBusy = errors.New("the member is busy")
)

// Facts is what the failure detector knows, or can find out.
type Facts interface {
	// Contact describes the network of this node. It takes no lock.
	Contact() Contact
	// RoundTrip returns the usual round trip to a member, or a cautious
	// estimate if there is no measurement.
	RoundTrip(name string) time.Duration
	// Ping sends one ping in a packet, and reports whether its ack has arrived.
	Ping(ctx context.Context, to swim.Peer) bool
	// HasEnded reports whether a member has failed because its process has
	// ended. It opens a connection to the member.
	HasEnded(ctx context.Context, name string) bool
}

// Contact is what the probes of a node show of its own network.
type Contact struct {
	GotPacket   bool // a packet has arrived since the start
	PacketsFail bool // the recent probes got no direct ack
	ProbeFailed bool // the latest probe got no answer on any path
}
