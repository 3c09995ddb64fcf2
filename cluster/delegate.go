package cluster

import (
	"bytes"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/link"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/extension"
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/join"
)

// delegate receives the messages of this package and passes everything else to
// the application's delegate, which may be nil.
type delegate struct {
	node *Node
	app  memberlist.Delegate
}

var _ extension.Layer = (*delegate)(nil)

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
	return broadcasts{d.node}
}

// IsVisitor implements extension.Layer.
func (d *delegate) IsVisitor() bool { return d.node.opts.Visitor }

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(limit int) []byte {
	if d.app == nil {
		return nil
	}
	return d.app.NodeMeta(limit)
}

// NotifyMsg implements memberlist.Delegate.
func (d *delegate) NotifyMsg(msg []byte) {
	if body, ours := bytes.CutPrefix(msg, prefix); ours {
		if err := link.Unpack(body, d.node.receive); err != nil {
			d.node.drop("shared data", err.Error())
		}
	} else if d.app != nil {
		d.app.NotifyMsg(msg)
	}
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

// events keeps track of the members and passes all events to the application's
// delegate, which may be nil.
type events struct {
	node *Node
	app  memberlist.EventDelegate
}

// NotifyJoin implements memberlist.EventDelegate.
func (e *events) NotifyJoin(m *memberlist.Node) {
	e.node.setMember(m.Name, m)
	if e.app != nil {
		e.app.NotifyJoin(m)
	}
}

// NotifyLeave implements memberlist.EventDelegate.
func (e *events) NotifyLeave(m *memberlist.Node) {
	e.node.removeMember(m)
	e.node.rpc.MemberGone(m.Name)
	if e.app != nil {
		e.app.NotifyLeave(m)
	}
}

// NotifyUpdate implements memberlist.EventDelegate.
func (e *events) NotifyUpdate(m *memberlist.Node) {
	e.node.setMember(m.Name, m)
	if e.app != nil {
		e.app.NotifyUpdate(m)
	}
}

// conflicts notices when another member has the name of this node. It passes
// all name conflicts to the application's delegate, which may be nil.
type conflicts struct {
	node *Node
	app  memberlist.ConflictDelegate
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (c *conflicts) NotifyConflict(existing, other *memberlist.Node) {
	if existing.Name == c.node.conf.Name {
		c.node.namesake.Store(other)
	}
	if c.app != nil {
		c.app.NotifyConflict(existing, other)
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
