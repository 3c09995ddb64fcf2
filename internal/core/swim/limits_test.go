package swim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// This file has the limits that keep large clusters and forged messages from
// causing a flood.

// addNumbered adds the members "0" to n-1.
func (m *testMachine) addNumbered(n int) {
	for i := range n {
		m.Alive(m.now, aliveOf(fmt.Sprint(i), i+100, 1))
	}
	m.DropBroadcasts()
	m.takeOutput()
}

func TestPushPullsAreRarerInLargeClusters(t *testing.T) {
	for members, want := range map[int]time.Duration{32: 30 * time.Second, 33: time.Minute, 65: 90 * time.Second} {
		m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.GossipInterval, p.Without = 0, 0, JoinExchanges })
		m.addNumbered(members - 1)
		var at []time.Time
		m.run(3*time.Minute, func(out *Output) {
			if len(out.PushPulls) > 0 {
				at = append(at, m.now)
			}
		})
		if len(at) < 2 || at[1].Sub(at[0]) != want {
			t.Errorf("%d members: push/pulls at %v, want one in %v", members, at, want)
		}
	}
}

func TestStrangersLeaveRelaysToMembers(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("c", "d")
	m.requestIndirectPing(0, false) // it does not count for strangers
	m.takeOutput()
	for i := range uint32(maxUnauthRelays + 10) {
		m.IndirectPing(m.now, Arrival{Addr: addrOf(99)}, &wire.IndirectPing{SeqNo: i, Target: []byte{10, 0, 0, 3}, Node: "c"})
	}
	if got := len(m.takeOutput().Packets); got != maxUnauthRelays {
		t.Errorf("%d pings for a stranger, want %d", got, maxUnauthRelays)
	}
	m.requestIndirectPing(1, false)
	if out := m.takeOutput(); len(out.Packets) != 1 || !out.Packets[0].To.Checksum {
		t.Errorf("for a member: %+v, want a ping with a checksum", out.Packets)
	}
}

// The request of a stranger is shorter than the ping or the nack that it causes.
func TestShortRequestCausesNoPacket(t *testing.T) {
	for _, target := range [][]byte{{10, 0, 0, 99}, {10, 0, 0, 1}} {
		m := newTestMachine(t)
		m.IndirectPing(m.now, Arrival{Addr: addrOf(98), MaxReply: 5}, &wire.IndirectPing{Target: target, Node: "x", Nack: true})
		m.run(time.Second, nil)
		if out := m.takeOutput(); len(out.Packets) != 0 || len(eventsOf(out, Ignored)) != 1 {
			t.Errorf("a request to ping %v causes %+v and %+v", target, out.Packets, out.Events)
		}
	}
}

func TestLastAsksAreLimited(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.addNumbered(maxAsksBeforeDeath + 10)
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "a"}) // so its messages may be outdated
	for i := range maxAsksBeforeDeath + 10 {
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: fmt.Sprint(i), From: "b"})
	}
	if got := len(m.takeOutput().Packets); got != maxAsksBeforeDeath {
		t.Errorf("%d suspects are pinged, want %d", got, maxAsksBeforeDeath)
	}
}

func TestManyReturnWithoutTests(t *testing.T) {
	m := newTestMachine(t)
	m.addNumbered(maxTests + 4)
	for i := range maxTests + 4 {
		name := fmt.Sprint(i)
		m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: name, From: "x"})
		m.Alive(m.now, aliveOf(name, i+100, 2))
		m.Dead(m.now, &wire.Dead{Incarnation: 2, Node: name, From: "x"})
		m.Alive(m.now, aliveOf(name, i+100, 3))
	}
	if m.Suppressed() != maxTests || m.NumAlive() != 1+4 {
		t.Errorf("%d members are tested and %d are alive, want %d and 5", m.Suppressed(), m.NumAlive(), maxTests)
	}
}

func TestForgedNamesDoNotFillTheLog(t *testing.T) {
	m := newTestMachine(t)
	m.Ping(m.now, Arrival{}, &wire.Ping{Node: strings.Repeat("x", 5000)}, nil)
	if name := eventsOf(m.takeOutput(), WrongName)[0].From; len(name) > 200 || !strings.HasSuffix(name, "(5000 bytes)") {
		t.Errorf("the name in the event has %d bytes", len(name))
	}
}

func TestForgedFailuresDoNotRaiseThePace(t *testing.T) {
	rs, add := newRecords()
	for i := range 10 {
		r := add(fmt.Sprint(i))
		rs.setFailed(r, true, 0)
		r.search.split, r.search.mayBeForged = true, i > 0
	}
	if failed, split := rs.countSearches(); failed != 1 || split != 1 {
		t.Errorf("%d failed members count, %d of them behind a partition; want 1", failed, split)
	}
}

func TestUselessSweepsBecomeRare(t *testing.T) {
	for accused, want := range map[int]time.Duration{0: 3 * time.Second, 1: time.Second} {
		var s sweep
		s.begin(0)
		s.accused = accused
		if got := time.Duration(s.earliest(time.Second)); got != want {
			t.Errorf("%d members were accused: the next sweep follows after %v, want %v", accused, got, want)
		}
	}
}

func TestOccasionalSuspicionsCauseNoSweep(t *testing.T) {
	var s sweep
	for i := range 2 * minChurn {
		if s.countSuspicion(instant(i)*instant(churnGap), minChurn) {
			t.Fatalf("suspicion %d causes a sweep", i)
		}
	}
}

// No member answers.
func TestSweepsGrowWhileMostAreSilent(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.GossipInterval = 0 })
	m.addNumbered(60)
	var sizes []int
	m.run(8*time.Second, func(out *Output) {
		if len(eventsOf(out, Swept)) > 0 {
			sizes = append(sizes, len(out.Packets))
		}
	})
	if len(sizes) < 2 || sizes[1] < 2*numReacting-1 { // the target of the probe is left out
		t.Errorf("the sweeps ping %v members, want %d and then twice as many", sizes, numReacting)
	}
}

// Only five of 200 members have answered. The others may be forged.
func TestGossipReachesMembersThatHaveAnswered(t *testing.T) {
	m := newTestMachine(t)
	m.addNumbered(200)
	for i := range 6 {
		m.table.setAnswered(m.table.find(fmt.Sprint(i)), true)
	}
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "5", From: "5"})
	for range 200 {
		answered, to := map[string]bool{}, m.sampleGossip(4, false, isPresent)
		for _, x := range to {
			if x.answered {
				answered[x.Name] = true
			}
		}
		if len(to) != 4 || len(answered) < 2 || answered["5"] {
			t.Fatalf("of %d receivers, these have answered: %v", len(to), answered)
		}
	}
}

// Otherwise new members would receive no gossip.
func TestGossipReachesMembersThatHaveNotAnswered(t *testing.T) {
	m := newTestMachine(t)
	m.addNumbered(12)
	for i := range 6 {
		m.table.setAnswered(m.table.find(fmt.Sprint(i)), true)
	}
	others := 0
	for range 500 {
		for _, x := range m.sampleGossip(4, false, isPresent) {
			if !x.answered {
				others++
			}
		}
	}
	if others < 750 { // 833 are expected; with a random choice it would be 1,000
		t.Errorf("%d of 2,000 receivers have not answered", others)
	}
}
