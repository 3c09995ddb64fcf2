package swim

import (
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// newReconnectingMachine returns a machine in whose table the given members are
// dead. It does no probes, gossip and periodic push/pulls, so all its pings are
// attempts to reconnect.
func newReconnectingMachine(t testing.TB, names ...string) *testMachine {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.GossipInterval, p.PushPullInterval = 0, 0, 0 })
	m.addMembers(names...)
	for _, n := range names {
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: n, From: "x"})
	}
	m.takeOutput()
	return m
}

// countPings counts the pings to each failed member during d.
func (m *testMachine) countPings(d time.Duration) map[string]int {
	got := map[string]int{}
	m.run(d, func(out *Output) {
		for _, p := range out.Packets {
			if wire.Type(p.Body[0]) == wire.TypeIndirectPing {
				continue
			}
			if !p.NoPiggyback || p.Extra != nil {
				m.Errorf("the ping may carry broadcasts: %+v", p)
			}
			if ping := pingIn(m.TB, p); ping.Node != p.To.Name {
				m.Errorf("%s is pinged as %q", p.To.Name, ping.Node)
			}
			got[p.To.Name]++
		}
	})
	return got
}

// awaitReconnect answers the next ping to a failed member, and returns the push/pull
// that follows.
func (m *testMachine) awaitReconnect() PushPull {
	m.Helper()
	var found []PushPull
	for range 60 {
		m.run(time.Second, func(out *Output) {
			found = append(found, out.PushPulls...)
			for _, p := range out.Packets {
				m.Ack(m.now, &wire.Ack{SeqNo: pingIn(m.TB, p).SeqNo})
			}
		})
		if found = append(found, m.takeOutput().PushPulls...); len(found) > 0 {
			break
		}
	}
	if len(found) != 1 || !found[0].Purpose.Joins() {
		m.Fatalf("push/pulls %+v", found)
	}
	return found[0]
}

// The more members there are, the fewer pings each of them sends to failed
// members.
func TestReconnectInterval(t *testing.T) {
	for members, want := range map[int]time.Duration{0: 2, 1: 2, 2: 4, 5: 10, 40: 10, 400: 100} {
		if got := reconnectInterval(time.Second, members); got != want*time.Second {
			t.Errorf("%d members: %v, want %d s", members, got, want)
		}
	}
	if got := reconnectInterval(100*time.Millisecond, 1); got != 200*time.Millisecond {
		t.Errorf("%v with probes every 100 ms, want two probe intervals", got)
	}
}

// Member b has failed directly after it was announced, so it may be forged. It
// must be pinged less and less often, although half of the members are missing.
func TestPossiblyForgedMemberIsPingedRarely(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.GossipInterval, p.PushPullInterval = 0, 0 })
	m.Alive(m.now, aliveOf("b", 2, 1))
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
	m.takeOutput()
	early, late := m.countPings(fullPaceTime)["b"], m.countPings(time.Hour)["b"]
	if early < 10 || late < 3 || late > 20 {
		t.Errorf("%d pings at first, and %d in the next hour", early, late)
	}
	var found []PushPull
	m.run(12*time.Hour, func(out *Output) {
		found = append(found, out.PushPulls...)
		for _, p := range out.Packets {
			m.Ack(m.now, &wire.Ack{SeqNo: pingIn(t, p).SeqNo})
		}
	})
	if len(found) == 0 || found[0].Purpose != Reconnect {
		t.Errorf("push/pulls after b has answered: %+v", found)
	}
}

// 300 members failed an hour ago, and l has just failed. All must be tried, and l
// more often than the others.
func TestReconnectOrder(t *testing.T) {
	m := newReconnectingMachine(t)
	for i := range 300 {
		name := fmt.Sprint("n", i)
		m.Alive(m.now, aliveOf(name, 100+i, 1))
		m.table.find(name).proof = aliveForLong
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: name, From: "x"})
	}
	m.advance(time.Hour)
	m.addMembers("l")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "l", From: "x"})
	if got := m.countPings(time.Minute); got["l"] < 8 {
		t.Errorf("the member that failed last was pinged %d times in a minute, and the others once on average", got["l"])
	}
	if got := m.countPings(5 * time.Minute); len(got) < 270 {
		t.Errorf("only %d members were pinged within five minutes", len(got))
	}
}

