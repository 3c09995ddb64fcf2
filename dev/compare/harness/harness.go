// Package harness defines an interface for nodes of this library and of
// hashicorp/memberlist: Settings, Node and Peer. It imports neither of the two
// libraries. The folder adapter has one implementation for each library.
//
// App implements the delegates of a node and records their calls. Links cuts
// the links of a node.
package harness

import (
	"log"
	"net"
	"time"
)

// Settings is the configuration of a node. An interval of 0 disables the
// corresponding loop, as in both libraries.
type Settings struct {
	Name string
	Bind string // IP address to listen on
	Port int    // 0 selects a free port
	App  *App   // implements all delegates
	Hook *Hook  // implements only some delegates, for benchmarks

	Delegate Delegate // the only delegate, if there is no App and no Hook
	Outbox   Outbox   // may be nil; the reference has none

	Logger *log.Logger // nil discards the log

	Key                            []byte // nil disables encryption
	VerifyIncoming, VerifyOutgoing bool
	Label                          string
	Compress                       bool
	Protocol                       uint8
	PacketSize                     int
	Snappy                         bool // instead of LZW; the reference has no such setting
	BroadcastRate                  int  // the reference has no such setting
	GossipNodes, HandoffQueueDepth int  // 0 means the default
	RetransmitMult                 int  // 0 means the default
	NoStreamPings                  bool // Config.DisableTcpPings
	NamesRequired                  bool // Config.RequireNodeNames

	// The reference has no such settings.
	Meta                      []byte
	DisableFastCrashDetection bool

	// Links, if not nil, can cut the outgoing links of the node. The node
	// then has a custom Transport.
	Links *Links

	// OverTCP, if not nil, sends the packets of a node on an in-memory network.
	// The node then has a custom Transport, and closes the sender.
	OverTCP *TCPSender

	// Pausable lets a pause of an in-memory network also stop the timers of
	// the node. The reference ignores it.
	Pausable bool
	// PauseBlocksTransport lets each send of the node, and each new stream to it,
	// wait for the end of a pause. That stops the probes and the gossip of the
	// reference.
	PauseBlocksTransport bool

	Timers
}

// Receive passes a datagram of an in-memory network to a node; see
// memnet.Network.Attach.
type Receive = func(b []byte, from net.Addr, at time.Time) bool

// Timers holds the protocol intervals of a node.
type Timers struct {
	ProbeInterval, ProbeTimeout time.Duration
	GossipInterval              time.Duration
	PushPullInterval            time.Duration
	GossipToTheDead             time.Duration // Config.GossipToTheDeadTime
	Stream                      time.Duration // Config.TCPTimeout
	HostTimeout                 time.Duration // the reference has no such setting
	SuspicionMult               int
	SuspicionMaxTimeoutMult     int
}

// FastTimers returns short intervals, so that a test takes only seconds. They
// are long enough for a busy machine.
func FastTimers() Timers {
	return Timers{
		ProbeInterval: 300 * time.Millisecond, ProbeTimeout: 100 * time.Millisecond,
		GossipInterval: 20 * time.Millisecond, PushPullInterval: 700 * time.Millisecond,
		GossipToTheDead: 20 * time.Second, Stream: 5 * time.Second,
		SuspicionMult: 6, SuspicionMaxTimeoutMult: 2,
	}
}

// LANTimers returns the default intervals of both libraries.
func LANTimers() Timers {
	return Timers{
		ProbeInterval: time.Second, ProbeTimeout: 500 * time.Millisecond,
		GossipInterval: 200 * time.Millisecond, PushPullInterval: 30 * time.Second,
		GossipToTheDead: 30 * time.Second, Stream: 10 * time.Second,
		SuspicionMult: 4, SuspicionMaxTimeoutMult: 6,
	}
}

// State is the state of a member, numbered as in the protocol.
type State int

// The states of a member.
const (
	Alive State = iota
	Suspect
	Dead
	Left
)

// String returns the name of the state.
func (s State) String() string { return [...]string{"alive", "suspect", "dead", "left"}[s] }

// Peer is a member as reported by a node.
type Peer struct {
	Name, Addr, Meta string
	State            State
	Versions         [6]uint8 // minimum, maximum and current version of the protocol, then of the delegate protocol
}

// Kind identifies a library.
type Kind string

// The two libraries.
const (
	Ours      Kind = "ours"
	Reference Kind = "reference"
)

// Node is a running node of either library. Most methods correspond to a method
// of Memberlist.
type Node interface {
	Kind() Kind
	Name() string
	Addr() string // "ip:port"
	Port() int

	Join(targets ...string) (int, error)
	Leave(timeout time.Duration) error
	Shutdown() error
	Update(timeout time.Duration) error // Memberlist.UpdateNode

	Members() []Peer
	NumMembers() int
	Listed() int // len(Members()) without converting the result
	Health() int // Memberlist.GetHealthScore
	Ping(name string, addr net.Addr) (time.Duration, error)

	// Send sends a message to a member with the given method.
	Send(method Method, to string, msg []byte) error
	// ReliableSender returns a function that calls SendReliable for a member.
	// Unlike Send, it looks the member up only once.
	ReliableSender(to string) func(msg []byte) error
	// Broadcast adds a message to the TransmitLimitedQueue of the node.
	Broadcast(msg []byte)
	// Queued returns the number of messages in that queue.
	Queued() int
	// Queue returns that queue, for named broadcasts.
	Queue() Queue

	AddKey(key []byte) error
	UseKey(key []byte) error
	RemoveKey(key []byte) error
}

// Method is a method of Memberlist that sends a message.
type Method string

// The sending methods.
const (
	SendBestEffort Method = "SendBestEffort"
	SendToUDP      Method = "SendToUDP"
	SendTo         Method = "SendTo"
	SendToAddress  Method = "SendToAddress"
	SendReliable   Method = "SendReliable"
	SendToTCP      Method = "SendToTCP"
)

// PacketMethods send a datagram. StreamMethods use a stream.
var (
	PacketMethods = []Method{SendBestEffort, SendToUDP, SendTo, SendToAddress}
	StreamMethods = []Method{SendReliable, SendToTCP}
)
