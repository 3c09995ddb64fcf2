package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestEventQueueOrder checks that events run in the order of their times, and
// events with the same time in the order in which they were added.
func TestEventQueueOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var queue eventQueue
	var last queuedEvent
	for range 10_000 { // add an event in two thirds of the cases, otherwise remove the next one
		if len(queue.heap) == 0 || r.IntN(3) > 0 {
			queue.add(last.at+time.Duration(r.IntN(50)), nil)
			continue
		}
		at, _ := queue.next()
		e := queue.pop()
		if e.at != at || e.at < last.at || e.at == last.at && e.tie < last.tie {
			t.Fatalf("%v %d was run after %v %d", e.at, e.tie, last.at, last.tie)
		}
		last = e
	}
}

// TestLatency checks the distributions of random delays.
func TestLatency(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, c := range []struct {
		name         string
		latency      Latency
		least, most  time.Duration
		lateAfter    time.Duration // packets with a longer delay are late
		share, slack float64       // expected share of late packets, and tolerance
	}{
		{"constant", Constant(5 * time.Millisecond), 5 * time.Millisecond, 5 * time.Millisecond, 5 * time.Millisecond, 0, 0},
		{"uniform", Uniform(time.Millisecond, 3*time.Millisecond), time.Millisecond, 3 * time.Millisecond, 2 * time.Millisecond, 0.5, 0.02},
		{"long tail", Latency{Base: time.Millisecond, Tail: 0.1, Long: 10 * time.Millisecond},
			time.Millisecond, 1001 * time.Millisecond, 10 * time.Millisecond, 0.1, 0.01},
	} {
		late := 0
		const draws = 20_000
		for range draws {
			d := c.latency.draw(r)
			if d < c.least || d > c.most {
				t.Fatalf("%s: drew %v, not within %v and %v", c.name, d, c.least, c.most)
			}
			if d > c.lateAfter {
				late++
			}
		}
		if share := float64(late) / draws; share < c.share-c.slack || share > c.share+c.slack {
			t.Errorf("%s: %.3f are later than %v, not %.3f", c.name, share, c.lateAfter, c.share)
		}
	}
}

// pair returns two nodes that know each other, connected by the given network.
// They have no periodic actions, so that only the test causes traffic.
func pair(t *testing.T, net Network) (s *Sim, a, b *Node) {
	set := LAN()
	set.ProbeInterval, set.GossipInterval, set.PushPullInterval = 0, 0, 0
	set.PushPullTime, set.RowTime, set.Without = 0, 0, swim.JoinExchanges
	s = New(Options{Seed: 1, Settings: set, Network: Network{Latency: Constant(time.Millisecond)}})
	a, b = s.Start("a", nil), s.Start("b", nil)
	b.Join(a, nil)
	must(t, s.RunUntil(time.Second))
	s.opt.Network = net // only now, so that its faults do not affect the join
	return s, a, b
}

// sendPings sends n pings from node a to node b at once. It returns how many
// have arrived within 15 seconds, and after what time the last one arrived.
func sendPings(t *testing.T, s *Sim, a, b *Node, n int) (arrived int, last time.Duration) {
	before, begun := b.traffic.PacketsIn, s.now
	for range n {
		a.machine.UserPing(s.time(), swim.Peer{Name: "b", Addr: b.currentHost().addr}, nil)
		a.act()
	}
	for seen := 0; s.now < begun+15*time.Second; { // seen is the previous value of arrived
		must(t, s.RunUntil(s.now+time.Millisecond))
		if arrived = b.traffic.PacketsIn - before; arrived > seen {
			seen, last = arrived, s.now-begun
		}
	}
	return arrived, last
}

