package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// firstPing returns a machine that has just pinged b in its first probe, and
// that ping. After 500 ms without an ack the machine requests indirect pings
// from three of the members c, d, e and f. The probe ends after 1 s.
func firstPing(t *testing.T, change ...func(*Params)) (*testMachine, wire.Ping) {
	m := newTestMachine(t, change...)
	m.addMembers("b")
	m.nextProbe()
	out := m.takeOutput()
	if len(out.Packets) != 1 {
		t.Fatalf("%d packets, want one ping", len(out.Packets))
	}
	ping := pingIn(t, out.Packets[0])
	m.addMembers("c", "d", "e", "f")
	return m, ping
}

// pingIn decodes the ping in a packet.
func pingIn(t testing.TB, p Packet) (ping wire.Ping) {
	t.Helper()
	if len(p.Body) == 0 || wire.Type(p.Body[0]) != wire.TypePing {
		t.Fatalf("packet %x, want a ping", p.Body)
	}
	if err := ping.Decode(p.Body[1:]); err != nil {
		t.Fatal(err)
	}
	ping.Node = clone(ping.Node)
	return ping
}

// tickAfter advances the clock, runs the timers that are due, and returns the
// output.
func (m *testMachine) tickAfter(d time.Duration) *Output {
	m.advance(d)
	m.Tick(m.now)
	return m.takeOutput()
}

func TestProbePing(t *testing.T) {
	_, p := firstPing(t)
	if p.Node != "b" || p.SourceNode != "a" || p.SourcePort != 7946 || !slices.Equal(p.SourceAddr, []byte{10, 0, 0, 1}) {
		t.Errorf("ping %+v, want one from a to b", p)
	}
}

func TestDirectAckEndsProbe(t *testing.T) {
	m, p := firstPing(t)
	m.health = 3 // 0 is healthy; an answered probe lowers the score by one
	m.advance(20 * time.Millisecond)
	payload := []byte("payload")
	m.Ack(m.now, &wire.Ack{SeqNo: p.SeqNo, Payload: payload})
	payload[0] = 'X' // the event must contain a copy of the payload
	out := m.takeOutput()
	pinged, done := eventsOf(out, Pinged), eventsOf(out, ProbeDone)
	if len(pinged) != 1 || pinged[0].RTT != 20*time.Millisecond || string(pinged[0].Payload) != "payload" || pinged[0].Member.Name != "b" {
		t.Errorf("Pinged events %+v, want one for b after 20 ms, with the payload", pinged)
	}
	if len(done) != 1 || !done[0].OK || done[0].RTT != 20*time.Millisecond {
		t.Errorf("ProbeDone events %+v, want success after 20 ms", done)
	}
	if m.Health() != 2 {
		t.Errorf("health %d, want 2", m.Health())
	}
	m.Ack(m.now, &wire.Ack{SeqNo: p.SeqNo})
	if out := m.takeOutput(); len(out.Events) != 0 {
		t.Errorf("a second ack caused %+v", out.Events)
	}
}

func TestIndirectPings(t *testing.T) {
	m, p := firstPing(t)
	if out := m.tickAfter(499 * time.Millisecond); len(out.Packets) != 0 {
		t.Fatalf("indirect pings too early: %+v", out.Packets)
	}
	out := m.tickAfter(time.Millisecond)
	asked := map[string]bool{} // the members that are asked for an indirect ping
	for _, packet := range out.Packets {
		var ask wire.IndirectPing
		if err := ask.Decode(packet.Body[1:]); err != nil {
			t.Fatal(err)
		}
		if ask.SeqNo != p.SeqNo || ask.Node != "b" || ask.Port != 7946 || !slices.Equal(ask.Target, []byte{10, 0, 0, 2}) || !ask.Nack {
			t.Errorf("request %+v, want one for an indirect ping of b, and for a nack", ask)
		}
		asked[packet.To.Name] = true
	}
	if len(asked) != 3 || asked["a"] || asked["b"] {
		t.Errorf("helpers %v, want three, without this node and the target", asked)
	}
	if len(out.StreamPings) != 1 || out.StreamPings[0].Name != "b" || !out.StreamPings[0].Until.Equal(m.now.Add(500*time.Millisecond)) {
		t.Errorf("stream pings %+v, want one at b until the probe ends", out.StreamPings)
	}
}

