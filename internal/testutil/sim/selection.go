package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// Options.Select selects the members to which a node gossips. It is called
// regularly, and when the member table has changed. The library calls
// NodeSelectionDelegate.SelectNodes at the same times.
const (
	selectionInterval = time.Second           // time between regular calls
	selectionPause    = 50 * time.Millisecond // minimum time between two calls
)

// selector calls Options.Select for one node.
type selector struct {
	node    *Node
	version uint64        // version of the member table when a call was last made or scheduled
	latest  time.Duration // time of the latest call; 0 if there was none
	next    time.Duration // time of the next call
}

// noteChange schedules a call of Options.Select if the member table has changed
// since the latest call.
func (x *selector) noteChange() {
	n := x.node
	if n.sim.opt.Select == nil || n.machine.Version() == x.version {
		return
	}
	x.version = n.machine.Version()
	if at := max(n.sim.now, x.latest+selectionPause); x.latest == 0 || at < x.next {
		x.schedule(at)
	}
}

func (x *selector) schedule(at time.Duration) {
	x.next = at
	x.node.sim.events.add(at, x)
}

// run calls Options.Select, unless the call was rescheduled to another time.
func (x *selector) run(s *Sim) {
	n := x.node
	if n.gone || x.next != s.now {
		return
	}
	x.latest = s.now
	x.schedule(s.now + selectionInterval)
	if n.stalls.paused {
		return
	}
	x.version = n.machine.Version()
	n.machine.Select(s.time(), s.opt.Select(n))
	n.act()
}

// gossipTraffic counts the bytes of packets that carry only broadcasts.
type gossipTraffic struct {
	all       int // to all members
	crossZone int // to members in other zones
}

// noteGossip counts the bytes of a packet that carries only broadcasts.
func (n *Node) noteGossip(to *swim.Target, size int) {
	n.gossiped.all += size
	if at := n.sim.hostAt(to.Addr); at >= 0 && n.sim.hosts[at].zone != n.currentHost().zone {
		n.gossiped.crossZone += size
	}
}
