package cluster

// This file connects package link to the members and the store of a node.

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/address"
	"github.com/memberlist/memberlist/internal/cluster/link"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/swim"
)

const (
	// minOutbox is the least total size of the messages of shared data that may
	// wait to be sent. It is twice Options.MaxBytes if that is more. Half of it
	// may be for one member, which is enough for the longest answer to a message.
	minOutbox = 32 << 20
	// minDelay is the time in a queue from which the ages of entries are
	// corrected, which needs a copy of the message. A shorter wait matters no
	// more than the time in transit, which is not corrected either.
	minDelay = 50 * time.Millisecond
)

// newLink returns the link of a node.
func newLink(n *Node) *link.Link {
	const maxCounted = 1 << 40 // so that twice a MaxBytes of math.MaxInt does not overflow
	return link.New(link.Options{
		Stopping: n.stopping,
		Tasks:    n.tasks,
		Limit:    max(minOutbox, 2*min(int64(n.opts.MaxBytes), maxCounted)),
		Hello:    replica.EmptyMessage(),
		Dropped:  func() { n.drop("shared data", "too much to send") },
		Ended:    func(name string) { n.rpc.MemberGone(name) },
	})
}

// updateLink tells the link about a member, which is gone if node is nil. n.mu
// is held.
func (n *Node) updateLink(name string, node *memberlist.Node) {
	if node == nil {
		n.link.RemoveMember(name)
		return
	}
	a, shares := n.store.Peer(name)
	peer := swim.Peer{Name: name, Addr: address.FromBytes(node.Addr, node.Port)}
	n.link.SetMember(link.Member{
		Target:   swim.Target{Peer: peer, Checksum: node.PMax >= swim.ChecksumSince},
		Process:  a.Process,
		Shares:   shares,
		Protocol: a.Protocol,
		Near:     a.Zone == n.opts.Zone,
	})
}

// sendMessage sends a message of shared data. It may be lost. That does no harm,
// because members compare their data regularly.
func (n *Node) sendMessage(m replica.Message) {
	since := time.Now()
	current := func() []byte {
		if waited := time.Since(since); waited >= minDelay {
			return replica.Delayed(m.Msg, waited)
		}
		return m.Msg
	}
	out := link.Message{To: m.To, Data: m.Msg, Ordered: !m.Urgent, Plain: m.Urgent, Refresh: current}
	if m.Stream {
		undelivered := sync.OnceFunc(func() { n.undelivered(replica.Message{To: m.To, Msg: current(), Stream: true}) })
		out.Need, out.Late = link.Reliable, undelivered
		out.Done = func(err error) {
			if err != nil {
				undelivered()
			}
		}
	}
	n.link.Send(out)
}

// undelivered tells the store that a message has failed, or is late.
func (n *Node) undelivered(m replica.Message) {
	if n.stopping.Err() == nil {
		n.updateStore(func(store *replica.Member, t replica.Time) { store.Undelivered(t, m) })
	}
}
