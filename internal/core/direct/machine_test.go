package direct

import (
	"fmt"
	"testing"
	"time"
)

var (
	epoch = time.Unix(1_700_000_000, 0)
	write = make([]byte, 100)
)

func newMachine(others int) *Machine {
	m := New(Limits{Longest: 1300, Bytes: 576 << 10, Burst: 250 * time.Millisecond, Scale: 1})
	m.MembersChanged(others, 0)
	return m
}

func clean(member string, rtt time.Duration) Probe {
	return Probe{Member: member, IsAcked: true, IsDirect: true, RTT: rtt}
}

func TestOnlySmallWritesInSmallClusters(t *testing.T) {
	for _, c := range []struct {
		others, length int
		want           bool
	}{{0, 1, false}, {1, 1300, true}, {1, 1301, false}, {29, 500, true}, {29, 1000, false}, {127, 100, true}, {128, 1, false}} {
		if got := newMachine(c.others).Offer(epoch, make([]byte, c.length)); got != c.want {
			t.Errorf("Offer of %d bytes for %d members returns %t", c.length, c.others, got)
		}
	}
}

func TestFewMembersInOtherZones(t *testing.T) {
	for remote, want := range map[int]bool{10: true, 11: false} {
		m := newMachine(20)
		if m.MembersChanged(20, remote); m.Offer(epoch, write) != want {
			t.Errorf("with %d members in other zones, Offer returns %t", remote, !want)
		}
	}
}

func TestJoinSuspendsRoute(t *testing.T) {
	m := newMachine(4)
	m.Marked(write)
	m.Joined(epoch)
	if soon := epoch.Add(settleTime / 2); m.Offer(soon, write) || !m.NeedsGossip(soon, write) {
		t.Error("just after a join, a write is not gossiped, so a member that its writer does not know misses it")
	}
	if later := epoch.Add(settleTime); !m.Offer(later, write) || m.NeedsGossip(later, write) {
		t.Error("the route does not return after a join")
	}
}

func TestUnmarkedMessageNeedsGossip(t *testing.T) {
	m := newMachine(4)
	for i := range 10 * numMarks {
		if m.Marked(fmt.Append(nil, "marked ", i)); !m.NeedsGossip(epoch, fmt.Append(nil, "gossiped ", i)) {
			t.Fatalf("message %d counts as marked", i)
		}
	}
}

func TestRouteRestsUntilImportEnds(t *testing.T) {
	m, now, taken := newMachine(4), epoch, 0
	for range 100_000 {
		if m.Offer(now, write) {
			taken++
		}
		m.Take(now, nil)
		now = now.Add(100 * time.Microsecond)
	}
	if taken > 500 {
		t.Errorf("the route has taken %d writes of an import, which each cost a further copy", taken)
	}
	if !m.Offer(now.Add(restTime), write) {
		t.Error("the route does not return after the import")
	}
}

func TestStalledWritesAreDropped(t *testing.T) {
	m, resumed := newMachine(4), epoch.Add(time.Hour)
	m.Offer(epoch, write)
	if m.Offer(resumed, write) {
		t.Error("a stalled route takes a write")
	}
	if msgs := m.Take(resumed, nil); len(msgs) > 0 {
		t.Errorf("%d writes are sent after an hour", len(msgs))
	}
	if !m.Offer(resumed, write) || len(m.Take(resumed, nil)) != 1 {
		t.Error("the route does not return after a stall")
	}
}

func TestWhichProbesShowLoss(t *testing.T) {
	for name, c := range map[string]struct {
		probe  Probe
		isLoss bool
	}{
		"direct ack":        {clean("a", time.Millisecond), false},
		"indirect ack":      {Probe{IsAcked: true}, true},
		"member is down":    {Probe{Asked: 3, Nacks: 3}, false},
		"a nack is missing": {Probe{Asked: 3, Nacks: 2}, true},
		"nobody to ask":     {Probe{}, true},
	} {
		m := newMachine(4)
		if m.Probed(c.probe); m.Offer(epoch, write) == c.isLoss {
			t.Errorf("%s: Offer returns %t", name, c.isLoss)
		}
	}
}

// The path to one member shows its fault only once in each round of probes.
func TestLossIsRememberedForTwoRounds(t *testing.T) {
	for others, want := range map[int]int{4: 120, 100: 200} {
		m, probes := newMachine(others), 0
		for m.Probed(Probe{IsAcked: true}); !m.Offer(epoch, write) && probes < 1000; probes++ {
			m.Probed(clean("a", time.Millisecond))
		}
		if probes != want {
			t.Errorf("with %d other members, the route returns after %d probes, want %d", others, probes, want)
		}
	}
}

func TestOnlyOwnQueueCountsAsLoss(t *testing.T) {
	const near, far = time.Millisecond, 100 * time.Millisecond
	for name, c := range map[string]struct {
		writes int // before each probe
		probes []Probe
		isLoss bool
	}{
		"a queue":           {100, []Probe{clean("a", far), clean("b", far)}, true},
		"one busy member":   {100, []Probe{clean("a", far), clean("b", near), clean("a", far)}, false},
		"distant members":   {100, []Probe{clean("c", far), clean("d", far), clean("c", far), clean("d", far)}, false},
		"the route is idle": {1, []Probe{clean("a", far), clean("b", far)}, false},
	} {
		m, now := newMachine(4), epoch
		m.Probed(clean("a", near))
		m.Probed(clean("b", near))
		for _, p := range c.probes {
			for range c.writes {
				m.Offer(now, write)
			}
			m.Take(now, nil)
			m.Probed(p)
			now = now.Add(time.Second)
		}
		if m.Offer(now, write) == c.isLoss {
			t.Errorf("%s: Offer returns %t", name, c.isLoss)
		}
	}
}
