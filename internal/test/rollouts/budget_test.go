package rollouts

// This file has the budgets of invariant 5.

import (
	"sync/atomic"
	"time"
)

// traffic is what the nodes of a history have spent.
type traffic struct {
	localStates int // calls of LocalState, also for dials that fail
	copies      int // calls of MergeRemoteState
	connections int // those that were accepted
}

func (t traffic) plus(more traffic) traffic {
	return traffic{t.localStates + more.localStates, t.copies + more.copies, t.connections + more.connections}
}

// A meter counts the traffic of the change in progress, and its causes.
type meter struct {
	localStates, copies, connections atomic.Int64

	starts atomic.Int64 // of processes, including visitors
	joins  atomic.Int64 // addresses that the programs' own calls of Join have reached
}

func (m *meter) reset() {
	for _, n := range []*atomic.Int64{&m.localStates, &m.copies, &m.connections, &m.starts, &m.joins} {
		n.Store(0)
	}
}

func (m *meter) spent() traffic {
	return traffic{int(m.localStates.Load()), int(m.copies.Load()), int(m.connections.Load())}
}

// budget returns what a change may have spent after some time. Each process may deal
// a few times with each new one, and has periodic work. The factors are about twice
// what the costliest of 1,000 histories need.
func (m *meter) budget(c change, members int, elapsed time.Duration) traffic {
	const (
		overlap             = 3 // replacements and visitors that run beside the members
		copiesPerStart      = 4
		copyInterval        = 8 * time.Second
		connectionsPerStart = 12
		connectionInterval  = time.Second
	)
	processes, starts, joins := members+overlap, int(m.starts.Load()), int(m.joins.Load())
	budget := traffic{
		copies:      processes*(copiesPerStart*starts+int(elapsed/copyInterval)) + 2*joins,
		connections: processes*(connectionsPerStart*starts+int(elapsed/connectionInterval)) + joins,
	}
	if c != roll { // all members keep asking each other for the state
		budget.connections *= 2
	}
	return budget
}
