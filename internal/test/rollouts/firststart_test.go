package rollouts

// This file starts a cluster of which no member runs.

import (
	"slices"
	"sync"
	"time"
)

// deploy starts the first cluster, and waits until all members list each other.
func (h *history) deploy() {
	h.checker.begin(deploy)
	defer h.checker.end()
	var partition sync.WaitGroup
	if h.plan.Partition > 0 {
		partition.Go(h.partitionFirstStart)
	}
	if h.plan.disk && h.plan.strict {
		h.checker.require(only(bulk))
	}
	h.startCluster(h.plan.otherSlots())
	partition.Wait()
	h.awaitMeeting()
}

// restartAll stops all members, which loses the state, and starts them again.
func (h *history) restartAll() {
	stopping, others := h.fleet.processes(), h.plan.otherSlots()
	if h.plan.survive {
		stopping, others = h.fleet.stateful(), nil
	}
	var stops sync.WaitGroup
	for _, p := range stopping {
		stops.Go(func() {
			time.Sleep(upTo(h.fleet.rand, h.plan.Pause))
			h.fleet.stop(p, h.plan.stop)
		})
	}
	stops.Wait()
	h.checker.forgetWrites()
	h.checker.begin(restart)
	defer h.checker.end()
	h.sleep(h.plan.Down)
	h.startCluster(others)
	h.awaitMeeting()
}

// startCluster starts all stateful members and the members in some other slots, and waits
// for them.
func (h *history) startCluster(others []int) {
	slots := append(span(0, h.plan.size), others...)
	if !h.plan.inSequence {
		h.startAll(slots, h.plan.Spread)
		return
	}
	for _, slot := range slots {
		if !h.checker.hasHalted() {
			h.start(slot)
		}
	}
}

// awaitMeeting waits until each member lists all others.
func (h *history) awaitMeeting() {
	if !h.checker.hasHalted() && !await(2*patience, h.haveMet) {
		h.checker.neverMeet()
	}
}

func (h *history) haveMet() bool {
	all := h.fleet.processes()
	return !slices.ContainsFunc(all, func(p *process) bool {
		known := p.memberAddrs()
		return slices.ContainsFunc(all, func(other *process) bool { return !slices.Contains(known, other.addr) })
	})
}

// partitionFirstStart cuts some hosts off before a strict member can be ready. The
// members that become ready meanwhile get the bulk, so the others must load it.
func (h *history) partitionFirstStart() {
	h.sleep(h.plan.PartitionAt)
	var side []string
	for _, slot := range span(-h.plan.others, h.plan.size) {
		if chance(h.fleet.rand, 15) || !h.plan.isSeed(slot) && chance(h.fleet.rand, 70) {
			side = append(side, firstHostOf(slot))
		}
	}
	h.fleet.trace.printf("a partition cuts off %v", side)
	h.fleet.hosts.setFirewall(side)
	await(90*time.Second, func() bool { return len(h.fleet.serving()) > 0 }) // it may separate the seeds
	filled := h.fleet.serving()
	h.writeBulk(filled)
	h.sleep(h.plan.Partition) // longer than the loads that have begun before
	if h.plan.strict && len(filled) > 0 && common(h.fleet.serving()).has(bulk) {
		h.checker.require(only(bulk))
	}
	h.fleet.trace.printf("the partition heals")
	h.fleet.hosts.setFirewall(nil)
}

// restoreFromDisk gives a seed the bulk in its first seconds, when it may have met
// other members, but no strict one can be ready.
func (h *history) restoreFromDisk(p *process) {
	time.Sleep(upTo(h.fleet.rand, 5*time.Second))
	h.fleet.trace.printf("%s restores the bulk from its disk", p)
	must(p.write(bulk))
}
