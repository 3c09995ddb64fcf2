package main

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

const (
	// hostTimeout is the Config.HostTimeout of this library in these benchmarks.
	hostTimeout = time.Second
	// stallTime is a little shorter than a probe and the shortest suspicion of
	// up to ten members. So both libraries tolerate it with their default timers.
	stallTime = 4 * time.Second
)

// quickDetection tunes each library to detect a lost host in about a second. The
// reference needs a fifth of its default timers for that.
var quickDetection = map[harness.Kind]Tuning{
	harness.Ours:      {HostTimeout: hostTimeout},
	harness.Reference: {ProbeInterval: 200 * time.Millisecond, GossipInterval: 40 * time.Millisecond},
}

// hostBenchmarks returns the benchmarks in which each process has a host.
func hostBenchmarks() (all []benchmark) {
	all = append(all, benchmark{
		// Both libraries have the same timers, and the target allows for chance.
		name: "default settings, pulled cable of one of 10 hosts", quantities: []quantity{{name: ": until all know", unit: "ms", maxVsReference: 1.2}},
		run: func(library harness.Kind) ([]float64, error) {
			took, err := pullCable(library, Tuning{}, 10)
			return []float64{milliseconds(took)}, err
		},
	})
	prefix := fmt.Sprintf("HostTimeout %v, ", hostTimeout)
	for _, size := range []struct{ hosts, pairs int }{{3, 5}, {10, 5}, {50, 3}} {
		all = append(all, benchmark{
			name: fmt.Sprintf("%spulled cable of one of %d hosts", prefix, size.hosts), pairs: size.pairs,
			quantities: []quantity{{name: ": until all know", unit: "ms", maxOurs: 1.3 * milliseconds(hostTimeout)}},
			run: func(library harness.Kind) ([]float64, error) {
				took, err := pullCable(library, quickDetection[library], size.hosts)
				return []float64{milliseconds(took)}, err
			},
		})
	}
	return append(all, benchmark{
		name: fmt.Sprintf("%sone of 10 processes stops for %v", prefix, stallTime), pairs: 2,
		quantities: []quantity{{name: ": declared dead", unit: "members", never: true}},
		run: func(library harness.Kind) ([]float64, error) {
			deaths, err := stallProcess(library, 10, stallTime)
			return []float64{float64(deaths)}, err
		},
	})
}

// startHosts starts a cluster on a new LAN. It returns at a random moment between
// two pings.
func startHosts(library harness.Kind, tuning Tuning, count int) (network *lan, nodes []*process, stop func(), err error) {
	if network, err = newLAN(); err != nil {
		return nil, nil, nil, err
	}
	nodes, stopNodes, err := startCluster(count, Setup{Library: library, Compress: true, Departures: true, Tuning: tuning, lan: network})
	if err != nil {
		network.close()
		return nil, nil, nil, err
	}
	time.Sleep(crashSettleTime - rand.N(hostTimeout))
	return network, nodes, func() { stopNodes(); network.close() }, nil
}

// pullCable starts a cluster, and pulls the cable of a random host. It returns how
// long it takes until all others know.
func pullCable(library harness.Kind, tuning Tuning, count int) (time.Duration, error) {
	network, nodes, stop, err := startHosts(library, tuning, count)
	if err != nil {
		return 0, err
	}
	defer stop()
	victim, pulled := rand.N(count), time.Now()
	if err := network.pullCable(victim); err != nil {
		return 0, err
	}
	return untilAllKnow(nodes, []int{victim}, pulled)
}

// stallProcess starts a cluster, and stops a random process for a while. It
// returns the number of members that any node has declared dead.
func stallProcess(library harness.Kind, count int, stall time.Duration) (deaths int, err error) {
	_, nodes, stop, err := startHosts(library, quickDetection[library], count)
	if err != nil {
		return 0, err
	}
	defer stop()
	victim := nodes[rand.N(count)].command.Process
	if err := victim.Signal(syscall.SIGSTOP); err != nil {
		return 0, err
	}
	time.Sleep(stall)
	if err := victim.Signal(syscall.SIGCONT); err != nil {
		return 0, err
	}
	time.Sleep(2 * hostTimeout) // the victim may now judge the members that it watches
	dead := make(map[string]bool)
	for _, p := range nodes {
		var names []string
		if err := p.Call("Worker.Departures", Nothing{}, &names); err != nil {
			return 0, err
		}
		for _, name := range names {
			dead[name] = true
		}
	}
	return len(dead), nil
}
