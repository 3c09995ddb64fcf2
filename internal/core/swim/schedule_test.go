package swim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// The first push/pull is at a random time in the second interval.
func TestFirstPushPull(t *testing.T) {
	for seed := range uint64(50) {
		m := New(Params{Name: "a", PushPullInterval: 30 * time.Second}, rand.New(rand.NewPCG(seed, 0)))
		m.Start(noon, Identity{})
		at, ok := m.Deadline()
		if d := at.Sub(noon); !ok || d < 30*time.Second || d >= 60*time.Second {
			t.Errorf("seed %d: the first push/pull is after %v, want 30 s to 60 s", seed, d)
		}
	}
}

// Nodes that start together must not send their first pings at the same time.
func TestFirstProbe(t *testing.T) {
	var first []time.Duration
	for seed := range uint64(50) {
		m := New(Params{Name: "a", ProbeInterval: time.Second}, rand.New(rand.NewPCG(seed, 0)))
		m.Start(noon, Identity{})
		at, _ := m.Deadline()
		first = append(first, at.Sub(noon))
	}
	slices.Sort(first)
	if first[0] >= 250*time.Millisecond || first[49] < 750*time.Millisecond || first[49] >= time.Second {
		t.Errorf("first probes between %v and %v, want them spread over a second", first[0], first[49])
	}
}

func TestAllTickersDisabled(t *testing.T) {
	m := New(Params{Name: "a"}, rand.New(rand.NewPCG(1, 2)))
	m.Start(noon, Identity{})
	if at, ok := m.Deadline(); ok {
		t.Errorf("a timer is set for %v, want none", at)
	}
}

// There is a push/pull every 30 s, the first one after 30 s to 60 s. So there
// are 38 or 39 in 20 minutes. They must be with alive members only.
func TestPushPullTargets(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	m.addMembers("b", "c", "d", "e")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "c", From: "x"}) // c has failed
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "d", From: "d"}) // d has left
	got := map[string]int{}
	m.run(20*time.Minute, func(out *Output) {
		for _, p := range out.PushPulls {
			got[p.Name]++
		}
	})
	if got["b"]+got["e"] != 39 && got["b"]+got["e"] != 38 || len(got) != 2 {
		t.Errorf("push/pulls with %v, want 38 or 39 with the alive members b and e", got)
	}
}

// queueForRounds queues a broadcast for so many packets of gossip rounds, without
// a forward. There must be 4 to 9 members.
func (m *testMachine) queueForRounds(packets int) {
	m.params.RetransmitMult = packets
	m.dissemination.queue.Add(gossip.Message[chan struct{}]{Body: []byte("news")}, nil)
}

// While no broadcasts are queued, no gossip rounds are scheduled. After such a
// pause the rounds must continue in the same rhythm as before.
func TestGossipTimer(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 })
	m.addMembers("b", "c", "d", "e")
	m.run(10*time.Millisecond, func(*Output) {}) // until the timer for forwarding the new members has fired
	if at, ok := m.Deadline(); ok {
		t.Fatalf("a timer is set for %v, want none", at)
	}
	m.queueForRounds(50 * m.params.GossipNodes)
	m.takeOutput()
	first, ok := m.Deadline()
	if d := first.Sub(m.now); !ok || d <= 0 || d > 200*time.Millisecond {
		t.Fatalf("the first gossip round is after %v, want at most 200 ms", d)
	}
	rounds := 0
	m.run(10*time.Second, func(out *Output) {
		if len(out.Gossip) == 0 {
			return
		}
		rounds++
		names := map[string]bool{}
		for _, g := range out.Gossip {
			names[g.To.Name] = true
			if !g.To.Checksum || !g.To.Addr.IsValid() {
				t.Errorf("target %+v, want an address and a checksum", g)
			}
		}
		if len(names) != 3 || names["a"] {
			t.Errorf("gossip to %v, want three other members", names)
		}
	})
	if rounds != 50 {
		t.Errorf("%d rounds in 10 s, want 50", rounds)
	}
	if _, ok := m.Deadline(); ok {
		t.Error("gossip is still due")
	}
	m.advance(1333 * time.Millisecond)
	m.queueForRounds(1)
	m.Tick(m.now)
	m.takeOutput()
	again, _ := m.Deadline()
	if again.Sub(m.now) > 200*time.Millisecond || again.Sub(first)%(200*time.Millisecond) != 0 {
		t.Errorf("a round %v after the first, want a multiple of 200 ms, as without the pause", again.Sub(first))
	}
}

