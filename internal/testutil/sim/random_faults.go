package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// action is something that happens at random times in a random run: a fault, or
// a call by a user.
type action struct {
	name string
	do   func(w *runner)
}

// allActions are the actions from which each run draws its own. Some runs have
// further actions, such as forgeMembers.
var allActions = []action{
	{"crash", (*runner).crash},
	{"restart", (*runner).restart},
	{"move", (*runner).move},
	{"reuse address", (*runner).reuseAddress},
	{"readdress", (*runner).readdress},
	{"leave", (*runner).leave},
	{"rejoin", (*runner).rejoinLeft},
	{"new node", (*runner).addNode},
	{"many joins", (*runner).joinMany},
	{"join again", (*runner).joinAgain},
	{"hold", (*runner).hold},
	{"pause", (*runner).pause},
	{"partition", (*runner).partition},
	{"cut", (*runner).cutLinks},
	{"lossy link", (*runner).degradeLink},
	{"update", (*runner).update},
	{"broadcast", (*runner).broadcast},
	{"remove", (*runner).remove},
	{"burst", (*runner).burst},
	{"isolate", (*runner).cutOff},
	{"reset watches", (*runner).resetWatches},
}

// chooseFaults draws the actions of this run. An action that is in w.actions
// several times is done more often.
func (w *runner) chooseFaults() {
	w.pace = w.randomBetween(50*time.Millisecond, 3*time.Second)
	for _, a := range allActions {
		if w.withProbability(0.4) {
			for range 1 + w.rand.IntN(4) {
				w.actions = append(w.actions, a)
			}
		}
	}
	for len(w.actions) < 3 {
		w.actions = append(w.actions, allActions[w.rand.IntN(len(allActions))])
	}
	// This choice has its own random source, so that it does not change
	// anything else in the run of a seed.
	if rand.New(rand.NewPCG(w.out.Seed, 1<<35)).IntN(4) == 0 {
		w.outsider = w.Outsider()
		w.actions = append(w.actions, action{"forged members", (*runner).forgeMembers})
	}
}

// forgeMembers sends a node forged alive messages about members that do not
// exist.
func (w *runner) forgeMembers() {
	n := w.anyNode(isMember)
	if n == nil {
		return
	}
	for range 1 + w.rand.IntN(5) {
		w.forged++
		w.outsider.Send(n, w.outsider.Invent(fmt.Sprint("forged-", w.forged), 1))
	}
}

// injectFault does one random action and schedules the next.
func (w *runner) injectFault() {
	if w.stable {
		return
	}
	w.acts++
	w.actions[w.rand.IntN(len(w.actions))].do(w)
	w.After(w.randomBetween(0, 2*w.pace), w.injectFault)
}

// anyNode draws a running node that is not paused and for which fit returns
// true. It returns nil if there is none.
func (w *runner) anyNode(fit func(*Node) bool) *Node {
	fits := slices.DeleteFunc(w.Running(), func(n *Node) bool { return n.stalls.paused || !fit(n) })
	if len(fits) == 0 {
		return nil
	}
	return fits[w.rand.IntN(len(fits))]
}

func isMember(n *Node) bool { return !n.machine.HasLeft() }
func hasLeft(n *Node) bool  { return n.machine.HasLeft() }

// crash ends a process, unless only two are running. In half of the cases its
// host fails, too. Otherwise it is killed or shut down.
func (w *runner) crash() {
	running := w.Running()
	if len(running) < 3 {
		return
	}
	n := running[w.rand.IntN(len(running))]
	switch w.rand.IntN(4) {
	case 0:
		n.Kill()
	case 1:
		n.Shutdown()
	default:
		n.Crash()
	}
}

// resetWatches resets the watch streams to a node that runs on.
func (w *runner) resetWatches() {
	if n := w.anyNode(isMember); n != nil {
		n.ResetWatchers()
	}
}

// endedNode draws a node that has ended and whose name and address are not in
// use. It returns nil if there is none.
func (w *runner) endedNode() *Node {
	latest := make(map[string]*Node) // the latest node with each name
	for _, n := range w.Sim.nodes {
		latest[n.Name] = n
	}
	var unused []*Node
	for _, n := range w.Sim.nodes {
		if n.gone && latest[n.Name] == n && n.currentHost().node == nil {
			unused = append(unused, n)
		}
	}
	if len(unused) == 0 {
		return nil
	}
	return unused[w.rand.IntN(len(unused))]
}

// restart restarts a node that has ended, at its old address. If no node has
// ended, it ends a running node instead.
func (w *runner) restart() {
	if old := w.endedNode(); old != nil {
		w.join(w.Restart(old, w.meta()))
		return
	}
	w.crash()
}

// move restarts a node that has ended, at a new address. If no node has ended,
// it ends a running node instead.
func (w *runner) move() {
	if old := w.endedNode(); old != nil {
		w.join(w.Move(old, w.meta()))
		return
	}
	w.crash()
}

// reuseAddress starts a node with a new name at the address of a node that has
// ended. If no node has ended, or if too many are running, it ends a running
// node instead.
func (w *runner) reuseAddress() {
	if old := w.endedNode(); old != nil && len(w.Running()) < maxNodes {
		w.names++
		w.join(w.startAt(old.host, fmt.Sprintf("n%d", w.names), w.meta()))
		return
	}
	w.crash()
}

// readdress changes the address of a running node's host.
func (w *runner) readdress() {
	if n := w.anyNode(isMember); n != nil {
		n.Readdress(w.randomBetween(0, 3*time.Second))
	}
}

