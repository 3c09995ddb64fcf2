package rollouts

import (
	"context"
	"slices"
	"strings"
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
func play(t *testing.T, p plan, script func(*history), all *summary) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{t: t, plan: p, claims: new(claims)}
		h.fleet = newFleet(t, p, h.endSender)
		h.checker = &checker{fleet: h.fleet}
		script(h)
		o := h.checker.finish()
		all.add(o)
		if faults := o.faults(); len(faults) > 0 {
			t.Error(strings.Join(faults, "; "))
		}
		if t.Failed() {
			t.Logf("plan:\n%s\nsteps:\n%s", p, h.fleet.trace)
		}
	})
}

// deploy starts the first cluster, and waits until all members list each other.
func (h *history) deploy() {
	h.startAll(0, h.plan.size)
	h.await("the first members do not meet", func() bool {
		return !slices.ContainsFunc(h.fleet.processes(), func(p *process) bool { return p.list.Load().NumMembers() < h.plan.size })
	})
}

// deployAndRoll starts a cluster, fills it, and replaces its members under writes.
func (h *history) deployAndRoll() {
	h.deploy()
	if h.checker.hasHalted() {
		return
	}
	h.sleep(h.plan.Age)
	h.fill()
	defer h.startClients()()
	time.Sleep(2 * time.Second) // for the first writes
	h.checker.resetCosts()
	h.claims.planExit(1 + h.fleet.rand.IntN(h.plan.size))
	if h.plan.firewall {
		h.raiseFirewall()
	}
	if h.plan.strategy == grow {
		h.startAll(h.plan.size, h.plan.width)
	}
	for range h.plan.rollouts {
		h.rollOut()
	}
	h.claims.planExit(0)
	h.claims.awaitRepair()
	time.Sleep(time.Second) // for the pull that follows the last join
}

// fill writes the bulk, and waits until it is stable.
func (h *history) fill() {
	writers := h.fleet.processes()
	if h.plan.store == clusterMap { // a Delegate's store does not gossip the bulk
		writers = writers[:1]
	}
	for _, p := range writers {
		must(p.write(bulk))
	}
	h.await("the data does not spread", func() bool { return h.checker.settle().has(bulk) })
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

// sleep waits for a time of the schedule.
func (h *history) sleep(d time.Duration) { time.Sleep(about(h.fleet.rand, d)) }

// await waits for a condition, and otherwise reports a failure.
func (h *history) await(failure string, condition func() bool) {
	for end := time.Now().Add(2 * patience); !condition(); time.Sleep(time.Second) {
		if time.Now().After(end) {
			h.t.Error(failure)
			return
		}
	}
}
