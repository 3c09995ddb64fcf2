package memberlist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/engine"
	"github.com/memberlist/memberlist/internal/packet"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/wire"
)

// maxUserMessage is the maximum length of a user message on a stream, in bytes.
// The receiver refuses a longer one.
const maxUserMessage = wire.MaxStreamBytes

var errNoNode = errors.New("no node or address")

// receivePackets handles the packets from the transport's channel and the
// timers of the protocol. It returns when the node shuts down.
func (m *Memberlist) receivePackets() {
	handle, packets := m.packetHandler(), m.transport.PacketCh()
	updateGauges := m.gauges()
	for {
		select {
		case p, open := <-packets:
			if !open { // a transport may close its channel when it shuts down
				packets = nil
				continue
			}
			handle(p)
		case <-m.engine.Timer():
			m.awaitResume(m.loops.Closed())
			m.tick(packets, handle)
			updateGauges(time.Now())
		case <-m.loops.Closed():
			return
		}
	}
}

// packetHandler returns a function that handles a packet. The function does not
// retain the packet. It is not safe for concurrent use, so each goroutine needs
// its own.
func (m *Memberlist) packetHandler() func(*Packet) {
	r, d := m.packets.NewReceiver(), new(packet.Datagram)
	return func(p *Packet) {
		if p != nil { // p is nil if it comes from a closed channel
			*d = packet.Datagram{Buf: p.Buf, From: peerOf(p), Addr: p.From, At: p.Timestamp}
			r.Receive(d)
		}
	}
}

// tick first handles the packets that have already arrived, and then the timers
// that are due. In the other order, a process that was paused would suspect
// members whose acks have already arrived.
func (m *Memberlist) tick(packets <-chan *Packet, handle func(*Packet)) {
	if m.engine.TimerLate() { // the process was probably paused, so packets also wait in the buffer of the socket
		timeout := time.NewTimer(engine.ReceiveTime)
		defer timeout.Stop()
		for waiting := true; waiting; {
			select {
			case p := <-packets:
				handle(p)
			case <-timeout.C:
				waiting = false
			case <-m.loops.Closed():
				return
			}
		}
	}
	for range len(packets) {
		handle(<-packets)
	}
	m.engine.Tick()
}

// peerOf returns the sender of a packet. Opaque is the text of an address that
// is not an IP address and port.
func peerOf(p *Packet) swim.Peer {
	if p.From == nil {
		return swim.Peer{Opaque: "unknown"}
	}
	if ap := addrPortOf(p.From); ap.IsValid() {
		return swim.Peer{Addr: ap}
	}
	return swim.Peer{Opaque: p.From.String()}
}

// SendBestEffort sends a message to a member in one packet, which may be lost.
// Delegate.NotifyMsg of the member receives the message.
//
// Errors: ErrShutdown, ErrNameRequired, those of the transport, and
// ErrMessageTooLarge if the packet would exceed 65,507 bytes. With a custom
// transport, the limit is Config.UDPBufferSize if that is larger. Networks lose
// large packets more often.
func (m *Memberlist) SendBestEffort(to *Node, msg []byte) error {
	if to == nil {
		return errNoNode
	}
	checksum := to.PMax >= swim.ChecksumSince
	return m.sendPacket(to.FullAddress(), checksum, msg)
}

// SendToAddress is SendBestEffort for an address. addr.Name may be empty,
// unless Config.RequireNodeNames is set.
func (m *Memberlist) SendToAddress(addr Address, msg []byte) error {
	addr.Addr = strings.TrimSpace(addr.Addr)
	return m.sendPacket(addr, false, msg) // the receiver may not understand a checksum
}

// SendTo is SendToAddress for an address without a name.
//
// Deprecated: use SendBestEffort or SendToAddress.
func (m *Memberlist) SendTo(to net.Addr, msg []byte) error {
	if to == nil {
		return errNoNode
	}
	return m.SendToAddress(Address{Addr: to.String()}, msg)
}

// SendToUDP is SendBestEffort.
//
// Deprecated: use SendBestEffort.
func (m *Memberlist) SendToUDP(to *Node, msg []byte) error { return m.SendBestEffort(to, msg) }

// SendToTCP is SendReliable.
//
// Deprecated: use SendReliable.
func (m *Memberlist) SendToTCP(to *Node, msg []byte) error { return m.SendReliable(to, msg) }

// SendReliable is SendReliableContext without a context.
func (m *Memberlist) SendReliable(to *Node, msg []byte) error {
	return m.SendReliableContext(context.Background(), to, msg)
}

// SendReliableContext sends a message of up to 20 MiB, or slightly less with
// encryption, to a member by stream. Delegate.NotifyMsg of the member receives
// the message. Connecting may take Config.TCPTimeout, and sending may take the
// same time again.
//
// A member that runs this library acknowledges each message that it has
// received completely, even if it has no Delegate. If there is no
// acknowledgement, SendReliableContext returns an error, but the message may
// still be delivered. The connection is kept for 5 s and used for further
// messages.
//
// A member that runs hashicorp/memberlist does not acknowledge messages. Before
// the first message to a member, SendReliableContext may not know which library
// the member runs. If no acknowledgement arrives within 10 ms plus two round
// trips, it then pings the member by stream, and returns an error if that fails.
// If the ping is answered, it returns nil, although an overloaded member may still
// drop the message. It remembers the library for up to ten minutes, also if the
// member is migrated meanwhile.
//
// A member that runs hashicorp/memberlist may still refuse a message and reply
// with an error. So after each later message to such a member,
// SendReliableContext waits for up to 10 ms for this reply. It does so only if
// the member is near, which means that connecting took at most 5 ms.
//
// Errors: ErrShutdown, ErrMessageTooLarge, ErrNameRequired, *RemoteError, those
// of the transport, and the error of ctx.
func (m *Memberlist) SendReliableContext(ctx context.Context, to *Node, msg []byte) error {
	if to == nil {
		return errNoNode
	}
	peer := to.peer()
	if err := m.checkTarget(Address{Addr: peer.Opaque, Name: peer.Name}); err != nil {
		return err
	}
	if len(msg) > maxUserMessage {
		return fmt.Errorf("send %d bytes to %.200s: %w: the maximum is %d", len(msg), to.Name, ErrMessageTooLarge, maxUserMessage)
	}
	err := m.streams.Send(ctx, peer, msg, wire.WithSnappy)
	if err == nil {
		return nil
	}
	if err = publicError(err); m.isShutdown() { // that has probably caused err
		err = ErrShutdown
	}
	return fmt.Errorf("send to %.200s: %w", to.Name, err)
}

