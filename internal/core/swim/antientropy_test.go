package swim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// newAntiEntropyMachine returns a machine whose only push/pulls are those of
// anti-entropy.
func newAntiEntropyMachine(t testing.TB, change ...func(*Params)) *testMachine {
	settings := func(p *Params) {
		p.ProbeInterval, p.GossipInterval, p.ReconcileTimeout = 0, 0, 0
		p.PushPullInterval = 1000 * time.Hour // 0 would disable anti-entropy, too
	}
	return newTestMachine(t, append([]func(*Params){settings}, change...)...)
}

// mergeJoinResponse merges the response to a join. The response lists n
// members.
func (m *testMachine) mergeJoinResponse(n int) {
	var rows []wire.Row
	for i := range n {
		rows = append(rows, m.rowOf(fmt.Sprint("n", i), i+2, 1))
	}
	m.MergeJoinReply(m.now, addrOf(2), rows, m.NumAlive() == 1)
	m.takeOutput()
}

// runPushPulls runs the machine for d and returns the times of its push/pulls.
// result is called for each push/pull, with its index, and returns its outcome.
func (m *testMachine) runPushPulls(d time.Duration, result func(index int) (learned int, ok bool)) (at []time.Duration) {
	begun := m.now
	m.run(d, func(out *Output) {
		for _, s := range out.PushPulls {
			if s.Purpose != AntiEntropy || s.Purpose.Joins() {
				m.Errorf("unexpected push/pull %+v", s)
			}
			learned, ok := result(len(at))
			at = append(at, m.now.Sub(begun))
			m.PushPullDone(m.now, s, learned, errorUnless(ok))
		}
	})
	return at
}

// noNewMembers is the result of a push/pull that brings no new members.
func noNewMembers(int) (int, bool) { return 0, true }

func TestNoPushPullsIfDisabled(t *testing.T) {
	m := newAntiEntropyMachine(t, func(p *Params) { p.PushPullInterval = 0 })
	m.mergeJoinResponse(5)
	if at := m.runPushPulls(time.Minute, noNewMembers); len(at) > 0 {
		t.Errorf("push/pulls after %v, want none", at)
	}
}

// The push/pulls after a join end when two in a row have brought no new
// members, but at the latest after maxPushPulls.
func TestPushPullsAfterJoin(t *testing.T) {
	for desc, c := range map[string]struct {
		result func(index int) (int, bool)
		want   int // number of push/pulls
	}{
		"no new members":                         {noNewMembers, 2},
		"a new member in the first push/pull":    {func(index int) (int, bool) { return max(0, 1-index), true }, 3},
		"a new member in every second push/pull": {func(index int) (int, bool) { return index % 2, true }, maxPushPulls},
		"always new members":                     {func(int) (int, bool) { return 3, true }, maxPushPulls},
		"no push/pull succeeds":                  {func(int) (int, bool) { return 0, false }, maxPushPulls},
	} {
		m := newAntiEntropyMachine(t)
		m.mergeJoinResponse(5)
		at := m.runPushPulls(10*time.Minute, c.result)
		if len(at) != c.want {
			t.Errorf("%s: %d push/pulls, want %d", desc, len(at), c.want)
		}
		if at[0] < minJoinDelay || at[0] > maxJoinDelay {
			t.Errorf("%s: the first push/pull is after %v, want %v to %v", desc, at[0], minJoinDelay, maxJoinDelay)
		}
		for i := 2; i < len(at); i++ {
			if was, is := at[i-1]-at[i-2], at[i]-at[i-1]; is != was+was/2 {
				t.Errorf("%s: a pause of %v after one of %v, want it 50%% longer", desc, is, was)
			}
		}
	}
}

// A response that arrives in two parts must cause only one series of push/pulls.
func TestJoinResponseInParts(t *testing.T) {
	m := newAntiEntropyMachine(t)
	m.mergeJoinResponse(3)
	m.mergeJoinResponse(5)
	if at := m.runPushPulls(time.Minute, noNewMembers); len(at) != 2 {
		t.Errorf("push/pulls at %v, want two", at)
	}
}

func TestNoPushPullsWhenAlone(t *testing.T) {
	m := newAntiEntropyMachine(t)
	m.mergeJoinResponse(0)
	if at := m.runPushPulls(time.Minute, noNewMembers); len(at) > 0 {
		t.Errorf("push/pulls at %v, want none", at)
	}
	if at, ok := m.Deadline(); ok && at.Sub(m.now) < time.Hour {
		t.Errorf("a timer is set for %v, want none within an hour", at)
	}
}

