package rollouts

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// An outcome is the result of a history.
type outcome struct {
	incomplete string    // the first violation of invariant 1
	lost       int       // the number of writes that violate invariant 2
	hang       string    // why a process was never ready
	exception  exception // the latest one that has applied

	waits       []time.Duration // from each start until ready
	localStates int             // calls of LocalState
}

// faults describes the promises that the history has broken.
func (o outcome) faults() (faults []string) {
	if o.incomplete != "" {
		faults = append(faults, o.incomplete)
	}
	if o.lost > 0 {
		faults = append(faults, fmt.Sprint(o.lost, " stable writes are lost"))
	}
	if o.hang != "" {
		faults = append(faults, o.hang)
	}
	return faults
}

// A checker checks the invariants.
type checker struct {
	fleet *fleet

	mu       sync.Mutex
	stable   writeSet
	isHalted bool // the rollout does not go on
	isSplit  bool // a process has started a second cluster, and could not know better
	outcome  outcome
}

// settle updates and returns the stable writes. Call it before the set of
// processes changes.
func (c *checker) settle() writeSet {
	var common writeSet
	for i, p := range c.fleet.processes() {
		if i == 0 {
			common = p.writes()
		}
		common = common.intersect(p.writes())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stable = c.stable.union(common)
	return c.stable
}

// holders returns the serving processes that have one of the writes.
func (c *checker) holders(writes writeSet) []*process {
	return slices.DeleteFunc(c.fleet.serving(), func(p *process) bool { return p.writes().intersect(writes).isEmpty() })
}

// ready checks invariant 1 for a process that has just become ready.
func (c *checker) ready(p *process, wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outcome.waits = append(c.outcome.waits, wait)
	missing := p.required.minus(p.writes())
	event := fmt.Sprintf("%s is ready after %v with %d members, and lacks %d of %d stable writes",
		p, wait.Round(ms), p.list.Load().NumMembers(), missing.len(), p.required.len())
	c.fleet.trace.printf("%s", event)
	if missing.isEmpty() || c.isSplit || c.outcome.incomplete != "" { // one violation causes further ones
		return
	}
	if e := excuseMissing(c.fleet.plan, p, missing, c.holders(missing)); e != none {
		c.outcome.exception, c.isSplit, c.isHalted = e, true, true
	} else {
		c.outcome.incomplete = event
	}
}

// neverReady records that a process has halted the rollout.
func (c *checker) neverReady(p *process, reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	event := fmt.Sprintf("%s is not ready after %v: %v", p, patience, reason)
	c.fleet.trace.printf("%s", event)
	if c.isHalted {
		return
	}
	c.isHalted = true
	if e := excuseHang(c.fleet.plan, p, c.holders(p.required)); e != none {
		c.outcome.exception = e
	} else {
		c.outcome.hang = event
	}
}

func (c *checker) hasHalted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isHalted
}

// resetCosts excludes the starts so far from the outcome.
func (c *checker) resetCosts() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outcome.waits = nil
	c.fleet.localStates.Store(0)
}

// finish checks invariant 2, and returns the outcome.
func (c *checker) finish() outcome {
	lost := c.settle()
	for _, p := range c.fleet.processes() {
		lost = lost.minus(p.writes())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isSplit {
		c.outcome.lost = lost.len()
	}
	c.outcome.localStates = int(c.fleet.localStates.Load())
	return c.outcome
}
