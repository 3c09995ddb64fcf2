package stream

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"github.com/memberlist/memberlist/internal/address"
	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/wire"
)

// RunPing does a stream ping that the swim.Machine has requested, and reports
// the outcome to the swim.Machine. A stream ping is a ping over a TCP
// connection instead of UDP.
func (s *Server) RunPing(p swim.StreamPing) {
	if !s.mayPing(p.Name) {
		return
	}
	ctx, cancel := context.WithDeadline(context.Background(), p.Until)
	defer cancel()
	ping := s.Ping
	if p.NonMember {
		ping = s.PingUnrecorded
	}
	begun := time.Now()
	err := ping(ctx, p)
	if err != nil {
		s.Log.Debug("stream ping failed", "member", p.Name, logging.Error(err))
	}
	outcome := OutcomeOf(err)
	if p.NonMember && s.showsOtherNode(p.Peer, err, time.Since(begun)) {
		outcome = swim.OtherNode
	}
	s.Engine.Step(func(m *swim.Machine, now time.Time) { m.StreamPingDone(now, p.Seq, outcome) })
}

// mayPing reports whether the application allows stream pings to a member. It is
// not asked any more after the node has shut down.
func (s *Server) mayPing(name string) bool {
	if s.PingDisabled == nil {
		return true
	}
	disabled := true
	s.Calls.Do(func() { disabled = s.PingDisabled(name) })
	return !disabled
}

// showsOtherNode reports whether the error of a stream ping, which has taken
// the given time, shows that another node has the address. A proxy that cannot
// reach its destination is none. A failed handshake of the transport shows
// nothing either: the certificate of the member may have expired.
func (s *Server) showsOtherNode(at swim.Peer, err error, took time.Duration) bool {
	if err == nil || isAlert(err) || diagnose.CodeOf(err, "") != "" {
		return false
	}
	const overTCP = false
	return s.Refused(context.Background(), at, err, took, overTCP)
}

// connRefusedOnWindows is WSAECONNREFUSED, the error of a refused connection on
// Windows, where syscall.ECONNREFUSED is another number. No other system uses
// this number.
const connRefusedOnWindows = syscall.Errno(10061)

// OutcomeOf returns the outcome of a stream ping that ended with err.
func OutcomeOf(err error) swim.Outcome {
	switch {
	case err == nil:
		return swim.Answered
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, connRefusedOnWindows):
		return swim.Refused
	}
	return swim.NoAnswer
}

// Ping sends a stream ping and waits for the answer. It returns nil if the
// member has answered. A failure is recorded in Options.History.
func (s *Server) Ping(ctx context.Context, p swim.StreamPing) error {
	result := diagnose.Unanswered
	record := func(err error) {
		s.Calls.Do(func() { s.History.RecordStreamPing(p.Name, result, err) }) // not after Shutdown, which ends all pings
	}
	if s.History.LatestStreamPing(p.Name) == diagnose.NoStream { // otherwise the earlier result holds until there is a new one
		record(nil)
	}
	err := s.ping(ctx, p.Peer, wire.Ping{SeqNo: p.Seq, Node: p.Name}, func() { result = diagnose.Accepted; record(nil) })
	var timeout interface{ Timeout() bool }
	switch outcome := OutcomeOf(err); {
	case outcome == swim.Refused:
		result = diagnose.Refused
	case outcome == swim.Answered:
		result = diagnose.Answered
	case ctx.Err() != nil, errors.As(err, &timeout) && timeout.Timeout(),
		errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		// result is Unanswered or Accepted
	case result == diagnose.Accepted:
		result = diagnose.Closed
	default:
		result = diagnose.Failed
	}
	record(err)
	return err
}

// PingUnrecorded is Ping without the record. It is for an address at which the
// member may not run.
func (s *Server) PingUnrecorded(ctx context.Context, p swim.StreamPing) error {
	return s.ping(ctx, p.Peer, wire.Ping{SeqNo: p.Seq, Node: p.Name}, func() {})
}

// ping sends a stream ping and waits for the answer. It calls connected when
// the other side has accepted the connection.
func (s *Server) ping(ctx context.Context, to swim.Peer, ping wire.Ping, connected func()) error {
	c, end, err := s.dial(ctx, to)
	if err != nil {
		return err
	}
	defer end()
	connected()
	if _, err := c.ping(ping); err != nil && !IsBusy(err) { // a busy member is alive
		return err
	}
	return nil
}

// ping sends a ping as the first message of a stream, and returns its ack.
func (c *conn) ping(ping wire.Ping) (ack wire.Ack, err error) {
	s := c.server
	s.Engine.View(func(m *swim.Machine) {
		self := m.Self()
		ping.SourceNode, ping.SourceAddr, ping.SourcePort = self.Name, self.AppendIP(nil), self.Addr.Port()
	})
	const first = true
	if err := s.write(c.conn, c.label, ping.Append(nil), first, wire.AsConfigured); err != nil {
		return ack, err
	}
	kind, err := c.next()
	if err != nil {
		return ack, err
	}
	if kind == wire.TypeError {
		if err := c.readError(); IsBusy(err) {
			return ack, err
		}
	}
	if kind != wire.TypeAck {
		return ack, fmt.Errorf("%w of type %v", errUnexpected, kind)
	}
	if err := c.in.Ack(&ack); err != nil {
		return ack, err
	}
	if ack.SeqNo != ping.SeqNo {
		return ack, fmt.Errorf("ack of ping %d for ping %d", ack.SeqNo, ping.SeqNo)
	}
	return ack, nil
}

// answerPing acks a ping for this node. A ping for a node with another name
// gets no answer.
func (c *conn) answerPing() error {
	var ping wire.Ping
	if err := c.in.Ping(&ping); err != nil {
		return err
	}
	c.progress.Complete()
	if ping.Node != "" && ping.Node != c.server.Name {
		return fmt.Errorf("ping for another node, %q", ping.Node)
	}
	if ping.Watch {
		return c.answerWatch(ping.SeqNo)
	}
	host := address.Of(c.conn.RemoteAddr()).Addr()
	c.server.Pinged(ping.SourceNode, netip.AddrPortFrom(host, 0)) // the port belongs only to this stream
	ack := wire.Ack{SeqNo: ping.SeqNo}
	err := c.write(ack.Append(nil))
	if ping.Node != "" && ping.SourcePort != 0 { // as in the probes of members
		from := swim.Peer{Name: ping.SourceNode, Addr: netip.AddrPortFrom(host, ping.SourcePort)}
		c.server.Engine.Step(func(m *swim.Machine, now time.Time) { m.StreamPinged(now, from) })
	}
	return err
}