// The node that removes a failed member by force, and each that learns of this,
// broadcasts it once.
func TestForceRemoveIsPassedOn(t *testing.T) {
	for desc, happens := range map[string]func(m *testMachine){
		"ForceRemove": func(m *testMachine) { m.ForceRemove(m.now, "b") },
		"its message": func(m *testMachine) { m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"}) },
	} {
		for _, after := range []time.Duration{time.Second, time.Hour} { // b is in the table, or not
			m := newReconnectingMachine(t, "b")
			m.countPings(after)
			happens(m)
			happens(m)
			want := (&wire.Dead{Incarnation: 1, Node: "b", From: "b"}).Append(nil)
			if got := m.takeOutput().Queued; len(got) != 1 || !slices.Equal(got[0].Body, want) {
				t.Errorf("%s after %v: broadcasts %q", desc, after, got)
			}
		}
	}
}

// All 1,000 other members fail. The ping interval must then be that of a
// cluster with a single member, not that of a large cluster.
func TestReconnectRateAfterShrinking(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.GossipInterval, p.PushPullInterval = 0, 0, 0 })
	for i := range 1000 {
		m.Alive(m.now, aliveOf(fmt.Sprint("n", i), 100+i, 1))
	}
	for i := range 1000 {
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: fmt.Sprint("n", i), From: "x"})
	}
	m.takeOutput()
	pings := 0
	for _, n := range m.countPings(9 * time.Second) {
		pings += n
	}
	if pings < 3 {
		t.Errorf("%d pings in 9 s, want one every 2 s", pings)
	}
}

// b has failed. In each of these cases it must not be pinged any more.
func TestNoReconnect(t *testing.T) {
	for desc, happens := range map[string]func(m *testMachine){
		"has returned": func(m *testMachine) { m.Alive(m.now, aliveOf("b", 2, 2)) },
		"has left":     func(m *testMachine) { m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"}) },
		"has left, according to another node's table": func(m *testMachine) { m.Merge(m.now, []wire.Row{{Name: "b", Incarnation: 1, State: int(Left)}}) },
		"was removed by the user":                     func(m *testMachine) { m.ForceRemove(m.now, "b") },
		"has left, which becomes known after its row was removed": func(m *testMachine) {
			m.run(time.Minute, nil)
			m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
		},
		"was removed by the user after its row was removed": func(m *testMachine) {
			m.run(time.Minute, nil)
			if !m.ForceRemove(m.now, "b") {
				m.Error("the failed member must be known")
			}
		},
		"its address belongs to a living member": func(m *testMachine) { m.Alive(m.now, aliveOf("c", 2, 1)) },
		"has been dead for too long":             func(m *testMachine) { m.tickAfter(m.params.ReconcileTimeout) },
		"this node has left":                     func(m *testMachine) { m.Leave(m.now, nil, nil) },
	} {
		m := newReconnectingMachine(t, "b")
		happens(m)
		m.takeOutput()
		if got := m.countPings(time.Hour); len(got) > 0 {
			t.Errorf("%s: pinged %v, want no pings", desc, got)
		}
	}
}

// A leave message from before the failure does not end the attempts to
// reconnect.
func TestOldLeaveOfFailedMember(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.GossipInterval, p.PushPullInterval = 0, 0, 0 })
	m.Alive(m.now, aliveOf("b", 2, 5))                              // incarnation 5
	m.Dead(m.now, &wire.Dead{Incarnation: 5, Node: "b", From: "x"}) // b fails
	m.Dead(m.now, &wire.Dead{Incarnation: 4, Node: "b", From: "b"}) // the old leave message
	m.takeOutput()
	if got := m.countPings(time.Minute); got["b"] == 0 {
		t.Errorf("pinged %v, want b", got)
	}
}

// b fails, and then this node leaves. When it rejoins, it must ping b again.
func TestReconnectsAfterRejoin(t *testing.T) {
	m := newReconnectingMachine(t, "b")
	m.Leave(m.now, nil, nil)
	m.run(time.Minute, nil)
	m.Rejoin(m.now)
	m.takeOutput()
	if got := m.countPings(time.Minute); got["b"] == 0 {
		t.Errorf("pinged %v, want b", got)
	}
}

