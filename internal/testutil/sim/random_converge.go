package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// reconnects reports whether all nodes reconnect to failed members. If they do,
// nodes that know each other must agree without further joins.
func (w *runner) reconnects() bool {
	set := w.Settings()
	return set.Classic == 0 && set.Without&(swim.Reconcile|swim.JoinExchanges) == 0 && set.ReconcileTimeout >= time.Hour
}

// agree waits until all nodes agree. If all nodes reconnect to failed members,
// it joins only groups of nodes that do not know each other. Otherwise all
// nodes join other nodes repeatedly.
func (w *runner) agree() (err error) {
	done := false // stops the repeated joins
	if w.reconnects() {
		w.joinComponents()
	} else {
		w.rejoin(0, &done)
	}
	w.out.Bound = w.Settings().ConvergenceTime(w.names)
	w.out.Agreed, err = w.Await(w.out.Bound, 250*time.Millisecond)
	done = true
	return err
}

// joinComponents connects the groups of nodes that cannot find each other by
// themselves: one node of each group joins the first group.
func (w *runner) joinComponents() {
	groups := w.components()
	for _, group := range groups[1:] {
		w.out.Joins++
		group[0].Join(groups[0][0], nil)
	}
}

// rejoin makes every node join another node, and repeats that every two seconds
// until *done is true. In each round every node joins a different node.
func (w *runner) rejoin(round int, done *bool) {
	if *done {
		return
	}
	running := w.Running()
	for i, n := range running {
		if with := running[(i+round+1)%len(running)]; with != n {
			n.Join(with, nil)
		}
	}
	w.After(2*time.Second, func() { w.rejoin(round+1, done) })
}
