package memberlist

// This file connects package join, which decides which addresses are joined and
// when, to the streams and the member table of the node.

import (
	"cmp"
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
		Node: joinNode{m}, Resolver: m.resolver, Tasks: m.loops, Log: m.log, Finish: m.finishAttempt,
		Slow:    func(message, addr string) { log.Event(slog.LevelInfo, message, slog.String("address", addr)) },
		Labeled: m.conf.Label != "", LostTimeout: m.conf.ReconcileTimeout, JoinTimeout: m.conf.TCPTimeout,
		ProbeInterval: cmp.Or(max(m.conf.ProbeInterval, 0), time.Second), // as in package cluster
	})
}

// joinable is embedded under this name, so that the field is not exported.
type joinable = join.Handle

// joinNode implements join.Node.
type joinNode struct{ m *Memberlist }

// PushPull implements join.Node.
func (j joinNode) PushPull(ctx context.Context, mode join.Mode, with join.Peer) (refused bool, err error) {
	if j.m.conf.RequireNodeNames && with.Name == "" {
		return false, ErrNameRequired
	}
	to, begun := swim.Peer{Name: with.Name, Addr: with.Addr}, time.Now()
	if err = j.pushPull(ctx, mode, to); err == nil {
		return false, nil
	}
	_, overTCP := j.m.conf.Transport.(BoundTransport)
	refused = isOwnRefusal(err) || j.m.streams.Refused(ctx, to, err, time.Since(begun), overTCP)
	err = fmt.Errorf("push/pull: %w", publicError(err))
	if refused {
		err = diagnose.WithCode(diagnose.CodeOf(err, diagnose.JoinRefused), err)
	}
	return refused, err
}

// pushPull does the push/pull of a mode.
func (j joinNode) pushPull(ctx context.Context, mode join.Mode, to swim.Peer) error {
	streams := j.m.streams
	switch mode {
	case join.All:
		return streams.Join(ctx, to)
	case join.Missing:
		return streams.Discover(ctx, to)
	case join.Verify:
		_, err := streams.Members(ctx, to)
		return err
	}
	if isNew, err := j.checkSeed(ctx, to); !isNew {
		return err
	}
	if mode == join.Follow {
		return streams.Discover(ctx, to)
	}
	return streams.Reconnect(to)
}

// checkSeed reports whether the node at a seed has the expected name, if any,
// and lists a new member. Without one, the error is nil only if this node has
// nothing to gain from the seed, because all its members live here, too.
func (j joinNode) checkSeed(ctx context.Context, seed swim.Peer) (isNew bool, err error) {
	if seed.Name != "" { // a push/pull does not check the name
		if err := j.m.streams.PingUnrecorded(ctx, swim.StreamPing{Peer: seed, Seq: rand.Uint32()}); err != nil {
			return false, err
		}
	}
	rows, err := j.m.streams.Members(ctx, seed)
	if err != nil {
		return false, err
	}
	return j.findNew(rowNodes(rows, j.m.conf))
}

// findNew reports whether one of the nodes is a living member that this node
// does not know. Otherwise, if some of the living ones have failed in our table,
// it pings one of them and returns join.ErrNothingNew.
func (j joinNode) findNew(nodes []*Node) (found bool, err error) {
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
			return true, nil
		case x.State == swim.Dead:
			failed = append(failed, n.Name)
		}
	}
	if len(failed) == 0 {
		return false, nil
	}
	j.m.engine.Step(func(c *swim.Machine, now time.Time) { c.PingFailed(now, failed[rand.IntN(len(failed))]) })
	return false, join.ErrNothingNew
}

// isOwnRefusal reports whether another node has answered, but this one has not
// accepted its members.
func isOwnRefusal(err error) bool {
	return errors.As(err, new(*VetoError)) || errors.As(err, new(*swim.VersionError)) ||
		errors.Is(err, swim.ErrOtherCluster) || errors.Is(err, join.ErrNothingNew)
}

// Addresses implements join.Node.
func (j joinNode) Addresses() map[netip.AddrPort]bool {
	addrs := make(map[netip.AddrPort]bool, j.m.engine.Len())
	j.m.engine.View(func(c *swim.Machine) {
		c.Present(func(_ int, id *swim.Identity, _ swim.State) { addrs[id.Addr] = true })
	})
	return addrs
}

// Status implements join.Node.
func (j joinNode) Status() (s join.Status) {
	j.m.engine.View(func(c *swim.Machine) {
		s = join.Status{
			Stopped: j.m.isShutdown(), Left: c.HasLeft(), Since: c.Self().Since,
			Living: c.NumAlive(), HadMembers: c.Len() > 1 || c.NumFailed() > 0,
			HalfLost: c.LostHalf(), Received: c.LastReceived(),
		}
	})
	return s
}

// Record implements join.Node: it keeps the result for Problems and Explain. A
// failure is a problem only if the user has called Join, or if JoinMissing leaves
// this node alone. Otherwise the address may just be old.
func (j joinNode) Record(mode join.Mode, addr string, err error) {
	switch {
	case mode == join.Verify:
	case err == nil, mode == join.All, mode == join.Missing && j.m.NumMembers() <= 1:
		j.m.notifier.history.RecordJoin(addr, err)
	case mode != join.Missing:
		j.m.log.Debug("a seed could not be joined", "address", addr, logging.Error(err))
	}
}
