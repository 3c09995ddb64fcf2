package replica

// This file sends a small change to each member at once, on the core's direct route.
// Each rule says what users would lose without it, and names the test that shows the loss.
//
//   - Direct: a change takes the route if the core accepts it, and is not gossiped.
//     Without it, a small change takes several hops over streams
//     (cluster.TestChangesTakeOneHop).
//
//   - Size: a packet of the route has no longer message than gossip would put into it.
//     Without it, a path with an MTU of 1,280 loses each value of about 1.2 kB
//     (replica.TestLongPacketsAvoidRoute).
//
//   - Second copy: a little later, each member sends what was new to it to its successors
//     on a ring. Without it, a member whose packet is lost waits for a comparison
//     (replica.TestSecondCopyReplacesLostPacket).
//
//   - Lost for many: a second copy that was new goes on at once. Without it, changes that
//     all members have missed wait at each of them (replica.TestLostChangesDoNotCrawl).
//
//   - Frequent changes: more than gossip would carry take the route only if all members
//     have it, and most have the space. Without it, the others gossip them until their
//     queues overflow, or get packets that they do not need
//     (replica.TestFrequentChangesNeedRouteOnAllMembers).
//
//   - Row: the packet of a topic's message repeats those just before it. Without it, a
//     late or lost packet changes their order (replica.TestDirectMessagesKeepOrder).

import (
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/spread"
)

// Direct is the core's direct route. It must not call the Member.
type Direct interface {
	// Offer reports whether the route sends a message to all members, who pass it to
	// ReceiveDirect. It then keeps the message.
	Offer(msg []byte) bool
}

// packetCopies is the number of successors that get a second copy in a packet. It may be
// lost too, unlike one on a stream.
const packetCopies = 2

// ring is what the direct route needs to know of the other members.
type ring struct {
	successors   []*peers.Peer // up to packetCopies
	allHaveRoute bool          // of those that share data
}

// currentRing returns the ring of the members that share data, in the order of their names.
func (m *Member) currentRing() *ring {
	if m.ring == nil {
		lacksRoute := func(p *peers.Peer) bool { return !p.HasDirect }
		all := slices.DeleteFunc(slices.Clone(m.roster.Sharing), func(p *peers.Peer) bool { return p.Closing })
		slices.SortFunc(all, func(a, b *peers.Peer) int { return strings.Compare(a.Name, b.Name) })
		next, _ := slices.BinarySearchFunc(all, m.Self, func(p *peers.Peer, self string) int { return strings.Compare(p.Name, self) })
		all = slices.Concat(all[next:], all[:next])
		m.ring = &ring{slices.Clone(all[:min(len(all), packetCopies)]), !slices.ContainsFunc(m.roster.Sharing, lacksRoute)}
	}
	return m.ring
}

// sendDirectly reports whether a change of this member has taken the direct route.
// mayGossip is true if gossip would carry it otherwise.
func (m *Member) sendDirectly(sp *Space, item spread.Item, mayGossip bool) bool {
	if m.Direct == nil || sp.isDirectory {
		return false
	}
	isSent := (mayGossip || m.takesFrequentChanges(sp)) && m.offer(sp, item)
	if sp.Kind == Topic {
		sp.row.Add(m.now, item, isSent, m.MaxBroadcast)
	}
	if isSent {
		m.copies.Add(m.now, item)
	}
	return isSent
}

// takesFrequentChanges reports whether the route may carry more of a space than gossip would.
func (m *Member) takesFrequentChanges(sp *Space) bool {
	return len(m.roster.Unannounced) == 0 && m.roster.MostMayHave(sp.ID) && m.currentRing().allHaveRoute
}

// offer encodes a change, and reports whether the route accepts it.
func (m *Member) offer(sp *Space, item spread.Item) bool {
	room := m.MaxBroadcast - item.Length()
	if room < 0 {
		return false
	}
	list, ok := sp.row.Before(m.now, room)
	if !ok {
		return false
	}
	list.Add(item.Space, item.Entry, m.now)
	return m.Direct.Offer(format.Encode(&format.Message{Kind: format.Broadcast, Entries: list}))
}

// ReceiveDirect is Receive for a message that its writer has sent to each member.
func (m *Member) ReceiveDirect(t Time, msg []byte) error {
	return m.receiveWith(t, msg, func(msg format.Message) error {
		if msg.Kind != format.Broadcast {
			return m.receive(&msg)
		}
		return msg.Entries.Each(m.now, func(space entries.Ref, e *entries.Entry) {
			if item := (spread.Item{Space: space, Entry: e}); m.mergeNews(item) {
				m.copies.Add(m.now, item)
			}
		})
	})
}

// receiveCopies handles second copies from a stream. One that is new has been lost on the
// way to this member, and perhaps to others. It goes on along the ring at once, up to the
// first member that has it. Gossip needs fewer hops, but has room only for a few.
func (m *Member) receiveCopies(msg *format.Message) error {
	var lost format.Entries
	err := msg.Entries.Each(m.now-msg.Waited, func(space entries.Ref, e *entries.Entry) {
		if item := (spread.Item{Space: space, Entry: e}); m.mergeNews(item) {
			lost.Add(space, e, m.now)
			if m.hasRoomInGossip(item) {
				m.enqueue(item)
			}
		}
	})
	if successors := m.currentRing().successors; lost.Len() > 0 && len(successors) > 0 {
		m.streamCopies(successors[0], lost)
	}
	return err
}

// hasRoomInGossip reports whether a change that has not arrived on the direct route may
// be gossiped.
func (m *Member) hasRoomInGossip(item spread.Item) bool {
	return item.Length() <= m.MaxBroadcast && m.gossip.Size() < maxRepairGossip
}

// forwardPushed passes on an entry that a Sync has brought before its broadcast. With the
// direct route, there may be more of those than gossip can carry.
func (m *Member) forwardPushed(sp *Space, e *entries.Entry) {
	switch item := (spread.Item{Space: sp.Ref, Entry: e}); {
	case m.Direct == nil, m.hasRoomInGossip(item):
		m.forward(sp, e)
	case m.comparer().MaySend(e):
		m.copies.Add(m.now, item)
	}
}

// copiesDue returns when tickCopies must be called. A closing member does not wait.
func (m *Member) copiesDue() (at time.Duration) {
	if at = m.copies.Next(); m.closing && at != never {
		return m.now
	}
	return at
}

// tickCopies sends the second copies when they are due: a few in packets, and many in a
// stream, so that they need none of the gossip's bandwidth.
func (m *Member) tickCopies() {
	if m.now < m.copiesDue() {
		return
	}
	successors := m.currentRing().successors
	for _, list := range m.copies.Take(m.now) {
		for _, p := range successors {
			if to := m.routeTo(p); !to.Stream && format.BroadcastHead+list.Len() <= m.MaxBroadcast {
				m.send(format.Message{Kind: format.Broadcast, Route: to, Entries: list})
				continue
			}
			m.streamCopies(p, list)
			break
		}
	}
}

// streamCopies sends second copies to a member over a stream.
func (m *Member) streamCopies(to *peers.Peer, list format.Entries) {
	m.send(format.SecondCopies(to.Name, list))
	markCopies(m.out.Messages[len(m.out.Messages)-1:], Burst{})
}
