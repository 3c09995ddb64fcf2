package main

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"time"

	"github.com/memberlist/memberlist"
)

// action is a kind of random action: a fault or an operation of an application.
type action struct {
	name   string
	weight int // proportional to the probability of the action
	do     func(s *soak, ctx context.Context)
}

// actions are all actions.
var actions = []action{
	{"crashes", 3, func(s *soak, _ context.Context) { s.stopRandom(false) }},
	{"leaves", 3, func(s *soak, _ context.Context) { s.stopRandom(true) }},
	{"restarts", 7, (*soak).restart},
	{"updates", 10, (*soak).updateMeta},
	{"bursts of reliable messages", 20, (*soak).sendReliable},
	{"bursts of best-effort messages", 10, (*soak).sendBestEffort},
	{"broadcasts", 20, func(s *soak, _ context.Context) { s.randomNode().app.increment() }},
	{"joins", 3, func(s *soak, ctx context.Context) { n := s.randomNode(); s.join(ctx, n) }},
	{"packet loss", 2, func(s *soak, _ context.Context) {
		s.conditions.change(func(c *conditions) { c.loss, c.duplicate, c.breaks = s.rand.Float64()/3, s.rand.Float64()/3, 0.1 })
	}},
	{"partitions", 2, func(s *soak, _ context.Context) { s.conditions.change(s.partition) }},
	{"ends of faults", 3, func(s *soak, _ context.Context) { s.conditions.reset() }},
	{"blocked writes", 2, func(s *soak, _ context.Context) {
		from, until := s.randomNode().addr(), time.Now().Add(s.randomUpTo(3*time.Second))
		s.conditions.change(func(c *conditions) { c.blocked = map[string]time.Time{from: until} })
	}},
	{"blocked applications", 3, func(s *soak, _ context.Context) {
		s.randomNode().app.blockedUntil.Store(time.Now().Add(s.randomUpTo(3 * time.Second)).UnixNano())
	}},
	{"bursts of random packets", 5, (*soak).sendRandomPackets},
	{"bursts of random streams", 5, (*soak).openRandomStreams},
}

// randomUpTo returns a random duration below maximum.
func (s *soak) randomUpTo(maximum time.Duration) time.Duration {
	return time.Duration(s.rand.Int64N(int64(maximum)))
}

// injectFaults executes random actions for the given duration.
func (s *soak) injectFaults(ctx context.Context, duration time.Duration) {
	totalWeight := 0
	for _, a := range actions {
		totalWeight += a.weight
	}
	for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
		pick := s.rand.IntN(totalWeight)
		for _, a := range actions {
			pick -= a.weight
			if pick < 0 {
				s.actionCounts[a.name]++
				a.do(s, ctx)
				break
			}
		}
		time.Sleep(s.randomUpTo(40 * time.Millisecond))
	}
}

// stopRandom stops a random node if more than three quarters of the nodes are
// running. If leave is true, the node leaves the cluster first.
func (s *soak) stopRandom(leave bool) {
	if running := s.runningNodes(); len(running) > 3*len(s.nodes)/4 {
		s.stop(running[s.rand.IntN(len(running))], leave)
	}
}

// restart starts a random stopped node, if there is one.
func (s *soak) restart(ctx context.Context) {
	for _, i := range s.rand.Perm(len(s.nodes)) {
		if n := s.nodes[i]; n.list == nil {
			if err := s.start(n); err != nil {
				s.violations.add("start of %s: %v", n.name, err)
				return
			}
			s.join(ctx, n)
			return
		}
	}
}

// updateMeta changes the metadata of a random node.
func (s *soak) updateMeta(ctx context.Context) {
	n := s.randomNode()
	s.metas[n.index].Add(1) // changes what NodeMeta returns
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	_ = n.list.UpdateNodeContext(ctx) // the update spreads even if the context ends
}

// sendReliable sends three reliable messages. The sender and the receiver are
// random nodes.
func (s *soak) sendReliable(ctx context.Context) {
	from, to := s.randomNode(), s.randomNode()
	list, receiver := from.list, to.app
	node := &memberlist.Node{Name: to.name, Addr: net.ParseIP(to.host), Port: uint16(to.port)}
	paddings := [3]int{0, s.rand.IntN(1000), s.rand.IntN(1 << 17)} // bytes after the id
	s.runInBackground(func() {
		for _, padding := range paddings {
			id := s.deliveries.beforeSend(receiver)
			msg := binary.BigEndian.AppendUint64([]byte(reliableMsg), id)
			err := list.SendReliableContext(ctx, node, append(msg, make([]byte, padding)...))
			s.deliveries.afterSend(id, err)
		}
	})
}

// sendBestEffort sends a best-effort message from a random node to about a
// quarter of the members.
func (s *soak) sendBestEffort(context.Context) {
	list := s.randomNode().list
	for _, m := range list.Members() {
		if s.rand.IntN(4) == 0 {
			_ = list.SendBestEffort(m, []byte(bestEffortMsg+"some words")) // may be lost
		}
	}
}

// partition separates up to a third of the nodes from the others.
func (s *soak) partition(c *conditions) {
	c.separated = make(map[string]bool)
	for range 1 + s.rand.IntN(len(s.nodes)/3) {
		c.separated[s.nodes[s.rand.IntN(len(s.nodes))].addr()] = true
	}
}

// sendRandomPackets sends 100 random packets to a random node.
func (s *soak) sendRandomPackets(context.Context) {
	conn, err := net.Dial("udp", s.randomNode().addr())
	if err != nil {
		return
	}
	defer conn.Close()
	for range 100 {
		_, _ = conn.Write(randomMessage(s.rand, 1+s.rand.IntN(1400))) // errors do not matter
	}
}

// openRandomStreams opens ten streams to a random node and sends a random
// message on each. It keeps the streams open for up to eight seconds.
func (s *soak) openRandomStreams(context.Context) {
	addr, msg := s.randomNode().addr(), randomMessage(s.rand, s.rand.IntN(5000))
	openFor := s.randomUpTo(8 * time.Second)
	s.runInBackground(func() {
		for range 10 {
			conn, err := net.DialTimeout("tcp", addr, time.Second)
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = conn.Write(msg) // fails if the node has closed the connection
		}
		time.Sleep(openFor)
	})
}

// randomMessage returns n random bytes after a random type byte. Most of these
// types exist in the protocol.
func randomMessage(r *rand.Rand, n int) []byte {
	b := make([]byte, n+1)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	b[0] = byte(r.IntN(16))
	return b
}
