package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// runAnswered runs the machine for d, while the members answer every ping.
func (m *testMachine) runAnswered(d time.Duration) {
	m.run(d, func(out *Output) { m.answerPings(out, "") })
	m.takeOutput()
}

// runSilence runs the machine for d, while it receives nothing.
func (m *testMachine) runSilence(d time.Duration) {
	m.run(d, func(*Output) {})
	m.takeOutput()
}

// refutesDeath handles a dead message about this node itself, with the given
// incarnation. It reports whether the node refutes the message immediately.
func (m *testMachine) refutesDeath(incarnation uint32) bool {
	m.Dead(m.now, &wire.Dead{Node: "a", Incarnation: incarnation, From: "b"})
	return len(eventsOf(m.takeOutput(), Refuted)) == 1
}

// newCluster returns a machine that knows eight other members. All of them have
// answered its pings for ten seconds.
func newCluster(t *testing.T, change ...func(*Params)) *testMachine {
	m := newTestMachine(t, append(change, func(p *Params) { p.PushPullInterval = 0 })...)
	m.addMembers("b", "c", "d", "e", "f", "g", "h", "i")
	m.runAnswered(10 * time.Second)
	return m
}

func TestHealthyNodeRefutesAtOnce(t *testing.T) {
	if m := newCluster(t); !m.refutesDeath(1) || m.HeldDown() {
		t.Error("a node that has received messages all the time must refute its death immediately")
	}
}

// During a silence, in which it receives nothing, a node announces itself with
// a new incarnation. Then it is declared dead. If this happens at the new
// incarnation, the announcement has arrived, so the link has failed in one
// direction only. Then the node must delay its refutation, which is the
// hold-down.
func TestHoldDown(t *testing.T) {
	for _, c := range []struct {
		desc    string
		arrived bool // the announcement has reached the others
		returns bool // the node returns immediately: there is no hold-down
	}{
		{"interrupted in both directions", false, true},
		{"interrupted in one direction", true, false},
	} {
		t.Run(c.desc, func(t *testing.T) {
			m := newCluster(t)
			before := m.Self().Incarnation
			m.runSilence(12 * time.Second)
			if got := m.Self().Incarnation; got != before+1 {
				t.Fatalf("incarnation %d after a silence, want %d", got, before+1)
			}
			m.Tick(m.now)
			m.endSilence()
			if out := m.takeOutput(); len(out.Queued) == 0 || out.Queued[0].Name != "a" {
				t.Error("the announcement must be repeated when the silence ends")
			}
			accused := before
			if c.arrived {
				accused++
			}
			m.refutesDeath(accused)
			if m.HeldDown() == c.returns {
				t.Fatalf("refutation pending: %v, want %v", m.HeldDown(), !c.returns)
			}
			if c.returns {
				return
			}
			if rows := m.Rows(nil); len(rows) != m.NumRows() || len(rows) != m.Len()-1 {
				t.Errorf("%d rows are sent, %d are announced, and the table has %d; only the own row must be omitted", len(rows), m.NumRows(), m.Len())
			}
			// The hold-down lasts a few seconds longer than the silence.
			m.runAnswered(10 * time.Second)
			if !m.HeldDown() {
				t.Error("refuted before the link was good for as long as it had failed")
			}
			m.runAnswered(10 * time.Second)
			if m.HeldDown() || m.Self().Incarnation != accused+1 {
				t.Errorf("pending %v, incarnation %d: must refute after the hold-down", m.HeldDown(), m.Self().Incarnation)
			}
		})
	}
}

// While a node delays its refutation, all other members leave, and the user joins
// another one. That member must learn of the node.
func TestHeldDownNodeJoins(t *testing.T) {
	m := newCluster(t)
	m.runSilence(12 * time.Second)
	m.endSilence()
	m.refutesDeath(m.Self().Incarnation)
	for _, name := range []string{"b", "c", "d", "e", "f", "g", "h", "i"} {
		m.Dead(m.now, &wire.Dead{Incarnation: 10, Node: name, From: name})
	}
	rows := m.Rows(nil)
	if !m.HeldDown() || !slices.ContainsFunc(rows, func(r wire.Row) bool { return r.Name == "a" }) {
		t.Errorf("refutation pending: %v; the rows of a join are %v", m.HeldDown(), rows)
	}
}

// After a silence, another member lists this node as alive at its latest
// incarnation. So a later death has another cause than the silence, and must be
// refuted immediately.
func TestHoldDownEndsWhenOthersAgree(t *testing.T) {
	m := newCluster(t)
	m.runSilence(12 * time.Second)
	m.endSilence()
	m.Alive(m.now, aliveOf("a", 1, m.Self().Incarnation))
	m.takeOutput()
	if !m.refutesDeath(m.Self().Incarnation) {
		t.Error("a death after the others have listed the node as alive must be refuted immediately")
	}
}

