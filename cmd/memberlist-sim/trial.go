package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// task describes a run: its seed and the settings that differ between runs.
type task struct {
	seed       uint64
	variant    variant       // SWIM with some components of Lifeguard
	victims    int           // number of affected members
	anomaly    time.Duration // duration of a pause
	interval   time.Duration // time between two pauses
	withFrames bool          // record frames for the plots
}

// trial is a run in progress.
type trial struct {
	*plan
	task          task
	sim           *sim.Sim
	rand          *rand.Rand
	scenarioStart time.Duration // beginning of the scenario
	counting      bool          // the scenario has begun: events are counted

	faulty        map[string]bool      // names of nodes that have a fault or are leaving
	processes     map[string]*sim.Node // latest process with each name; see trial.process
	indexed       int                  // number of nodes that are already in processes
	trafficBefore []sim.Traffic        // traffic of each node before the scenario
	reconnects    []sim.Traffic        // reconnect pings of each node in the second half of a partition

	deaths        propagations                // how fast crashes and pauses become known
	updates       propagations                // how fast new metadata or application messages become known
	knowsAllSince map[*sim.Node]time.Duration // since when each node has known all members
	sizes         map[int]struct{}            // all lengths that a node's member list has had
	counters      counters
	frames        []frame

	lastRestart time.Duration // time of the last restart; 0 if it has not happened
	lastMissing time.Duration // last time after lastRestart at which a running member was missing from a node's member list
	flapping    flapping

	queueStats       []*queueStats
	leaves           propagations // how fast leave messages become known
	leaveTimes       series       // how long members took to leave
	leftDeclaredDead int          // number of times that a node declared a member dead although it had left
}

// counters holds the counters of a run. If several nodes declare the same
// member dead, each of them counts.
type counters struct {
	FalsePositives          int // healthy members declared dead by any node
	FalsePositivesByHealthy int // healthy members declared dead by healthy nodes
	FaultyDead              int // running members with faults declared dead
	FaultyDeadEarly         int // those in FaultyDead whose pauses are shorter than the minimum suspicion timeout
	Suspicions              int
	Refutations             int
	Changes                 int // members that were added, updated or removed, over all member lists
	Sizes                   int // number of different lengths that member lists have had
	Packets                 int // packets sent
	Messages                int // messages received in packets
	Bytes                   int // bytes sent in packets
	Streams                 int // streams opened
	StreamBytes             int // bytes sent in streams
	Disagreement            int // 1 if the member list of any node is wrong at the end
}

// maxStartup is the maximum simulated time until all nodes know each other. If
// they need longer, the run fails. It is generous against a usual start, which
// takes seconds.
const maxStartup = 10 * time.Minute

// start creates the simulation of a run. Unless the scenario itself starts the
// cluster, it also starts all nodes and waits until they know each other.
func (p *plan) start(task task, tick func(now time.Duration)) (*trial, error) {
	const randStream = 1 << 40 // not used in package sim, so that the random numbers are independent
	t := &trial{
		plan: p, task: task, rand: rand.New(rand.NewPCG(task.seed, randStream)),
		leaveTimes: series{name: "duration of Leave", unit: seconds},
		faulty:     make(map[string]bool), processes: make(map[string]*sim.Node),
		knowsAllSince: make(map[*sim.Node]time.Duration), sizes: make(map[int]struct{}),
	}
	network, settings := p.network, p.settings
	task.variant.apply(&settings)
	if !p.scenario.startsCluster {
		network.Loss = 0 // until the scenario begins
	}
	t.sim = sim.New(sim.Options{Seed: task.seed, Settings: settings, Network: network, OnEvent: t.handleEvent})
	t.sim.Every(time.Second, func() bool { tick(t.sim.Now()); return true })
	if p.scenario.startsCluster {
		return t, nil
	}
	t.sim.Bootstrap(p.nodes, p.startPeriod)
	for t.sim.Now() < p.startPeriod || len(t.knowsAllSince) < p.nodes {
		if t.sim.Now() > maxStartup {
			return nil, fmt.Errorf("seed %d: only %d of %d nodes know all members after %v", task.seed, len(t.knowsAllSince), p.nodes, maxStartup)
		}
		if err := t.sim.RunUntil(t.sim.Now() + time.Second); err != nil {
			return nil, err
		}
	}
	err := t.sim.RunUntil(t.sim.Now() + p.settle)
	t.sim.Network().Loss = p.network.Loss
	return t, err
}

// play simulates the scenario and returns the measurements.
func (t *trial) play() (*result, error) {
	t.scenarioStart, t.counting = t.sim.Now(), true
	t.trafficBefore = t.traffic()
	if t.task.withFrames {
		t.takeFrames()
	}
	t.scenario.play(t)
	if err := t.sim.RunUntil(t.scenarioStart + t.duration); err != nil {
		return nil, err
	}
	t.countTotals()
	r := &result{task: t.task, counters: t.counters, frames: t.frames}
	t.scenario.measure(t, r)
	r.series = append(r.series, t.sendRates())
	return r, nil
}

