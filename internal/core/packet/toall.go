package packet

// This file sends the packets of the direct route. Package direct has its rules.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// mark is the first message of a packet that its sender sends to each member. It is a
// nack with a number that no ping has, which all implementations ignore silently.
var mark = (&wire.Nack{SeqNo: 0}).Append(nil)

// isMark reports whether a message is the mark.
func isMark(msg wire.Message) bool {
	return msg.Type == wire.TypeNack && slices.Equal(msg.Body, mark[1:])
}

// MaxMarkedMessage is MaxUserMessage for SendToAll.
func (o *Options) MaxMarkedMessage() int {
	room := gossip.PacketRoom(o.MaxBroadcast())
	room.Add(len(mark))
	return room.Longest() - 1 // the type byte
}

// minCompressed is the length of messages from which SendToAll compresses them. Below it,
// each member would spend CPU time to save fewer bytes than the headers take.
const minCompressed = 512

// SendToAll sends user messages to several members, in packets with the mark that it
// encodes only once. It returns the number of packets for all members together. No
// message may exceed MaxMarkedMessage.
func (e *Endpoint) SendToAll(to []swim.Target, msgs [][]byte) (packets int) {
	b := e.buffer()
	defer e.buffers.Put(b)
	b.required = append(b.required, mark)
	frame := e.frame(b, !slices.ContainsFunc(to, func(t swim.Target) bool { return !t.Checksum }))
	if lengthOf(msgs) < minCompressed {
		frame.Compress = nil
	}
	for rest := (inOrder{msgs}); rest.Waiting(); {
		parts := b.packer.Pack(e.Size-frame.Overhead(), b.required, &rest)
		slices.Reverse(parts[1:]) // receivers deliver the last one first
		packet, err := frame.AppendPacket(b.packet[:0], b.newNonce(&frame), parts)
		if err != nil || len(parts) == 1 {
			e.Metrics.Drop("packet", "cannot be framed")
			break
		}
		b.packet = packet
		for _, t := range to {
			if !e.IsSlow(t.Peer) {
				e.Metrics.UDPSent(len(packet))
				e.transmit(packet, t.Peer)
				packets++
			}
		}
	}
	return packets
}

func lengthOf(msgs [][]byte) (length int) {
	for _, msg := range msgs {
		length += len(msg)
	}
	return length
}

// inOrder is a gossip.Supplier in which no message overtakes an earlier one.
type inOrder struct{ msgs [][]byte }

// Waiting implements gossip.Supplier.
func (q *inOrder) Waiting() bool { return len(q.msgs) > 0 }

// Take implements gossip.Supplier.
func (q *inOrder) Take(dst [][]byte, room *gossip.Room) [][]byte {
	for q.Waiting() && len(q.msgs[0]) <= room.Longest() {
		room.Add(len(q.msgs[0]))
		dst, q.msgs = append(dst, q.msgs[0]), q.msgs[1:]
	}
	return dst
}