// TestLossAndDuplicates checks how many packets arrive with each kind of
// network fault.
func TestLossAndDuplicates(t *testing.T) {
	const n = 4000 // a node can wait for the acks to 4,096 user pings
	for _, c := range []struct {
		name   string
		net    Network
		do     func(s *Sim, a, b *Node)
		expect int // number of packets that arrive
	}{
		{"no loss", Network{}, nil, n},
		{"loss of a third", Network{Loss: 1.0 / 3}, nil, n * 2 / 3},
		{"a tenth is duplicated", Network{Duplicate: 0.1}, nil, n * 11 / 10},
		{"half of the sent packets is lost", Network{}, func(_ *Sim, a, _ *Node) { a.Links().LossOut = 0.5 }, n / 2},
		{"half of the received packets is lost", Network{}, func(_ *Sim, _, b *Node) { b.Links().LossIn = 0.5 }, n / 2},
		{"the other direction does not matter", Network{}, func(s *Sim, a, b *Node) { s.Cut(b, a); a.Links().LossIn = 1 }, n},
		{"an interrupted link", Network{}, func(s *Sim, a, b *Node) { s.Cut(a, b) }, 0},
		{"a restored link", Network{}, func(s *Sim, a, b *Node) { s.Cut(a, b); s.Reconnect(a, b) }, n},
		{"a partition", Network{}, func(_ *Sim, _, b *Node) { b.Partition(1) }, 0},
		{"a healed partition", Network{}, func(s *Sim, _, b *Node) { b.Partition(1); s.Heal() }, n},
	} {
		s, a, b := pair(t, c.net)
		if c.do != nil {
			c.do(s, a, b)
		}
		arrived, _ := sendPings(t, s, a, b, n)
		if arrived < c.expect*96/100 || arrived > c.expect*104/100 { // the faults are random
			t.Errorf("%s: %d of %d arrived, not about %d", c.name, arrived, n, c.expect)
		}
	}
}

// TestBandwidth checks that a host with limited bandwidth sends packets one
// after another, and drops them if too many wait.
func TestBandwidth(t *testing.T) {
	const bandwidth = 10_000 // bytes per second
	s, a, b := pair(t, Network{Bandwidth: bandwidth, MaxWait: 10 * time.Second})
	before := a.traffic.BytesOut
	arrived, last := sendPings(t, s, a, b, 1000)
	sent := a.traffic.BytesOut - before
	size := sent / 1000
	if want := time.Duration(sent) * time.Second / bandwidth; arrived != 1000 || last < want-20*time.Millisecond || last > want+20*time.Millisecond {
		t.Errorf("%d packets of %d bytes took %v, not %v", arrived, size, last, want)
	}
	// With a backlog of one second the host sends only the packets for which it
	// needs a second, about 10,000 bytes. The others are lost. The test allows
	// 10 % more.
	s, a, b = pair(t, Network{Bandwidth: bandwidth, MaxWait: time.Second})
	if arrived, last = sendPings(t, s, a, b, 1000); arrived > 11_000/size+10 || last > 1100*time.Millisecond {
		t.Errorf("%d packets of %d bytes arrived within %v with a backlog of one second", arrived, size, last)
	}
}

// TestHeldAndPausedNodes stalls a node while it waits for an ack. If only its
// messages are held, its timers run, and it suspects the other node. If the
// whole process is paused, it must not suspect the other node.
func TestHeldAndPausedNodes(t *testing.T) {
	for _, paused := range []bool{false, true} {
		set := LAN()
		set.DisableStreamPings = true
		suspected := 0
		s := New(Options{Seed: 1, Settings: set, Network: Network{Latency: Constant(time.Millisecond)},
			OnEvent: func(n *Node, x *swim.Event) {
				if n.Name == "node-0" && x.Kind == swim.Suspected {
					suspected++
				}
			}})
		s.Bootstrap(2, time.Second)
		must(t, s.RunUntil(10*time.Second))
		// The stall begins when node 0 has just sent a probe, so that the ack
		// arrives during the stall.
		n := s.nodes[0]
		sent := n.traffic.PacketsOut
		for n.traffic.PacketsOut == sent {
			must(t, s.RunUntil(s.now+time.Millisecond))
		}
		n.StallRepeatedly(3*time.Second, time.Hour, paused) // one stall of three seconds
		must(t, s.RunUntil(s.now+3500*time.Millisecond))
		if (suspected > 0) == paused {
			t.Errorf("paused %v: suspected %d times", paused, suspected)
		}
	}
}

