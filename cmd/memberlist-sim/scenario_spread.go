package main

import (
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// recordRatio limits the memory of the scenario "events". The scenario records
// the spread of only one in recordRatio updates, because each record needs
// memory for every node.
const recordRatio = 8

// events makes members change their metadata during the whole run. It measures
// the broadcast queues in each half of the run. The default rate is that of a
// large, busy cluster.
func events(t *trial) {
	halves := []*queueStats{{name: "first half"}, {name: "second half"}}
	t.queueStats = halves
	t.repeat(func(turn int) {
		canSpread := t.elapsed() < t.duration*9/10 // later updates may not reach all nodes before the end
		t.updateRandomMember(turn, turn%recordRatio == 0 && canSpread)
	})
	for i, half := range halves {
		t.sim.After(t.duration*time.Duration(i)/2, func() { half.begin(t) })
		t.sim.After(t.duration*time.Duration(i+1)/2-1, func() { half.end(t) }) // 1 ns before the next half begins
	}
}

// repeat calls f at the frequency -rate during the whole run. turn is the
// number of the call: 1, 2 and so on.
func (t *trial) repeat(f func(turn int)) {
	turn := 0
	t.sim.Every(time.Duration(float64(time.Second)/t.rate), func() bool {
		turn++
		f(turn)
		return t.elapsed() < t.duration
	})
}

// updateRandomMember changes the metadata of a random member. The new metadata
// contains the given number. If record is true, the trial records how the
// update spreads.
func (t *trial) updateRandomMember(number int, record bool) {
	meta := metaOf(t.metaSize, number)
	picked := t.pick(1)
	if len(picked) == 0 {
		return
	}
	if record {
		t.updates.begin(t.sim.Now(), string(meta), t.othersThan(picked[0]))
	}
	picked[0].Update(meta)
}

// othersThan returns all healthy nodes except n.
func (t *trial) othersThan(n *sim.Node) (others []*sim.Node) {
	for _, o := range t.healthy() {
		if o != n {
			others = append(others, o)
		}
	}
	return others
}

// queueStats measures the broadcast queues and the traffic of all nodes in one
// half of the run.
type queueStats struct {
	name          string
	queued        series        // length of each node's queue, once per second
	sent          series        // bytes sent per second by each node
	trafficBefore []sim.Traffic // traffic of each node before this half
	begun         time.Duration // time at which this half began
	ended         bool
}

// begin starts the measurement.
func (s *queueStats) begin(t *trial) {
	s.queued = series{name: "broadcasts queued at a node, " + s.name, unit: broadcasts}
	s.sent = series{name: "bytes in packets sent by a node, " + s.name, unit: bytesPerSecond}
	s.begun = t.sim.Now()
	s.trafficBefore = t.traffic()
	t.sim.Every(time.Second, func() bool {
		for _, n := range t.sim.Running() {
			queued, _ := n.Queued() // without application messages
			s.queued.samples = append(s.queued.samples, float64(queued))
		}
		return !s.ended
	})
}

// end ends the measurement.
func (s *queueStats) end(t *trial) {
	s.ended = true
	for i, before := range s.trafficBefore {
		sent := t.sim.Nodes()[i].Traffic().BytesOut - before.BytesOut
		s.sent.samples = append(s.sent.samples, float64(sent)/(t.sim.Now()-s.begun).Seconds())
	}
}

// measureQueues measures how fast updates spread. It also adds the measured
// queue lengths and traffic to r.
func (t *trial) measureQueues(r *result) {
	t.measureUpdates(r, "event known")
	for _, half := range t.queueStats {
		if half.ended {
			r.series = append(r.series, half.queued, half.sent)
		}
	}
}

const (
	messageInterval      = 3 * time.Second  // between two messages, so that each usually spreads alone
	messageCheckInterval = time.Millisecond // between two checks of who has a message: the resolution of the result
	messageSize          = 100              // bytes; fits into any packet beside other messages
)

// messages broadcasts application messages while members change their metadata.
func messages(t *trial) {
	t.repeat(func(turn int) { t.updateRandomMember(turn, false) })
	turn := 0
	t.sim.Every(messageInterval, func() bool {
		if picked := t.pick(1); len(picked) > 0 {
			turn++
			t.broadcastMessage(picked[0], fmt.Sprintf("%0*d", messageSize, turn))
		}
		return t.elapsed() < t.duration-2*messageInterval // leaves time for the last message to spread
	})
}

// broadcastMessage makes node n broadcast a message, and records how the
// message spreads.
func (t *trial) broadcastMessage(n *sim.Node, message string) {
	t.updates.begin(t.sim.Now(), message, t.othersThan(n))
	n.Broadcast([]byte(message))
	receivers := t.updates.latest[message].audience
	t.sim.Every(messageCheckInterval, func() bool {
		done := 0 // number of nodes that have received the message or have ended
		for o := range receivers {
			if o.Ended() || o.Received(message) {
				done++
				t.updates.informed(t.sim.Now(), message, o)
			}
		}
		return done < len(receivers) && t.elapsed() < t.duration
	})
}

// measureMessages measures how fast application messages spread. The messages
// are recorded in t.updates; see broadcastMessage.
func (t *trial) measureMessages(r *result) {
	t.measureUpdates(r, "message known")
	almostAll := series{name: "message known at 99% of the nodes", unit: seconds}
	for _, x := range t.updates.all {
		at, ok := x.fractionInformed(0.99)
		almostAll.addIf(ok, at-x.began)
	}
	r.series = append(r.series, almostAll)
}
