package swim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Start must announce this node, which is called a.
func TestStartAnnouncesUs(t *testing.T) {
	m := New(defaultParams(), rand.New(rand.NewPCG(1, 2)))
	meta := []byte("meta")
	m.Start(noon, Identity{Addr: addrOf(1), Meta: meta, Versions: ourVersions})
	meta[0] = 'X' // must not change the copy in the machine
	var out Output
	m.Take(&out)
	var a wire.Alive
	if len(out.Queued) != 1 || out.Queued[0].Name != "a" {
		t.Fatalf("broadcasts %+v, want one about a", out.Queued)
	}
	if err := a.Decode(out.Queued[0].Body[1:]); err != nil || a.Incarnation != 1 || a.Node != "a" || string(a.Meta) != "meta" {
		t.Errorf("announced %+v, %v, want a with incarnation 1 and its metadata", a, err)
	}
	if events := eventsOf(&out, Joined); len(events) != 1 || events[0].Member.Name != "a" || events[0].Member.State != Alive || !events[0].Member.Since.Equal(noon) {
		t.Errorf("events %+v, want the join of a", out.Events)
	}
	if m.NumAlive() != 1 || m.Len() != 1 {
		t.Errorf("%d alive of %d, want 1 of 1", m.NumAlive(), m.Len())
	}
	m.Start(noon, Identity{Name: "other"})
	if m.Self().Name != "a" {
		t.Error("a second Start has changed this node")
	}
}

// A node that starts in the state Left learns about others, but does not
// announce itself until Rejoin.
func TestStartLeft(t *testing.T) {
	m := New(defaultParams(), rand.New(rand.NewPCG(1, 2)))
	m.StartLeft(noon, Identity{Addr: addrOf(1), Versions: ourVersions})
	m.Start(noon, Identity{Addr: addrOf(1), Versions: ourVersions}) // has no effect after StartLeft
	m.Alive(noon, aliveOf("b", 2, 1))
	m.Alive(noon, aliveOf("a", 1, 3)) // another member knows an earlier run of this node
	var out Output
	m.Take(&out)
	if len(eventsOf(&out, Joined)) != 1 || len(out.Queued) != 1 || out.Queued[0].Name != "b" {
		t.Errorf("want only the join of b: %+v, %+v", out.Events, out.Queued)
	}
	if m.NumAlive() != 1 || m.Len() != 2 || !m.HasLeft() {
		t.Errorf("%d alive of %d, this node has left: %v, want 1 of 2 and true", m.NumAlive(), m.Len(), m.HasLeft())
	}
	out = Output{}
	m.Rejoin(noon)
	m.Take(&out)
	if len(eventsOf(&out, Joined)) != 1 || len(out.Queued) != 1 || out.Queued[0].Name != "a" || m.NumAlive() != 2 {
		t.Errorf("want the announcement of the rejoin: %+v, %+v", out.Events, out.Queued)
	}
}

// Before Start, inputs must have no effect and cause no panic.
func TestInputsBeforeStart(t *testing.T) {
	m := New(defaultParams(), rand.New(rand.NewPCG(1, 2)))
	m.Alive(noon, aliveOf("b", 2, 1))
	m.Suspect(noon, &wire.Suspect{Node: "b"})
	m.Dead(noon, &wire.Dead{Node: ""})
	m.Ping(noon, Arrival{}, &wire.Ping{}, nil)
	m.IndirectPing(noon, Arrival{}, &wire.IndirectPing{Target: make([]byte, 4)})
	m.Ack(noon, &wire.Ack{})
	m.Nack(noon, &wire.Nack{})
	m.Merge(noon, []wire.Row{{}})
	m.StreamPingDone(noon, 0, Answered)
	m.Tick(noon)
	m.Rejoin(noon)
	m.UserPing(noon, Peer{}, nil)
	m.Ping(noon, Arrival{}, &wire.Ping{Node: "a"}, nil)
	m.StreamPinged(noon, Peer{Name: "b"})
	m.MergeJoinReply(noon, addrOf(2), tableOf("b").Rows, true)
	m.PushPullDone(noon, PushPull{Purpose: Reconnect}, 0, nil)
	m.Move(noon, addrOf(9))
	if m.Leave(noon, nil, nil) || m.Update(noon, nil, nil) || m.ForceRemove(noon, "b") || m.HasLeft() || m.SayGoodbye(noon) {
		t.Error("an input before Start has an effect")
	}
	if err := m.Receive(noon, tableOf("b"), addrOf(2)); err != nil {
		t.Errorf("a push/pull before Start: %v", err)
	}
	var out Output
	if m.Take(&out); len(out.Packets)+len(out.PushPulls)+len(out.Events) > 0 {
		t.Errorf("output before Start: %+v", out)
	}
	if _, ok := m.Deadline(); ok || m.Len() != 0 || m.Self().Name != "" || len(m.Rows(nil)) != 0 {
		t.Error("the table is not empty")
	}
}

func TestLeaveAlone(t *testing.T) {
	m := newTestMachine(t)
	if m.Update(m.now, []byte("m"), nil) || m.Leave(m.now, nil, nil) {
		t.Error("Update or Leave wants to wait although there is no other member")
	}
}

// After Leave, this node's own row must stay in the table. The reference,
// hashicorp/memberlist, removes it after some time, and then dereferences a nil
// pointer.
func TestSelfAfterLeave(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Leave(m.now, nil, nil)
	m.run(10*time.Minute, func(*Output) {})
	if self := m.Self(); self.Name != "a" || self.State != Left {
		t.Errorf("this node is %q, %v, want a, left", self.Name, self.State)
	}
	if m.Update(m.now, []byte("m"), nil) || len(m.takeOutput().Queued) != 0 {
		t.Error("an update after Leave has an effect")
	}
}

