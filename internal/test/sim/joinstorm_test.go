package sim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

// joinStorm starts a node every 2 ms, and all others join the first one. It
// checks that after the time within, all running nodes know each other. It returns
// the number of bytes that the first node has sent in push/pulls. prepare is
// called before the first node starts, and can modify the simulation.
func joinStorm(t *testing.T, seed uint64, nodes int, within time.Duration, opt Options, prepare func(*Sim)) (sent int, err error) {
	t.Helper()
	opt.Seed, opt.Settings = seed, LAN()
	s := New(opt)
	prepare(s)
	s.Bootstrap(nodes, time.Duration(nodes)*2*time.Millisecond)
	if err := s.RunUntil(within); err != nil {
		return 0, err
	}
	for _, n := range s.Running() {
		if n.machine.NumAlive() != len(s.Running()) {
			t.Errorf("seed %d: %v knows %d of %d members", seed, n, n.machine.NumAlive(), len(s.Running()))
		}
		if n.index == 0 {
			sent = n.traffic.StreamBytes
		}
	}
	return sent, nil
}

// TestJoinStorm checks that a node can be joined by many others at once, and that
// it sends its table to each of them only once.
func TestJoinStorm(t *testing.T) {
	const rowSize = 90 // bytes per member in an encoded table, at most
	nodes := longtest.Pick(100, 300)
	sent, err := joinStorm(t, 1, nodes, 8*time.Second, Options{Network: lan(), CheckInvariants: true}, func(*Sim) {})
	must(t, err)
	// On average, each node receives half of the members, because the others
	// join later.
	if once := nodes * nodes / 2 * rowSize; sent > once*5/4 {
		t.Errorf("the joined node has sent %d KB, want about %d KB", sent>>10, once>>10)
	}
	if !longtest.Enabled() {
		return
	}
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
	// With one or two seeds in ten, such as 2, a member lists a killed node for
	// up to 13 s, as in 0.2.0.
	for seed, within := range map[uint64]time.Duration{2: 14 * time.Second, 3: 8 * time.Second} {
		_, err = joinStorm(t, seed, nodes, within, Options{Network: faulty, CheckInvariants: true}, kill)
		must(t, err)
	}
}