// A ReconcileTimeout of 0 disables reconnects, and so does disabling the rule
// Reconcile.
func TestReconnectsDisabled(t *testing.T) {
	for desc, off := range map[string]func(*Params){
		"ReconcileTimeout": func(p *Params) { p.ReconcileTimeout = 0 },
		"rule Reconcile":   func(p *Params) { p.Without = Reconcile },
	} {
		m := newTestMachine(t, off, func(p *Params) { p.ProbeInterval, p.GossipInterval, p.PushPullInterval = 0, 0, 0 })
		m.addMembers("b")
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
		m.takeOutput()
		if got := m.countPings(time.Hour); len(got) > 0 || m.NumFailed() > 0 {
			t.Errorf("without the %s: pinged %v", desc, got)
		}
	}
}

// Member b has failed, so this node pings it from time to time. Acks with other
// sequence numbers than those of the pings must not cause a push/pull with b.
func TestOtherAcksCauseNoReconnect(t *testing.T) {
	m := newReconnectingMachine(t, "b")
	m.run(time.Minute, func(out *Output) {
		for _, p := range out.Packets {
			m.Ack(m.now, &wire.Ack{SeqNo: pingIn(t, p).SeqNo + 1})
		}
		if len(out.PushPulls) > 0 {
			t.Fatalf("push/pulls %+v, want none", out.PushPulls)
		}
	})
}

// Failed member b is pinged. Before the ack arrives, another process takes the
// name b, and fails, too. The ack comes from the first process. It must not
// cause a push/pull with the address of the second one.
func TestReconnectAfterMove(t *testing.T) {
	m := newReconnectingMachine(t, "b", "c")
	m.params.DeadNodeReclaimTime = time.Millisecond // the name of a dead member is free after this time
	var pings []uint32                              // sequence numbers of the pings to b
	for len(pings) == 0 {
		m.run(time.Second, func(out *Output) {
			for _, p := range out.Packets {
				if p.To.Name == "b" {
					pings = append(pings, pingIn(t, p).SeqNo)
				}
			}
		})
	}
	m.Alive(m.now, aliveOf("b", 9, 2)) // the second process, at 10.0.0.9
	m.Dead(m.now, &wire.Dead{Incarnation: 2, Node: "b", From: "x"})
	m.Ack(m.now, &wire.Ack{SeqNo: pings[len(pings)-1]})
	if out := m.takeOutput(); len(out.PushPulls) > 0 {
		t.Errorf("push/pulls %+v, although nothing was received from the new address", out.PushPulls)
	}
}

// The helper awaitReconnect also checks that the push/pull is marked as a join.
func TestReconnectIsAJoin(t *testing.T) {
	m := newReconnectingMachine(t, "b")
	if s := m.awaitReconnect(); s.Name != "b" || s.Addr != addrOf(2) {
		t.Errorf("push/pull with %+v, want b", s)
	}
}

// With ProbeByStream, failed members are pinged over streams, too.
func TestReconnectByStream(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeByStream = true; p.GossipInterval, p.PushPullInterval = 0, 0 })
	m.addMembers("b")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
	m.takeOutput()
	var pushPulls []PushPull
	m.run(10*time.Second, func(out *Output) {
		pushPulls = append(pushPulls, out.PushPulls...)
		for _, k := range out.StreamPings {
			if k.Name == "b" {
				m.StreamPingDone(m.now, k.Seq, Answered)
			}
		}
		if len(out.Packets) > 0 {
			t.Fatalf("packets %+v, want only stream pings", out.Packets)
		}
	})
	if len(pushPulls) == 0 || !pushPulls[0].Purpose.Joins() {
		t.Errorf("push/pulls %+v, want a reconnect", pushPulls)
	}
}

func TestOneReconnectAtATime(t *testing.T) {
	m := newReconnectingMachine(t, "b", "c")
	s := m.awaitReconnect()
	if got := m.countPings(time.Minute); len(got) > 0 {
		t.Errorf("pinged %v during a push/pull with another failed member", got)
	}
	m.PushPullDone(m.now, s, 0, io.EOF)
	if got := m.countPings(time.Minute); len(got) != 2 {
		t.Errorf("pinged %v after the push/pull had failed, want b and c", got)
	}
}

