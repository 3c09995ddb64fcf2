package rollouts

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// patience is how long the orchestrator waits for a process to be ready.
	patience = 5 * time.Minute
	// firewallTime is longer than any wait after which a node starts alone.
	firewallTime = 2 * time.Minute
	// restartDelay passes before a process whose start has failed runs again.
	restartDelay = 5 * time.Second
)

// A history is the orchestrator and the clients of a cluster.
type history struct {
	t       *testing.T
	plan    plan
	fleet   *fleet
	checker *checker
	claims  *claims
}

// play runs a script for a plan in virtual time, and adds the outcome to a
// summary. The test fails if the history breaks a promise.
func play(t *testing.T, seed uint64, p plan, script func(*history), all *summary) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{t: t, plan: p, claims: new(claims)}
		h.fleet = newFleet(t, p, h.endSender)
		h.checker = newChecker(h.fleet)
		script(h)
		o := h.checker.finish()
		all.add(seed, o)
		for _, fault := range o.faults {
			t.Error(fault)
		}
		if t.Failed() {
			t.Logf("plan:\n%s\nsteps:\n%s", p, h.fleet.trace)
		}
	})
}

// deployAndChange starts a cluster, fills it, and makes the plan's change.
func (h *history) deployAndChange() {
	h.deploy()
	if h.checker.hasHalted() {
		return
	}
	h.sleep(h.plan.Age)
	h.fill()
	switch h.plan.change {
	case roll:
		h.rollUnderWrites()
	case restart:
		h.restartAll()
	case shrink:
		h.scaleDown()
	}
	if !await(patience, h.checker.hasCaughtUp) {
		h.t.Error("a process that has started empty does not catch up")
	}
}

// fill writes the bulk, and waits until it is stable.
func (h *history) fill() {
	h.writeBulk(h.fleet.stateful())
	if !await(2*patience, func() bool { return common(h.fleet.stateful()).has(bulk) }) {
		h.t.Error("the data does not spread")
	}
	h.checker.require(only(bulk))
}

func (h *history) writeBulk(writers []*process) {
	for _, p := range writers {
		must(p.write(bulk))
		if h.plan.store == clusterMap { // only a Delegate's store does not spread it
			return
		}
	}
}

// startClients writes to random serving members until stop is called.
func (h *history) startClients() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	clients.Go(func() {
		for n := bulk + 1; n < maxWrites && h.plan.writes > 0 && ctx.Err() == nil; n++ {
			if serving := h.fleet.serving(); len(serving) > 0 {
				_ = serving[h.fleet.rand.IntN(len(serving))].write(n) // one that fails never becomes stable
			}
			time.Sleep(upTo(h.fleet.rand, 2*time.Second/time.Duration(h.plan.writes)))
		}
	})
	return func() {
		cancel()
		clients.Wait()
	}
}

// sleep waits for a time of the schedule.
func (h *history) sleep(d time.Duration) { time.Sleep(about(h.fleet.rand, d)) }

// await waits for a condition, and reports whether it has come true in time.
func await(limit time.Duration, condition func() bool) bool {
	for end := time.Now().Add(limit); !condition(); time.Sleep(time.Second) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
