package link

// This file puts several short messages into one packet.

import (
	"github.com/memberlist/memberlist/internal/cluster/field"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// maxPacked is the length of the longest bundle in a packet. With its headers, it
// passes a tunnel with an MTU of 1,280 bytes, as each of its messages would alone.
const maxPacked = 1100

// SendAll sends Cheap messages to a member, in few packets. It does not keep the slice.
//
// Messages that take a stream or a relay stay single. They may become part of a bundle
// on their way, and a receiver does not unpack a bundle within a bundle.
func (l *Link) SendAll(to string, msgs [][]byte) {
	for len(msgs) > 0 {
		n := l.sendPacked(to, msgs)
		if n == 0 {
			l.Send(Message{To: to, Data: msgs[0]})
			n = 1
		}
		msgs = msgs[n:]
	}
}

// sendPacked sends a packet with the first messages, and returns their number. That is
// 0 unless two or more can share a packet.
func (l *Link) sendPacked(to string, msgs [][]byte) int {
	if len(msgs) < 2 {
		return 0
	}
	l.mu.Lock()
	p := l.find(to)
	if p == nil || l.isRelayed(p) || !l.packetsPass(p) {
		l.mu.Unlock()
		return 0
	}
	target := p.Target
	bundle, n := pack(msgs, min(l.maxPacket, maxPacked))
	l.sent += int64(len(bundle))
	l.mu.Unlock()
	if n > 0 {
		l.core.SendPacket(target, bundle, wire.Uncompressed)
	}
	return n
}

// pack returns a bundle of at most limit bytes with the first n messages, or nil if fewer
// than two fit.
func pack(msgs [][]byte, limit int) (bundle []byte, n int) {
	bundle = append(append(make([]byte, 0, limit), wire.SharedDataPrefix...), protocol.KindBundle)
	for ; n < len(msgs); n++ {
		longer := field.AppendString(bundle, msgs[n][len(wire.SharedDataPrefix):])
		if len(longer) > limit {
			break
		}
		bundle = longer
	}
	if n < 2 {
		return nil, 0
	}
	return bundle, n
}
