package sim

import (
	"os"
	"runtime/debug"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// TestMain makes garbage collections rare. Simulations allocate much and keep
// little, so this saves a fifth of the time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// lan returns a healthy network.
func lan() Network { return Network{Latency: Uniform(100*time.Microsecond, time.Millisecond)} }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestCluster checks that a cluster forms on a healthy network, and that the
// invariants hold.
func TestCluster(t *testing.T) {
	s := New(Options{Seed: 1, Settings: LAN(), Network: lan(), CheckInvariants: true})
	s.Bootstrap(30, time.Second)
	must(t, s.RunUntil(time.Second))
	took, err := s.Await(10*time.Second, 100*time.Millisecond)
	must(t, err)
	t.Logf("agreed after %v", took)
	must(t, s.RunUntil(2*time.Minute))
	if f := s.Faults(); f.Total() != 0 {
		t.Errorf("faults on a healthy network: %v", &f)
	}
}

// TestCrash checks that all other nodes detect a crash.
func TestCrash(t *testing.T) {
	died := 0
	opt := Options{Seed: 2, Settings: LAN(), Network: lan(), CheckInvariants: true}
	opt.OnEvent = func(_ *Node, x *swim.Event) {
		if x.Kind == swim.Departed && x.Member.Name == "node-7" && x.Member.State == swim.Dead {
			died++
		}
	}
	s := New(opt)
	s.Bootstrap(20, time.Second)
	must(t, s.RunUntil(10*time.Second))
	s.nodes[7].Crash()
	took, err := s.Await(s.Settings().ConvergenceTime(20), 100*time.Millisecond)
	must(t, err)
	t.Logf("all know after %v", took)
	if died != 19 {
		t.Errorf("%d of 19 have an event", died)
	}
}

// TestJoinAfterPartition splits a cluster into 8 and 12 nodes. Each side must
// then consider only its own nodes alive. After the partition one node joins a
// node of the other side. All 20 nodes must become one cluster again.
func TestJoinAfterPartition(t *testing.T) {
	s := New(Options{Seed: 3, Settings: LAN(), Network: lan(), CheckInvariants: true})
	s.Bootstrap(20, time.Second)
	must(t, s.RunUntil(10*time.Second))
	for _, n := range s.nodes[:8] {
		n.Partition(1)
	}
	must(t, s.RunUntil(2*time.Minute))
	for _, n := range s.nodes {
		want := 12
		if n.currentHost().side == 1 {
			want = 8
		}
		if got := n.machine.NumAlive(); got != want {
			t.Errorf("%v knows %d living members during the partition, not %d", n, got, want)
		}
	}
	s.Heal()
	s.nodes[0].Join(s.nodes[19], nil)
	took, err := s.Await(s.Settings().ConvergenceTime(20), 100*time.Millisecond)
	must(t, err)
	t.Logf("healed after %v", took)
}

// TestInterruptedLink interrupts the link from one member to another. The
// second member must not be suspected, because indirect pings still reach it.
func TestInterruptedLink(t *testing.T) {
	opt := Options{Seed: 6, Settings: LAN(), Network: lan(), CheckInvariants: true}
	opt.Settings.DisableStreamPings = true
	opt.OnEvent = func(n *Node, x *swim.Event) {
		if x.Kind == swim.Suspected {
			t.Errorf("%v suspects %s", n, x.Member.Name)
		}
	}
	s := New(opt)
	s.Bootstrap(8, time.Second)
	must(t, s.RunUntil(10*time.Second))
	s.Cut(s.nodes[1], s.nodes[2])
	s.Cut(s.nodes[4], s.nodes[3])
	must(t, s.RunUntil(2*time.Minute))
}

// TestBlockedUDP loses all UDP packets, but streams work. No member must be
// declared dead, because stream pings still reach all members.
func TestBlockedUDP(t *testing.T) {
	opt := Options{Seed: 7, Settings: LAN(), Network: lan(), CheckInvariants: true}
	departed := 0
	opt.OnEvent = func(n *Node, x *swim.Event) {
		if x.Kind == swim.Departed {
			departed++
		}
	}
	s := New(opt)
	s.Bootstrap(8, time.Second)
	must(t, s.RunUntil(10*time.Second))
	s.Network().Loss = 1
	s.Network().LosslessStreams = true // streams work although all packets are lost
	must(t, s.RunUntil(2*time.Minute))
	if departed > 0 {
		t.Errorf("%d departures", departed)
	}
}

// TestSameSeed checks that the same seed gives the same run, and that different
// seeds give different runs.
func TestSameSeed(t *testing.T) {
	run := func(seed uint64) (hash uint64, steps int) {
		net := lan()
		net.Loss, net.Duplicate, net.Reorder = 0.1, 0.05, 0.05
		s := New(Options{Seed: seed, Settings: LAN(), Network: net, CheckInvariants: seed%2 == 0}) // the checker does not change the run
		s.Bootstrap(25, time.Second)
		s.At(5*time.Second, func() { s.nodes[3].Crash() })
		must(t, s.RunUntil(40*time.Second))
		return s.Hash(), s.Steps()
	}
	first, steps := run(4)
	if again, _ := run(4); again != first {
		t.Errorf("the same seed gave %x and %x after %d steps", first, again, steps)
	}
	if other, _ := run(5); other == first {
		t.Errorf("two seeds gave the same run %x", first)
	}
}
