package swim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func inZone(a *wire.Alive, zone string) *wire.Alive {
	a.Zone = zone
	return a
}

// newZonedMachine returns a machine in the zone "0". Member "mI" is in zone I % 3.
func newZonedMachine(t testing.TB, members int) *testMachine {
	m := newTestMachine(t, func(p *Params) { p.Zone, p.Distances = "0", true })
	for i := range members {
		m.Alive(m.now, inZone(aliveOf(fmt.Sprint("m", i), i+2, 1), fmt.Sprint(i%3)))
	}
	m.DropBroadcasts()
	m.takeOutput()
	return m
}

// hashicorp/memberlist passes claims on without the zone.
func TestZoneIsLearnedAfterClaimWithout(t *testing.T) {
	row := func(a *wire.Alive) []wire.Row {
		return []wire.Row{{Name: a.Node, Addr: a.Addr, Port: a.Port, Incarnation: a.Incarnation, Vsn: a.Vsn, Zone: a.Zone}}
	}
	for name, receive := range map[string]func(*testMachine, *wire.Alive){
		"gossip":    func(m *testMachine, a *wire.Alive) { m.Alive(m.now, a) },
		"push/pull": func(m *testMachine, a *wire.Alive) { m.Merge(m.now, row(a)) },
	} {
		m := newZonedMachine(t, 0)
		for _, step := range []struct {
			incarnation uint32
			zone, want  string
		}{
			{2, "", ""}, {1, "old", ""}, {2, "x", "x"}, {2, "", "x"}, {2, "y", "x"}, {3, "y", "y"}, {4, "", ""},
			{5, strings.Repeat("z", 129), ""},
		} {
			if receive(m, inZone(aliveOf("b", 2, step.incarnation), step.zone)); m.Zone("b") != step.want {
				t.Errorf("%s: the zone is %q after %+v", name, m.Zone("b"), step)
			}
		}
	}
}

func TestOnlyAnotherZoneIsRefuted(t *testing.T) {
	for zone, want := range map[string]uint32{"": 1, "0": 1, "of the previous process": 2} {
		m := newZonedMachine(t, 1)
		if m.Alive(m.now, inZone(aliveOf("a", 1, 1), zone)); m.Self().Incarnation != want {
			t.Errorf("incarnation %d after a claim with the zone %q, want %d", m.Self().Incarnation, zone, want)
		}
	}
}

func TestSelectionOverridesZones(t *testing.T) {
	m := newZonedMachine(t, 30)
	m.Select(m.now, Selection{Members: []string{"m1"}})
	m.Update(m.now, []byte("new"), nil)
	sent := 0
	m.run(100*time.Millisecond, func(out *Output) {
		for _, p := range append(out.Packets, out.Gossip...) {
			if p.Body != nil {
				continue // a probe
			}
			if sent++; p.To.Name != "m1" {
				t.Errorf("gossip to %s, which is not selected", p.To.Name)
			}
		}
	})
	if sent == 0 {
		t.Error("no gossip to the selected member")
	}
}

func TestSuspectGetsUserBroadcasts(t *testing.T) {
	m := newZonedMachine(t, 59)
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "m0", From: "m1"})
	const sends = 200
	got := 0
	for range sends {
		to, spare := m.sampleUserZones(4)
		if len(to)+spare != m.transmissions() {
			t.Fatalf("%d receivers and %d spare transmissions, want %d in all", len(to), spare, m.transmissions())
		}
		if slices.Contains(to, m.table.find("m0")) {
			got++
		}
	}
	if copies := 20 * got / sends; copies < 3 || copies > 8 { // if all members of the zone send alike
		t.Errorf("the suspect gets %d copies of a broadcast", copies)
	}
}

// A node that is cut off from its own zone must still be able to refute.
func TestFewPiggybacksCrossButOwnOnes(t *testing.T) {
	carried := func(to string, change func(*testMachine)) (n int) {
		m := newZonedMachine(t, 59)
		for range 100 {
			change(m)
			p := Packet{To: m.table.find(to).target(), Body: m.encodePing(1, to)}
			m.fill(&p)
			n += min(1, len(p.Broadcasts))
		}
		return n
	}
	other := func(m *testMachine) { m.announce(m.table.find("m2"), nil) }
	own := func(m *testMachine) { m.Update(m.now, nil, nil) }
	if near, far, farOwn := carried("m0", other), carried("m1", other), carried("m1", own); near != 100 || far == 0 || far > 15 || farOwn != 100 {
		t.Errorf("of 100 pings, %d carry broadcasts in the zone, %d to another one, and %d if they are our own", near, far, farOwn)
	}
}

// The network between two zones may fail, while both reach the third one.
func TestOneHelperIsInThirdZone(t *testing.T) {
	m := newZonedMachine(t, 60)
	asked := 0
	m.run(20*time.Second, func(out *Output) {
		var request wire.IndirectPing
		zones := map[string]bool{"0": true}
		for _, p := range out.Packets {
			if len(p.Body) > 0 && wire.Type(p.Body[0]) == wire.TypeIndirectPing && request.Decode(p.Body[1:]) == nil {
				zones[m.Zone(p.To.Name)] = true
				m.Ack(m.now, &wire.Ack{SeqNo: request.SeqNo})
			}
		}
		if target := m.Zone(request.Node); target != "" && target != "0" {
			asked++
			zones[target] = true
			if len(zones) != 3 {
				t.Errorf("the helpers for zone %s are all in %v", target, zones)
			}
		}
	})
	if asked == 0 {
		t.Error("no member of another zone was probed")
	}
}

func TestBroadcastsAreRepeatedOnlyAfterLossOfHalfAZone(t *testing.T) {
	for failed, want := range map[int]int{1: 0, 2: 0, 3: zoneLossRepeats, 5: zoneLossRepeats} {
		m := newZonedMachine(t, 0)
		m.timers.clear(&m.probing.timer)
		names := []string{"b", "c", "d", "e", "f", "g"}
		for i, name := range names {
			m.Alive(m.now, inZone(aliveOf(name, i+2, 1), "other"))
		}
		m.fail(names[:failed]...)
		repeats := 0
		m.run(time.Minute, func(out *Output) { repeats += len(out.Repeats) })
		if repeats != want {
			t.Errorf("%d of 6 members of a zone have failed: %d repetitions, want %d", failed, repeats, want)
		}
	}
}
