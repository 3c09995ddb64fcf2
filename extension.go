package memberlist

// This file is the side of the core in package extension.

import (
	"bytes"
	"cmp"
	"context"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/extension"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// attachLayer connects the node to its Delegate, if that is a layer.
func (m *Memberlist) attachLayer() {
	m.layer = extension.None{}
	if layer, ok := m.conf.Delegate.(extension.Layer); ok {
		m.layer = layer
	}
	if observer, ok := m.layer.(layerObserver); ok {
		own := &delegates{events: observer, conflict: observer}
		m.engine.Inbox.AddLayer(func(e *engine.Event) {
			if e.Kind != swim.Pinged {
				_, _, call := m.notifier.callback(e, own)
				m.calls.Do(call)
			}
		})
	}
	var direct extension.Direct
	if m.direct != nil && m.conf.Zone == "" { // a layer has its own routes between zones
		direct = m.direct
	}
	m.shared = m.layer.Attach(extension.Node{
		Core: core{m}, Joiner: m.joiner, Metrics: m.metrics, Wake: m.broadcasts.Shared, Direct: direct,
		AwaitEvents:      func(ctx context.Context) { m.engine.Inbox.FlushFirst(ctx, m.calls.Closed()) },
		AwaitApplication: func(ctx context.Context) { m.engine.Inbox.FlushUnlessStuck(ctx, m.calls.Closed()) },
		AwaitWatches:     m.streams.AwaitWatches,
	})
}

// layerObserver is a layer that follows the members. It gets each event before
// Config.Events or Config.Conflict, even while these block. So its methods must
// not block.
type layerObserver interface {
	EventDelegate
	ConflictDelegate
}

// core implements extension.Core.
type core struct{ m *Memberlist }

// MaxPacket implements extension.Carrier.
func (c core) MaxPacket() int { return c.m.packets.MaxUserMessage() }

// SendPacket implements extension.Carrier.
func (c core) SendPacket(to swim.Target, msg []byte, how wire.Compression) {
	if !c.m.isShutdown() {
		_ = c.m.packets.SendUser(to.Peer, to.Checksum, msg, how) // any packet may be lost
	}
}

// SendStream implements extension.Carrier.
func (c core) SendStream(ctx context.Context, to swim.Peer, msg []byte, how extension.StreamOptions) error {
	if c.m.isShutdown() {
		return ErrShutdown
	}
	send := c.m.streams.Send
	if how.RequireAck {
		send = c.m.streams.SendAcked
	}
	err := send(ctx, to, msg, how.Compression)
	switch {
	case err == nil:
	case stream.IsBusy(err):
		return extension.ErrBusy
	case stream.OutcomeOf(err) == swim.Refused:
		return extension.ErrRefused
	}
	return err
}

// Receiving implements extension.Carrier.
func (c core) Receiving() time.Duration { return c.m.streams.StreamSlots.Receiving() }

// ackSilence is the number of probe intervals without a direct ack after which
// packets count as blocked. One probe may fail by chance, and a second one may
// be that of a failed member.
const ackSilence = 3

// A node is far from other members if minSlowAcks of its last 32 direct acks have
// taken slowAck. Fewer may be those of a busy host.
const (
	slowAck     = 20 * time.Millisecond
	minSlowAcks = 3
)

// probeResults has the results of the latest probes of a node.
type probeResults struct {
	ackedAt atomic.Int64  // time from Memberlist.started to the latest direct ack
	failed  atomic.Bool   // the latest probe got no answer
	slow    atomic.Uint32 // a bit for each of the latest direct acks, set if it has taken slowAck
}

// note records an event of kind swim.ProbeDone.
func (p *probeResults) note(e *swim.Event, uptime time.Duration) {
	p.failed.Store(!e.OK)
	if e.Direct {
		p.ackedAt.Store(int64(uptime))
		slow := p.slow.Load() << 1
		if e.RTT >= slowAck {
			slow |= 1
		}
		p.slow.Store(slow)
	}
}

// Contact implements extension.Facts.
func (c core) Contact() extension.Contact {
	sinceAck := time.Since(c.m.started) - time.Duration(c.m.probes.ackedAt.Load())
	return extension.Contact{
		GotPacket:   c.m.packets.HasReceived(),
		PacketsFail: sinceAck/ackSilence > cmp.Or(c.m.conf.ProbeInterval, time.Second),
		ProbeFailed: c.m.probes.failed.Load(),
		AcksAreSlow: bits.OnesCount32(c.m.probes.slow.Load()) >= minSlowAcks,
	}
}

// RoundTrip implements extension.Facts. The estimate is a quarter of ProbeTimeout,
// which is meant to be far above the usual round trip.
func (c core) RoundTrip(name string) time.Duration {
	if measured, ok := c.m.Distance(c.m.conf.Name, name); ok {
		return measured
	}
	return c.m.conf.ProbeTimeout / 4
}

// Ping implements extension.Facts.
func (c core) Ping(ctx context.Context, to swim.Peer, patience time.Duration) bool {
	_, err := c.m.ping(ctx, to, patience)
	return err == nil
}

// HasExited implements extension.Facts.
func (c core) HasExited(ctx context.Context, name string) bool {
	return c.m.exitOf(ctx, name) == diagnose.Exited
}

// exitOf returns what is known about the process of a member. It may open a
// connection to the member.
func (m *Memberlist) exitOf(ctx context.Context, name string) diagnose.Exit {
	row, known := m.lookup(name)
	if !known {
		return diagnose.MayRun
	}
	var watches swim.WatchEvidence
	m.engine.View(func(machine *swim.Machine) { watches = machine.WatchEvidence(name) })
	dial := func() { m.streamPingNow(ctx, swim.Peer{Name: name, Addr: row.Addr}) }
	return m.notifier.history.ExitOf(name, watches, dial)
}

// reportExit tells the layer if a member has departed because its process has
// exited.
func (m *Memberlist) reportExit(e *swim.Event) {
	if m.layer == (extension.None{}) || e.Member.State != swim.Dead {
		return
	}
	name := e.Member.Name
	if e.Crashed { // at once, before the member can restart
		m.layer.Gone(name, extension.Exited)
		return
	}
	m.loops.Go(func() {
		exit := m.exitOf(context.Background(), name)
		switch row, known := m.lookup(name); {
		case !known || row.State != swim.Dead:
		case exit == diagnose.Exited:
			m.layer.Gone(name, extension.Exited)
		case exit == diagnose.ProbablyExited:
			m.layer.Gone(name, extension.ProbablyExited)
		}
	})
}

// isHiddenFrom reports whether a message belongs to package cluster, and d does
// not. Other nodes receive such messages during an upgrade, if another member
// already uses the package.
func isHiddenFrom(d Delegate, msg []byte) bool {
	if !bytes.HasPrefix(msg, []byte(wire.SharedDataPrefix)) {
		return false
	}
	_, isLayer := d.(extension.Layer)
	return !isLayer
}
