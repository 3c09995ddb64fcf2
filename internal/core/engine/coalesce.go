package engine

import "github.com/memberlist/memberlist/internal/core/swim"

// outcome summarizes the queued events of one node.
type outcome struct {
	known               bool  // the node was a member before the queued events
	present             bool  // the node is a member after the queued events
	leave, join, update Place // of the latest event of each kind
}

// coalesce removes outdated events and returns the others. It reuses the memory
// of queue. At most one leave, one join and one update of each member remain,
// in this order. If an unknown node has joined and left again while its events
// were queued, none of them remains. Otherwise peers could fill the queue with
// such nodes. Conflicts and ping results are not removed.
func coalesce(queue []Event) []Event {
	outcomes := make(map[string]*outcome)
	for i := range queue {
		e := &queue[i]
		if !e.isChange() {
			continue
		}
		o := outcomes[e.Member.Name]
		if o == nil {
			o = &outcome{known: e.Kind != swim.Joined} // only a known member can leave or change
			outcomes[e.Member.Name] = o
		}
		o.add(e)
	}
	kept := queue[:0]
	for i := range queue {
		if e := queue[i]; !e.isChange() || outcomes[e.Member.Name].needs(&e) {
			kept = append(kept, e)
		}
	}
	clear(queue[len(kept):])
	return kept
}

// add updates the outcome with the next queued event of the node.
func (o *outcome) add(e *Event) {
	switch e.Kind {
	case swim.Departed:
		o.leave, o.present = e.place, false
	case swim.Joined:
		o.join, o.present = e.place, true
	default:
		o.update, o.present = e.place, true
	}
}

// needs reports whether an event of the node must still be delivered.
func (o *outcome) needs(e *Event) bool {
	switch e.Kind {
	case swim.Departed:
		return o.known && e.place == o.leave
	case swim.Joined:
		return o.present && e.place == o.join
	default:
		return o.present && e.place == o.update && e.place > o.join // a join includes earlier updates
	}
}
