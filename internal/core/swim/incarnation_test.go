package swim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func TestFirstIncarnationLeavesRoomWithAnyClock(t *testing.T) {
	for year := -100; year < 3000; year++ {
		if got := IncarnationAt(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)); got == 0 || got > maxHonest-500_000_000 {
			t.Errorf("year %d: %d", year, got)
		}
	}
}

func startingAtNoon(p *Params) { p.FirstIncarnation = IncarnationAt(noon) }

// Members that run hashicorp/memberlist tell a second process with a name that
// its holder has gone. They list that process only after a further alive message.
func TestNameIsClaimedWhenItsHolderGoes(t *testing.T) {
	for how, end := range map[string]func(*testMachine){
		"leave":     func(m *testMachine) { m.Dead(m.now, &wire.Dead{Incarnation: 7, Node: "a", From: "a"}) },
		"suspicion": func(m *testMachine) { m.Suspect(m.now, &wire.Suspect{Incarnation: 7, Node: "a", From: "b"}) },
	} {
		m := newTestMachine(t, startingAtNoon)
		m.addMembers("b")
		announces := func() bool {
			m.DropBroadcasts()
			end(m)
			return m.Queued() > 0
		}
		if announces() {
			t.Errorf("%s: it announces itself although no other process has held its name", how)
		}
		m.Alive(m.now, aliveOf("a", 9, 7))
		if !announces() {
			t.Errorf("%s: it does not announce itself", how)
		}
		if announces() {
			t.Errorf("%s: it announces itself again for the same message", how)
		}
	}
}

// A node that a delegate has not admitted must not remove a member with its name.
func TestNodeThatStartsLeftHasNoIncarnation(t *testing.T) {
	p := defaultParams()
	startingAtNoon(&p)
	m := New(p, rand.New(rand.NewPCG(1, 2)))
	m.StartLeft(noon, Identity{Addr: addrOf(1), Versions: ourVersions})
	if got := m.Rows(nil)[0].Incarnation; got != 0 {
		t.Errorf("its row has the incarnation %d", got)
	}
	if m.Rejoin(noon); m.Self().Incarnation != p.FirstIncarnation {
		t.Errorf("it joins with the incarnation %d, want %d", m.Self().Incarnation, p.FirstIncarnation)
	}
}
