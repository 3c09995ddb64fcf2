package extension

import (
	"context"
	"errors"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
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
	SendPacket(to swim.Target, msg []byte, how wire.Compression)
	// SendStream sends a message over a stream, and waits for its
	// acknowledgement. Two of its errors are ErrRefused and ErrBusy.
	SendStream(ctx context.Context, to swim.Peer, msg []byte, how StreamOptions) error
	// Receiving returns for how long the oldest incomplete message on a stream
	// has been arriving, or 0 if there is none.
	Receiving() time.Duration
}

// StreamOptions say how a message is sent over a stream.
type StreamOptions struct {
	Compression wire.Compression
	// RequireAck is for members that are known to run this library. Only an
	// acknowledgement is then a success, and a long message gets more time.
	// Other members may not acknowledge messages at all.
	RequireAck bool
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
	// RoundTrip returns the shorter of the two latest round trips of probes and
	// of Ping, or a cautious estimate if there is no measurement.
	RoundTrip(name string) time.Duration
	// Ping sends one ping in a packet, and reports whether its ack has arrived.
	// It waits at least as long as patience.
	Ping(ctx context.Context, to swim.Peer, patience time.Duration) bool
	// HasExited reports whether the process of a member, which may still be
	// listed, is known to have exited. It may open a connection to the member.
	HasExited(ctx context.Context, name string) bool
}

// Contact is what the probes of a node show of its own network.
type Contact struct {
	GotPacket   bool // a packet has arrived since the start
	PacketsFail bool // the recent probes got no direct ack
	ProbeFailed bool // the latest probe got no answer on any path
	AcksAreSlow bool // several recent acks have taken as long as between regions
}