// Each gossip round may go to ten members, so it must go to all members except
// those that have left.
func TestGossipTargets(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval, p.GossipNodes = 0, 0, 10 })
	m.addMembers("b", "c", "d", "e")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "x"})
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "c", From: "x"}) // c has failed
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "d", From: "d"}) // d has left
	m.takeOutput()
	var names []string
	for _, g := range m.tickAfter(200 * time.Millisecond).Gossip {
		names = append(names, g.To.Name)
	}
	slices.Sort(names)
	if !slices.Equal(names, []string{"b", "c", "e"}) {
		t.Errorf("gossip to %v, want the suspect, the recently dead and the living members", names)
	}
}

// Apart from this node, only one of 1,000 members is alive. A random selection
// of alive members must always find it. The reference (hashicorp/memberlist)
// makes a limited number of random draws, and sometimes misses such a member.
func TestSampleFindsOnlyMatch(t *testing.T) {
	m, _ := newLargeCluster(t, 1000)
	for _, x := range m.table.order {
		if x.Name != "node-00500" && x != m.self {
			m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: x.Name, From: "x"})
		}
	}
	for range 200 {
		if got := m.sample(3, nil, isAlive); len(got) != 1 || got[0].Name != "node-00500" {
			t.Fatalf("selected %d members, want node-00500", len(got))
		}
	}
}

// Samples of three are taken from 19 members: all 21 except this node and an
// excluded member. Each of them must be chosen equally often.
func TestSampleIsUniform(t *testing.T) {
	m, _ := newLargeCluster(t, 21)
	got := map[string]int{}
	const rounds = 10_000
	for range rounds {
		picked := map[string]bool{}
		for _, x := range m.sample(3, m.table.find("node-00021"), isAlive) {
			picked[x.Name] = true
			got[x.Name]++
		}
		if len(picked) != 3 {
			t.Fatalf("picked %v, want three members", picked)
		}
	}
	for name, n := range got {
		if want := float64(3*rounds) / 19; float64(n) < want*0.85 || float64(n) > want*1.15 {
			t.Errorf("%s was picked %d times, want about %.0f", name, n, want)
		}
	}
	if len(got) != 19 {
		t.Errorf("%d were picked, want all but ourselves and the excluded one", len(got))
	}
}

func TestEmptySample(t *testing.T) {
	m := newTestMachine(t)
	for _, k := range []int{-1, 0, math.MaxInt} {
		if got := m.sample(k, nil, isAlive); len(got) != 0 {
			t.Errorf("%d members were selected, but there are none", len(got))
		}
	}
}

// Members are added and removed at random while others are probed. Nevertheless
// each member must be probed exactly once per round.
func TestProbeOrderDuringChurn(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	tab := table{byName: make(map[string]*member)}
	self := tab.add(&Identity{Name: "self"}, 0, r)
	tab.setState(self, Alive, 0)
	due := map[*member]bool{} // members that have not been probed in this round
	for i := range 3000 {
		switch all := tab.order; {
		case len(all) < 5 || r.IntN(4) == 0: // add a member
			x := tab.add(&Identity{Name: fmt.Sprint(i)}, 0, r)
			tab.setState(x, Alive, 0)
			due[x] = true
		case r.IntN(5) == 0: // remove a member
			if x := all[r.IntN(len(all))]; x != self {
				tab.setState(x, Dead, 0)
				tab.remove(x)
				delete(due, x)
			}
		default: // probe a member
			if len(due) == 0 { // a new round begins
				for _, x := range all {
					due[x] = true
				}
				delete(due, self)
			}
			x := tab.nextToProbe(self, r)
			if x == nil || !due[x] {
				t.Fatalf("step %d: %v is probed next, want one of the %d members that are due", i, x, len(due))
			}
			delete(due, x)
		}
		for slot, x := range tab.order {
			if int(x.slot) != slot || tab.find(x.Name) != x {
				t.Fatalf("step %d: %s is at position %d, but its slot is %d", i, x.Name, slot, x.slot)
			}
		}
	}
}

func TestHealthBounds(t *testing.T) {
	m := newTestMachine(t) // the score is 0 to 7
	for _, c := range []struct{ add, want int }{{-1, 0}, {3, 3}, {100, 7}, {1, 7}, {-1, 6}, {-100, 0}} {
		before := m.Health()
		m.addHealth(c.add)
		if events := eventsOf(m.takeOutput(), HealthChanged); m.Health() != c.want || len(events) != min(1, max(before-c.want, c.want-before)) {
			t.Errorf("%+d: score %d and events %v, want %d", c.add, m.Health(), events, c.want)
		}
	}
}
