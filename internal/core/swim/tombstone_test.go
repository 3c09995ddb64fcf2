package swim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// createTombstone adds a member at addrOf(n), declares it dead at the given
// incarnation, and removes it from the table. A tombstone remains, which stores
// the name and the incarnation.
func (m *testMachine) createTombstone(name string, n int, incarnation uint32) {
	m.Alive(m.now, aliveOf(name, n, incarnation))
	m.Dead(m.now, &wire.Dead{Node: name, Incarnation: incarnation, From: "x"})
	m.advance(m.params.GossipToTheDeadTime)
	m.Tick(m.now)
	m.takeOutput()
}

// b was removed and has a tombstone. A claim with the same incarnation does not
// add b at once: b must answer a ping first (revalidation). After the tombstone
// has expired, such a claim adds b at once.
func TestTombstoneExpires(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 })
	m.createTombstone("b", 2, 5)
	m.advance(removalTime - time.Second)
	m.Merge(m.now, []wire.Row{m.rowOf("b", 2, 5)})
	if m.state("b") != "" {
		t.Error("b was added without a revalidation")
	}
	m.run(time.Minute, nil)
	m.Alive(m.now, aliveOf("b", 2, 5))
	if m.state("b") != "alive" {
		t.Error("b must be added at once after the tombstone has expired")
	}
}

// If the rule Tombstones is disabled, a removed member needs no revalidation.
func TestWithoutTombstones(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.Without = Tombstones })
	m.createTombstone("b", 2, 5)
	m.Alive(m.now, aliveOf("b", 2, 5))
	if m.state("b") != "alive" {
		t.Error("without the rule, b must be added at once")
	}
}

// b has returned after a false alarm, so it must pass a test. Meanwhile an old message
// arrives, by which b has left. b must become a member all the same.
func TestOldLeaveDuringReturnTest(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c")
	m.Suspect(m.now, &wire.Suspect{Node: "b", Incarnation: 1, From: "c"})
	m.Alive(m.now, aliveOf("b", 2, 2)) // a false alarm
	m.createTombstone("b", 2, 3)
	m.Merge(m.now, []wire.Row{m.rowOf("b", 2, 9)})
	m.Dead(m.now, &wire.Dead{Node: "b", Incarnation: 7, From: "b"})
	m.run(2*time.Second, func(out *Output) {
		for len(out.Packets) > 0 {
			next := new(Output)
			for _, p := range out.Packets {
				var ping wire.Ping
				if p.To.Name == "b" && p.Body != nil && wire.Type(p.Body[0]) == wire.TypePing && ping.Decode(p.Body[1:]) == nil {
					m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
				}
			}
			m.Take(next)
			out = next
		}
	})
	if m.state("b") != "alive" {
		t.Errorf("b is %q, want alive", m.state("b"))
	}
}

// b has rebooted, and nodes of hashicorp/memberlist gossip its first incarnation.
// They do not ask it, so this node must, however large the cluster is.
func TestRebootedMemberIsAsked(t *testing.T) {
	p := newPeers(newTestMachine(t, noReconnects, func(p *Params) { p.ProbeInterval = 0 }))
	for i := range 500 {
		p.Alive(p.now, aliveOf(fmt.Sprint("n", i), 100+i, 1))
	}
	p.createTombstone("b", 2, 5)
	p.at[addrOf(2)] = &peer{name: "b", incarnation: 1}
	p.claim(addrOf(2))
	if p.runWithPeers(0); p.state("b") != "alive" {
		t.Errorf("b is %q, want alive", p.state("b"))
	}
}

// Forged members with long metadata fail. Their records must stay small.
func TestRecordsAreSmall(t *testing.T) {
	m := newTestMachine(t)
	for i := range 100 {
		a := aliveOf(fmt.Sprint("x", i), 9, 1)
		a.Meta = make([]byte, 60_000)
		m.Alive(m.now, a)
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: a.Node, From: "q"})
	}
	m.run(time.Hour, func(*Output) {})
	size := 0
	for _, r := range m.records.list {
		size += len(r.Meta)
	}
	if len(m.records.list) != 100 || size > 100*maxRecordedMeta {
		t.Errorf("%d records with %d bytes of metadata", len(m.records.list), size)
	}
}