// The ack arrives after the indirect pings were sent. It may come from a
// helper. So it ends the probe, but is not measured as a round trip.
func TestLateAckEndsProbe(t *testing.T) {
	m, p := firstPing(t)
	m.tickAfter(500 * time.Millisecond) // the indirect pings are sent
	m.advance(499 * time.Millisecond)
	m.Ack(m.now, &wire.Ack{SeqNo: p.SeqNo})
	out := m.takeOutput()
	if len(eventsOf(out, Pinged)) != 0 {
		t.Error("an indirect ack was measured as a round trip")
	}
	if events := eventsOf(out, ProbeDone); len(events) != 1 || !events[0].OK {
		t.Errorf("events %+v, want a successful probe", out.Events)
	}
}

// Three helpers are asked to ping b, which does not answer. A helper that works
// sends a nack. Each missing nack raises the health score, because it means
// that this node itself may be faulty.
func TestFailedProbe(t *testing.T) {
	for _, c := range []struct {
		name   string
		nacks  int   // number of received nacks
		pmax   uint8 // highest protocol version that the members support; nacks need 4
		health int   // expected increase of the health score
	}{
		{"three missing nacks raise the health score by three", 0, 5, 3},
		{"one missing nack raises the health score by one", 2, 5, 1},
		{"no nack is missing", 3, 5, 0},
		{"more nacks than expected have no effect", 9, 5, 0},
		{"helpers that do not support nacks raise the health score by one", 0, 3, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, p := firstPing(t, withoutExtensions)
			for _, x := range m.table.order {
				id := *x.Identity
				id.Versions.PMax = c.pmax
				m.table.setIdentity(x, &id)
			}
			m.health = 2                        // not 0, so that a decrease would be detected, too
			m.tickAfter(500 * time.Millisecond) // the indirect pings are sent
			for range c.nacks {
				m.Nack(m.now, &wire.Nack{SeqNo: p.SeqNo})
			}
			out := m.tickAfter(500 * time.Millisecond) // the probe ends
			if got := m.Health() - 2; got != c.health {
				t.Errorf("the health score has risen by %d, want %d", got, c.health)
			}
			if events := eventsOf(out, Suspected); len(events) != 1 || events[0].Member.Name != "b" || events[0].From != "a" {
				t.Errorf("events %+v, want a suspicion of b by a", out.Events)
			}
			if events := eventsOf(out, ProbeDone); len(events) != 1 || events[0].OK || events[0].RTT != time.Second || events[0].Health != 2 {
				t.Errorf("events %+v, want a probe that has failed after 1 s, and the health score before that", events)
			}
			if len(out.Packets) != 1 {
				t.Errorf("%d packets: the next probe must begin immediately", len(out.Packets))
			}
		})
	}
}

// A nack that arrives before the indirect pings are requested cannot be an
// answer to them.
func TestEarlyNackIsIgnored(t *testing.T) {
	m, p := firstPing(t, withoutExtensions)
	m.Nack(m.now, &wire.Nack{SeqNo: p.SeqNo})
	m.tickAfter(500 * time.Millisecond) // the indirect pings are sent
	m.tickAfter(500 * time.Millisecond) // the probe ends
	if m.Health() != 3 {
		t.Errorf("health %d, want 3, because three nacks are missing", m.Health())
	}
}

// During the probe b announces a higher incarnation. The probe fails, and
// causes a suspicion with the incarnation that b had at the start of the probe.
// This suspicion is outdated, so b must stay alive.
func TestProbeUsesInitialIncarnation(t *testing.T) {
	m, _ := firstPing(t)
	m.tickAfter(500 * time.Millisecond)
	m.Alive(m.now, aliveOf("b", 2, 2))
	m.tickAfter(500 * time.Millisecond)
	if got := m.state("b"); got != "alive" {
		t.Errorf("b is %s although it has refuted meanwhile", got)
	}
}

// During the probe b leaves, and another process with the same name joins. The
// probe fails, but that process must not be suspected.
func TestProbeAfterNameTransfer(t *testing.T) {
	m := newTestMachine(t)
	m.Alive(m.now, aliveOf("b", 2, 9))
	m.nextProbe()
	m.tickAfter(500 * time.Millisecond)
	m.Dead(m.now, &wire.Dead{Incarnation: 9, Node: "b", From: "b"}) // b leaves
	m.Alive(m.now, aliveOf("b", 3, 1))                              // the other process, at another address
	m.tickAfter(500 * time.Millisecond)
	if x, _ := m.Lookup("b"); x.State != Alive || x.Addr != addrOf(3) {
		t.Errorf("b is %v at %v, want alive at %v", x.State, x.Addr, addrOf(3))
	}
}