// churn makes n members join, with a pause after each. They are called s0, s1
// and so on. Members that have joined already do not join again.
func (m *testMachine) churn(n int, pause time.Duration) {
	for i := range n {
		m.Alive(m.now, aliveOf(fmt.Sprint("s", i), 500+i, 1))
		m.advance(pause)
	}
	m.takeOutput()
}

// Churn means that at least minChurn members join, leave or fail, each less
// than churnGap after the previous one. It causes a series of push/pulls, which
// here ends after two because they bring no new members.
func TestPushPullsAfterChurn(t *testing.T) {
	for _, c := range []struct {
		desc  string
		n     int           // number of members that join
		pause time.Duration // between two of them
		want  int           // number of push/pulls
	}{
		{"enough joins at once", minChurn, 0, 2},
		{"one join too few", minChurn - 1, 0, 0},
		{"enough joins, one by one", minChurn, churnGap - 1, 2},
		{"enough joins, with too long pauses", 3 * minChurn, churnGap, 0},
	} {
		m := newAntiEntropyMachine(t)
		m.churn(c.n, c.pause)
		if at := m.runPushPulls(10*time.Minute, noNewMembers); len(at) != c.want {
			t.Errorf("%s: push/pulls at %v, want %d", c.desc, at, c.want)
		}
	}
}

// The failures of minChurn members must cause a series of two push/pulls, like
// the joins in TestPushPullsAfterChurn.
func TestFailuresAreChurn(t *testing.T) {
	m := newAntiEntropyMachine(t)
	m.churn(2*minChurn, churnGap) // so slowly that it does not count as churn
	m.advance(churnGap)
	for i := range minChurn {
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: fmt.Sprint("s", i), From: "x"})
	}
	m.takeOutput()
	if at := m.runPushPulls(10*time.Minute, noNewMembers); len(at) != 2 {
		t.Errorf("push/pulls at %v, want two", at)
	}
}

// In a cluster of 1,000 members, churn means at least 1,000/churnShare changes.
func TestChurnSizeScales(t *testing.T) {
	m := newAntiEntropyMachine(t)
	m.mergeJoinResponse(1000)
	m.runPushPulls(time.Hour, noNewMembers)
	m.churn(1000/churnShare-1, 0)
	if at := m.runPushPulls(time.Hour, noNewMembers); len(at) > 0 {
		t.Errorf("push/pulls at %v, want none", at)
	}
	m.churn(1000/churnShare+1, 0) // adds only two members
	// Now all members of churn fail and return. These are enough changes.
	for i := range 1000/churnShare + 1 {
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: fmt.Sprint("s", i), From: "x"})
		m.Alive(m.now, aliveOf(fmt.Sprint("s", i), 500+i, 2))
	}
	m.takeOutput()
	if at := m.runPushPulls(time.Hour, noNewMembers); len(at) != 2 {
		t.Errorf("push/pulls at %v, want two", at)
	}
}

// A join and churn cause no push/pulls if the node has left, or if the rule
// JoinExchanges is disabled.
func TestNoPushPullsAfterLeave(t *testing.T) {
	m := newAntiEntropyMachine(t)
	m.mergeJoinResponse(5)
	m.Leave(m.now, nil, nil)
	m.churn(minChurn, 0)
	if at := m.runPushPulls(time.Hour, noNewMembers); len(at) > 0 {
		t.Errorf("after Leave: push/pulls at %v, want none", at)
	}
	m = newAntiEntropyMachine(t, func(p *Params) { p.Without = JoinExchanges })
	m.mergeJoinResponse(5)
	m.churn(minChurn, 0)
	if at := m.runPushPulls(time.Hour, noNewMembers); len(at) > 0 {
		t.Errorf("without the rule: push/pulls at %v", at)
	}
}

