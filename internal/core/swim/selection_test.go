package swim

import (
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// contacts counts how often a machine has contacted each member. The first key
// is the reason, for example "gossip", and the second is the name of the
// member.
type contacts map[string]map[string]int

func (c contacts) add(reason, name string) {
	if c[reason] == nil {
		c[reason] = map[string]int{}
	}
	c[reason][name]++
}

// names returns the sorted names of the members that were contacted for one
// reason.
func (c contacts) names(reason string) string {
	var all []string
	for name := range c[reason] {
		all = append(all, name)
	}
	slices.Sort(all)
	return fmt.Sprint(all)
}

// collect records the contacts of an output.
func (c contacts) collect(out *Output) {
	for _, to := range out.Gossip {
		c.add("gossip", to.To.Name)
	}
	for _, to := range out.forwards() {
		c.add("forward", to.To.Name)
	}
	for _, x := range out.PushPulls {
		c.add(fmt.Sprint("push/pull ", x.Purpose), x.Name)
	}
	for _, p := range out.Packets {
		if p.Body == nil {
			continue
		}
		c.add(fmt.Sprint("packet ", wire.Type(p.Body[0])), p.To.Name)
	}
}

// answerPings answers all pings of an output, except those to the silent
// member.
func (m *testMachine) answerPings(out *Output, silent string) {
	for _, p := range out.Packets {
		var ping wire.Ping
		if p.Body != nil && wire.Type(p.Body[0]) == wire.TypePing && ping.Decode(p.Body[1:]) == nil && ping.Node != silent {
			m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
		}
	}
}

// contactsOf runs a machine with eight members for two minutes. All of them
// answer pings, and there are always broadcasts to gossip and to forward.
func contactsOf(m *testMachine) contacts {
	seen := contacts{}
	for i := range uint32(120) {
		m.Alive(m.now, aliveOf("b", 2, i+2)) // a new incarnation causes a forward
		m.run(time.Second, func(out *Output) {
			seen.collect(out)
			m.answerPings(out, "")
		})
	}
	return seen
}

// A selection restricts gossip, forwards and periodic push/pulls, but not
// probes.
func TestSelectionRestrictsTargets(t *testing.T) {
	const all = "[b c d e f g h i]"
	for _, c := range []struct {
		name      string
		selection *Selection // nil: all members
		gossip    string     // members that must receive gossip and forwards
		periodic  string     // members with which there must be periodic push/pulls
	}{
		{"no selection", nil, all, all},
		{"two members", &Selection{Members: []string{"a", "c", "d", "unknown"}}, "[c d]", "[c d]"},
		// There is one push/pull per interval, always with the preferred
		// member.
		{"a preferred member", &Selection{Members: []string{"c", "d"}, Preferred: "e"}, "[c d e]", "[e]"},
		{"the local node preferred", &Selection{Members: []string{"c"}, Preferred: "a"}, "[c]", "[c]"},
		{"no members", &Selection{}, "[]", "[]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t, func(p *Params) { p.PushPullInterval = time.Second })
			m.addMembers("b", "c", "d", "e", "f", "g", "h", "i")
			if c.selection != nil {
				m.Select(m.now, *c.selection)
			}
			seen := contactsOf(m)
			for reason, want := range map[string]string{
				"gossip": c.gossip, "forward": c.gossip, fmt.Sprint("push/pull ", Routine): c.periodic,
				fmt.Sprint("packet ", wire.TypePing): all,
			} {
				if got := seen.names(reason); got != want {
					t.Errorf("%s to %s, want %s", reason, got, want)
				}
			}
		})
	}
}

// Each gossip round goes to three members. The preferred member d must be the
// first of them, until it leaves.
func TestPreferredMemberIsTakenFirst(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e", "f")
	m.Select(m.now, Selection{Members: []string{"b", "c", "d", "e"}, Preferred: "d"})
	m.queueForRounds(1000)
	for range 50 {
		m.gossip()
		var names []string
		for _, to := range m.takeOutput().Gossip {
			names = append(names, to.To.Name)
		}
		if slices.Sort(names[1:]); len(names) != 3 || names[0] != "d" || names[1] == names[2] || slices.Contains(names[1:], "d") {
			t.Fatalf("gossip to %v, want d and two others", names)
		}
	}
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "d", From: "d"}) // it has left
	m.takeOutput()
	m.gossip()
	for _, to := range m.takeOutput().Gossip {
		if to.To.Name == "d" {
			t.Error("gossip to a preferred member that has left")
		}
	}
}

