package main

import (
	"time"

	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// leaveTimeout is the maximum time between the leave message of a node and the
// end of its process. It is the default of cluster.Options.LeaveTimeout.
const leaveTimeout = 5 * time.Second

// leave makes members leave, one per second. At the same time other members
// change their metadata so often that leave messages have to compete with many
// other broadcasts.
func leave(t *trial) {
	t.repeat(func(turn int) {
		for _, n := range t.pick(8) { // several candidates, because some are leaving
			if !t.faulty[n.Name] {
				n.Update(metaOf(t.metaSize, turn))
				return
			}
		}
	})
	turn := 0
	t.sim.Every(time.Second, func() bool {
		if turn == t.task.victims {
			return false
		}
		turn++
		for _, n := range t.pick(len(t.sim.Running())) {
			if !t.faulty[n.Name] {
				t.leaveAndStop(n, func() {})
				break
			}
		}
		return true
	})
}

// leaveAndStop makes a node leave. Its process ends when the leave message was
// acknowledged or sent often enough, or after leaveTimeout. Then leaveAndStop
// calls onStop.
func (t *trial) leaveAndStop(n *sim.Node, onStop func()) {
	t.faulty[n.Name] = true // excludes n from t.healthy
	begun := t.sim.Now()
	t.leaves.begin(begun, n.Name, t.healthy())
	stopped := false
	stop := func() {
		if !stopped {
			stopped = true
			t.leaveTimes.add(t.sim.Now() - begun)
			n.Kill()
			onStop()
		}
	}
	t.sim.After(leaveTimeout, stop)
	n.LeaveThen(stop)
}

// rolling restarts the nodes one after the other. Each node leaves and stops.
// After -down it starts again and joins another node.
func rolling(t *trial) {
	remaining := t.sim.Running()
	var restartNext func()
	restartNext = func() {
		if len(remaining) == 0 {
			return
		}
		n := remaining[0]
		remaining = remaining[1:]
		t.leaveAndStop(n, func() {
			t.sim.After(t.down, func() {
				t.leaves.end(n.Name)
				delete(t.faulty, n.Name)
				meta := metaOf(t.metaSize, len(remaining)) // different for each node
				restarted := t.sim.Restart(n, meta)
				t.updates.begin(t.sim.Now(), string(meta), t.othersThan(restarted))
				t.join(restarted)
				t.sim.After(time.Duration(float64(time.Second)/t.rate), restartNext)
			})
		})
	}
	restartNext()
}

// measureLeaves measures how fast leave messages spread, and how often a member
// that has left is declared dead.
func measureLeaves(t *trial, r *result) {
	perNode, perLeave := t.leaves.spreadTimes("leave known")
	// This series has no samples. The report shows the count in the column
	// "never".
	declaredDead := series{name: "members that left declared dead", unit: seconds, never: t.leftDeclaredDead}
	r.series = append(r.series, t.leaveTimes, perNode, perLeave, declaredDead)
}

// measureRollingRestarts measures how fast the other members are informed of
// the leaves and the restarts.
func measureRollingRestarts(t *trial, r *result) {
	measureLeaves(t, r)
	t.measureUpdates(r, "restart known")
}
