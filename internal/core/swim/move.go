package swim

import (
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// maxDirect is the maximum number of members that are told a new address of
// this node directly. The others receive it by gossip. They are sent in one
// burst, which must fit into the send buffer.
const maxDirect = 256

// relocation is a change of our own address. The node leaves at the old address
// and joins at the new one. The reference, hashicorp/memberlist, accepts another
// address of a member only after a leave message, followed by an alive message
// with a higher incarnation. In the queue of broadcasts the second message would
// replace the first, because both have the member's name. So this node sends the
// alive message later, when nearly all members have received the leave message.
type relocation struct {
	timer              // fires when the alive message is to be sent
	incarnation uint32 // that of the alive message
}

// spreadTime returns the time in which a broadcast reaches nearly all members.
func spreadTime(gossipInterval time.Duration, members int) time.Duration {
	rounds := 2 // for a one-digit number of members; each further digit adds a round
	for n := members; n >= 10; n /= 10 {
		rounds++
	}
	const least = 100 * time.Millisecond // the hops take time even with a tiny gossipInterval
	return max(least, multiply(gossipInterval, rounds, 1))
}

// move changes the address of this node. If no other node knows the old address,
// the alive message is sent at once. A node that has left sends nothing.
func (m *Machine) move(addr netip.AddrPort) {
	m.noteMove(m.self)
	id, old := *m.self.Identity, m.self.incarnation
	id.Addr, id.CallerCache = addr, nil
	m.table.setIdentity(m.self, &id)
	m.selfIP = id.AppendIP(nil)
	if m.HasLeft() {
		return
	}
	m.self.incarnation = next(old)
	m.emit(Event{Kind: Updated})
	if len(m.table.order) == 1 && m.records.failed == 0 {
		m.announce(m.self, nil)
		return
	}
	m.relocation.incarnation = m.self.incarnation
	leave := wire.Dead{Incarnation: old, Node: m.self.Name, From: m.self.Name}
	body := leave.Append(newBody())
	m.broadcast(m.self, body, nil)
	m.sendDirectly(body)
	m.timers.set(&m.relocation.timer, &m.relocation, m.clock.now.after(spreadTime(m.params.GossipInterval, m.Len())))
}

// arrive sends the alive message with the new address. It is not broadcast if
// this node has announced itself with a higher incarnation in the meantime.
// The message ends an outage: see outage.go.
func (m *Machine) arrive() {
	if m.HasLeft() {
		return
	}
	if m.self.incarnation == m.relocation.incarnation {
		m.announce(m.self, nil)
	}
	m.sendDirectly(m.appendAlive(newBody(), m.self))
	m.noteArrival()
}

// sendDirectly sends a message to up to maxDirect alive, suspect or dead members.
// Dead ones are included, because a member may be dead in our table only because
// our old address did not work. So are those that have just left, because they may
// be moving, too: they get no gossip, and would keep our old address if it works.
func (m *Machine) sendDirectly(body []byte) {
	moveTime := 2 * spreadTime(m.params.GossipInterval, m.Len())
	isReceiver := func(x *member) bool { return receivesGossip(x) || m.clock.since(x.since) < moveTime }
	for _, x := range m.sample(maxDirect, nil, isReceiver) {
		m.out.Packets = append(m.out.Packets, Packet{To: x.target(), Body: body})
	}
}
