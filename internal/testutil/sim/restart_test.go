package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// settingsWithoutPushPulls returns settings without periodic push/pulls. Each
// broadcast is sent so often that every member receives it.
func settingsWithoutPushPulls() Settings {
	set := LAN()
	set.PushPullInterval, set.RetransmitMult = 0, 12
	return set
}

// startWithIncarnation100 starts a node that joins the given one. Then it
// updates the metadata of the new node 99 times, which raises its incarnation
// to 100.
func startWithIncarnation100(t *testing.T, s *Sim, name string, with *Node) *Node {
	n := s.Start(name, nil)
	n.Join(with, nil)
	must(t, s.RunUntil(s.Now()+time.Second))
	for range 99 {
		n.Update(nil)
	}
	must(t, s.RunUntil(s.Now()+2*time.Second))
	if row, _ := with.machine.Lookup(name); row.Incarnation != 100 {
		t.Fatalf("%s is known under %d", name, row.Incarnation)
	}
	return n
}

// TestRestartedNodeIsAlive restarts the crashed node p without its state. The
// new process begins with a low incarnation, but at least one other node has
// declared p dead with incarnation 100. All nodes must soon consider p alive.
func TestRestartedNodeIsAlive(t *testing.T) {
	// After 20 s the other nodes have declared p dead. After 2 min they have
	// also removed it from their tables.
	for _, test := range []struct {
		name     string
		absence  time.Duration // time between the crash and the restart
		allKnewP bool          // false: only node x knew p before the crash; u, v and w start after it
		move     bool          // p restarts at another address
	}{
		{name: "one node considers it dead", absence: 20 * time.Second},
		{name: "one node has removed it", absence: 2 * time.Minute},
		{name: "all consider it dead", absence: 20 * time.Second, allKnewP: true},
		{name: "all have removed it", absence: 2 * time.Minute, allKnewP: true},
		{name: "all have removed it, and it has moved", absence: 2 * time.Minute, allKnewP: true, move: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := New(Options{Seed: 1, Settings: settingsWithoutPushPulls(), Network: lan(), CheckInvariants: true})
			s.startWithClock(time.Unix(0, 0))
			x := s.Start("x", nil)
			var others []*Node
			startOthers := func() {
				for _, name := range []string{"u", "v", "w"} {
					n := s.Start(name, nil)
					n.Join(x, nil)
					others = append(others, n)
				}
				must(t, s.RunUntil(s.Now()+2*time.Second))
			}
			if test.allKnewP {
				startOthers()
			}
			p := startWithIncarnation100(t, s, "p", x)
			p.Crash()
			must(t, s.RunUntil(s.Now()+test.absence))
			if !test.allKnewP {
				startOthers()
			}
			restart := s.Restart
			if test.move {
				restart = s.Move
			}
			p = restart(p, []byte("second run"))
			p.Join(others[0], nil)
			must(t, s.RunUntil(s.Now()+3*time.Second))
			if d := s.FirstDisagreement(); d != nil {
				t.Error(d)
			}
		})
	}
}

// TestRemovedMemberStaysRemoved pauses node y. During the pause node p crashes,
// and node x removes p from its table. After the pause y still lists p as
// alive, and x receives this outdated table. No node may add p again.
func TestRemovedMemberStaysRemoved(t *testing.T) {
	var joined, broadcasts int // events and broadcasts about p that must not occur
	crashed := false
	s := New(Options{Seed: 1, Settings: settingsWithoutPushPulls(), Network: lan(), CheckInvariants: true, OnEvent: func(_ *Node, e *swim.Event) {
		if e.Kind == swim.Joined && e.Member.Name == "p" && crashed {
			joined++
		}
	}})
	x := s.Start("x", nil)
	p := startWithIncarnation100(t, s, "p", x)
	y := s.Start("y", nil)
	y.Join(x, nil)
	s.Start("z", nil).Join(x, nil) // so that x is not alone
	must(t, s.RunUntil(s.Now()+2*time.Second))
	y.Pause()
	p.Crash()
	crashed = true
	must(t, s.RunUntil(s.Now()+3*time.Minute))
	if _, known := x.machine.Lookup("p"); known {
		t.Fatal("the dead member is still in the table")
	}
	s.hooks = &hooks{output: func(n *Node, out *swim.Output) {
		for _, p := range out.Packets {
			for _, body := range p.Broadcasts {
				if n == x && strings.Contains(string(body), "\xa1p") { // the name p as a MessagePack string
					broadcasts++
				}
			}
		}
	}}
	y.Resume()
	x.Join(y, nil)
	must(t, s.RunUntil(s.Now()+time.Minute))
	if joined > 0 || broadcasts > 0 {
		t.Errorf("joined %d times, broadcast %d times", joined, broadcasts)
	}
	if d := s.FirstDisagreement(); d != nil {
		t.Error(d)
	}
}
