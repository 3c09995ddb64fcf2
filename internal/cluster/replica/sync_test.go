package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/handover"
)

// The directory lists only hashes, so the other member seems to have the map.
func TestHandoverBesideNameWithSameHash(t *testing.T) {
	g := newGroup(t, 2, Map)
	for i, name := range collidingNames() {
		var err error
		g.spaces[i], err = g.create(i).Open(g.time(i), Map, name)
		g.must(err)
		g.join(i, nil)
		g.settle(i)
	}
	g.run(5 * time.Second)
	g.put(0, "k", "v")
	if !g.finish(g.members[0].Confirm(g.time(0))) {
		t.Error("the handover waits for a member that does not have the map")
	}
}

func TestHandoverSkipsMapsThatNobodyElseHas(t *testing.T) {
	g := newGroup(t, 2, Map)
	m := g.create(0)
	var private []*Space
	for i := range 10 {
		sp, err := m.Open(g.time(0), Map, fmt.Sprint("own", i))
		g.must(err)
		private = append(private, sp)
	}
	g.join(0, nil)
	g.settle(0)
	confirm := func() (spaces int) {
		ticket := m.Confirm(g.time(0))
		defer m.Release(ticket)
		spaces = ticket.Spaces()
		if !g.finish(ticket) {
			t.Fatal("the handover does not end")
		}
		return spaces
	}
	g.lose = onlyHandovers
	g.partition(0, 1)
	g.put(0, "k", "written alone")
	for _, sp := range private {
		g.must(m.Put(g.time(0), sp, "k", "v", 0))
	}
	if first, second := confirm(), confirm(); first != 11 || second != 1 {
		t.Errorf("two handovers concern %d and %d maps, want 11 and the one of the unreachable member", first, second)
	}
	g.partition()
	confirm()
	g.want("k", "written alone")
}

// The store is too full for tombstones, and no message with the short-lived
// value has arrived. It must replace the previous value nevertheless.
func TestHandoverOfExpiredValue(t *testing.T) {
	g := newGroup(t, 2, Map, withMaxBytes(64<<10))
	g.fill(0, 200, "v")
	g.run(time.Minute)
	g.lose = onlyHandovers
	g.putTTL(0, "key1", "short", time.Millisecond)
	g.run(time.Second)
	if own, _, _ := g.members[0].Close(g.time(0)); !g.finish(own) {
		t.Fatal("the handover does not end")
	}
	g.want("key1", "")
}

// Only the attempts carry entries here. Member 0 delivers to two members at
// once, also what it has not written.
func TestDeliver(t *testing.T) {
	g := newGroup(t, 4, Map)
	g.lose = onlyHandovers
	g.put(3, "third", "v")
	g.finish(g.members[3].Deliver(g.time(3), "m0"))
	g.fill(0, 3000, "value")
	m := g.members[0]
	if m.MapsDigest("m1") == g.members[1].MapsDigest("m0") {
		t.Error("different maps have the same digest")
	}
	tickets := []*Ticket{m.Confirm(g.time(0)), m.Deliver(g.time(0), "m1"), m.Deliver(g.time(0), "m2"), m.Deliver(g.time(0), "m2")}
	for i, ticket := range tickets {
		if !g.finish(ticket) || !ticket.IsConfirmed() || ticket.Progress() == 0 {
			t.Errorf("ticket %d is not confirmed", i)
		}
		m.Release(ticket)
	}
	for i := 1; i <= 2; i++ {
		if n := g.spaces[i].Len(); n != 3001 || m.MapsDigest(name(i)) != g.members[i].MapsDigest("m0") {
			t.Errorf("m%d has %d of 3001 keys, or another digest", i, n)
		}
	}
}

func TestDeliverNeedsItsReceiver(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.lose = func(_, to int, _ []byte) bool { return to == 1 }
	g.put(0, "k", "v")
	ticket := g.members[0].Deliver(g.time(0), "m1")
	if g.finish(ticket) {
		t.Fatal("another member has confirmed the delivery")
	}
	g.stop(1)
	if !g.finish(ticket) || ticket.IsConfirmed() {
		t.Errorf("after the receiver has failed, the ticket waits for %v, and is confirmed: %v", ticket.Waiting(), ticket.IsConfirmed())
	}
}

// Member 1 accepts messages, but its answers never come. That member 2 answers
// other attempts all the time is no reason to wait longer for member 1.
func TestAttemptTimesOutBesideBusyOnes(t *testing.T) {
	g := newGroup(t, 4, Map)
	m := g.members[0]
	for _, i := range []int{1, 3} {
		_, err := g.members[i].Open(g.time(i), Map, "other")
		g.must(err)
	}
	other, err := m.Open(g.time(0), Map, "other")
	g.must(err)
	g.run(10 * time.Second)
	g.lose = func(from, to int, msg []byte) bool { return from == 1 || onlyHandovers(from, to, msg) }
	for round := range 20 { // the first attempt asks member 1 or 3
		g.must(m.Put(g.time(0), other, "k", fmt.Sprint(round), 0))
		ticket := m.Confirm(g.time(0))
		for range 10 {
			g.put(0, "busy", fmt.Sprint(g.now))
			busy := m.Deliver(g.time(0), "m2")
			g.run(100 * time.Millisecond)
			m.Release(busy)
		}
		if !ticket.IsConfirmed() {
			t.Fatalf("in round %d, the change is not confirmed after a second", round)
		}
		m.Release(ticket)
	}
}

// The link reports each message for a silent member, such as those of a burst.
// That must not put the attempt with another member off again and again.
func TestUndeliveredMessagesDelayNoAttempt(t *testing.T) {
	g := newGroup(t, 3, Map)
	m := g.members[0]
	g.lose = func(from, to int, msg []byte) bool { return to == 1 || onlyHandovers(from, to, msg) }
	for round := range 20 { // the first attempt asks member 1 or 2
		g.put(0, "k", fmt.Sprint(round))
		ticket := m.Confirm(g.time(0))
		for range 10 {
			m.Undelivered(g.time(0), Message{To: "m1", Msg: EmptyMessage(), Stream: true})
			g.run(handover.Pause / 2)
		}
		if !ticket.IsConfirmed() {
			t.Fatalf("in round %d, the change is not confirmed", round)
		}
		m.Release(ticket)
	}
}
