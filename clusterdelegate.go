package memberlist

import (
	"bytes"
	"context"

	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/telemetry"
	"github.com/memberlist/memberlist/internal/wire"
)

// clusterDelegate is the Delegate of package cluster. It is the only connection
// between the two packages besides the exported API. Unlike other delegates, it
// keeps the messages that NotifyMsg receives, so their memory must not be reused.
type clusterDelegate interface {
	// Attach is called before the node starts. The delegate counts what it drops
	// in metrics, and calls wake when it has new broadcasts. send is
	// SendReliableContext with a choice of the compression. maxPacket is the
	// length of the longest message that fits into Config.UDPBufferSize. The
	// result supplies the broadcasts of the package, and may be nil.
	Attach(metrics *telemetry.Recorder, wake func(), send func(context.Context, *Node, []byte, wire.Compression) error, maxPacket int) gossip.Supplier
	// Removed is called when a member that had failed is removed by force, or
	// turns out to have left. It reports whether the member was expected back.
	Removed(member string) bool
	// ReportedProblems returns problems that the node shows with its own.
	ReportedProblems() []diagnose.Problem
	// ExplainStatus returns sentences about the status of a member, or "".
	ExplainStatus(member string) string
}

// notifyRemoved tells package cluster that a member is not expected back, and
// reports whether it was. Package cluster also knows of members that have failed
// before this node started.
func (m *Memberlist) notifyRemoved(name string) bool {
	d, ok := m.conf.Delegate.(clusterDelegate)
	return ok && d.Removed(name)
}

// Delegate returns the Config.Delegate that this node uses, or nil.
func (m *Memberlist) Delegate() Delegate {
	if !m.created() {
		return nil
	}
	d := m.delegates.Load().app
	if hidden, ok := d.(withoutSharedData); ok {
		return hidden.Delegate
	}
	return d
}

// hideSharedData returns a Delegate that does not receive the messages of package
// cluster, unless d belongs to that package. Other nodes receive such messages
// during an upgrade, if another member already uses the package.
func hideSharedData(d Delegate) Delegate {
	if _, ok := d.(clusterDelegate); ok {
		return d
	}
	return withoutSharedData{d}
}

// withoutSharedData is a result of hideSharedData.
type withoutSharedData struct{ Delegate }

// NotifyMsg drops the messages of package cluster.
func (d withoutSharedData) NotifyMsg(msg []byte) {
	if !bytes.HasPrefix(msg, []byte(wire.SharedDataPrefix)) {
		d.Delegate.NotifyMsg(msg)
	}
}