// A probe lasts for ProbeInterval × (health score + 1).
func TestHealthExtendsProbe(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.GossipInterval, p.PushPullInterval = 0, 0 }, withoutExtensions)
	m.addMembers("b", "c", "d")
	m.health = 2
	m.now = m.clock.time(m.probing.at) // the time of the first probe
	began := m.now
	var pings []time.Duration
	m.run(6*time.Second, func(out *Output) {
		for _, p := range out.Packets {
			if p.Body != nil && wire.Type(p.Body[0]) == wire.TypePing {
				pings = append(pings, m.now.Sub(began))
			}
		}
	})
	// No ping is answered. The health score is 2, so the first probe lasts 3 s.
	// Its two helpers send no nacks, which raises the score to 4. So the second
	// probe lasts 5 s, and there is no third ping within 6 s.
	if want := []time.Duration{0, 3 * time.Second}; !slices.Equal(pings, want) {
		t.Errorf("pings after %v, want %v", pings, want)
	}
}

// All probes fail. Each of them ends at the moment at which the next one
// begins, and must not prevent it.
func TestProbeRoundAfterFailure(t *testing.T) {
	for _, timeout := range []time.Duration{0, 500 * time.Millisecond, time.Second, time.Minute} {
		// With AwarenessMax 1 the health score stays 0, so a probe lasts 1 s.
		m := newTestMachine(t, func(p *Params) { p.AwarenessMax, p.ProbeTimeout = 1, timeout }, withoutExtensions)
		m.addMembers("b", "c", "d")
		m.now = m.clock.time(m.probing.at).Add(time.Millisecond) // timers are late
		pings := 0
		m.run(9*time.Second, func(out *Output) {
			for _, p := range out.Packets {
				if p.Body != nil && wire.Type(p.Body[0]) == wire.TypePing {
					pings++
				}
			}
		})
		if pings != 10 {
			t.Errorf("timeout %v: %d pings in ten probe intervals, want 10", timeout, pings)
		}
	}
}

// x suspects b. When this node, a, pings b, the packet must also contain a
// suspect message with a as the accuser, so that b can refute it.
func TestPingCarriesSuspicion(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "x"})
	m.DropBroadcasts()
	m.takeOutput()
	m.nextProbe()
	p := m.takeOutput().Packets[0]
	var s wire.Suspect
	if p.Extra == nil || wire.Type(p.Extra[0]) != wire.TypeSuspect {
		t.Fatalf("packet %+v, want a suspicion along with the ping", p)
	}
	if err := s.Decode(p.Extra[1:]); err != nil || s.Node != "b" || s.From != "a" || s.Incarnation != 1 {
		t.Errorf("suspicion %+v, %v, want one of b by a", s, err)
	}
	if pingIn(t, p).Node != "b" {
		t.Error("the first message is not the ping")
	}
}

// b does not answer the ping that is sent in a packet. So it is also pinged
// over a stream.
func TestStreamAnswers(t *testing.T) {
	for _, c := range []struct {
		name        string
		change      func(*Params)
		pmax        uint8   // highest protocol version that b supports; stream pings need 3
		streamPings int     // expected number of stream pings
		how         Outcome // of the stream ping
		survives    bool    // b must not be suspected
		streamOnly  bool    // a StreamOnly event is expected
	}{
		{"an answer keeps the member alive, with a StreamOnly event", func(*Params) {}, 5, 1, Answered, true, true},
		{"no answer has no effect", func(*Params) {}, 5, 1, NoAnswer, false, false},
		{"a refused connection does not keep the member alive", func(*Params) {}, 5, 1, Refused, false, false},
		{"stream pings are disabled", func(p *Params) { p.DisableStreamPings = true }, 5, 0, Answered, false, false},
		{"the member does not support stream pings", func(*Params) {}, 2, 0, Answered, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t, c.change)
			a := aliveOf("b", 2, 1)
			a.Vsn[1] = c.pmax // this byte is the highest supported protocol version
			m.Alive(m.now, a)
			m.DropBroadcasts()
			m.takeOutput()
			m.nextProbe()
			p := pingIn(t, m.takeOutput().Packets[0])
			if out := m.tickAfter(500 * time.Millisecond); len(out.StreamPings) != c.streamPings {
				t.Fatalf("%d stream pings, want %d", len(out.StreamPings), c.streamPings)
			}
			if c.streamPings > 0 {
				m.StreamPingDone(m.now, p.SeqNo, c.how)
			}
			if out := m.takeOutput(); len(out.Events) != 0 {
				t.Errorf("the probe has ended early: %+v", out.Events)
			}
			out := m.tickAfter(500 * time.Millisecond)
			if got := m.state("b") == "alive"; got != c.survives {
				t.Errorf("b is %s, want it alive: %v", m.state("b"), c.survives)
			}
			if got := len(eventsOf(out, StreamOnly)) == 1; got != c.streamOnly {
				t.Errorf("StreamOnly event: %v, want %v", got, c.streamOnly)
			}
		})
	}
}

