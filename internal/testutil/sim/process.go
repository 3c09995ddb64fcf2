package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// Crash ends the process and its host. Connections to the host then time out.
func (n *Node) Crash() { n.end(false) }

// Kill ends the process. Its host still runs and refuses connections, and ends
// the watch streams without a goodbye.
func (n *Node) Kill() {
	n.endWatchers(swim.WatchBroken)
	n.end(true)
}

// Shutdown is like Kill, but the process says goodbye to its watchers. So only
// probes find that it has ended.
func (n *Node) Shutdown() {
	if !n.gone && !n.stalls.paused {
		n.machine.SayGoodbye(n.sim.time())
		n.act()
	}
	n.endWatchers(swim.WatchClosed)
	n.end(true)
}

// end ends the process. If hostRuns is true, its host continues to run and
// refuses connections.
func (n *Node) end(hostRuns bool) {
	if n.gone {
		return
	}
	n.trace("crashes")
	n.sim.faults[Crashed]++
	n.gone, n.checked.ended = true, n.sim.now
	h := n.currentHost()
	h.node, h.refuses = nil, hostRuns
	for _, e := range n.stalls.in {
		if p, ok := e.(*packet); ok {
			n.sim.recycle(p)
		}
	}
	n.watches, n.watchers = nil, nil
	n.stalls = stalls{}
	n.messages = messages{}
	n.received, n.machine, n.shared = nil, nil, nil
}

// Restart starts a new process with the name and address of a process that has
// ended. The new process has no state except the given metadata.
func (s *Sim) Restart(old *Node, meta []byte) *Node {
	s.faults[Restarted]++
	return s.startAt(old.host, old.Name, meta)
}

// Move starts a new process with the name of a process that has ended, at a new
// address.
func (s *Sim) Move(old *Node, meta []byte) *Node {
	s.faults[Restarted]++
	s.faults[Moved]++
	return s.startAt(s.newHost(), old.Name, meta)
}

// Readdress changes the address of a running node's host. The node detects the
// change after the given delay, and then announces the new address.
func (n *Node) Readdress(delay time.Duration) {
	s, old := n.sim, n.currentHost()
	s.faults[Readdressed]++
	n.host = s.newHost()
	h := n.currentHost()
	h.node, h.name, h.side, h.zone, h.links = n, n.Name, old.side, old.zone, old.links
	old.node, old.refuses, old.left = nil, false, s.now
	n.trace("is at %v now", h.addr)
	s.After(delay, func() { n.noticeAddress(h) })
}

// noticeAddress makes the node announce the address of host h. It does nothing
// if the node has moved to another host in the meantime. A paused node
// announces the address after it was resumed.
func (n *Node) noticeAddress(h *host) {
	s := n.sim
	switch {
	case n.gone || n.currentHost() != h:
	case n.stalls.paused:
		s.After(time.Second, func() { n.noticeAddress(h) })
	default:
		n.machine.Move(s.time(), h.addr)
		n.act()
	}
}

// Leave makes the node leave the cluster. The process continues to run.
func (n *Node) Leave() { n.LeaveThen(nil) }

// LeaveThen makes the node leave the cluster. callback, unless nil, is called
// when a real process could exit: when the leave message was acknowledged or
// was sent often enough. If there are no other members, it is called
// immediately.
func (n *Node) LeaveThen(callback func()) {
	n.trace("leaves")
	sent, acked := make(chan struct{}), make(chan struct{}) // never closed here; Node.act finds them in the machine's output
	n.whenLeft = callback
	wait := n.machine.Leave(n.sim.time(), sent, acked)
	n.act()
	if !wait {
		n.leaveEnded()
	}
}

// leaveEnded schedules the function that was passed to LeaveThen.
func (n *Node) leaveEnded() {
	if n.whenLeft != nil {
		n.sim.After(0, n.whenLeft)
		n.whenLeft = nil
	}
}

// Rejoin makes a node that has left a member again.
func (n *Node) Rejoin() {
	n.trace("rejoins")
	n.machine.Rejoin(n.sim.time())
	n.act()
}

// Update changes the node's metadata.
func (n *Node) Update(meta []byte) {
	n.trace("updates its meta to %q", meta)
	n.machine.Update(n.sim.time(), meta, nil)
	n.act()
}

// Remove makes the node announce that another member has left.
func (n *Node) Remove(name string) {
	n.trace("removes %s", name)
	n.sim.faults[ForceRemoved]++
	n.machine.ForceRemove(n.sim.time(), name)
	n.act()
	if c := n.sim.checker; c != nil { // a dead member that has left now causes no event
		c.checkRow(n, name)
	}
}
