package memberlist

// This file connects package join, which decides which addresses are joined and
// when, to the streams and the member table of the node.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/swim"
)

// newResolver returns a resolver for the arguments of Join.
func newResolver(conf *Config, log *slog.Logger) *join.Resolver {
	return &join.Resolver{
		Config: conf.DNSConfigPath, Port: uint16(conf.BindPort),
		System: net.DefaultResolver.LookupNetIP, Log: log,
	}
}

// newJoiner returns the Joiner of this node.
func (m *Memberlist) newJoiner(log *logging.Limiter) *join.Joiner {
	return join.NewJoiner(join.Options{
		Node: joining{m}, Resolver: m.resolver, Tasks: m.loops,
		Slow:    func(message, addr string) { log.Event(slog.LevelInfo, message, slog.String("address", addr)) },
		Labeled: m.conf.Label != "", LostTimeout: m.conf.ReconcileTimeout, JoinTimeout: m.conf.TCPTimeout,
	})
}

// joining implements join.Node.
type joining struct{ m *Memberlist }

// PushPull implements join.Node. A refusal is always recorded as a problem, but
// counts against readiness only if the node is not ready: otherwise old refusals
// could keep it from becoming ready again after Leave.
func (j joining) PushPull(ctx context.Context, mode join.Mode, with join.Peer) (refused bool, err error) {
	if j.m.conf.RequireNodeNames && with.Name == "" {
		return false, ErrNameRequired
	}
	to, begun := swim.Peer{Name: with.Name, Addr: with.Addr}, time.Now()
	if err = j.pushPull(ctx, mode, to); err == nil {
		return false, nil
	}
	_, overTCP := j.m.transport.(interface{ BindAddr() netip.Addr }) // package tcptransport
	refused = isOwnRefusal(err) || j.m.streams.Refused(ctx, to, err, time.Since(begun), overTCP)
	err = fmt.Errorf("push/pull: %w", publicError(err))
	if refused {
		err = diagnose.WithCode(diagnose.CodeOf(err, diagnose.JoinRefused), err)
	}
	return refused && !j.m.ready.Load(), err
}

// pushPull does the push/pull of a mode.
func (j joining) pushPull(ctx context.Context, mode join.Mode, to swim.Peer) error {
	streams := j.m.streams
	switch mode {
	case join.All:
		return streams.Join(ctx, to)
	case join.Missing:
		return streams.Discover(ctx, to)
	}
	if err := j.checkSeed(ctx, to); err != nil {
		return err
	}
	if mode == join.Follow {
		return streams.Discover(ctx, to)
	}
	return streams.Reconnect(to)
}

// errNothingNew is the error for a seed that would bring no new member.
var errNothingNew = errors.New("the node there lists only members that do not answer the pings of this one")

// checkSeed returns an error unless the node at a seed has the expected name, if
// any, and lists a new member. Failed members return by answering pings. If a
// join added them, one that answers no probe would fail again and again.
func (j joining) checkSeed(ctx context.Context, seed swim.Peer) error {
	if seed.Name != "" { // a push/pull does not check the name
		if err := j.m.streams.PingUnrecorded(ctx, swim.StreamPing{Peer: seed, Seq: rand.Uint32()}); err != nil {
			return err
		}
	}
	rows, err := j.m.streams.Members(ctx, seed)
	if err != nil {
		return err
	}
	return j.findNew(rowNodes(rows, j.m.conf))
}

// findNew returns errNothingNew unless one of the nodes is a living member that
// this node does not know. With that error, it pings a living one that has failed
// in our table.
func (j joining) findNew(nodes []*Node) error {
	known := make(map[string]swim.Member)
	add := func(x swim.Member) bool {
		known[x.Name] = x
		return true
	}
	j.m.engine.View(func(c *swim.Machine) { c.All(add); c.Failed(add) })
	var failed []string
	for _, n := range nodes {
		switch x, ok := known[n.Name]; {
		case n.State > StateSuspect || n.Name == j.m.conf.Name:
		case !ok || x.State == swim.Left || x.Addr.String() != n.Address():
			return nil
		case x.State == swim.Dead:
			failed = append(failed, n.Name)
		}
	}
	if len(failed) > 0 {
		j.m.engine.Step(func(c *swim.Machine, now time.Time) { c.PingFailed(now, failed[rand.IntN(len(failed))]) })
	}
	return errNothingNew
}

// isOwnRefusal reports whether another node has answered, but this one has not
// accepted its members.
func isOwnRefusal(err error) bool {
	return errors.As(err, new(*VetoError)) || errors.As(err, new(*swim.VersionError)) || errors.Is(err, errNothingNew)
}

// Addresses implements join.Node.
func (j joining) Addresses() map[netip.AddrPort]bool {
	addrs := make(map[netip.AddrPort]bool, j.m.engine.Len())
	j.m.engine.View(func(c *swim.Machine) {
		c.Present(func(_ int, id *swim.Identity, _ swim.State) { addrs[id.Addr] = true })
	})
	return addrs
}

// Count implements join.Node.
func (j joining) Count() (living int, lostHalf bool, err error) {
	j.m.engine.View(func(c *swim.Machine) { living, lostHalf = c.NumAlive(), c.LostHalf() })
	return living, lostHalf, j.m.checkMember()
}

// Record implements join.Node: it keeps the result for Problems and Explain. A
// failure is a problem only if the user has called Join, or if JoinMissing leaves
// this node alone. Otherwise the address may just be old.
func (j joining) Record(mode join.Mode, addr string, err error) {
	switch {
	case err == nil, mode == join.All, mode == join.Missing && j.m.NumMembers() <= 1:
		j.m.notifier.history.RecordJoin(addr, err)
	case mode != join.Missing:
		j.m.log.Debug("a seed could not be joined", "address", addr, logging.Error(err))
	}
}