// There must be no push/pull with a selected member that is dead. This also
// applies to the preferred member.
func TestSelectedDeadMembers(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.PushPullNodes = 2 })
	m.addMembers("b", "c", "d", "e")
	m.Select(m.now, Selection{Members: []string{"b", "c", "d"}, Preferred: "e"})
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "e", From: "c"})
	m.takeOutput()
	var with []string
	m.beginPushPulls()
	for out := m.takeOutput(); len(out.PushPulls) > 0; out = m.takeOutput() {
		with = append(with, out.PushPulls[0].Name)
		m.PushPullDone(m.now, out.PushPulls[0], 0, nil)
	}
	if slices.Sort(with); !slices.Equal(with, []string{"c", "d"}) {
		t.Errorf("push/pull with %v, want c and d", with)
	}
}

// The first push/pull after a join is with the preferred member, and the others
// are with selected members. The third one gets a "busy" reply. Its retry must
// be with a selected member, too.
func TestAntiEntropyObeysSelection(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	m.Select(m.now, Selection{Members: []string{"b", "c"}, Preferred: "e"})
	m.startSeries(minJoinDelay, maxJoinDelay, Peer{})
	var with []string
	m.run(25*time.Second, func(out *Output) {
		for _, x := range out.PushPulls {
			if x.Purpose != AntiEntropy {
				continue
			}
			with = append(with, x.Name)
			if len(with) == 3 {
				m.PushPullDone(m.now, x, 0, io.EOF) // a busy member does not end the round
			}
		}
	})
	if len(with) < 5 || with[0] != "e" || slices.Contains(with, "d") || slices.Contains(with[1:], "e") {
		t.Errorf("push/pulls with %v, want e first and then b and c", with)
	}
}

// No member is selected. Nevertheless this node must ping the failed member b
// to reconnect, and must send leave notices to the alive members. A leave
// notice is in the same packet as a ping.
func TestSelectionDoesNotCutOff(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	m.Select(m.now, Selection{})
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	seen := contacts{}
	m.run(time.Minute, func(out *Output) {
		seen.collect(out)
		m.answerPings(out, "b")
	})
	if seen["packet ping"]["b"] == 0 {
		t.Error("a failed member is not pinged")
	}
	seen = contacts{}
	m.Leave(m.now, nil, nil)
	seen.collect(m.takeOutput())
	if got := seen.names(fmt.Sprint("packet ", wire.TypeDead)); got != "[c d e]" {
		t.Errorf("leave notices to %s, want [c d e]", got)
	}
}

// PushPullNodes is the number of push/pulls per interval. They are made one
// after another, each with another member. There are four other members.
func TestPushPullNodes(t *testing.T) {
	for nodes, want := range map[int]int{0: 1, 1: 1, 3: 3, 9: 4} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			m := newTestMachine(t, func(p *Params) { p.PushPullNodes = nodes })
			m.addMembers("b", "c", "d", "e")
			names := map[string]bool{}
			m.beginPushPulls()
			for range 10 {
				out := m.takeOutput()
				if len(out.PushPulls) == 0 {
					break
				}
				if len(out.PushPulls) > 1 {
					t.Fatalf("%d push/pulls at the same time", len(out.PushPulls))
				}
				x := out.PushPulls[0]
				names[x.Name] = true
				m.PushPullDone(m.now, x, 0, errorUnless(len(names) != 2)) // the second one fails; the others must follow nevertheless
			}
			if len(names) != want {
				t.Errorf("push/pulls with %v, want %d members", names, want)
			}
		})
	}
	t.Run("a dead member", func(t *testing.T) {
		m := newTestMachine(t)
		m.addMembers("b", "c")
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
		for range 20 {
			m.takeOutput()
			m.beginPushPulls()
			if got := m.takeOutput().PushPulls; len(got) != 1 || got[0].Name != "c" {
				t.Fatalf("push/pull with %v, want c", got)
			}
		}
	})
	t.Run("a member dies meanwhile", func(t *testing.T) {
		m := newTestMachine(t, func(p *Params) { p.PushPullNodes = 2 })
		m.addMembers("b", "c")
		m.beginPushPulls()
		x := m.takeOutput().PushPulls[0]
		other := map[string]string{"b": "c", "c": "b"}[x.Name]
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: other, From: "d"})
		m.takeOutput()
		m.PushPullDone(m.now, x, 0, nil)
		if got := m.takeOutput().PushPulls; len(got) != 0 {
			t.Errorf("push/pull with a dead member: %v", got)
		}
	})
}