// TestStreams checks whether node a can join node b with each kind of network
// fault, and how long that takes. The timeout of a stream is ten seconds.
func TestStreams(t *testing.T) {
	for _, c := range []struct {
		name        string
		net         Network
		do          func(s *Sim, a, b *Node)
		ok          bool
		least, most time.Duration
	}{
		// A join needs four trips: two to connect, one for the request and one
		// for the response.
		{"four trips", Network{Latency: Constant(10 * time.Millisecond)}, nil, true, 40 * time.Millisecond, 40 * time.Millisecond},
		{"lost packets cost time", Network{Latency: Constant(10 * time.Millisecond), Loss: 0.6}, nil, true, 240 * time.Millisecond, 10 * time.Second},
		{"not accepted", Network{DialFail: 1, Latency: Constant(10 * time.Millisecond)}, nil, false, 20 * time.Millisecond, 20 * time.Millisecond},
		{"the host of an ended process refuses", Network{}, func(_ *Sim, _, b *Node) { b.Kill() }, false, 0, 0},
		{"a failed host is silent", Network{}, func(_ *Sim, _, b *Node) { b.Crash() }, false, 10 * time.Second, 10 * time.Second},
		{"a partition is silent", Network{}, func(_ *Sim, _, b *Node) { b.Partition(1) }, false, 10 * time.Second, 10 * time.Second},
		{"it is interrupted", Network{Break: 1, Latency: Constant(10 * time.Millisecond)}, nil, false, 30 * time.Millisecond, 40 * time.Millisecond},
		{"the bandwidth", Network{Bandwidth: 1000}, nil, true, 200 * time.Millisecond, 500 * time.Millisecond},
		{"a paused peer answers after the pause", Network{}, func(_ *Sim, _, b *Node) { b.StallRepeatedly(time.Second, time.Hour, true) }, true, time.Second, time.Second},
		{"a held peer answers when it can", Network{}, func(_ *Sim, _, b *Node) { b.StallRepeatedly(time.Second, time.Hour, false) }, true, time.Second, time.Second},
		{"a peer that is paused for too long", Network{}, func(_ *Sim, _, b *Node) { b.StallRepeatedly(time.Minute, time.Hour, true) }, false, 10 * time.Second, time.Minute},
	} {
		s, a, b := pair(t, c.net)
		if c.do != nil {
			c.do(s, a, b)
		}
		begun, took, ok := s.now, time.Duration(-1), false // -1: the join has not ended
		a.Join(b, func(success bool) { took, ok = s.now-begun, success })
		must(t, s.RunUntil(s.now+2*time.Minute))
		if ok != c.ok || took < c.least || took > c.most {
			t.Errorf("%s: %v after %v", c.name, ok, took)
		}
	}
}

// TestInboxLimit sends 4,000 packets to a paused node. The node stores the
// first 1,000 (Settings.Inbox), and the others are lost.
func TestInboxLimit(t *testing.T) {
	s, a, b := pair(t, Network{})
	b.Pause()
	arrived, _ := sendPings(t, s, a, b, 4000)
	b.Resume()
	if got := b.traffic.PacketsIn - arrived; arrived != 0 || len(b.stalls.in) != 0 || s.faults[Overflowed] != 3000 {
		t.Errorf("%d arrived during the pause, %d afterwards, %d did not fit", arrived, got, s.faults[Overflowed])
	}
}

