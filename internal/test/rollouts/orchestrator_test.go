package rollouts

// This file starts, stops and replaces members.

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// start starts a process in a slot, and waits until it is ready or has halted the
// rollout. A process whose start fails is restarted.
func (h *history) start(slot int) {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for {
		p := h.fleet.launch(slot, h.checker.settle())
		if p.required.has(bulk) {
			h.fleet.registry.beginOutage()
		}
		err := p.start(ctx)
		if err == nil {
			h.checker.ready(p, time.Since(begun))
			p.isReady.Store(true)
			return
		}
		if ctx.Err() != nil {
			h.checker.neverReady(p, errors.Join(err, p.list.Load().CheckReady()))
			return
		}
		h.fleet.trace.printf("%s fails: %v", p, err)
		h.stop(p, shutdown)
		time.Sleep(restartDelay)
	}
}

// startAll starts n processes within 200 ms, and waits for them.
func (h *history) startAll(firstSlot, n int) {
	var starts sync.WaitGroup
	for i := range n {
		starts.Go(func() {
			time.Sleep(upTo(h.fleet.rand, 200*ms))
			h.start(firstSlot + i)
		})
	}
	starts.Wait()
}

func (h *history) stop(p *process, how exit) {
	h.checker.settle()
	h.fleet.stop(p, how)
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
	slots := make([]int, n)
	for i := range slots {
		slots[i] = i
	}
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
	transfer := min(h.plan.Encoding+h.plan.Link.transferTime(h.plan.bytes), 5*time.Second)
	go func() {
		defer h.claims.repaired()
		time.Sleep(upTo(h.fleet.rand, transfer))
		h.stop(p, h.plan.senderExit)
		h.sleep(h.plan.Down)
		h.start(p.slot)
	}()
}