// sendPacket sends a message in one packet. checksum is true if the receiver
// understands packets with a checksum.
func (m *Memberlist) sendPacket(to Address, checksum bool, msg []byte) error {
	if err := m.checkTarget(to); err != nil {
		return err
	}
	err := m.packets.SendUser(peerAt(to), checksum, msg)
	switch {
	case err == nil:
		return nil
	case m.isShutdown():
		return ErrShutdown
	case errors.Is(err, packet.ErrTooLarge):
		return fmt.Errorf("send %d bytes to %.200s: %w: %w", len(msg), to.String(), ErrMessageTooLarge, err)
	default:
		return fmt.Errorf("send to %.200s: %w", to.String(), err)
	}
}

// maxAddrLen is the maximum length of an address, four times that of a host name.
// Transports repeat the address in their errors.
const maxAddrLen = 1024

// checkTarget returns an error if the node is shut down, or if target is too long
// or has no name although Config.RequireNodeNames is set.
func (m *Memberlist) checkTarget(target Address) error {
	switch {
	case m.isShutdown():
		return ErrShutdown
	case len(target.Addr) > maxAddrLen:
		return fmt.Errorf("send to %.200s: the address has %d bytes, the limit is %d", target.Addr, len(target.Addr), maxAddrLen)
	case m.conf.RequireNodeNames && target.Name == "":
		return fmt.Errorf("send to %.200s: %w", target.Addr, ErrNameRequired)
	default:
		return nil
	}
}

// Ping is PingContext without a context.
func (m *Memberlist) Ping(node string, addr net.Addr) (time.Duration, error) {
	return m.PingContext(context.Background(), node, addr)
}

// PingContext pings the node with the given name at addr and returns the
// round-trip time. It sends one packet and waits for the ack for up to
// Config.ProbeTimeout, or longer for a member that is known to be distant.
//
// Errors: ErrShutdown, ErrNameRequired, NoPingResponseError and the error of
// ctx.
func (m *Memberlist) PingContext(ctx context.Context, node string, addr net.Addr) (time.Duration, error) {
	if addr == nil {
		return 0, errNoNode
	}
	if err := m.checkTarget(Address{Addr: addr.String(), Name: node}); err != nil {
		return 0, err
	}
	peer := swim.Peer{Name: node, Addr: addrPortOf(addr)}
	if !peer.Addr.IsValid() { // for example a host name, which the transport resolves
		peer.Opaque = addr.String()
	}
	answer := make(chan swim.Answer, 1) // apply sends one value at most, so it does not block
	m.engine.Step(func(c *swim.Machine, now time.Time) { c.UserPing(now, peer, answer) })
	select {
	case a := <-answer:
		if !a.OK {
			return 0, NoPingResponseError{node}
		}
		return a.RTT, nil
	case <-ctx.Done():
		return 0, fmt.Errorf("ping %.200s: %w", node, ctx.Err())
	case <-m.calls.Closed():
		return 0, ErrShutdown
	}
}

// apply carries out the Output of a step of the protocol: it sends packets,
// starts push/pulls and stream pings, and delivers events.
func (m *Memberlist) apply(out *swim.Output) {
	m.applyWatches(out) // first, because a process may exit as soon as Leave has returned
	for i := range out.Packets {
		m.packets.Send(&out.Packets[i])
	}
	if len(out.Gossip) > 0 {
		m.packets.GossipRound(out.Gossip)
	}
	if len(out.User) > 0 {
		m.packets.SendUserBroadcasts(out.User, out.UserSpare)
	}
	for _, repeat := range out.Repeats {
		m.packets.Repeat(repeat)
	}
	for _, done := range out.Done {
		close(done)
	}
	for _, ping := range out.StreamPings {
		m.loops.Go(func() { m.streams.RunPing(ping) })
	}
	for _, pushPull := range out.PushPulls {
		m.streams.RunPushPull(pushPull)
	}
	for _, answer := range out.Answers {
		answer.To <- answer
	}
	for _, name := range out.Removed {
		m.layer.Removed(name)
	}
	if len(out.Events) > 0 {
		m.eventLog.Record(out.Events)
		m.selector.Notify()
		m.afterEvents(out.Events)
	}
}

// applyWatches opens and ends the watch streams that a step of the protocol has
// requested.
func (m *Memberlist) applyWatches(out *swim.Output) {
	if out.Goodbye {
		m.streams.SayGoodbye()
	}
	for _, seq := range out.Unwatches {
		m.streams.Unwatch(seq)
	}
	for _, w := range out.Watches {
		m.loops.Go(func() { m.streams.RunWatch(w) })
	}
}
