// Package workload runs a kind of Delegate through a situation, in virtual time
// and with either library, and returns figures. It judges nothing: that is the
// job of TestDelegates.
//
// The program is a set of numbered writes. By default it has one
// TransmitLimitedQueue, queues each broadcast again that is new to it, and
// its state is the whole set. A Kind changes one of these things.
package workload

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// A Cell is a kind of Delegate in a situation.
type Cell struct {
	Kind      Kind
	Situation Situation
	Members   int

	BroadcastRate int // of the members that run this library; 0 means the default
}

// Play runs the cell with a library. The seed determines the writes, the
// network and the choices of this library, but not those of the reference, nor
// the order of goroutines.
func (cell Cell) Play(t *testing.T, library harness.Kind, seed uint64) (f Figures) {
	for run := range uint64(cell.Situation.Runs()) {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{Cell: cell, t: t, library: library, random: rand.New(rand.NewPCG(seed, run))}
			defer c.close()
			c.form()
			cell.Situation.play(c)
			c.addTo(&f)
		})
	}
	return f
}
