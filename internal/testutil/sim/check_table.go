package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// checkPeriod is the interval between checks of all rows of all member tables.
const checkPeriod = time.Second

// run checks the tables of all running nodes, once per checkPeriod. It skips
// nodes that are paused or were paused within the last checkPeriod, because
// their timers are late.
func (c *checker) run(s *Sim) {
	s.events.add(s.now+checkPeriod, c)
	for _, n := range s.nodes {
		if !n.gone && !n.stalls.paused && s.now > n.checked.resumed+checkPeriod {
			c.checkTable(n)
		}
	}
}

// checkTable checks all rows of a node's table, and its counters.
func (c *checker) checkTable(n *Node) {
	s := c.sim
	alive := 0
	names := len(c.owners) // c.owners has one entry per node name
	longest := s.opt.Settings.longestSuspicion(names)
	longest += c.extraSuspicionTime(n, longest)
	for row := range n.machine.All {
		if aliveOrSuspect(row.State) {
			alive++
		}
		if row.Name == n.Name {
			continue
		}
		c.checkRow(n, row.Name)
		age := s.time().Sub(row.Since)
		suspectFor := s.now - n.checked.row(row.Name).suspectedAt // a member may be accused again after it has refuted
		switch {
		case row.State == swim.Suspect && suspectFor > longest:
			s.violate(n, row.Name, invMaxSuspicion, "suspect for %v, longer than %v", suspectFor, longest)
		case !aliveOrSuspect(row.State) && age > s.opt.Settings.GossipToTheDeadTime:
			s.violate(n, row.Name, invReap, "%v for %v", row.State, age)
		}
	}
	if alive != n.machine.NumAlive() {
		s.violate(n, "", invCounts, "counts %d living members, has %d", n.machine.NumAlive(), alive)
	}
	if n.machine.Len() > names {
		s.violate(n, "", invBounds, "knows %d members of %d", n.machine.Len(), names)
	}
	// A node has a separate list of failed members, which it pings to reconnect
	// to them.
	if n.machine.NumFailed() > names {
		s.violate(n, "", invBounds, "pings %d failed members of %d", n.machine.NumFailed(), names)
	}
}

// silenceLimit is the number of probe intervals without a received message after
// which a node does not trust its own link.
const silenceLimit = 3

// noteReceived records for the checker that the node has received a message.
func (n *Node) noteReceived() {
	if n.sim.now-n.checked.receivedAt > silenceLimit*n.sim.opt.Settings.ProbeInterval {
		n.checked.silenceEnd = n.sim.now
	}
	n.checked.receivedAt = n.sim.now
}

// extraSuspicionTime returns how much longer than usualMax a suspicion may
// last. While a node receives no messages, and shortly afterwards, its
// suspicions do not expire, because refutations may be missing. This exception
// ends when the node has received nothing for the time of the longest probe and
// of the longest suspicion.
func (c *checker) extraSuspicionTime(n *Node, usualMax time.Duration) time.Duration {
	interval := c.sim.opt.Settings.ProbeInterval
	switch {
	case n.without&swim.Corroboration != 0:
		return 0
	case c.sim.now-n.checked.resumed < usualMax+(silenceLimit+2)*interval:
		return c.sim.now // no limit: the node was paused, and first waits for refutations
	case c.sim.now-n.checked.receivedAt > silenceLimit*interval, c.sim.now-n.checked.silenceEnd < usualMax:
		longestProbe := time.Duration(c.sim.opt.Settings.AwarenessMax) * interval
		return usualMax + longestProbe + (silenceLimit+3)*interval
	}
	return 0
}

// maxWakeups is the maximum number of times that a node may be woken at the
// same virtual time. More would be a busy loop.
const maxWakeups = 8

// checkDeadline checks the time at which the node wants to be woken next. It
// must be within a ProbeInterval, and not immediately after a wakeup.
func (c *checker) checkDeadline(n *Node) {
	s, observed := c.sim, &n.checked
	at, ok := n.machine.Deadline()
	interval := s.opt.Settings.ProbeInterval
	if interval > 0 && (!ok || since(at) > s.now+interval) {
		s.violate(n, "", invDeadline, "wants to be woken at %v (%v)", since(at), ok)
	}
	if !observed.byTimer {
		return
	}
	if observed.wokenAt != s.now {
		observed.wokenAt, observed.wakeups = s.now, 0
	}
	observed.wakeups++
	if observed.wakeups > maxWakeups || ok && since(at) <= s.now {
		s.violate(n, "", invDeadline, "was woken and wants to be woken again immediately")
	}
}

// checkPacket checks that a packet is not larger than PacketSize.
func (c *checker) checkPacket(n *Node, packet []byte) {
	if len(packet) > c.sim.opt.Settings.PacketSize {
		c.sim.violate(n, "", invBudget, "sent %d bytes", len(packet))
	}
}
