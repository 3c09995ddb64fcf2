package swim

import (
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// The factors are those of hashicorp/memberlist.
func TestPushPullInterval(t *testing.T) {
	p := pushPulls{period: time.Minute}
	for rows, want := range map[int]time.Duration{1: 1, 32: 1, 33: 2, 64: 2, 65: 3, 10_000: 10} {
		if got := p.interval(rows); got != want*time.Minute {
			t.Errorf("%d rows: %v, want %d minutes", rows, got, want)
		}
	}
}

// No packet reaches this node, but its stream pings are answered. More push/pulls
// replace gossip only if members reach it by streams. Otherwise they would refute
// each suspicion of a node that nobody can reach.
func TestNodeWithoutPacketsLearnsByPushPulls(t *testing.T) {
	for _, reached := range []bool{true, false} {
		m := newTestMachine(t, func(p *Params) { p.PushPullInterval = 30 * time.Second })
		m.addMembers("b", "c", "d", "e")
		var pulls []string
		answer := func(out *Output) {
			for _, p := range out.PushPulls {
				pulls = append(pulls, p.Name)
			}
			for _, p := range out.StreamPings {
				m.StreamPingDone(m.now, p.Seq, Answered)
			}
		}
		for range 20 {
			if m.run(time.Second, answer); reached {
				m.StreamPinged(m.now, Peer{Name: "d"})
			}
		}
		want := ""
		if reached {
			want = "d d d d d" // every 4 s, with the member that has pinged
		}
		if got := strings.Join(pulls, " "); got != want {
			t.Errorf("reached by streams: %v: push/pulls with %q, want %q", reached, got, want)
		}
	}
}

// That members reach this node over streams does not show that its own pings work.
func TestIncomingStreamPingsAccuseNobody(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.DisableStreamPings = true })
	m.addMembers("b", "c", "d", "e")
	for range 15 {
		m.StreamPinged(m.now, Peer{Name: "d"})
		m.run(time.Second, func(out *Output) {
			if events := eventsOf(out, Suspected); len(events) > 0 {
				t.Fatalf("%s is suspected", events[0].Member.Name)
			}
		})
	}
}

// A restarted seed without UDP is still probed by its cluster, over streams.
func TestStreamPingOfUnknownNode(t *testing.T) {
	m := newTestMachine(t)
	from := Peer{Name: "b", Addr: addrOf(2)}
	m.StreamPinged(m.now, from)
	if got := m.takeOutput().PushPulls; len(got) != 1 || got[0] != (PushPull{Peer: from, Purpose: Inquiry}) {
		t.Errorf("push/pulls %+v, want an inquiry at b", got)
	}
}

func TestPingFailedOutOfTurn(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	m.takeOutput()
	for name, want := range map[string]int{"b": 1, "c": 0, "unknown": 0} {
		m.PingFailed(m.now, name)
		if got := m.takeOutput().Packets; len(got) != want || want > 0 && got[0].To.Name != name {
			t.Errorf("%s: packets %+v, want %d", name, got, want)
		}
	}
}

// Member b is dead, but stays in the table for the whole test. All push/pulls
// must be with c.
func TestPushPullWithLivingMembers(t *testing.T) {
	m := newTestMachine(t, withoutExtensions, func(p *Params) { p.ProbeInterval, p.GossipToTheDeadTime = 0, time.Hour })
	m.addMembers("b", "c")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	pushPulls := 0
	m.run(time.Hour, func(out *Output) {
		for _, s := range out.PushPulls {
			if pushPulls++; s.Name != "c" {
				t.Errorf("push/pull with %s, want c", s.Name)
			}
		}
	})
	if pushPulls < 50 {
		t.Errorf("%d push/pulls in an hour, want at least 50", pushPulls)
	}
}

// Old versions of the protocol state no name in a ping.
func TestNamelessStreamPingCausesNoInquiry(t *testing.T) {
	m := newTestMachine(t)
	m.StreamPinged(m.now, Peer{Addr: addrOf(2)})
	if got := m.takeOutput().PushPulls; len(got) > 0 {
		t.Errorf("push/pulls: %+v", got)
	}
}