// Before Start this node has no row in the table, so Leave must have no effect.
func TestLeaveBeforeStart(t *testing.T) {
	m := New(defaultParams(), rand.New(rand.NewPCG(1, 2)))
	if m.Leave(noon, nil, nil) || m.HasLeft() {
		t.Error("Leave before Start has an effect")
	}
}

// After Leave, another node declares this node dead at incarnation 7. So this
// node must rejoin with incarnation 8.
func TestRejoin(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Leave(m.now, nil, nil)
	m.Dead(m.now, &wire.Dead{Incarnation: 7, Node: "a", From: "x"})
	m.takeOutput()
	m.Rejoin(m.now)
	out := m.takeOutput()
	if self := m.Self(); self.State != Alive || self.Incarnation != 8 || m.HasLeft() || m.NumAlive() != 2 {
		t.Errorf("this node is %v with incarnation %d, want alive with 8", self.State, self.Incarnation)
	}
	if len(eventsOf(out, Joined)) != 1 || len(out.Queued) != 1 {
		t.Errorf("output %+v, want one join and one broadcast", out)
	}
	m.Rejoin(m.now)
	if out := m.takeOutput(); len(out.Events) != 0 {
		t.Errorf("a second call of Rejoin caused %+v", out.Events)
	}
}

func TestForceRemove(t *testing.T) {
	for _, c := range []struct {
		state string             // of member z
		do    func(*testMachine) // brings z into that state
		ok    bool               // expected result of ForceRemove
		sent  int                // number of broadcasts
		left  int                // number of Departed events
	}{
		{"unknown", func(m *testMachine) {}, false, 0, 0},
		{"alive", func(m *testMachine) { m.addMembers("z") }, true, 1, 1},
		{"suspect", func(m *testMachine) {
			m.addMembers("z")
			m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "z", From: "x"})
		}, true, 1, 1},
		{"dead", func(m *testMachine) {
			m.addMembers("z")
			m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "z", From: "x"})
		}, true, 1, 0},
		{"left", func(m *testMachine) {
			m.addMembers("z")
			m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "z", From: "z"})
		}, true, 0, 0},
	} {
		t.Run(c.state, func(t *testing.T) {
			m := newTestMachine(t)
			c.do(m)
			m.takeOutput()
			ok := m.ForceRemove(m.now, "z")
			out := m.takeOutput()
			if ok != c.ok || len(out.Queued) != c.sent || len(eventsOf(out, Departed)) != c.left {
				t.Errorf("returned %v, output %+v, want %v, %d broadcasts and %d Departed events", ok, out, c.ok, c.sent, c.left)
			}
			if ok && m.state("z") != "left" {
				t.Errorf("z is %s, want left", m.state("z"))
			}
		})
	}
	if m := newTestMachine(t); m.ForceRemove(m.now, "a") {
		t.Error("a node must not remove itself")
	}
}

// Dead and left members must be removed from the table after
// GossipToTheDeadTime, which is 30 s. b dies at 0 s. c leaves at 10 s, but
// returns at 30 s, so it must stay in the table.
func TestReap(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 })
	m.addMembers("b", "c", "d")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
	m.tickAfter(10 * time.Second)
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "c", From: "c"})
	m.Dead(m.now, &wire.Dead{Incarnation: 5, Node: "b", From: "x"}) // a confirmation, not another death
	m.tickAfter(20*time.Second - 1)
	if m.state("b") != "dead" || m.state("c") != "left" {
		t.Errorf("before 30 s: b is %q, c is %q, want dead and left", m.state("b"), m.state("c"))
	}
	m.tickAfter(1)
	if m.state("b") != "" || m.state("c") != "left" {
		t.Errorf("after 30 s: b is %q, c is %q, want b removed and c left", m.state("b"), m.state("c"))
	}
	m.Alive(m.now, aliveOf("c", 3, 2))
	m.tickAfter(time.Hour)
	if m.state("c") != "alive" || m.Len() != 3 {
		t.Errorf("c is %q, %d members, want alive and 3, because c has returned", m.state("c"), m.Len())
	}
	m.Alive(m.now, aliveOf("b", 9, 1))
	if x, _ := m.Lookup("b"); x.State != Alive || x.Incarnation != 1 || x.Addr != addrOf(9) {
		t.Errorf("b returned as %+v, want alive at its new address", x)
	}
}

// An input with an earlier time than the previous one counts as if it had the
// previous time.
func TestTimeDoesNotGoBack(t *testing.T) {
	m := newTestMachine(t)
	m.advance(time.Minute)
	m.Alive(m.now, aliveOf("b", 2, 1))
	m.Dead(m.now.Add(-time.Hour), &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
	if x, _ := m.Lookup("b"); !x.Since.Equal(m.now) {
		t.Errorf("b died at %v, want %v", x.Since, m.now)
	}
	// Extreme times must not cause a panic.
	m.Tick(noon.Add(1 << 62))
	m.Tick(noon.Add(1<<63 - 1))
	m.Tick(time.Time{})
	m.Tick(time.Unix(1<<62, 0))
}

// Rejoin may be the first input for a long time.
func TestRejoinDatesTheMembership(t *testing.T) {
	m := newTestMachine(t)
	m.Leave(m.now, nil, nil)
	m.advance(time.Hour)
	m.Rejoin(m.now)
	if since := m.Self().Since; !since.Equal(m.now) {
		t.Errorf("this node is alive since %v, want %v", since, m.now)
	}
}
