package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/broadcast"
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// messages are the user broadcasts of a node, and those of its shared data. They
// are sent by the library's own broadcast.Sender, for which this type stands in
// as the source, the members and the network.
type messages struct {
	node    *Node
	queue   gossip.Queue[struct{}]
	sender  *broadcast.Sender
	pending time.Duration // time of the next send
	isSet   bool          // there is a next send
}

func (m *messages) start(n *Node) {
	settings := &n.sim.opt.Settings
	m.node, m.sender = n, broadcast.NewSender(broadcast.Options{
		GossipInterval: settings.GossipInterval, GossipNodes: settings.GossipNodes,
		Members: m, Packets: m, Shared: m, Now: n.sim.time,
	})
}

// wake is called when there are new messages.
func (m *messages) wake() {
	m.sender.WakeShared()
	m.schedule()
}

// schedule schedules the next send, unless an earlier one is scheduled.
func (m *messages) schedule() {
	at, ok := m.sender.Due()
	if !ok {
		return
	}
	s := m.node.sim
	if due := s.now + max(0, at.Sub(s.time())); !m.isSet || due < m.pending {
		m.pending, m.isSet = due, true
		s.events.add(due, m)
	}
}

// run does a send, unless it was replaced by an earlier one. A paused node sends
// when it is resumed.
func (m *messages) run(s *Sim) {
	if !m.isSet || m.pending != s.now {
		return
	}
	m.isSet = false
	if !m.node.stalls.paused {
		m.sender.Send()
		m.schedule()
	}
}

// Waiting implements gossip.Supplier.
func (m *messages) Waiting() bool { return m.queue.Len() > 0 || m.node.shared.waiting() }

// Take implements gossip.Supplier.
func (m *messages) Take(dst [][]byte, room *gossip.Room) [][]byte {
	limit := gossip.TransmitLimit(m.node.sim.opt.Settings.RetransmitMult, m.node.machine.Len())
	dst, _ = m.queue.Take(dst, nil, room, limit)
	if d := m.node.shared; d.waiting() {
		dst = d.member.Broadcasts(d.time(), dst, room)
	}
	return dst
}

// Receivers implements broadcast.Members.
func (m *messages) Receivers(count int) swim.Receivers {
	defer m.node.act()
	return m.node.machine.Receivers(m.node.sim.time(), count)
}

// Received implements broadcast.Members.
func (m *messages) Received(to []swim.Target) { m.node.machine.Received(to) }

// NumAlive implements broadcast.Members.
func (m *messages) NumAlive() int { return m.node.machine.NumAlive() }

// UserRoom implements broadcast.Packets.
func (m *messages) UserRoom() int { return m.node.budget(true) }

// IsSlow implements broadcast.Packets.
func (m *messages) IsSlow(swim.Peer) bool { return false }

// SendBroadcasts implements broadcast.Packets. The messages fit into one packet,
// because Take has chosen them.
func (m *messages) SendBroadcasts(to swim.Target, msgs [][]byte) {
	var queue gossip.UserQueue
	for _, msg := range msgs {
		queue.Put(msg)
	}
	if packed := m.node.sim.scratch.packer.Pack(m.UserRoom(), nil, &queue); len(packed) > 0 {
		m.node.put(&to, packed)
	}
}
