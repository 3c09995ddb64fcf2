package swim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// b has failed, and is back. It answers by only one of the paths of a probe.
func TestReturnByAnyPath(t *testing.T) {
	pingsToB := func(out *Output) (seqs []uint32) {
		for _, p := range out.Packets {
			if p.To.Name == "b" && p.Body != nil && wire.Type(p.Body[0]) == wire.TypePing {
				seqs = append(seqs, pingIn(t, p).SeqNo)
			}
		}
		return seqs
	}
	// Each path answers the asks in an output.
	paths := map[string]func(*testMachine, *Output){
		"stream": func(m *testMachine, out *Output) {
			for _, p := range out.StreamPings {
				m.StreamPingDone(m.now, p.Seq, Answered)
			}
		},
		"indirect": func(m *testMachine, out *Output) {
			for _, p := range out.Packets {
				var ping wire.IndirectPing
				if p.Body != nil && wire.Type(p.Body[0]) == wire.TypeIndirectPing && ping.Decode(p.Body[1:]) == nil {
					m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
				}
			}
		},
		"late ack": func(m *testMachine, out *Output) {
			for _, seq := range pingsToB(out) {
				m.run(1500*time.Millisecond, nil)
				m.Ack(m.now, &wire.Ack{SeqNo: seq})
			}
		},
	}
	// Each check begins, and returns whether an output shows that b has passed it.
	checks := map[string]func(*testMachine) func(*Output) bool{
		"return test": func(m *testMachine) func(*Output) bool {
			m.Alive(m.now, aliveOf("b", 2, 3))
			if m.state("b") == "alive" {
				t.Error("b has returned without a test")
			}
			return func(*Output) bool { return m.state("b") == "alive" }
		},
		"reconnect": func(*testMachine) func(*Output) bool {
			return func(out *Output) bool { return len(out.PushPulls) > 0 }
		},
	}
	for path, answer := range paths {
		for check, begin := range checks {
			m := newTestMachine(t, func(p *Params) { p.GossipInterval, p.PushPullInterval = 0, 0 })
			m.timers.clear(&m.probing.timer)
			m.addMembers("b", "c")
			m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "c"})
			m.Alive(m.now, aliveOf("b", 2, 2))
			m.Dead(m.now, &wire.Dead{Incarnation: 2, Node: "b", From: "c"})
			passed, ok := begin(m), false
			for end := m.now.Add(20 * time.Second); !ok && m.now.Before(end); m.run(50*time.Millisecond, nil) {
				out := m.takeOutputCopy()
				ok = passed(out)
				answer(m, out)
			}
			if !ok {
				t.Errorf("b does not pass the %s by the path %q", check, path)
			}
		}
	}
}

// A member that answers nine of ten pings returns, and one that answers six
// nearly never does.
func TestScoreSeparatesLinks(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	passes := func(share float64) (n int) {
		for range 1000 {
			for test := new(returnTest); !test.failed(); {
				if r.Float64() >= share {
					test.countMiss()
				} else if test.countAnswer() {
					n++
					break
				}
			}
		}
		return n
	}
	if good, bad := passes(0.9), passes(0.6); good < 1000 || bad > 100 {
		t.Errorf("of 1,000 tests, the good link passes %d, and the bad one %d", good, bad)
	}
}

// b has had a false alarm. Then its process ends, which only the last ask shows.
// The next process returns without a test.
func TestRefusedLastAskEndsAlarm(t *testing.T) {
	m := newTestMachine(t)
	m.timers.clear(&m.probing.timer)
	m.addMembers("b", "c", "d", "e")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "c"})
	m.Alive(m.now, aliveOf("b", 2, 2))
	m.Suspect(m.now, &wire.Suspect{Incarnation: 2, Node: "b", From: "c"})
	for range 6 {
		m.run(time.Second, func(out *Output) {
			m.endSilence()
			for _, p := range out.StreamPings {
				m.StreamPingDone(m.now, p.Seq, Refused)
			}
		})
	}
	was := m.state("b")
	if m.Alive(m.now, aliveOf("b", 2, 3)); was != "dead" || m.state("b") != "alive" {
		t.Errorf("b was %s and is %s, want dead and alive", was, m.state("b"))
	}
}
