package sim

import (
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// stalls has the messages that are delayed because a node is stalled. There are
// two kinds of stalls:
//
//   - While a node is held, its messages are delayed in both directions, but
//     its timers run. The Lifeguard paper calls this an anomaly.
//   - While a node is paused, its timers do not run either. They fire late,
//     after the pause. This happens to a process in a suspended virtual
//     machine, in a long garbage collection, or in a throttled container.
//
// The host of a stalled node accepts connections, until its backlog is full.
type stalls struct {
	held, paused bool
	backlog      int        // connections that the host has accepted in this pause
	in           []event    // received, but not processed yet
	out          []sendable // sent, but not on the network yet
}

// sendable is a packet or stream that leaves a node.
type sendable interface {
	// transmit puts the packet or stream on the network.
	transmit(s *Sim)
}

// sendOrHold sends x, or stores it while the node is held.
func (n *Node) sendOrHold(x sendable) {
	if n.stalls.held {
		n.stalls.out = append(n.stalls.out, x)
		return
	}
	x.transmit(n.sim)
}

// postpones reports whether the node is held or paused. If it is, postpones
// also stores the event e, and the node processes it after the stall.
func (n *Node) postpones(e event) bool {
	if !n.stalls.held && !n.stalls.paused {
		return false
	}
	n.stalls.in = append(n.stalls.in, e)
	return true
}

// DelayMessages delays the node's messages in both directions until Release.
func (n *Node) DelayMessages() {
	if n.gone || n.stalls.held {
		return
	}
	n.trace("is held")
	n.sim.faults[Held]++
	n.stalls.held = true
}

// DeliverDelayed delivers the messages of a held node, outgoing ones first.
func (n *Node) DeliverDelayed() {
	if n.gone || !n.stalls.held {
		return
	}
	n.trace("is released")
	n.stalls.held = false
	out := n.stalls.out
	n.stalls.out = nil
	for _, x := range out {
		x.transmit(n.sim)
	}
	n.catchUp()
}

// backlogSize is the number of connections that a host accepts for a paused
// process. It is the traditional SOMAXCONN (listen(2)).
const backlogSize = 128

// acceptConnection reports whether the host of the node accepts another
// connection. It ignores those for which the backlog has no place.
func (n *Node) acceptConnection() bool {
	if !n.stalls.paused {
		return true
	}
	n.stalls.backlog++
	return n.stalls.backlog <= backlogSize
}

// Pause stops the node, including its timers, until Resume.
func (n *Node) Pause() {
	if n.gone || n.stalls.paused {
		return
	}
	n.trace("is paused")
	n.sim.faults[Paused]++
	n.stalls.paused = true
}

// Resume resumes a paused node. The node processes the stored messages before
// its timers fire. The library does the same: after a pause it receives packets
// for some milliseconds before it runs late timers.
func (n *Node) Resume() {
	if n.gone || !n.stalls.paused {
		return
	}
	n.trace("is resumed")
	n.stalls.paused, n.stalls.backlog = false, 0
	n.checked.resumed = n.sim.now
	n.wakeup.isSet = false
	n.catchUp()
	n.wakeup.set()
	n.messages.schedule()
}

// catchUp processes the stored messages, unless the node is still held or
// paused.
func (n *Node) catchUp() {
	if n.stalls.held || n.stalls.paused {
		return
	}
	in := n.stalls.in
	n.stalls.in = nil
	for _, e := range in {
		e.run(n.sim)
	}
}

// run delivers the packet to the process that runs on the destination host now.
func (p *packet) run(s *Sim) {
	n := s.hosts[p.to].node
	switch {
	case n == nil: // there is no process, so the packet is lost
	case (n.stalls.held || n.stalls.paused) && len(n.stalls.in) >= s.opt.Settings.Inbox:
		s.faults[Overflowed]++
	case n.postpones(p):
		return // the packet is still in use
	default:
		n.receive(p)
	}
	s.recycle(p)
}

// receive passes all messages of a packet to the node's swim.Machine, and then
// does what the machine requests.
func (n *Node) receive(p *packet) {
	s := n.sim
	n.traffic.PacketsIn++
	n.traffic.BytesIn += len(p.buf)
	s.hashNumber(uint64(s.now))
	s.hashNumber(uint64(n.index))
	s.hashBytes(p.buf)
	var keys []*wire.Key
	if s.opt.Settings.Key != nil {
		keys = []*wire.Key{s.opt.Settings.Key}
	}
	opened, err := s.scratch.opener.Open(p.buf, keys)
	if err != nil {
		s.violate(n, "", invEncoding, "%v", err)
		return
	}
	n.traceMessages(p.from, opened.Messages)
	n.traffic.Messages += len(opened.Messages)
	from := swim.Arrival{Addr: s.hosts[p.from].addr, Authenticated: opened.Sealed}
	if !from.Authenticated { // the replies must not be longer than the packet
		frame := s.opt.Settings.frame(&s.scratch, false)
		from.MaxReply, from.Overhead = max(1, len(p.buf)-frame.Overhead()), frame.Overhead()
	}
	for i := range opened.Messages {
		if err := n.apply(&from, &opened.Messages[i]); err != nil {
			s.violate(n, "", invEncoding, "%v", err)
			return
		}
	}
	n.act()
}

// apply decodes one message and passes it to the node's swim.Machine. It
// records in n.checked what the checker of the invariants needs.
func (n *Node) apply(from *swim.Arrival, msg *wire.Message) error {
	s := n.sim
	g, now := &s.scratch, s.time()
	if msg.Type != wire.TypeUser && msg.Type != wire.TypePing {
		n.noteReceived()
	}
	switch msg.Type {
	case wire.TypePing:
		if err := g.ping.Decode(msg.Body); err != nil {
			return err
		}
		if _, known := n.machine.Lookup(g.ping.SourceNode); known { // a ping of a non-member does not end a silence
			n.noteReceived()
		}
		n.machine.Ping(now, *from, &g.ping, nil)
	case wire.TypeIndirectPing:
		if err := g.ask.Decode(msg.Body); err != nil {
			return err
		}
		n.machine.IndirectPing(now, *from, &g.ask)
	case wire.TypeAck:
		if err := g.ack.Decode(msg.Body); err != nil {
			return err
		}
		n.checked.answered = s.now
		n.machine.AckAt(now, now, from.Addr, &g.ack)
	case wire.TypeNack:
		if err := g.nack.Decode(msg.Body); err != nil {
			return err
		}
		n.machine.Nack(now, &g.nack)
	case wire.TypeUser:
		n.receiveUserMessage(msg.Body)
	default:
		return n.applyClaim(msg)
	}
	return nil
}

// applyClaim decodes an alive, suspect or dead message and passes it to the
// node's swim.Machine. It also records the message for the checker.
func (n *Node) applyClaim(msg *wire.Message) error {
	s := n.sim
	g, now := &s.scratch, s.time()
	switch msg.Type {
	case wire.TypeAlive:
		if err := g.alive.Decode(msg.Body); err != nil {
			return err
		}
		n.noteAlive(g.alive.Node, g.alive.Incarnation, g.alive.Addr, g.alive.Port)
		if s.admits(n, &g.alive) {
			n.machine.Alive(now, &g.alive)
		}
	case wire.TypeSuspect:
		if err := g.suspect.Decode(msg.Body); err != nil {
			return err
		}
		n.noteClaim(swim.Suspect, g.suspect.Node, g.suspect.Incarnation)
		if s.admits(n, &g.suspect) {
			n.machine.Suspect(now, &g.suspect)
		}
	case wire.TypeDead:
		if err := g.dead.Decode(msg.Body); err != nil {
			return err
		}
		state := swim.Dead
		if g.dead.From == g.dead.Node { // the member itself announces that it leaves
			state = swim.Left
		}
		n.noteClaim(state, g.dead.Node, g.dead.Incarnation)
		if s.admits(n, &g.dead) {
			n.machine.Dead(now, &g.dead)
		}
	}
	return nil
}

// receiveUserMessage handles a user message. If the node has not received it
// before, it broadcasts the message again, as applications do.
func (n *Node) receiveUserMessage(body []byte) {
	if n.readShared(body) { // the message belongs to the shared data
		return
	}
	if _, known := n.received[string(body)]; known {
		return
	}
	n.Broadcast(append([]byte(nil), body...))
}

// Broadcast broadcasts a user message.
func (n *Node) Broadcast(body []byte) {
	if n.received == nil {
		n.received = make(map[string]struct{})
	}
	n.received[string(body)] = struct{}{}
	n.messages.queue.Add(gossip.Message[struct{}]{Body: body}, nil)
	n.messages.wake()
}

// Received reports whether the node has received or sent a user message with
// that body.
func (n *Node) Received(body string) bool {
	_, ok := n.received[body]
	return ok
}