// leave makes a node leave. Most processes end soon afterwards.
func (w *runner) leave() {
	n := w.anyNode(isMember)
	if n == nil || len(w.Running()) < 3 {
		return
	}
	n.Leave()
	if w.withProbability(0.7) {
		w.After(w.randomBetween(0, 10*time.Second), func() {
			if !n.gone && n.machine.HasLeft() {
				n.Kill()
			}
		})
	}
}

// rejoinLeft makes a node that has left join again. If there is no such node,
// it makes one leave.
func (w *runner) rejoinLeft() {
	if n := w.anyNode(hasLeft); n != nil {
		w.join(n)
		return
	}
	w.leave()
}

// maxNodes is the maximum number of running nodes.
const maxNodes = 40

// addNode starts a node with a new name, unless maxNodes nodes are running.
func (w *runner) addNode() {
	if len(w.Running()) < maxNodes {
		w.startNew()
	}
}

// joinMany starts up to seven nodes at once.
func (w *runner) joinMany() {
	for range w.rand.IntN(8) {
		w.addNode()
	}
}

// joinAgain makes a member join another node, although it is in the cluster
// already.
func (w *runner) joinAgain() {
	if n := w.anyNode(isMember); n != nil {
		w.join(n)
	}
}

// hold delays the messages of a few nodes for a while. Their timers keep
// running.
func (w *runner) hold() {
	for range 1 + w.rand.IntN(3) {
		if n := w.anyNode(isMember); n != nil {
			n.DelayMessages()
			w.After(w.randomBetween(100*time.Millisecond, 15*time.Second), n.DeliverDelayed)
		}
	}
}

// pause stops a few processes for a while, including their timers.
func (w *runner) pause() {
	for range 1 + w.rand.IntN(3) {
		if n := w.anyNode(func(*Node) bool { return true }); n != nil {
			n.Pause()
			w.After(w.randomBetween(100*time.Millisecond, 20*time.Second), n.Resume)
		}
	}
}

// partition splits the cluster into two or three parts for a while.
func (w *runner) partition() {
	sides := 2 + w.rand.IntN(2)
	for _, n := range w.Running() {
		n.Partition(w.rand.IntN(sides))
	}
	w.After(w.randomBetween(time.Second, 30*time.Second), w.Heal)
}

// cutOff disconnects one member from all others for some seconds, two or three
// times in a row.
func (w *runner) cutOff() {
	n := w.anyNode(isMember)
	if n == nil {
		return
	}
	at := w.now
	for range 2 + w.rand.IntN(2) {
		w.At(at, func() { w.isolate(n, true) })
		at += w.randomBetween(5*time.Second, 20*time.Second)
		w.At(at, func() { w.isolate(n, false) })
		at += w.randomBetween(time.Second, 5*time.Second)
	}
}

// isolate disconnects a node from all others if cut is true, and reconnects it
// otherwise. After the end of all faults it disconnects no node.
func (w *runner) isolate(n *Node, cut bool) {
	switch {
	case n.gone:
	case cut && !w.stable:
		n.Partition(isolated + n.index) // no other node is on this side
	case !cut:
		n.Partition(0)
	}
}

// isolated is the number of the first partition side for a single node. Each
// node has its own such side.
const isolated = 1 << 20

// cutLinks cuts a few links in one direction.
func (w *runner) cutLinks() {
	for range 1 + w.rand.IntN(5) {
		from, to := w.anyNode(isMember), w.anyNode(isMember)
		if from == nil || to == nil || from == to {
			continue
		}
		w.Cut(from, to)
		w.After(w.randomBetween(time.Second, 20*time.Second), func() { w.Reconnect(from, to) })
	}
}

// degradeLink makes one host lose a random share of its incoming or outgoing
// packets for a while.
func (w *runner) degradeLink() {
	n := w.anyNode(isMember)
	if n == nil {
		return
	}
	l := n.Links()
	if w.withProbability(0.5) {
		l.LossIn = w.rand.Float64()
	} else {
		l.LossOut = w.rand.Float64()
	}
	w.After(w.randomBetween(time.Second, 20*time.Second), func() { *l = Links{} })
}

// update changes the metadata of a random member.
func (w *runner) update() {
	if n := w.anyNode(isMember); n != nil {
		n.Update(w.meta())
	}
}

// broadcast broadcasts a user message.
func (w *runner) broadcast() {
	if n := w.anyNode(isMember); n != nil {
		n.Broadcast(fmt.Appendf(nil, "message %d %0*d", w.acts, 1+w.rand.IntN(200), 0))
	}
}

// remove makes a node announce that a random other member has left, whether
// that member is alive or dead.
func (w *runner) remove() {
	remover := w.anyNode(isMember)
	if remover == nil {
		return
	}
	skip := w.rand.IntN(remover.machine.Len()) // rows before the removed member
	for x := range remover.machine.All {
		if skip--; skip < 0 {
			if x.Name != remover.Name {
				remover.Remove(x.Name)
			}
			return
		}
	}
}

// burst sets the packet loss of the whole network to a random value for up to
// five seconds.
func (w *runner) burst() {
	previous := w.Network().Loss
	w.Network().Loss = w.rand.Float64()
	w.After(w.randomBetween(100*time.Millisecond, 5*time.Second), func() {
		if !w.stable {
			w.Network().Loss = previous
		}
	})
}