// The members in the response to the first join are known to the other members
// already. So this node does not broadcast them.
func TestFirstJoinIsNotBroadcast(t *testing.T) {
	// mergeNew merges a row about a new member, from the response to a join
	// or from another push/pull. It returns the number of broadcasts.
	mergeNew := func(m *testMachine, join, first bool) int {
		rows := []wire.Row{m.rowOf("new", 900, 1)}
		if join {
			m.MergeJoinReply(m.now, addrOf(2), rows, first)
		} else {
			m.Merge(m.now, rows)
		}
		out := m.takeOutput()
		queued := 0
		for _, b := range out.Queued {
			if b.Name == "new" {
				queued++
			}
		}
		if events := eventsOf(out, Joined); len(events) != 1 || events[0].LocalOnly != (queued == 0) {
			t.Errorf("events %+v, want one join, which is local if it is not broadcast", events)
		}
		return queued
	}
	for desc, c := range map[string]struct {
		before func(m *testMachine)
		join   bool // the row is in the response to a join
		first  bool // this node was alone before that response
		want   int  // number of broadcasts
	}{
		"the first join of this node":                    {func(*testMachine) {}, true, true, 0},
		"a later part of the response to the first join": {func(m *testMachine) { m.mergeJoinResponse(3) }, true, true, 0},
		"another node joins through this one":            {func(*testMachine) {}, false, false, 1},
		"the row comes from another push/pull":           {func(m *testMachine) { m.mergeJoinResponse(3) }, false, false, 1},
		"a later join of this node":                      {func(m *testMachine) { m.mergeJoinResponse(3) }, true, false, 1},
		"this node knew a member before its first join":  {func(m *testMachine) { m.addMembers("b") }, true, false, 1},
		"the rule is disabled":                           {func(m *testMachine) { m.params.Without = JoinExchanges }, true, true, 1},
	} {
		m := newAntiEntropyMachine(t)
		c.before(m)
		if got := mergeNew(m, c.join, c.first); got != c.want {
			t.Errorf("%s: %d broadcasts, want %d", desc, got, c.want)
		}
	}
}

// While churn continues, each further series of push/pulls begins after a longer
// delay. So in ten minutes there are about 25 series, with two push/pulls each.
// Without the longer delays there would be about 60 series.
func TestContinuingChurnBacksOff(t *testing.T) {
	m := newAntiEntropyMachine(t)
	total := 0
	for i := range 600 { // member s joins or fails every second
		if i%2 == 0 {
			m.Alive(m.now, aliveOf("s", 500, uint32(i+1)))
		} else {
			m.Dead(m.now, &wire.Dead{Incarnation: uint32(i), Node: "s", From: "x"})
		}
		m.Alive(m.now, aliveOf("b", 2, 1)) // the partner of the push/pulls
		total += len(m.runPushPulls(time.Second, noNewMembers))
	}
	if total < 40 || total > 100 {
		t.Errorf("%d push/pulls in ten minutes, want 40 to 100", total)
	}
}

// A series ends after two push/pulls in a row that bring no member.
func TestRoundEndsWhenIdle(t *testing.T) {
	var a antiEntropy
	a.start(time.Second, Peer{})
	for i, learned := range []int{0, 3, 0, 1, 0, 0} {
		if over := a.done(learned); over != (i == 5) {
			t.Errorf("after push/pull %d: over is %v", i+1, over)
		}
	}
}

// seriesAfterJoin returns the members with which a series has its push/pulls.
// Each of them brings so many new members.
func (m *testMachine) seriesAfterJoin(learned int) (with []string) {
	m.MergeJoinReply(m.now, addrOf(2), nil, false)
	for m.antiEntropy.isSet() {
		m.run(time.Second, func(out *Output) {
			for _, p := range out.PushPulls {
				if p.Purpose == AntiEntropy {
					with = append(with, p.Name)
					m.PushPullDone(m.now, p, learned, nil)
				}
			}
		})
	}
	return with
}

func TestOnlyFirstPushPullIsWithThePreferredMember(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	m.addMembers("b", "c")
	m.Select(m.now, Selection{Members: []string{"c"}, Preferred: "b"})
	if with := m.seriesAfterJoin(0); len(with) != 2 || with[0] != "b" || with[1] != "c" {
		t.Errorf("push/pulls with %v, want b and c", with)
	}
}

// Two thirds of the members are in other zones.
func TestSeriesLeavesTheZoneWhileItLearns(t *testing.T) {
	for learned, wantMost := range []bool{false, true} {
		m := newZonedMachine(t, 59)
		m.timers.clear(&m.probing.timer)
		all, elsewhere := 0, 0
		for all < 50 {
			for _, name := range m.seriesAfterJoin(learned)[1:] {
				if all++; m.Zone(name) != "0" {
					elsewhere++
				}
			}
		}
		if (2*elsewhere > all) != wantMost {
			t.Errorf("%d new members in each: %d of %d push/pulls leave the zone", learned, elsewhere, all)
		}
	}
}