// TestUserMessagesReachAll checks that each broadcast of an application reaches
// all nodes.
func TestUserMessagesReachAll(t *testing.T) {
	// The receivers are random, so a message may miss a node. If each node
	// sends the message k times, the probability is about 1/e^k. In a cluster
	// of 50 nodes, k is twice RetransmitMult. With k = 12 a node misses one of
	// 160,000 messages. With the default, k = 8, it misses one of 3,000, and
	// this test could fail.
	set := LAN()
	set.RetransmitMult = 6
	s := New(Options{Seed: 1, Settings: set, Network: lan(), CheckInvariants: true})
	s.Bootstrap(50, time.Second)
	must(t, s.RunUntil(10*time.Second))
	for i := range 20 {
		s.nodes[i].Broadcast(fmt.Appendf(nil, "message %d", i))
	}
	must(t, s.RunUntil(s.now+10*time.Second))
	for i := range 20 {
		missed := slices.IndexFunc(s.nodes, func(n *Node) bool { return !n.Received(fmt.Sprintf("message %d", i)) })
		if missed >= 0 {
			t.Errorf("message %d did not reach %v", i, s.nodes[missed])
		}
	}
}

// TestInvariantsDuringChurn checks the invariants while nodes restart, one of
// them has a faulty link, and others send broadcasts.
func TestInvariantsDuringChurn(t *testing.T) {
	longtest.Require(t)
	s := New(Options{Seed: 1, Settings: LAN(), Network: lan(), CheckInvariants: true})
	s.Bootstrap(40, time.Second)
	must(t, s.RunUntil(5*time.Second))
	end := 60 * time.Second
	s.Every(3*time.Second, func() bool {
		n := s.anyMember()
		n.Kill()
		s.After(2*time.Second, func() { s.Restart(n, nil).joinUntilDone(s.anyMember()) })
		return s.now < end
	})
	// Node 3 receives nothing for two seconds, everything for two seconds, and
	// so on.
	s.nodes[3].FailLinksRepeatedly(Links{LossIn: 1}, 2*time.Second)
	const perSecond = 5
	s.Updates(perSecond, 40)         // 40 bytes of metadata
	s.UserBroadcasts(perSecond, 100) // 100 bytes each
	must(t, s.RunUntil(end))
}

// TestBusyNode checks that a node answers push/pulls one after another. It
// rejects further ones while MaxPushPulls are waiting.
func TestBusyNode(t *testing.T) {
	set := LAN()
	set.Without = swim.AllRules // without them, rejected joins are not retried
	set.MaxPushPulls, set.PushPullTime, set.RowTime = 3, 100*time.Millisecond, 0
	s := New(Options{Seed: 1, Settings: set})
	seed := s.Start("seed", nil)
	var took []time.Duration
	refused := 0
	for i := range 5 {
		s.Start(fmt.Sprint("n", i), nil).Join(seed, func(ok bool) {
			if ok {
				took = append(took, s.now)
			} else {
				refused++
			}
		})
	}
	must(t, s.RunUntil(time.Second))
	if want := "[100ms 200ms 300ms]"; fmt.Sprint(took) != want || refused != 2 {
		t.Errorf("answered after %v, want %s; %d refused", took, want, refused)
	}
}

// TestBusyNodeIsJoinedLater checks that nodes retry a join that was rejected
// because the joined node was busy.
func TestBusyNodeIsJoinedLater(t *testing.T) {
	set := LAN()
	set.MaxPushPulls, set.PushPullTime = 1, 50*time.Millisecond
	s := New(Options{Seed: 1, Settings: set})
	seed, joined := s.Start("seed", nil), 0
	for i := range 5 {
		s.Start(fmt.Sprint("n", i), nil).Join(seed, func(ok bool) {
			if ok {
				joined++
			}
		})
	}
	must(t, s.RunUntil(3*time.Second))
	if joined != 5 {
		t.Errorf("%d of 5 have joined", joined)
	}
}
