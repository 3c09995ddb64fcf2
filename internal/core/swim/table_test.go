package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/vivaldi"
	"github.com/memberlist/memberlist/internal/core/wire"
)

func TestPresentListsLivingMembers(t *testing.T) {
	m := newMachineAfter(t, "know b c d e; suspect b 1 from a; dead c 1 from e; dead d 1 from d")
	names := make([]string, m.NumAlive())
	m.Present(func(i int, id *Identity, _ State) { names[i] = id.Name })
	if slices.Sort(names); !slices.Equal(names, []string{"a", "b", "e"}) {
		t.Errorf("present: %v", names)
	}
}

// A loop over WatchMembers copies and sorts the members for each version.
func TestListVersionIgnoresWhatIsNotListed(t *testing.T) {
	const before = "start no-probes; know b c; dead c 1 from x"
	for change, want := range map[string]struct{ list, states bool }{
		"alive d 1":          {true, true},
		"alive c 2":          {true, true},
		"alive b 2 meta=x":   {true, true},
		"dead b 1 from x":    {true, true},
		"suspect b 1 from x": {false, true},
		"alive b 2":          {false, false},
		"after 31s":          {false, false}, // removes c from the table
	} {
		old, m := newMachineAfter(t, before), newMachineAfter(t, before+"; "+change)
		list, states := m.ListVersion(false) != old.ListVersion(false), m.ListVersion(true) != old.ListVersion(true)
		if list != want.list || states != want.states {
			t.Errorf("%s: the version changes: %v, and with states: %v", change, list, states)
		}
	}
}

func TestFailedStopsEarly(t *testing.T) {
	m := newMachineAfter(t, "start reconcile no-probes; know b c; dead b 1 from x; dead c 1 from x; after 31s")
	calls := 0
	m.Machine.Failed(func(Member) bool { calls++; return false })
	if calls != 1 {
		t.Errorf("%d calls, want 1", calls)
	}
}

func TestHasOtherAt(t *testing.T) {
	m := newMachineAfter(t, "know b c; dead c 1 from c; alive c 2 addr=10.0.0.9:7946; alive d 1 addr=[1::a00:5]:7946")
	for n, want := range map[int]bool{1: false, 2: true, 3: false, 5: false, 9: true} {
		if got := m.HasOtherAt(addrOf(n)); got != want {
			t.Errorf("another member has %v: %v", addrOf(n), got)
		}
	}
}

// measureByPing pings a member, whose ack arrives after rtt.
func (m *testMachine) measureByPing(name string, rtt time.Duration, c vivaldi.Coordinate) {
	x, _ := m.Lookup(name)
	m.PatientPing(m.now, Peer{Name: name, Addr: x.Addr}, time.Minute, nil)
	m.advance(rtt)
	m.AckAt(m.now, m.now, x.Addr, &wire.Ack{SeqNo: m.seq, Coordinate: c.Append(nil)})
}

func TestKnownDistances(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.Distances = true })
	m.addMembers("b", "c", "d", "e")
	m.measureByPing("b", 80*time.Millisecond, vivaldi.Initial())
	m.measureByPing("c", 2*time.Second, vivaldi.Initial()) // a stall, not a distance
	m.measureByPing("e", 80*time.Millisecond, vivaldi.Initial())
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "e", From: "e"})
	m.Alive(m.now, aliveOf("e", 99, 2)) // another host
	for pair, want := range map[string]bool{"ab": true, "dd": true, "ac": false, "ad": false, "da": false, "ae": false, "ax": false, "xx": false} {
		if _, ok := m.Distance(pair[:1], pair[1:]); ok != want {
			t.Errorf("the distance of %q is known: %v", pair, ok)
		}
	}
}

func TestOwnCoordinateMovesToItsDistance(t *testing.T) {
	const rtt = 80 * time.Millisecond
	m := newTestMachine(t, func(p *Params) { p.Distances = true })
	m.addMembers("b")
	for range 50 {
		m.measureByPing("b", rtt, vivaldi.Initial())
	}
	own, _ := vivaldi.Parse(m.appendCoordinate(nil))
	if got := own.RTT(vivaldi.Initial()); got < rtt*3/4 || got > rtt*5/4 {
		t.Errorf("the coordinate in our acks is %v from that of b, want about %v", got, rtt)
	}
}

func TestNoDistancesUnlessEnabled(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.measureByPing("b", time.Millisecond, vivaldi.Initial())
	if _, ok := m.Distance("a", "b"); ok {
		t.Error("a distance is known")
	}
}

// A member that has answered at its old address may be forged at its new one.
func TestAnswersCountForOneAddress(t *testing.T) {
	m := newMachineAfter(t, "know b c; answering b c; after 3s; dead b 1 from b")
	m.Alive(m.now, aliveOf("b", 99, 2))
	if m.table.find("b").answered || m.table.answered != 1 {
		t.Errorf("%d members have answered, want only c", m.table.answered)
	}
}

// Events tell the caller whether a member is known to exist.
func TestMemberThatWasAliveForLongIsNotForged(t *testing.T) {
	for age, want := range map[string]bool{"9s": false, "10s": true} {
		m := newMachineAfter(t, "start no-probes; alive b 1; after "+age+"; dead b 1 from c")
		if got := eventsOf(&m.out, Departed)[0].Answered; got != want {
			t.Errorf("after %s, Answered is %v", age, got)
		}
	}
}

func TestLongSuspicionProvesNoMember(t *testing.T) {
	m := newMachineAfter(t, "start no-probes; know c d e; alive b 1; suspect b 1 from c; after 20s")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	if events := eventsOf(m.takeOutput(), Departed); len(events) != 1 || events[0].Answered {
		t.Errorf("the events are %+v, want the death of a member that has never answered", events)
	}
}
