package swim

import (
	"net/netip"
	"time"
)

// Peer is the destination of a packet or a stream.
type Peer struct {
	Name   string // the expected node name; "" if unknown
	Addr   netip.AddrPort
	Opaque string // the transport's address if it is not ip:port; Addr is then invalid
}

// Arrival says where a packet has come from.
type Arrival struct {
	Peer
	// Authenticated is true if replies may go to any address that the packet
	// states as its source. This is so if the packet was encrypted with our key
	// or came through a custom transport, or if node names are required. For
	// other packets see Arrival.requester.
	Authenticated bool
	// MaxReply is the maximum total length of replies to the packet if its
	// sender is unauthenticated; 0 means any length. Each reply after the first
	// uses up Overhead bytes of this limit in addition to its own length.
	MaxReply, Overhead int
}

// Target is a peer and the features that it supports.
type Target struct {
	Peer
	Checksum bool // it supports packet checksums, as of protocol version 5
}

// Packet is a packet to send. Its bytes belong to the Output.
type Packet struct {
	To          Target
	Body        []byte   // an encoded message; nil if there are only broadcasts
	Extra       []byte   // a second message in the same packet, or nil
	Broadcasts  [][]byte // broadcasts that the packet carries, too
	NoPiggyback bool     // it carries no broadcasts, not even those of the application
	Filled      bool     // it is a forward: Broadcasts is complete
}

// StreamPing is a request for a ping over a stream, usually a TCP connection.
// Its result goes to Machine.StreamPingDone.
type StreamPing struct {
	Peer
	Seq   uint32
	Until time.Time // the time limit
	// NonMember is true if the node is not a member at this address. The result
	// does not show why a member is missing.
	NonMember bool
}

// Outcome is the result of a stream ping.
type Outcome uint8

// The outcomes of a stream ping.
const (
	NoAnswer    Outcome = iota // the host has not answered the connection
	Answered                   // the member has sent an ack
	Refused                    // the host has refused the connection: no process listens there
	OtherNode                  // a node with another name, label or key has the address, or another service
	Accepted                   // the host has accepted the connection, but no ack has come in time
	Closed                     // the connection was accepted, and then closed or reset without a byte
	Unreachable                // a router or a firewall reports that the host cannot be reached
	Failed                     // another error, which may be one of this node
)

// Watch is a request to open a watch stream. Its progress goes to
// Machine.WatchOpened and Machine.WatchEnded.
type Watch struct {
	Peer
	Seq uint32
}

// WatchEnd is how a watch stream has ended.
type WatchEnd uint8

// The ends of a watch stream.
const (
	WatchClosed   WatchEnd = iota // with a goodbye, or before it was open
	WatchDeclined                 // the member has not agreed, or must not be pinged by stream
	WatchBroken                   // without a goodbye
)

// Broadcast is a message that was queued. It replaces a queued one with the same
// name.
type Broadcast struct {
	Name string // of the member that the message is about
	Body []byte
}

// Repeat is a request to send recent user broadcasts again.
type Repeat struct {
	To     Target
	MaxAge time.Duration // those that were first sent longer ago are left out
}

// Answer is the result of a user's ping.
type Answer struct {
	To  chan<- Answer // from UserPing
	OK  bool
	RTT time.Duration
}

// Output is what the caller must do: one slice per kind, each in order. It
// belongs to the caller until it is passed to Take again.
type Output struct {
	Packets     []Packet
	Gossip      []Packet // the packets of a gossip round
	Repeats     []Repeat
	PushPulls   []PushPull // start these push/pulls
	StreamPings []StreamPing
	Watches     []Watch
	Unwatches   []uint32 // close the watch streams with these sequence numbers, if they are open
	Goodbye     bool     // say goodbye on the watch streams that other nodes have opened
	Events      []Event
	Answers     []Answer
	Removed     []string        // members that had failed, and have now left or were removed by force
	Done        []chan struct{} // close these channels, see Machine.Update and Machine.Leave
	Queued      []Broadcast     // the broadcasts that were queued, for tests and traces
	Dropped     int             // number of broadcasts that were too long for a packet

	arena      []byte   // the bytes of the packets
	broadcasts [][]byte // the broadcasts in the packets
}

// The maximum capacity that an Output keeps when it is emptied. It suffices for
// usual inputs. The response to a join needs much more, because it causes an
// event for every member.
const (
	maxKeptArena      = 64 << 10
	maxKeptEntries    = 64
	maxKeptBroadcasts = 1024 // a forward or a gossip round during congestion
)

// Reset empties the output. It keeps memory for the next use, but no
// references.
func (o *Output) Reset() {
	empty(&o.Packets, maxKeptEntries)
	empty(&o.Gossip, maxKeptEntries)
	empty(&o.Repeats, maxKeptEntries)
	empty(&o.PushPulls, maxKeptEntries)
	empty(&o.StreamPings, maxKeptEntries)
	empty(&o.Watches, maxKeptEntries)
	empty(&o.Unwatches, maxKeptEntries)
	empty(&o.Events, maxKeptEntries)
	empty(&o.Answers, maxKeptEntries)
	empty(&o.Removed, maxKeptEntries)
	empty(&o.Done, maxKeptEntries)
	empty(&o.Queued, maxKeptEntries)
	empty(&o.broadcasts, maxKeptBroadcasts)
	o.arena = o.arena[:0]
	if cap(o.arena) > maxKeptArena {
		o.arena = nil
	}
	o.Dropped, o.Goodbye = 0, false
}

// empty removes the elements of a slice. It drops a slice with more than that
// capacity.
func empty[T any](s *[]T, capacity int) {
	switch {
	case cap(*s) > capacity:
		*s = nil
	case len(*s) > 0:
		clear(*s)
		*s = (*s)[:0]
	}
}

// keep stores the arena after a message was appended to it. It returns the
// message, which stays valid when the arena grows.
func (o *Output) keep(arena []byte) (message []byte) {
	start := len(o.arena)
	o.arena = arena
	return arena[start:len(arena):len(arena)]
}

// AppendMessages appends the messages of the packet.
func (p *Packet) AppendMessages(dst [][]byte) [][]byte {
	for _, msg := range [...][]byte{p.Body, p.Extra} {
		if msg != nil {
			dst = append(dst, msg)
		}
	}
	return append(dst, p.Broadcasts...)
}

// Purpose is the reason for a push/pull, in which two nodes exchange their
// member tables. The caller runs at most one push/pull per purpose at a time.
// So a slow one delays only those with the same purpose.
type Purpose uint8

// The purposes of push/pulls that the protocol requests.
const (
	Routine     Purpose = iota // periodic, every PushPullInterval
	AntiEntropy                // after a join or churn, to receive missed members
	Repair                     // after an outage, to exchange missed writes
	Inquiry                    // with an unknown node that has pinged this one
	Reconnect                  // with a failed member that answers again

	NumPurposes = iota
)

// The purposes of push/pulls that the user requests.
const (
	Join      Purpose = NumPurposes + iota // a join; a node that has left becomes a member again
	Discovery                              // a join that fails if this node has left
	Preview                                // to read the members of another cluster, without sending any
)

// Joins reports whether the push/pull may merge two clusters. This applies to
// Reconnect, Join and Discovery. Such a push/pull is marked as a join,
// and both sides call their Merge delegates.
func (p Purpose) Joins() bool { return p >= Reconnect && p < Preview }

// PushPull is a request for a push/pull. Its result goes to Machine.PushPullDone.
type PushPull struct {
	Peer
	Purpose     Purpose
	MembersOnly bool // the states of the applications, which may be large, are left out
}