// After a reconnect, the first push/pulls of the series that follows are with the
// same member, to transfer refutations.
func TestReconnectIsRepeated(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.GossipInterval, p.PushPullInterval = 0, 0, time.Hour })
	m.addMembers("b", "c", "d", "e", "f")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
	m.PushPullDone(m.now, m.awaitReconnect(), 0, nil)
	var with []string
	for _, x := range m.pushPullsWithin(2 * time.Minute) {
		if x.Purpose == Repair { // see testdata/promises/outage.txt
			continue
		}
		with = append(with, x.Name)
		if x.Purpose != AntiEntropy {
			t.Errorf("the push/pull has purpose %d, want %d", x.Purpose, AntiEntropy)
		}
	}
	if len(with) != maxPushPulls || slices.Index(with[reconnectPushPulls:], "b") >= 0 || !slices.Equal(with[:reconnectPushPulls], slices.Repeat([]string{"b"}, reconnectPushPulls)) {
		t.Errorf("push/pulls with %v, want the first %d with b", with, reconnectPushPulls)
	}
}

// pushPullsWithin returns the push/pulls that the machine requests within d. None
// of them gets an answer.
func (m *testMachine) pushPullsWithin(d time.Duration) (all []PushPull) {
	m.run(d, func(out *Output) { all = append(all, out.PushPulls...) })
	return all
}

// b answers pings and push/pulls, but stays dead because it does not refute.
// The number of push/pulls with it must be limited.
func TestReconnectWithoutRefutation(t *testing.T) {
	m := newReconnectingMachine(t, "b")
	m.params.GossipToTheDeadTime = time.Hour // b stays in the table for an hour after its next failure
	m.Alive(m.now, aliveOf("b", 2, 2))
	m.Dead(m.now, &wire.Dead{Incarnation: 2, Node: "b", From: "x"})
	m.takeOutput()
	pushPulls := 0
	m.run(10*time.Minute, func(out *Output) {
		for _, p := range out.Packets {
			m.Ack(m.now, &wire.Ack{SeqNo: pingIn(t, p).SeqNo})
		}
		out = m.takeOutput()
		for _, s := range out.PushPulls {
			pushPulls++
			m.PushPullDone(m.now, s, 0, nil)
		}
	})
	if pushPulls < 30 || pushPulls > 150 {
		t.Errorf("%d push/pulls in ten minutes, want three per reconnect", pushPulls)
	}
}

func TestLostHalf(t *testing.T) {
	fail := func(m *testMachine, names ...string) {
		for _, name := range names {
			m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: name, From: "x"})
		}
	}
	m := newTestMachine(t)
	m.addMembers("b", "c", "d")
	for _, worker := range []string{"u", "v", "w", "y", "z"} {
		m.addMembers(worker)
		fail(m, worker)
	}
	if m.LostHalf() {
		t.Error("five workers have failed one after another, but the four members are still there")
	}
	if fail(m, "b", "c"); !m.LostHalf() {
		t.Error("two of the four members have failed")
	}
}

// The address of b belongs to another cluster. The older the failure is, the less
// likely is that to change.
func TestPauseAfterRefusalGrows(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{0: backoffUnit, time.Minute: time.Minute, time.Hour: time.Hour} {
		m := newReconnectingMachine(t, "b")
		m.advance(age)
		m.PushPullDone(m.now, PushPull{Name: "b", Purpose: Reconnect}, 0, ErrOtherCluster)
		if got := time.Duration(m.records.find("b").search.next - m.clock.now); got < want/2 || got > want*3/2 {
			t.Errorf("%v after the failure, the pause is %v, want about %v", age, got, want)
		}
	}
}

// A seed that lists a member as failed may have heard the same forged claims.
func TestOnlyLivingMemberOfJoinReplyIsNotForged(t *testing.T) {
	pingsAfter := func(listedAs State) int {
		m := newTestMachine(t, func(p *Params) { p.GossipInterval, p.PushPullInterval = 0, 0 })
		m.Alive(m.now, aliveOf("b", 2, 1))
		rows := tableOf("b").Rows
		rows[0].State = int(listedAs)
		m.MergeJoinReply(m.now, addrOf(3), rows, true)
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
		m.countPings(fullPaceTime)
		return m.countPings(10 * time.Minute)["b"]
	}
	if alive, dead := pingsAfter(Alive), pingsAfter(Dead); dead > alive/4 {
		t.Errorf("%d pings of a member that was listed as alive, and %d if as dead", alive, dead)
	}
}
