package rollouts

import "time"

// longestDeparture is the longest time between two departures. It includes a
// periodic push/pull.
const longestDeparture = 45 * time.Second

// scaleDown lets all stateful members but one leave, one after another. The first and some
// others have a write that only a handover saves.
func (h *history) scaleDown() {
	h.checker.begin(shrink)
	var handedOver writeSet
	for n := bulk + 1; len(h.fleet.stateful()) > 1; n++ {
		p := h.nextToLeave(handedOver)
		if handedOver.isEmpty() || chance(h.fleet.rand, 20) {
			h.fleet.trace.printf("%s has write %d behind a backlog", p, n)
			p.replica.(*delegateReplica).writeBehindBacklog(n)
			handedOver.add(n)
		}
		h.checker.leaving(p, handedOver)
		h.stop(p, leave)
		pause := longestDeparture
		if chance(h.fleet.rand, 30) {
			pause = h.plan.Pause
		}
		time.Sleep(upTo(h.fleet.rand, pause))
		h.checker.left(p, handedOver)
	}
}

// nextToLeave prefers a stateful member that has one of the writes.
func (h *history) nextToLeave(writes writeSet) *process {
	candidates := h.checker.holders(writes)
	if len(candidates) == 0 || chance(h.fleet.rand, 20) {
		candidates = h.fleet.stateful()
	}
	return candidates[h.fleet.rand.IntN(len(candidates))]
}
