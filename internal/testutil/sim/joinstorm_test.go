package sim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// stormTime is the usual limit for all nodes of a join storm to know each other.
const stormTime = 8 * time.Second

// joinStorm starts a node every 2 ms, and all others join the first one. It
// returns after stormTime. prepare is called before the first node starts, and
// can modify the simulation.
func joinStorm(t *testing.T, nodes int, opt Options, prepare func(*Sim)) *Sim {
	t.Helper()
	opt.Settings = LAN()
	s := New(opt)
	prepare(s)
	s.Bootstrap(nodes, time.Duration(nodes)*2*time.Millisecond)
	must(t, s.RunUntil(stormTime))
	return s
}

// countMiscounting returns how many running nodes list too few or too many
// members.
func countMiscounting(s *Sim) (count int) {
	running := s.Running()
	for _, n := range running {
		if n.machine.NumAlive() != len(running) {
			count++
		}
	}
	return count
}

// TestJoinStorm checks that a node can be joined by many others at once, and that
// it sends its table to each of them only once.
func TestJoinStorm(t *testing.T) {
	const rowSize = 90 // bytes per member in an encoded table, at most
	nodes := longtest.Pick(100, 300)
	s := joinStorm(t, nodes, Options{Seed: 1, Network: lan(), CheckInvariants: true}, func(*Sim) {})
	if count := countMiscounting(s); count > 0 {
		t.Errorf("%d of %d nodes do not know all members", count, nodes)
	}
	sent := s.nodes[0].traffic.StreamBytes
	// On average, each node receives half of the members, because the others
	// join later.
	if once := nodes * nodes / 2 * rowSize; sent > once*5/4 {
		t.Errorf("the joined node has sent %d KB, want about %d KB", sent>>10, once>>10)
	}
}

// Streams fail and new nodes are killed during a join storm. With about one seed
// in ten, a single node misses a death and learns of it some seconds later.
func TestJoinStormWithFaults(t *testing.T) {
	longtest.Require(t)
	faulty := lan()
	faulty.Break, faulty.DialFail = 0.05, 0.05
	kill := func(s *Sim) {
		for i := range 20 { // kill some of the new nodes
			s.After(time.Duration(i+10)*20*time.Millisecond, func() {
				if running := s.Running(); len(running) > 60 {
					running[len(running)-20].Kill()
				}
			})
		}
	}
	const seeds = 3
	lateStorms := 0
	for seed := uint64(1); seed <= seeds; seed++ {
		opt := Options{Seed: seed, Network: faulty, CheckInvariants: seed == 2} // the checks double the CPU time
		s := joinStorm(t, 300, opt, kill)
		late := countMiscounting(s)
		if late == 0 {
			continue
		}
		lateStorms++
		must(t, s.RunUntil(14*time.Second))
		if remaining := countMiscounting(s); late > 1 || remaining > 0 {
			t.Errorf("seed %d: %d nodes list wrong members after %v, and %d after %v", seed, late, stormTime, remaining, s.Now())
		}
	}
	if lateStorms > seeds/2 {
		t.Errorf("%d of %d join storms take longer than %v", lateStorms, seeds, stormTime)
	}
}