// With ProbeByStream, a probe is a single stream ping.
func TestProbeByStream(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeByStream = true })
	m.addMembers("b")
	m.nextProbe()
	out := m.takeOutput()
	if len(out.Packets) != 0 || len(out.StreamPings) != 1 || !out.StreamPings[0].Until.Equal(m.now.Add(time.Second)) {
		t.Fatalf("output %+v, want one stream ping for the whole probe", out)
	}
	m.StreamPingDone(m.now, out.StreamPings[0].Seq, Answered)
	if events := eventsOf(m.takeOutput(), ProbeDone); len(events) != 1 || !events[0].OK {
		t.Errorf("events %+v, want immediate success", events)
	}
	out = m.tickAfter(time.Second) // the next probe begins
	m.StreamPingDone(m.now, out.StreamPings[0].Seq, NoAnswer)
	out = m.tickAfter(time.Second)
	if len(eventsOf(out, Suspected)) != 1 || len(out.Packets) != 0 {
		t.Errorf("output %+v, want a suspicion and no packet", out)
	}
}

// This process is paused for a minute during a probe, so it sends the indirect
// pings too late. The probe must then last longer, so that b can still answer.
func TestPausedProcessExtendsProbe(t *testing.T) {
	m, p := firstPing(t)
	m.tickAfter(time.Minute)
	if got := m.state("b"); got != "alive" {
		t.Fatalf("b is %s, want alive", got)
	}
	m.advance(400 * time.Millisecond)
	m.Ack(m.now, &wire.Ack{SeqNo: p.SeqNo})
	if events := eventsOf(m.takeOutput(), ProbeDone); len(events) != 1 || !events[0].OK {
		t.Errorf("events %+v, want a successful probe", events)
	}
}

// In each round every one of the seven members is probed once.
func TestProbeRound(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.GossipInterval, p.PushPullInterval = 0, 0 })
	m.addMembers("b", "c", "d", "e", "f", "g", "h")
	for round := range 5 {
		got := map[string]int{}
		for range 7 {
			m.nextProbe()
			p := pingIn(t, m.takeOutput().Packets[0])
			m.Ack(m.now, &wire.Ack{SeqNo: p.SeqNo})
			got[p.Node]++
		}
		if len(got) != 7 {
			t.Errorf("round %d probed %v, want each member once", round, got)
		}
	}
}

func TestOnlyPresentMembersAreProbed(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ReconcileTimeout = 0 }) // no pings to reconnect
	m.addMembers("b", "c")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"}) // b has failed
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "c", From: "c"}) // c has left
	m.run(restartIntervals*time.Second, func(*Output) {})
	m.run(5*time.Second, func(out *Output) {
		if len(out.Packets) != 0 {
			t.Errorf("sent %+v, want no packets", out.Packets)
		}
	})
}

// Without the rule Buddy, a ping to a suspect does not carry the suspicion.
func TestWithoutBuddy(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.Without = Buddy })
	m.addMembers("b")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "c"})
	pings := 0
	m.run(3*time.Second, func(out *Output) {
		for _, p := range out.Packets {
			pings++
			if p.Extra != nil {
				t.Errorf("a ping to a suspect carries %x", p.Extra)
			}
		}
	})
	if pings == 0 {
		t.Error("the suspect was not probed")
	}
}

// If an ack arrives later than ProbeTimeout, there must be no Pinged event,
// which states the round-trip time.
func TestLateAckIsNoRTT(t *testing.T) {
	for _, late := range []bool{false, true} {
		m := newTestMachine(t)
		m.addMembers("b")
		var ping *Packet
		m.run(2*time.Second, func(out *Output) {
			if ping == nil && len(out.Packets) > 0 {
				p := out.Packets[0]
				ping = &p
				var msg wire.Ping
				if err := msg.Decode(p.Body[1:]); err != nil {
					t.Fatal(err)
				}
				if late { // the timer has not fired yet, because the process was paused
					m.advance(defaultParams().ProbeTimeout + 1)
				}
				m.Ack(m.now, &wire.Ack{SeqNo: msg.SeqNo})
				if got := len(eventsOf(m.takeOutput(), Pinged)); (got == 1) == late {
					t.Errorf("late %v: %d Pinged events, want one only if the ack was in time", late, got)
				}
			}
		})
		if ping == nil {
			t.Fatal("b was not probed")
		}
	}
}
