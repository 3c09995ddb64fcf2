package rollouts

// This file starts and stops processes.

import (
	"context"
	"errors"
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
		p := h.launch(slot)
		err := p.start(ctx)
		if err == nil {
			h.checker.ready(p, time.Since(begun))
			p.isReady.Store(true)
			time.Sleep(h.plan.Sidecar - time.Since(p.started)) // the sidecar has a readiness probe, too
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

// launch creates the next process of a slot.
func (h *history) launch(slot int) *process {
	h.checker.settle()
	isFirst := h.fleet.inSlot(slot) == nil && slot < h.plan.size
	p := h.fleet.launch(slot)
	h.checker.launched(p)
	switch {
	case !isFirst:
		h.fleet.registry.beginOutage()
	case h.plan.disk && p.role == stateful && h.plan.isSeed(slot):
		go h.restoreFromDisk(p)
	}
	return p
}

// startAll starts a process in each slot within some time, and waits for them.
func (h *history) startAll(slots []int, within time.Duration) {
	var starts sync.WaitGroup
	for _, slot := range slots {
		starts.Go(func() {
			time.Sleep(upTo(h.fleet.rand, within))
			h.start(slot)
		})
	}
	starts.Wait()
}

func (h *history) stop(p *process, how exit) {
	h.checker.settle()
	h.fleet.stop(p, how)
}
