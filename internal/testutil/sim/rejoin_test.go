package sim

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var rejoinSeeds = flag.Int("rejoin-seeds", 1, "number of runs from which the rejoin tests compute each median")

// outage is a temporary failure of one node: it is disconnected or paused.
type outage struct {
	name       string
	begin, end func(*Node)
	length     time.Duration
	maxMedian  time.Duration // limit of the time until all nodes are members again, as a median over all runs
}

// pauseOf returns an outage in which the process is paused.
func pauseOf(d time.Duration) outage {
	return outage{fmt.Sprint("pause of ", d), (*Node).Pause, (*Node).Resume, d, 3 * time.Second}
}

// cutOf returns an outage in which the host is disconnected.
func cutOf(d time.Duration) outage {
	disconnect := func(n *Node) { n.Partition(1) } // all other nodes are on side 0
	reconnect := func(n *Node) { n.Partition(0) }
	return outage{fmt.Sprint("cut of ", d), disconnect, reconnect, d, 5 * time.Second}
}

// measureRejoins repeats the outage of node n. It returns how long it took
// after each outage until all nodes were members again. Then the cluster runs
// for the time given by pause before the next outage.
func (o *outage) measureRejoins(s *Sim, n *Node, times int, pause time.Duration) (list []time.Duration, err error) {
	for range times {
		o.begin(n)
		if err := s.RunUntil(s.now + o.length); err != nil {
			return nil, err
		}
		o.end(n)
		begun := s.now
		for !s.allKnowEachOther() {
			if s.now-begun >= time.Minute {
				return nil, errors.New("the nodes do not all know each other a minute after the outage")
			}
			if err := s.RunUntil(s.now + 50*time.Millisecond); err != nil {
				return nil, err
			}
		}
		list = append(list, s.now-begun)
		if err := s.RunUntil(s.now + pause); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// allKnowEachOther reports whether every running node has all running nodes as
// members.
func (s *Sim) allKnowEachOther() bool {
	running := s.Running()
	return !slices.ContainsFunc(running, func(n *Node) bool { return n.machine.NumAlive() < len(running) })
}

// medians returns the median over all runs for each outage, and the maximum of
// all values. runs contains one list per run, with one value per outage.
func medians(runs [][]time.Duration) (list []time.Duration, worst time.Duration) {
	for i := range runs[0] {
		var all []time.Duration
		for _, run := range runs {
			all = append(all, run[i])
		}
		slices.Sort(all)
		list, worst = append(list, all[len(all)/2]), max(worst, all[len(all)-1])
	}
	return list, worst
}

// TestRejoinAfterOutages checks how fast a node is a member again after an
// outage. Repeated outages must not make this slower.
func TestRejoinAfterOutages(t *testing.T) {
	const times = 3
	for _, size := range longtest.Pick([]int{5, 50}, []int{5, 50, 200}) {
		for _, o := range []outage{pauseOf(15 * time.Second), cutOf(20 * time.Second), cutOf(40 * time.Second)} {
			for _, pause := range []time.Duration{time.Second, 2 * time.Minute} {
				if size > 5 && pause > time.Second && !longtest.Enabled() {
					continue // takes long
				}
				t.Run(fmt.Sprintf("%d nodes, %s every %v", size, o.name, pause), func(t *testing.T) {
					runs := make([][]time.Duration, *rejoinSeeds)
					forEachSeed(0, len(runs), func(seed uint64) {
						s := New(Options{Seed: seed + 1, Settings: LAN(), Network: lan()})
						s.Bootstrap(size, time.Second)
						err := s.RunUntil(30 * time.Second)
						if err == nil {
							runs[seed], err = o.measureRejoins(s, s.nodes[size-1], times, pause)
						}
						if err != nil {
							t.Error(err)
						}
					})
					if t.Failed() {
						return
					}
					list, worst := medians(runs)
					t.Logf("medians %v, worst %v", list, worst)
					if slices.Max(list) > o.maxMedian {
						t.Errorf("medians %v after the first to the last outage, want at most %v", list, o.maxMedian)
					}
				})
			}
		}
	}
}

// TestRejoinAmongThree disconnects one node of a cluster of three for 20
// seconds, and repeats that twice. Each time another node must accept it again
// within five seconds. Then the next disconnection follows immediately.
func TestRejoinAmongThree(t *testing.T) {
	const limit = 5 * time.Second
	for seed := range uint64(seeds(100, 2000)) {
		s := New(Options{Seed: seed + 1, Settings: LAN(), Network: lan()})
		s.Bootstrap(3, 100*time.Millisecond)
		must(t, s.RunUntil(time.Second))
		observer, victim := s.nodes[0], s.nodes[2]
		for cut := range 3 {
			victim.Partition(1)
			must(t, s.RunUntil(s.now+20*time.Second))
			victim.Partition(0)
			healed := s.now
			for observer.machine.NumAlive() < 3 && s.now-healed <= limit {
				must(t, s.RunUntil(s.now+100*time.Millisecond))
			}
			if s.now-healed > limit {
				t.Fatalf("seed %d: not back %v after cut %d", s.opt.Seed, limit, cut+1)
			}
		}
	}
}

// TestSmallGroupsReconnect splits a cluster of four nodes into two halves for
// an hour. Afterwards the halves must find each other within 15 seconds, even
// if the cluster was only three seconds old when it was split.
func TestSmallGroupsReconnect(t *testing.T) {
	longtest.Require(t)
	const apart, limit = time.Hour, 15 * time.Second
	for _, together := range []time.Duration{3 * time.Second, time.Minute} {
		for seed := range uint64(seeds(20, 500)) {
			s := New(Options{Seed: seed + 1, Settings: LAN(), Network: lan()})
			s.Bootstrap(4, 100*time.Millisecond)
			must(t, s.RunUntil(together))
			for _, n := range s.nodes[2:] {
				n.Partition(1)
			}
			must(t, s.RunUntil(s.now+apart))
			s.Heal()
			must(t, s.RunUntil(s.now+limit))
			if !s.allKnowEachOther() {
				t.Errorf("seed %d: two groups of two that were together for %v are still apart after %v", s.opt.Seed, together, limit)
			}
		}
	}
}

// TestOneWayLinksAreDamped checks flap damping. Two nodes can send, but receive
// no packets in every other period of 20 seconds. So they are declared dead and
// return again and again. Each healthy node must report at most six such
// changes in ten minutes, and no healthy member may be declared dead.
func TestOneWayLinksAreDamped(t *testing.T) {
	longtest.Require(t)
	const size, maxChanges = 200, 6
	changes := make(map[string]int) // number of Joined and Departed events on each healthy node
	faulty := map[string]bool{"node-7": true, "node-77": true}
	opt := Options{Seed: 1, Settings: LAN(), Network: lan()}
	opt.OnEvent = func(n *Node, x *swim.Event) {
		if faulty[n.Name] || x.Kind != swim.Joined && x.Kind != swim.Departed {
			return
		}
		changes[n.Name]++
		if x.Kind == swim.Departed && !faulty[x.Member.Name] {
			t.Errorf("%s removed the healthy %s", n.Name, x.Member.Name)
		}
	}
	s := New(opt)
	s.Bootstrap(size, time.Second)
	must(t, s.RunUntil(30*time.Second))
	clear(changes)
	for _, n := range s.nodes {
		if faulty[n.Name] {
			n.FailLinksRepeatedly(Links{LossIn: 1}, 20*time.Second)
		}
	}
	must(t, s.RunUntil(s.now+10*time.Minute))
	for name, n := range changes {
		if n > maxChanges {
			t.Errorf("%s saw %d changes, want at most %d", name, n, maxChanges)
		}
	}
	if len(changes) != size-len(faulty) {
		t.Errorf("%d nodes saw a change, want all healthy ones", len(changes))
	}
}
