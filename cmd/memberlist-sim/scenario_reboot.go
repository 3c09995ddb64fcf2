package main

import (
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// maxUpdates limits how often a member increments its incarnation number before
// it is restarted: fewer than maxUpdates times. The restarted process has lost
// this number, and begins with a low one again. A few are enough for the
// numbers of the members to differ.
const maxUpdates = 5

// checkInterval is the interval at which watchMissingMembers checks the member
// lists. Each check visits all lists, and the result is in seconds.
const checkInterval = 100 * time.Millisecond

// reboot crashes and restarts -victims members, one after another. The number
// of restarts per second is -rate.
func reboot(t *trial) {
	for _, n := range t.sim.Running() {
		for range t.rand.IntN(maxUpdates) {
			t.sim.After(time.Duration(t.rand.Int64N(int64(time.Second))), func() {
				if !n.Ended() {
					n.Update(nil) // increments the incarnation number
				}
			})
		}
	}
	victims := t.pick(t.task.victims)
	begin := 2 * time.Second // after all updates
	for i, n := range victims {
		at := begin + time.Duration(float64(i)/t.rate*float64(time.Second))
		t.sim.After(at, func() { t.crashAndRestart(n, fmt.Sprint("boot ", i)) })
		if i == len(victims)-1 {
			t.sim.After(at+t.down, func() { t.lastRestart = t.sim.Now() })
		}
	}
	t.watchMissingMembers()
}

// watchMissingMembers records the last time at which a running member is
// missing from a node's member list. The checks begin after the last restart.
func (t *trial) watchMissingMembers() {
	t.sim.Every(checkInterval, func() bool {
		if t.lastRestart > 0 && t.anyMemberMissing() {
			t.lastMissing = t.sim.Now()
		}
		return t.elapsed() < t.duration
	})
}

// anyMemberMissing reports whether any member list has fewer members than there
// are running nodes.
func (t *trial) anyMemberMissing() bool {
	running := t.sim.Running()
	for _, n := range running {
		if n.Machine().NumAlive() < len(running) {
			return true
		}
	}
	return false
}

// measureReboots measures how long after the last restart all member lists were
// complete again.
func measureReboots(t *trial, r *result) {
	last := series{name: "running member considered dead or unknown, after the last restart", unit: seconds}
	complete := t.lastRestart > 0 && t.lastMissing < t.sim.Now()-checkInterval // the last check found no missing member
	last.addIf(complete, max(0, t.lastMissing-t.lastRestart))
	r.series = append(r.series, last)
	measureRestarts(t, r)
}

// flapping counts how often healthy nodes add and remove members.
type flapping struct {
	changes map[*sim.Node]int // number of changes in the member list of each node
	last    time.Duration     // time of the latest change, since the beginning of the scenario
}

// recordFlapping counts an event if it means that a healthy node has added or
// removed a member.
func (t *trial) recordFlapping(n *sim.Node, x *swim.Event) {
	if !t.counting || t.faulty[n.Name] || x.Kind == swim.Updated {
		return
	}
	if t.flapping.changes == nil {
		t.flapping.changes = make(map[*sim.Node]int)
	}
	t.flapping.changes[n]++
	t.flapping.last = t.elapsed()
}

// measureStability measures how often healthy nodes add and remove members. It
// also measures two fractions of the healthy nodes at the end of the run: those
// that have removed all faulty members, and those that know all healthy
// members.
func (t *trial) measureStability(r *result) {
	changes := series{name: "membership changes at a healthy node per faulty member", unit: times}
	last := series{name: "last membership change at a healthy node", unit: seconds}
	noFaulty := series{name: "healthy nodes that know no faulty member", unit: fraction}
	allHealthy := series{name: "healthy nodes that know all healthy members", unit: fraction}
	healthy := t.healthy()
	knowNoFaulty, knowAllHealthy := 0, 0
	for _, n := range healthy {
		changes.samples = append(changes.samples, float64(t.flapping.changes[n])/float64(max(1, len(t.faulty))))
		knownFaulty, knownHealthy := 0, 0
		for row := range n.Machine().All {
			switch {
			case row.State > swim.Suspect: // dead or left
			case t.faulty[row.Name]:
				knownFaulty++
			default:
				knownHealthy++
			}
		}
		if knownFaulty == 0 {
			knowNoFaulty++
		}
		if knownHealthy == len(healthy) {
			knowAllHealthy++
		}
	}
	last.add(t.flapping.last)
	noFaulty.samples = append(noFaulty.samples, float64(knowNoFaulty)/float64(max(1, len(healthy))))
	allHealthy.samples = append(allHealthy.samples, float64(knowAllHealthy)/float64(max(1, len(healthy))))
	r.series = append(r.series, changes, last, noFaulty, allHealthy)
}
