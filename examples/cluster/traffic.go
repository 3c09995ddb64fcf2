package main

import (
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/memberlisttest"
)

// maxPackets is how many of the latest packets are kept for the page. More could
// not be told apart in one picture.
const maxPackets = 100

// packet is a packet that a node has sent, as the page draws it.
type packet struct {
	Number int    `json:"number"` // counts the packets of all nodes, from 1
	From   string `json:"from"`   // the address of the sender
	To     string `json:"to"`     // the address of the receiver
	Kind   string `json:"kind"`   // what the packet is for, as the page draws it
}

// traffic records the latest packets. It is safe for concurrent use.
type traffic struct {
	mu     sync.Mutex
	opener wire.Opener
	latest []packet
	count  int
}

// record adds a packet with the content b.
func (t *traffic) record(from, to string, b []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	opened, _ := t.opener.Open(b, nil) // nodes send only valid packets
	t.count++
	t.latest = append(t.latest, packet{t.count, from, to, kindOf(opened.Messages)})
	t.latest = t.latest[max(0, len(t.latest)-maxPackets):]
}

// after returns the packets whose number is higher than the given one.
func (t *traffic) after(number int) []packet {
	t.mu.Lock()
	defer t.mu.Unlock()
	newer := min(max(t.count-number, 0), len(t.latest))
	return slices.Clone(t.latest[len(t.latest)-newer:])
}

// kindOf says what a packet is for. Gossip often rides on a ping or an ack, so
// the first message decides.
func kindOf(messages []wire.Message) string {
	if len(messages) == 0 {
		return "gossip"
	}
	switch messages[0].Type {
	case wire.TypePing, wire.TypeIndirectPing:
		return "ping"
	case wire.TypeAck, wire.TypeNack:
		return "ack"
	case wire.TypeUser:
		return "data"
	}
	return "gossip"
}

// recordingTransport records the packets that a node sends.
type recordingTransport struct {
	*memberlisttest.Transport
	address string
	traffic *traffic
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t recordingTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	t.traffic.record(t.address, to.Addr, b)
	return t.Transport.WriteToAddress(b, to)
}
