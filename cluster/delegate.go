package cluster

import (
	"bytes"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/extension"
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/join"
)

// delegate receives the membership events and the messages of this package. It
// passes the other calls of a Delegate to the application's, which may be nil.
type delegate struct {
	node *Node
	app  memberlist.Delegate
}

var _ interface {
	extension.Layer
	memberlist.EventDelegate
	memberlist.ConflictDelegate
} = (*delegate)(nil)

// prefix starts every message of this package.
var prefix = []byte(replica.Prefix)

// host is what the Memberlist offers to this package besides its API.
type host struct {
	extension.Node
	since time.Time // when it began to receive
}

// joiner returns the part of the Memberlist that tries seeds and decides whether
// the node is ready. The Memberlist must have been created.
func (n *Node) joiner() *join.Joiner { return n.host.Load().Joiner }

// Attach implements extension.Layer.
func (d *delegate) Attach(node extension.Node) gossip.Supplier {
	d.node.host.Store(&host{node, time.Now()})
	d.node.mu.Lock()
	defer d.node.mu.Unlock()
	if conf := &d.node.conf; conf.GossipInterval > 0 && conf.GossipNodes > 0 { // otherwise all changes take the tree
		d.node.store.MaxBroadcast = node.Core.MaxPacket() * 2 / 3 // leaves room for other messages in the packet
	}
	d.node.store.Direct = node.Direct
	return broadcasts{d.node}
}

// IsVisitor implements extension.Layer.
func (d *delegate) IsVisitor() bool { return d.node.opts.Visitor }

// IsOnlyDelegate implements extension.Layer.
func (d *delegate) IsOnlyDelegate() bool { return d.app == nil }

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(limit int) []byte {
	if d.app == nil {
		return nil
	}
	return d.app.NodeMeta(limit)
}

// NotifyMsg implements memberlist.Delegate.
func (d *delegate) NotifyMsg(msg []byte) {
	switch body, ours := bytes.CutPrefix(msg, prefix); {
	case ours && d.wasSentToAll(msg):
		d.node.receiveDirect(body)
	case ours:
		d.node.receiveAll(body)
	case d.app != nil:
		d.app.NotifyMsg(msg)
	}
}

// wasSentToAll reports whether a message has arrived on the direct route.
func (d *delegate) wasSentToAll(msg []byte) bool {
	direct := d.node.host.Load().Direct
	return direct != nil && direct.WasMarked(msg)
}

// GetBroadcasts implements memberlist.Delegate.
func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	if d.app == nil {
		return nil
	}
	return d.app.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate.
func (d *delegate) LocalState(join bool) []byte {
	if d.app == nil {
		return nil
	}
	return d.app.LocalState(join)
}

// MergeRemoteState implements memberlist.Delegate.
func (d *delegate) MergeRemoteState(state []byte, join bool) {
	if d.app != nil {
		d.app.MergeRemoteState(state, join)
	}
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *delegate) NotifyJoin(m *memberlist.Node) { d.node.setMember(m.Name, m) }

// NotifyLeave implements memberlist.EventDelegate.
func (d *delegate) NotifyLeave(m *memberlist.Node) {
	d.node.removeMember(m)
	d.node.rpc.MemberGone(m.Name)
}

// NotifyUpdate implements memberlist.EventDelegate.
func (d *delegate) NotifyUpdate(m *memberlist.Node) { d.node.setMember(m.Name, m) }

// NotifyConflict implements memberlist.ConflictDelegate. It notices when another
// process has the name of this node.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	if existing.Name == d.node.conf.Name {
		d.node.namesake.Store(other)
	}
}

// setMember records that a member is alive. If m is nil, it records that the
// member has left or failed.
func (n *Node) setMember(name string, m *memberlist.Node) {
	n.updateStore(func(store *replica.Member, t replica.Time) {
		if m == nil {
			delete(n.members, name)
			store.Left(t, name)
		} else {
			n.members[name] = m
			store.Joined(t, name)
		}
		n.numMembers.Store(int64(len(n.members)))
		n.updateRoster(name)
		n.eachQuorum((*Quorum).update)
	})
}
