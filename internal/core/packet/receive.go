package packet

import (
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Datagram is a received packet.
type Datagram struct {
	Buf  []byte // not used after Receive has returned
	From swim.Peer
	Addr net.Addr  // the sender's address for the log; nil means From.Addr
	At   time.Time // when the packet arrived; zero means now
}

// Receiver handles received packets, one at a time. Each goroutine that reads
// packets has its own Receiver, which reuses its memory. A Receiver never waits
// for the application.
type Receiver struct {
	*Endpoint
	opener wire.Opener
	batch  batch
}

// NewReceiver returns a Receiver.
func (e *Endpoint) NewReceiver() *Receiver { return &Receiver{Endpoint: e, opener: e.Opener} }

// Receive handles one packet: it decrypts and decodes the packet, queues the
// messages that may have to wait for the application, and applies the others.
func (r *Receiver) Receive(d *Datagram) {
	r.Metrics.UDPReceived(len(d.Buf))
	r.noteArrival(d.Addr)
	opened, err := r.opener.Open(d.Buf, r.Keys())
	if err != nil { // opened still contains the valid messages, if any
		r.recordInvalid(err, d)
	}
	if len(opened.Messages) == 0 {
		return
	}
	from := swim.Arrival{Peer: d.From, Authenticated: opened.Sealed || r.TrustPlaintext}
	queues := r.queues.Load()
	isMarked := isMark(opened.Messages[0])
	if isMarked {
		opened.Messages = opened.Messages[1:]
	}
	r.decode(opened.Messages, d)
	if len(r.batch.user) > 0 && !queues.messages {
		r.Undelivered()
		r.batch.user = r.batch.user[:0]
	}
	if isMarked && r.Marked != nil {
		r.Marked(r.batch.user)
	}
	if len(r.batch.pings) > 0 && (r.batch.pings[0].Node == r.Name || r.batch.pings[0].Node == "") {
		r.Pinged(r.batch.pings[0].SourceNode, d.From.Addr)
	}
	if len(r.batch.indirect) > 0 { // the sender has reached this node, too
		r.Pinged(r.batch.indirect[0].SourceNode, d.From.Addr)
	}
	if !from.Authenticated {
		from.MaxReply, from.Overhead = r.maxReply(len(d.Buf))
	}
	r.enqueue(queues, from)
	if len(r.batch.user) == 0 {
		r.apply(r.batch.order, d.At, from)
		return
	}
	// The application is notified of joins before it receives the user
	// messages, and of departures after it.
	others, deads := r.batch.splitDeads()
	r.apply(others, d.At, from)
	r.engine.Inbox.Put(r.engine.Inbox.Reserve(), r.batch.user)
	r.apply(deads, d.At, from)
}

// apply passes messages of the batch to the swim.Machine, which implements the
// protocol.
func (r *Receiver) apply(refs []messageRef, arrival time.Time, from swim.Arrival) {
	if len(refs) > 0 {
		r.engine.Step(func(m *swim.Machine, now time.Time) { r.batch.apply(refs, m, now, arrival, from) })
	}
}

// decode fills the batch with the messages that can be decoded and are allowed.
func (r *Receiver) decode(messages []wire.Message, d *Datagram) {
	r.batch.reset()
	for _, msg := range messages {
		if err := r.batch.add(msg); err != nil {
			r.recordInvalid(err, d)
		}
	}
	if len(r.batch.alives) > 0 && !r.Admission.AllowSource(d.From.Addr.Addr()) {
		r.batch.dropAlives()
		r.Metrics.Drop("packet", "source not allowed")
		r.Log.Warn("source not allowed", "alive messages are ignored: their source is outside of CIDRsAllowed", slog.String("from", d.From.Addr.String()))
	}
	r.limitPings()
	r.Metrics.MembershipMessages(len(r.batch.alives), len(r.batch.suspects), len(r.batch.deads))
}

// limitPings keeps only the first ping and the first indirect ping. Members
// never send more in one packet. But an attacker could send a packet full of
// pings with the source address of a victim. The victim would then receive a
// reply to each ping, and the replies would be much longer than the packet.
func (r *Receiver) limitPings() {
	b := &r.batch
	if len(b.pings) <= 1 && len(b.indirect) <= 1 {
		return
	}
	r.Metrics.Drop("packet", "more than one ping")
	b.keep(func(e messageRef) bool {
		return e.index == 0 || e.kind != wire.TypePing && e.kind != wire.TypeIndirectPing
	})
	b.pings, b.indirect = b.pings[:min(1, len(b.pings))], b.indirect[:min(1, len(b.indirect))]
}

// maxReply returns the fields MaxReply and Overhead of swim.Arrival for an
// unauthenticated packet of the given size. All replies to it together must not
// be longer than the packet. Otherwise an attacker could use this node to
// amplify traffic to a victim.
func (r *Receiver) maxReply(packetSize int) (bytes, overhead int) {
	overhead = r.overhead()
	bytes = packetSize - overhead
	if len(r.batch.pings) > 0 && len(r.batch.indirect) > 0 {
		bytes = (bytes - overhead) / 2 // for each of two replies, which both have the overhead
	}
	return max(1, bytes), overhead
}

// enqueue moves the messages for which the application must be called from the
// batch to the queues: alive messages after StartAdmission, and pings after
// StartAckPayloads. Before StartAdmission, it only removes the alive messages
// whose address is not allowed.
func (r *Receiver) enqueue(q *queues, from swim.Arrival) {
	if len(r.batch.alives) > 0 && r.Admission.Enabled() {
		if q.admission != nil {
			if q.admission.put(r.batch.alives, r.batch.user) {
				r.batch.user = r.batch.user[:0]
			}
			r.batch.dropAlives()
		} else {
			r.batch.keep(func(e messageRef) bool {
				return e.kind != wire.TypeAlive || r.Admission.AllowAddress(&r.batch.alives[e.index])
			})
		}
	}
	if len(r.batch.pings) > 0 && q.acks != nil {
		r.batch.keep(func(e messageRef) bool {
			return e.kind != wire.TypePing || !q.acks.put(&r.batch.pings[e.index], from)
		})
	}
}

// recordInvalid counts and logs an invalid packet or message.
func (r *Receiver) recordInvalid(err error, d *Datagram) {
	from := d.Addr
	if from == nil {
		from = net.UDPAddrFromAddrPort(d.From.Addr)
	}
	layer, reason := "packet", "invalid"
	if invalid, ok := errors.AsType[*wire.Error](err); ok {
		layer, reason = invalid.Layer.String(), invalid.Reason
	}
	r.Metrics.Drop(layer, reason)
	r.Refused(d.From.Addr, err)
	r.Log.WarnDropped(reason, "dropped a packet", from, err)
}

// batch holds the decoded messages of a packet by type. They share memory with
// the packet. The batch is reused for the next packet.
type batch struct {
	order    []messageRef // the messages to apply, in the order of the packet; not the user messages
	pings    []wire.Ping
	indirect []wire.IndirectPing
	acks     []wire.Ack
	nacks    []wire.Nack
	alives   []wire.Alive
	suspects []wire.Suspect
	deads    []wire.Dead
	user     [][]byte
}

// messageRef refers to a message of a batch: by its type, and by its index in the
// slice for that type.
type messageRef struct {
	kind  wire.Type
	index int
}

func (b *batch) reset() {
	b.order = b.order[:0]
	b.pings, b.indirect = b.pings[:0], b.indirect[:0]
	b.acks, b.nacks = b.acks[:0], b.nacks[:0]
	b.alives, b.suspects, b.deads = b.alives[:0], b.suspects[:0], b.deads[:0]
	b.user = b.user[:0]
}

// add decodes a message and adds it to the batch.
func (b *batch) add(msg wire.Message) (err error) {
	index := 0
	switch msg.Type {
	case wire.TypePing:
		b.pings, index, err = appendDecoded(b.pings, (*wire.Ping).Decode, msg.Body)
	case wire.TypeIndirectPing:
		b.indirect, index, err = appendDecoded(b.indirect, (*wire.IndirectPing).Decode, msg.Body)
	case wire.TypeAck:
		b.acks, index, err = appendDecoded(b.acks, (*wire.Ack).Decode, msg.Body)
	case wire.TypeNack:
		b.nacks, index, err = appendDecoded(b.nacks, (*wire.Nack).Decode, msg.Body)
	case wire.TypeAlive:
		b.alives, index, err = appendDecoded(b.alives, (*wire.Alive).Decode, msg.Body)
	case wire.TypeSuspect:
		b.suspects, index, err = appendDecoded(b.suspects, (*wire.Suspect).Decode, msg.Body)
	case wire.TypeDead:
		b.deads, index, err = appendDecoded(b.deads, (*wire.Dead).Decode, msg.Body)
	case wire.TypeUser:
		b.user = append(b.user, msg.Body)
		return nil
	}
	if err == nil {
		b.order = append(b.order, messageRef{msg.Type, index})
	}
	return err
}

// appendDecoded decodes a message and appends it to a list. It returns the new
// list and the index of the message. On error the list is unchanged.
func appendDecoded[M any](list []M, decode func(*M, []byte) error, body []byte) (_ []M, index int, err error) {
	n := len(list)
	var zero M
	list = append(list, zero)
	if err := decode(&list[n], body); err != nil {
		return list[:n], n, err
	}
	return list, n, nil
}

// keep removes from b.order the messages for which f returns false.
func (b *batch) keep(f func(messageRef) bool) {
	kept := b.order[:0]
	for _, e := range b.order {
		if f(e) {
			kept = append(kept, e)
		}
	}
	b.order = kept
}

// dropAlives removes all alive messages.
func (b *batch) dropAlives() {
	b.keep(func(e messageRef) bool { return e.kind != wire.TypeAlive })
	b.alives = b.alives[:0]
}

// splitDeads moves the dead messages to the end of b.order. It returns the
// other messages and the dead messages.
func (b *batch) splitDeads() (others, deads []messageRef) {
	b.keep(func(e messageRef) bool { return e.kind != wire.TypeDead })
	n := len(b.order)
	for i := range b.deads {
		b.order = append(b.order, messageRef{wire.TypeDead, i})
	}
	return b.order[:n], b.order[n:]
}

// apply passes messages to the swim.Machine. arrival is the time at which the
// packet arrived. It is used for round-trip times. Zero means now.
func (b *batch) apply(refs []messageRef, m *swim.Machine, now, arrival time.Time, from swim.Arrival) {
	if arrival.IsZero() {
		arrival = now
	}
	for _, e := range refs {
		switch e.kind {
		case wire.TypePing:
			m.Ping(now, from, &b.pings[e.index], nil)
		case wire.TypeIndirectPing:
			m.IndirectPing(now, from, &b.indirect[e.index])
		case wire.TypeAck:
			m.AckAt(now, arrival, from.Addr, &b.acks[e.index])
		case wire.TypeNack:
			m.Nack(now, &b.nacks[e.index])
		case wire.TypeAlive:
			m.Alive(now, &b.alives[e.index])
		case wire.TypeSuspect:
			m.Suspect(now, &b.suspects[e.index])
		case wire.TypeDead:
			m.Dead(now, &b.deads[e.index])
		}
	}
}
