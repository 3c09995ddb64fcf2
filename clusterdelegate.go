package memberlist

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"sync/atomic"
	"time"

	sharedlink "github.com/memberlist/memberlist/internal/cluster/link"
	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/stream"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/telemetry"
	"github.com/memberlist/memberlist/internal/wire"
)

// clusterDelegate is the Delegate of package cluster. It is the only connection
// between the two packages besides the exported API. Unlike other delegates, it
// keeps the messages that NotifyMsg receives, so their memory must not be reused.
type clusterDelegate interface {
	// Attach is called before the node starts. The delegate counts what it drops
	// in metrics, and calls wake when it has new broadcasts. The result supplies
	// the broadcasts of the package, and may be nil.
	Attach(core sharedlink.Core, metrics *telemetry.Recorder, wake func()) gossip.Supplier
	// Removed is called when a member that had failed is removed by force, or
	// turns out to have left. It reports whether the member was expected back.
	Removed(member string) bool
	// ReportedProblems returns problems that the node shows with its own.
	ReportedProblems() []diagnose.Problem
	// ExplainStatus returns sentences about the status of a member, or "".
	ExplainStatus(member string) string
}

// core implements link.Core.
type core struct{ m *Memberlist }

// MaxPacket implements link.Carrier.
func (c core) MaxPacket() int { return c.m.packets.MaxUserMessage() }

// SendPacket implements link.Carrier.
func (c core) SendPacket(to swim.Target, msg []byte) {
	if !c.m.isShutdown() {
		_ = c.m.packets.SendUser(to.Peer, to.Checksum, msg) // any packet may be lost
	}
}

// SendStream implements link.Carrier.
func (c core) SendStream(ctx context.Context, to swim.Peer, msg []byte, how wire.Compression) error {
	if c.m.isShutdown() {
		return ErrShutdown
	}
	err := c.m.streams.Send(ctx, to, msg, how)
	switch {
	case err == nil:
	case stream.IsBusy(err):
		return sharedlink.ErrBusy
	case stream.OutcomeOf(err) == swim.Refused:
		return sharedlink.ErrRefused
	}
	return err
}

// ackSilence is the number of probe intervals without a direct ack after which
// packets count as blocked. One probe may fail by chance, and a second one may
// be that of a failed member.
const ackSilence = 3

// probeResults has the results of the latest probes of a node.
type probeResults struct {
	ackedAt atomic.Int64 // time from Memberlist.started to the latest direct ack
	failed  atomic.Bool  // the latest probe got no answer
}

// note records an event of kind swim.ProbeDone.
func (p *probeResults) note(e *swim.Event, uptime time.Duration) {
	p.failed.Store(!e.OK)
	if e.Direct {
		p.ackedAt.Store(int64(uptime))
	}
}

// Contact implements link.Facts.
func (c core) Contact() sharedlink.Contact {
	sinceAck := time.Since(c.m.started) - time.Duration(c.m.probes.ackedAt.Load())
	return sharedlink.Contact{
		GotPacket:   c.m.packets.HasReceived(),
		PacketsFail: sinceAck/ackSilence > cmp.Or(c.m.conf.ProbeInterval, time.Second),
		ProbeFailed: c.m.probes.failed.Load(),
	}
}

// RoundTrip implements link.Facts. The estimate is a quarter of ProbeTimeout,
// which is meant to be far above the usual round trip.
func (c core) RoundTrip(name string) time.Duration {
	if measured, ok := c.m.Distance(c.m.conf.Name, name); ok {
		return measured
	}
	return c.m.conf.ProbeTimeout / 4
}

// Ping implements link.Facts.
func (c core) Ping(ctx context.Context, to swim.Peer) bool {
	_, err := c.m.PingContext(ctx, to.Name, net.UDPAddrFromAddrPort(to.Addr))
	return err == nil
}

// HasEnded implements link.Facts. Earlier evidence counts, too: the host may have
// been removed since the process ended.
func (c core) HasEnded(ctx context.Context, name string) bool {
	s := c.m.subject(name)
	if !s.Known || s.State != swim.Dead {
		return false
	}
	c.m.streamPingNow(ctx, swim.Peer{Name: name, Addr: s.Addr})
	const alive = false
	return c.m.notifier.history.Cause(name, alive, s.Surroundings).Code == diagnose.ProcessEnded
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