// elapsed returns the time since the beginning of the scenario.
func (t *trial) elapsed() time.Duration { return t.sim.Now() - t.scenarioStart }

// traffic returns the traffic of each node since it was started.
func (t *trial) traffic() (list []sim.Traffic) {
	for _, n := range t.sim.Nodes() {
		list = append(list, n.Traffic())
	}
	return list
}

// countTotals sets the counters that are known only at the end of the scenario.
// The traffic before the scenario does not count.
func (t *trial) countTotals() {
	for i, n := range t.sim.Nodes() {
		x := n.Traffic()
		if i < len(t.trafficBefore) {
			before := t.trafficBefore[i]
			x.PacketsOut -= before.PacketsOut
			x.BytesOut -= before.BytesOut
			x.Messages -= before.Messages
			x.Streams -= before.Streams
			x.StreamBytes -= before.StreamBytes
		}
		t.counters.Packets += x.PacketsOut
		t.counters.Bytes += x.BytesOut
		t.counters.Messages += x.Messages
		t.counters.Streams += x.Streams
		t.counters.StreamBytes += x.StreamBytes
	}
	t.counters.Sizes = len(t.sizes)
	if t.sim.FirstDisagreement() != nil {
		t.counters.Disagreement = 1
	}
}

// sendRates returns how many bytes per second each node has sent during the
// scenario, in packets and streams.
func (t *trial) sendRates() series {
	s := series{name: "bytes sent by a node per second", unit: bytesPerSecond}
	for i, n := range t.sim.Nodes() {
		x := n.Traffic()
		sent := x.BytesOut + x.StreamBytes
		if i < len(t.trafficBefore) {
			sent -= t.trafficBefore[i].BytesOut + t.trafficBefore[i].StreamBytes
		}
		s.samples = append(s.samples, float64(sent)/t.duration.Seconds())
	}
	return s
}

// handleEvent records an event that node n has emitted.
func (t *trial) handleEvent(n *sim.Node, x *swim.Event) {
	switch x.Kind {
	case swim.Joined, swim.Updated:
		t.recordFlapping(n, x)
		t.recordAlive(n, x)
	case swim.Departed:
		t.recordFlapping(n, x)
		t.recordDeparture(n, x)
	case swim.Suspected:
		if t.counting {
			t.counters.Suspicions++
			t.deaths.suspected(t.sim.Now(), x.Member.Name)
		}
	case swim.Refuted:
		if t.counting {
			t.counters.Refutations++
		}
	}
}

// recordAlive records that node n has added a member to its member list, or has
// received new metadata of a member.
func (t *trial) recordAlive(n *sim.Node, x *swim.Event) {
	if x.Kind == swim.Joined {
		t.recordSize(n)
		if _, knewAll := t.knowsAllSince[n]; !knewAll && n.Machine().NumAlive() == t.nodes {
			t.knowsAllSince[n] = t.sim.Now()
		}
	}
	if t.counting {
		t.counters.Changes++
		t.updates.informed(t.sim.Now(), string(x.Member.Meta), n) // the new metadata identifies the update
	}
}

// recordDeparture records that node n has removed a member from its member
// list. The member has left or was declared dead.
func (t *trial) recordDeparture(n *sim.Node, x *swim.Event) {
	delete(t.knowsAllSince, n)
	t.recordSize(n)
	if !t.counting {
		return
	}
	t.counters.Changes++
	name := x.Member.Name
	process := t.process(name)
	switch {
	case x.Member.State == swim.Left:
		t.leaves.informed(t.sim.Now(), name, n)
	case process == nil: // no process had this name
	case t.leaves.latest[name] != nil: // the member had left before
		t.leftDeclaredDead++
	case process.Ended(): // the member is really dead
	case t.faulty[name]:
		t.counters.FaultyDead++
		if t.task.anomaly < t.minSuspicion() {
			t.counters.FaultyDeadEarly++
		}
	default: // the member is healthy
		t.counters.FalsePositives++
		if !t.faulty[n.Name] {
			t.counters.FalsePositivesByHealthy++
		}
	}
	t.deaths.informed(t.sim.Now(), name, n)
}

// recordSize records the length of the node's member list.
func (t *trial) recordSize(n *sim.Node) {
	if t.counting {
		t.sizes[n.Machine().NumAlive()] = struct{}{}
	}
}

// process returns the latest process with the given name. Several processes
// have the same name if a node was restarted.
func (t *trial) process(name string) *sim.Node {
	for all := t.sim.Nodes(); t.indexed < len(all); t.indexed++ {
		t.processes[all[t.indexed].Name] = all[t.indexed]
	}
	return t.processes[name]
}

// pick returns count random running nodes, or all if fewer are running.
func (t *trial) pick(count int) []*sim.Node {
	all := t.sim.Running()
	t.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(count, len(all))]
}

// healthy returns the running nodes that have no fault and are not leaving.
func (t *trial) healthy() (list []*sim.Node) {
	for _, n := range t.sim.Running() {
		if !t.faulty[n.Name] {
			list = append(list, n)
		}
	}
	return list
}
