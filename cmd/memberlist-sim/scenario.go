package main

import (
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// scenario is a sequence of events in a cluster, such as crashes or updates,
// together with the measurements.
type scenario struct {
	name, description string
	startsCluster     bool                      // the scenario itself starts the cluster
	partitions        bool                      // the scenario begins with a partition, which ends after -down
	duration          time.Duration             // default of -for
	victims           string                    // default of -victims
	rate              float64                   // default of -rate
	down              time.Duration             // default of -down; 0 means defaultDown
	play              func(t *trial)            // schedules the events
	measure           func(t *trial, r *result) // adds the measured series to the result
}

var scenarios = []scenario{
	{name: "idle", description: "no events: measures the base traffic", duration: time.Minute, victims: "0", rate: 1,
		play: func(*trial) {}, measure: func(*trial, *result) {}},
	{name: "bootstrap", description: "all nodes start and join the first one", startsCluster: true, duration: 2 * time.Minute, victims: "0", rate: 1,
		play: bootstrap, measure: (*trial).measureConvergence},
	{name: "failure", description: "-victims hosts fail at once; packets and connections get no response", duration: time.Minute, victims: "1", rate: 1,
		play: failure, measure: (*trial).measureDetection},
	{name: "kill", description: "-victims processes are killed at once; their hosts refuse connections", duration: time.Minute, victims: "1", rate: 1,
		play: kill, measure: (*trial).measureDetection},
	{name: "update", description: "members change their metadata, -rate per second", duration: time.Minute, victims: "0", rate: 1,
		play: update, measure: func(t *trial, r *result) { t.measureUpdates(r, "update known") }},
	{name: "events", description: "members change their metadata during the whole run, -rate per second; measures queues and traffic",
		duration: 20 * time.Second, victims: "0", rate: 150, play: events, measure: (*trial).measureQueues},
	{name: "messages", description: "applications broadcast messages while members change their metadata, -rate per second",
		duration: 30 * time.Second, victims: "0", rate: 20, play: messages, measure: (*trial).measureMessages},
	{name: "leave", description: "-victims members leave, one per second, while others change their metadata, -rate per second",
		duration: time.Minute, victims: "10", rate: 400, play: leave, measure: measureLeaves},
	{name: "rolling", description: "all members leave, stop and restart after -down, one after the other",
		duration: 5 * time.Minute, victims: "0", rate: 1, play: rolling, measure: measureRollingRestarts},
	{name: "churn", description: "members crash, -rate per second, and restart after -down", duration: 2 * time.Minute, victims: "0", rate: 0.2,
		play: churn, measure: measureRestarts},
	{name: "restart", description: "-victims members crash and restart after -down without their state", duration: time.Minute, victims: "1", rate: 1,
		play: restart, measure: measureRestarts},
	{name: "reboot", description: "-victims members restart without their state, -rate per second, each after -down", duration: 2 * time.Minute,
		victims: "100%", rate: 10, play: reboot, measure: measureReboots},
	{name: "partition", description: "-victims members are partitioned from the others for -down", partitions: true, duration: 3 * time.Minute, victims: "50%", rate: 1,
		play: partition, measure: (*trial).measureConvergence},
	{name: "heal", description: "-victims members are partitioned for -down (10 minutes); measures the time to reconnect", partitions: true, duration: 13 * time.Minute,
		victims: "50%", rate: 1, down: 10 * time.Minute, play: heal, measure: (*trial).measureReconnect},
	{name: "lifeguard", description: "-victims members pause repeatedly for -anomaly, with -interval between pauses", duration: 2 * time.Minute, victims: "8", rate: 1,
		play: lifeguard, measure: (*trial).measurePauses},
	{name: "oneway", description: "-victims members repeatedly receive no packets for -down, then all packets for the same time", duration: 2 * time.Minute, victims: "1%", rate: 1,
		play: oneway, measure: (*trial).measureStability},
	{name: "loss80", description: "80% of the packets sent by -victims members are lost", duration: 2 * time.Minute, victims: "1%", rate: 1,
		play: loss80, measure: (*trial).measureStability},
}

func scenarioNames() (names []string) {
	for i := range scenarios {
		names = append(names, scenarios[i].name)
	}
	return names
}

// bootstrap starts all nodes, which join the first one.
func bootstrap(t *trial) { t.sim.Bootstrap(t.nodes, t.startPeriod) }

// measureConvergence measures the time until each node knows all others. If the
// scenario starts the cluster, this time begins with the scenario. Otherwise it
// begins at the end of the partition.
func (t *trial) measureConvergence(r *result) {
	begin := t.scenarioStart
	if !t.scenario.startsCluster {
		begin += t.down
	}
	perNode := series{name: "node knows all members", unit: seconds}
	allNodes := series{name: "all nodes know all members", unit: seconds}
	var longest time.Duration
	for _, n := range t.sim.Running() {
		at, ok := t.knowsAllSince[n]
		perNode.addIf(ok, max(0, at-begin))
		longest = max(longest, at-begin)
	}
	allNodes.addIf(perNode.never == 0 && len(perNode.samples) == t.nodes, longest)
	r.series = append(r.series, perNode, allNodes)
}

// failure crashes the affected nodes together with their hosts.
func failure(t *trial) { t.fail((*sim.Node).Crash) }

// kill ends the processes of the affected nodes. Their hosts refuse
// connections.
func kill(t *trial) { t.fail((*sim.Node).Kill) }

// fail ends the affected nodes, all at the same time. end ends one node.
func (t *trial) fail(end func(*sim.Node)) {
	victims := t.pick(t.task.victims)
	for _, n := range victims {
		end(n)
	}
	for _, n := range victims {
		t.deaths.begin(t.sim.Now(), n.Name, t.healthy())
	}
}

// measureDetection measures how fast crashes are detected, and how fast all
// other members are informed of them.
func (t *trial) measureDetection(r *result) {
	suspected, declared := t.deaths.detectionTimes()
	perNode, perCrash := t.deaths.spreadTimes("crash known")
	r.series = append(r.series, suspected, declared, perNode, perCrash, t.deaths.timesAfterFirst("from the first to each other node"))
}

// measureUpdates measures how fast updates spread. The names of the two added
// series begin with prefix, for example "update known".
func (t *trial) measureUpdates(r *result, prefix string) {
	perNode, perUpdate := t.updates.spreadTimes(prefix)
	r.series = append(r.series, perNode, perUpdate)
}

// measureRestarts measures how fast crashes are detected, and how fast the
// other members are informed of restarts.
func measureRestarts(t *trial, r *result) {
	t.measureDetection(r)
	t.measureUpdates(r, "restart known")
}

// activeFraction is the fraction of the scenario's duration in which members
// crash or change their metadata. The rest is time for the last of these events
// to become known.
const activeFraction = 0.75

// repeatWhileActive calls f at the frequency -rate until activeFraction of the
// scenario is over. turn is the number of the call: 1, 2 and so on.
func (t *trial) repeatWhileActive(f func(turn int)) {
	turn := 0
	t.sim.Every(time.Duration(float64(time.Second)/t.rate), func() bool {
		if float64(t.elapsed()) > activeFraction*float64(t.duration) {
			return false
		}
		turn++
		f(turn)
		return true
	})
}

// metaOf returns metadata of the given size: a number with leading zeros.
func metaOf(size, number int) []byte { return fmt.Appendf(nil, "%0*d", size, number) }

// update changes the metadata of random members, and records how each change
// spreads.
func update(t *trial) {
	t.repeatWhileActive(func(turn int) { t.updateRandomMember(turn, true) })
}

// churn crashes and restarts random members one after another.
func churn(t *trial) {
	t.repeatWhileActive(func(turn int) {
		for _, n := range t.pick(1) {
			t.crashAndRestart(n, fmt.Sprint("boot ", turn))
		}
	})
}

// restart crashes and restarts all affected members at once.
func restart(t *trial) {
	for i, n := range t.pick(t.task.victims) {
		t.crashAndRestart(n, fmt.Sprint("boot ", i))
	}
}

// crashAndRestart ends a process, and starts a new one with the same name after
// -down. The new process has the metadata meta. A node that has received this
// metadata counts as informed of the restart.
func (t *trial) crashAndRestart(n *sim.Node, meta string) {
	n.Kill()
	t.deaths.begin(t.sim.Now(), n.Name, t.healthy())
	t.sim.After(t.down, func() {
		t.deaths.endCrash(n.Name)
		others := t.healthy()
		if len(others) == 0 {
			return // there is no node that the new process could join
		}
		t.updates.begin(t.sim.Now(), meta, others)
		t.join(t.sim.Restart(n, []byte(meta)))
	})
}

// rejoinPause is the time between a failed attempt to join and the next one. It
// stands for the retry loop of an application.
const rejoinPause = 2 * time.Second

// join makes node n join a random other node. If that fails, n tries again
// after rejoinPause.
func (t *trial) join(n *sim.Node) {
	candidates := t.pick(2) // two nodes, because one of them may be n
	if candidates[0] == n {
		candidates = candidates[1:]
	}
	if len(candidates) == 0 {
		return // no other node is running
	}
	n.Join(candidates[0], func(ok bool) {
		if !ok {
			t.sim.After(rejoinPause, func() {
				if !n.Ended() {
					t.join(n)
				}
			})
		}
	})
}

// partition separates the affected nodes from the others for -down.
func partition(t *trial) {
	for _, n := range t.pick(t.task.victims) {
		t.faulty[n.Name] = true
		n.Partition(1) // all other nodes are on side 0
	}
	t.sim.After(t.down, func() {
		t.sim.Heal()
		if t.rejoin > 0 {
			t.sim.After(t.rejoin, t.joinOtherSide)
		}
	})
}

// joinOtherSide makes one of the affected nodes join a node that was on the
// other side of the partition.
func (t *trial) joinOtherSide() {
	otherSide := t.healthy()
	for _, n := range t.sim.Running() {
		if t.faulty[n.Name] && len(otherSide) > 0 {
			n.Join(otherSide[t.rand.IntN(len(otherSide))], nil)
			return
		}
	}
}

// oneway drops all packets to the affected nodes for -down, then none for the
// same time, and repeats that. Packets from these nodes are not dropped.
func oneway(t *trial) {
	for _, n := range t.pick(t.task.victims) {
		t.faulty[n.Name] = true
		n.FailLinksRepeatedly(sim.Links{LossIn: 1}, t.down)
	}
}

// loss80 drops 80 % of the packets that the affected nodes send.
func loss80(t *trial) {
	for _, n := range t.pick(t.task.victims) {
		t.faulty[n.Name] = true
		n.Links().LossOut = 0.8
	}
}

// heal partitions the cluster for so long that the nodes remove all members on
// the other side from their member lists. They still send reconnect pings to
// these members. heal counts the pings in the second half of the partition.
func heal(t *trial) {
	partition(t)
	t.sim.After(t.down/2, func() { t.reconnects = t.traffic() })
	t.sim.After(t.down-time.Millisecond, func() { // shortly before the partition ends
		for i, x := range t.traffic() {
			if i < len(t.reconnects) {
				t.reconnects[i].Reconnects = x.Reconnects - t.reconnects[i].Reconnects
				t.reconnects[i].ReconnectBytes = x.ReconnectBytes - t.reconnects[i].ReconnectBytes
			}
		}
	})
}

// measureReconnect measures how long the nodes need to find each other after
// the partition. It also measures how many reconnect pings they sent before
// that, in the second half of the partition.
func (t *trial) measureReconnect(r *result) {
	t.measureConvergence(r)
	probes := series{name: "reconnect probes per node and minute, while partitioned", unit: "probes per minute"}
	bytes := series{name: "bytes of reconnect probes per node and second", unit: bytesPerSecond}
	measured := t.down / 2
	for _, x := range t.reconnects {
		probes.samples = append(probes.samples, float64(x.Reconnects)/measured.Minutes())
		bytes.samples = append(bytes.samples, float64(x.ReconnectBytes)/measured.Seconds())
	}
	r.series = append(r.series, probes, bytes)
}
