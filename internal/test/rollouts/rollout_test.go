package rollouts

// This file replaces the stateful members in rolling deploys.

import (
	"slices"
	"sync"
	"time"
)

// rollUnderWrites does the plan's rollouts while clients write.
func (h *history) rollUnderWrites() {
	defer h.startClients()()
	time.Sleep(2 * time.Second) // for the first writes
	h.checker.begin(roll)
	defer h.checker.end()
	h.claims.planExit(1 + h.fleet.rand.IntN(h.plan.size))
	if h.plan.firewall {
		h.raiseFirewall()
	}
	if h.plan.strategy == grow {
		h.startAll(span(h.plan.size, h.plan.size+h.plan.width), 200*ms)
	}
	for range h.plan.rollouts {
		h.rollOut()
	}
	h.claims.planExit(0)
	h.claims.awaitRepair()
	time.Sleep(time.Second) // for the pull that follows the last join
}

// raiseFirewall separates the running processes from later ones for firewallTime.
func (h *history) raiseFirewall() {
	var old []string
	for _, p := range h.fleet.processes() {
		old = append(old, p.host)
	}
	h.fleet.hosts.setFirewall(old)
	h.fleet.trace.printf("a firewall separates new hosts from the old ones")
	time.AfterFunc(firewallTime, func() {
		h.fleet.hosts.setFirewall(nil)
		h.fleet.trace.printf("the firewall is removed")
	})
}

// rollOut replaces each member once, unless the rollout halts.
func (h *history) rollOut() {
	step, width := h.stopThenStart, 1
	if h.plan.strategy == surge {
		step, width = h.startThenStop, h.plan.width
	}
	var steps sync.WaitGroup
	turns := make(chan struct{}, width)
	h.pause()
	for _, slot := range h.slots() {
		turns <- struct{}{}
		old := h.claims.claim(func() *process { return h.fleet.inSlot(slot) })
		if h.checker.hasHalted() {
			break
		}
		steps.Go(func() {
			step(old)
			<-turns
		})
	}
	steps.Wait()
}

// slots returns the members' slots in the order of a rollout.
func (h *history) slots() []int {
	n := h.plan.size
	if h.plan.strategy == grow {
		n += h.plan.width
	}
	slots := span(0, n)
	if h.plan.reverse {
		slices.Reverse(slots)
	}
	return slots
}

func (h *history) stopThenStart(old *process) {
	h.stop(old, h.plan.stop)
	h.sleep(h.plan.Down)
	h.start(old.slot)
	h.pause()
}

func (h *history) startThenStop(old *process) {
	h.sleep(h.plan.Down)
	h.start(old.slot)
	h.pause()
	if !h.checker.hasHalted() {
		h.stop(old, h.plan.stop)
	}
}

// pause waits between two steps, and until no member is missing.
func (h *history) pause() {
	h.sleep(h.plan.Pause)
	h.claims.awaitRepair()
}

// endSender is called when a process answers a join. If the plan says so, the
// process exits during the transfer, and is replaced.
func (h *history) endSender(p *process) {
	if h.plan.senderExit == "" || !h.claims.claimSender(p, h.fleet.serving()) {
		return
	}
	transfer := min(h.plan.copyTime(), 5*time.Second)
	go func() {
		defer h.claims.repaired()
		time.Sleep(upTo(h.fleet.rand, transfer))
		h.stop(p, h.plan.senderExit)
		h.sleep(h.plan.Down)
		h.start(p.slot)
	}()
}