// After a long silence all other members are dead in our table, so there are no
// probes. If a second silence begins before they return, this node must
// announce itself again, with a new incarnation.
func TestSecondSilenceIsAnnounced(t *testing.T) {
	m := newCluster(t)
	m.runSilence(10 * time.Minute)
	if got := m.NumAlive(); got != 1 {
		t.Fatalf("%d members after ten minutes of silence, want 1", got)
	}
	m.endSilence()
	before := m.Self().Incarnation
	m.runSilence(10 * time.Second)
	if got := m.Self().Incarnation; got != before+1 {
		t.Errorf("incarnation %d after the second silence, want %d", got, before+1)
	}
}

// A process that was paused has sent no pings. So there is no sign that its
// link has failed, and there must be no hold-down.
func TestPausedNodeRefutesAtOnce(t *testing.T) {
	m := newCluster(t)
	m.advance(15 * time.Second) // runs no timers
	if !m.refutesDeath(m.Self().Incarnation) {
		t.Error("a process that was paused must refute immediately")
	}
}

// All other members are forged, so none of them has ever answered a probe. This
// does not mean that the link has failed, so there must be no hold-down.
func TestForgedMembersCauseNoHoldDown(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.PushPullInterval = 0 })
	m.addMembers("b", "c", "d", "e", "f", "g", "h", "i")
	m.runSilence(12 * time.Second)
	m.endSilence()
	m.takeOutput()
	if !m.refutesDeath(m.Self().Incarnation) {
		t.Error("members that have never answered must not delay a refutation")
	}
}

// During a long silence this node may have been declared dead. A suspicion that
// follows may be the result of this death. So its refutation must be delayed,
// too. A silence is long if a suspicion could expire in it, here after 4 s.
func TestHoldDownOfSuspicions(t *testing.T) {
	for _, c := range []struct {
		silence time.Duration
		refutes bool // this node refutes the suspicion immediately
	}{{0, true}, {3 * time.Second, true}, {12 * time.Second, false}} {
		m := newCluster(t)
		m.runSilence(c.silence)
		m.endSilence()
		m.takeOutput()
		m.Suspect(m.now, &wire.Suspect{Node: "a", Incarnation: m.Self().Incarnation, From: "b"})
		if got := len(eventsOf(m.takeOutput(), Refuted)) == 1; got != c.refutes {
			t.Errorf("after %v of silence: refuted %v, want %v", c.silence, got, c.refutes)
		}
	}
}

// During a hold-down, the refutation of this node's death is pending. It is
// dropped when the node announces a higher incarnation or leaves.
func TestHoldDownEndsEarly(t *testing.T) {
	for what, end := range map[string]func(m *testMachine){
		"update": func(m *testMachine) { m.Update(m.now, []byte("new"), nil) },
		"leave":  func(m *testMachine) { m.Leave(m.now, nil, nil) },
	} {
		m := newCluster(t)
		m.runSilence(12 * time.Second)
		m.endSilence()
		m.refutesDeath(m.Self().Incarnation)
		if !m.HeldDown() {
			t.Fatalf("%s: no refutation is pending", what)
		}
		end(m)
		m.runAnswered(2 * time.Second)
		if m.HeldDown() {
			t.Errorf("%s: the refutation is still pending", what)
		}
	}
}

// If the rule HoldDown is disabled, a node refutes its death immediately, even
// after a silence.
func TestWithoutHoldDown(t *testing.T) {
	m := newCluster(t, func(p *Params) { p.Without = HoldDown })
	m.runSilence(12 * time.Second)
	m.endSilence()
	m.takeOutput()
	if !m.refutesDeath(m.Self().Incarnation) {
		t.Error("without the rule every death is refuted immediately")
	}
}

// The hold-down lasts as long as the silence and the time to detect another one,
// but at most 30 probe intervals. Without a test of the link there is none.
func TestHoldDownDuration(t *testing.T) {
	const second = instant(time.Second)
	for _, c := range []struct {
		silence, want instant
		tested        bool
	}{{10, 13, true}, {100, 30, true}, {10, 0, false}} {
		var h holdDown
		if h.announces(0, 4*second); c.tested {
			h.noteTest(0, 4*second)
		}
		end := c.silence * second
		repeat, over := h.silenceEnds(0, end, time.Second/2, time.Second), end+c.want*second
		if !repeat || h.lasts(over-1) != c.tested || h.lasts(over) {
			t.Errorf("%+v: the hold-down lasts until %v, repeat is %v", c, time.Duration(h.until), repeat)
		}
	}
}
