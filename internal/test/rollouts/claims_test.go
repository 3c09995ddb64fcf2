package rollouts

import (
	"slices"
	"sync"
)

// claims decides who ends a process: a rollout, or the unplanned exit of a member
// that answers a join. Together they never end all members that have the data.
type claims struct {
	mu        sync.Mutex
	claimed   []*process
	joinsLeft int           // until the unplanned exit; 0: none is planned
	repair    chan struct{} // not nil until that member's replacement is ready
}

// planExit lets the member that answers the nth join from now on exit.
func (c *claims) planExit(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.joinsLeft = n
}

// claim waits until no member is missing, and claims the result of choose.
func (c *claims) claim(choose func() *process) *process {
	for {
		c.awaitRepair()
		if p := c.tryClaim(choose); p != nil {
			return p
		}
	}
}

func (c *claims) tryClaim(choose func() *process) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.repair != nil {
		return nil
	}
	p := choose()
	c.claimed = append(c.claimed, p)
	return p
}

// claimSender counts a join, and reports whether its sender must exit now. The
// caller must then call repaired.
func (c *claims) claimSender(sender *process, serving []*process) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	staying := slices.DeleteFunc(serving, func(p *process) bool { return slices.Contains(c.claimed, p) })
	if c.joinsLeft == 0 || len(staying) < 2 || !slices.Contains(staying, sender) {
		return false
	}
	c.joinsLeft--
	if c.joinsLeft > 0 {
		return false
	}
	c.repair = make(chan struct{})
	return true
}

func (c *claims) repaired() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.repair)
	c.repair = nil
}

func (c *claims) awaitRepair() {
	c.mu.Lock()
	repair := c.repair
	c.mu.Unlock()
	if repair != nil {
		<-repair
	}
}
