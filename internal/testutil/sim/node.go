package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Node is one process, from its start until it crashes or is killed. A
// restarted process is another Node, even with the same name and address.
type Node struct {
	Name string

	sim        *Sim
	index      int // in Sim.nodes
	host       int // number of its host
	machine    *swim.Machine
	messages   messages            // user messages
	received   map[string]struct{} // user messages received before
	wakeup     wakeup
	inProgress [swim.NumPurposes]bool // for each purpose, whether a push/pull is in progress
	serving    int                    // number of push/pulls that the node is answering
	idle       time.Duration          // when the node will have answered all of them
	gone       bool                   // the process has ended
	stalls     stalls
	traffic    Traffic
	whenLeft   func()    // called when the leave message was acknowledged or sent often enough
	checked    nodeState // the state that the checker keeps
	gossiped   gossipTraffic
	watches    map[uint32]*watch // the open watch streams of this node, by sequence number
	watchers   []*watch          // those of other nodes to this one
	selector   selector
	without    swim.Rule // disabled rules
	shared     *shared   // nil: the node shares no data
}

// Traffic counts what a node has sent and received.
type Traffic struct {
	PacketsOut, PacketsIn      int
	BytesOut, BytesIn          int
	Messages                   int // in packets received
	Streams                    int // streams opened
	StreamBytes                int // size of sent push/pull states
	Reconnects, ReconnectBytes int // number and bytes of pings without broadcasts; most of them are reconnect pings to failed members
}

// Machine returns the node's protocol machine, which must not be changed. It is
// nil after the process has ended.
func (n *Node) Machine() *swim.Machine { return n.machine }

// Traffic returns the node's counters.
func (n *Node) Traffic() Traffic { return n.traffic }

// Ended reports whether the process has ended.
func (n *Node) Ended() bool { return n.gone }

// Queued returns the numbers of queued membership broadcasts and user messages.
func (n *Node) Queued() (broadcasts, messages int) {
	return n.machine.Queued(), n.messages.queue.Len()
}

// String returns the name and the number of the process.
func (n *Node) String() string { return fmt.Sprintf("%s#%d", n.Name, n.index) }

// Start starts a process with the given name, at a new address.
func (s *Sim) Start(name string, meta []byte) *Node {
	return s.startAt(s.newHost(), name, meta)
}

// startAt starts a process on an existing host.
func (s *Sim) startAt(hostNum int, name string, meta []byte) *Node {
	n := &Node{Name: name, sim: s, index: len(s.nodes), host: hostNum}
	n.wakeup.node, n.selector.node = n, n
	n.messages.start(n)
	h := s.hosts[hostNum]
	h.reused = h.reused || h.name != "" && h.name != name
	h.node, h.refuses, h.name = n, false, name
	s.nodes = append(s.nodes, n)
	p := s.opt.Settings.Params
	rng := rand.New(rand.NewPCG(s.opt.Seed, uint64(n.index)+1))
	p.Name, p.Intern, p.FirstSeq = name, s.idents.intern, rng.Uint32()
	p.FirstIncarnation = swim.IncarnationAt(s.time())
	p.RetransmitMult, p.Room = s.opt.Settings.RetransmitMult, n.budget
	if s.opt.Settings.classic(n.index) { // this node follows only the SWIM and Lifeguard papers
		p.Without |= swim.NonPaperRules
	}
	if p.Without&swim.Verification != 0 { // nothing else shortens a suspicion either
		p.Watches = swim.NoWatches
	}
	if s.opt.Settings.Label != "" {
		p.Without |= swim.Separation
	}
	n.without = p.Without
	if s.hooks != nil && s.hooks.params != nil {
		s.hooks.params(n, &p)
	}
	n.machine = swim.New(p, rng)
	if s.checker != nil {
		n.checked = newNodeState(s.now)
	}
	n.trace("starts at %v", h.addr)
	n.machine.Start(s.time(), swim.Identity{Name: name, Addr: h.addr, Meta: meta, Versions: s.opt.Settings.Versions})
	n.act()
	n.startShared()
	return n
}

// act does what the node's swim.Machine has requested in its output.
func (n *Node) act() {
	s := n.sim
	out := &s.scratch.out
	n.machine.Take(out)
	if s.hooks != nil && s.hooks.output != nil {
		s.hooks.output(n, out)
	}
	n.wakeup.set()
	n.selector.noteChange()
	n.emit(out)
	if s.checker != nil {
		s.checker.checkStep(n, out)
	}
	for i := range out.Packets {
		n.send(&out.Packets[i])
	}
	for i := range out.Gossip {
		n.send(&out.Gossip[i])
	}
	if len(out.Done) > 0 { // only Leave passes channels to the machine
		n.leaveEnded()
	}
	n.applyWatches(out)
	for i := range out.StreamPings {
		n.streamPing(&out.StreamPings[i])
	}
	for i := range out.PushPulls {
		n.runPushPull(out.PushPulls[i])
	}
}

// emit passes the events in the output to the shared data, the trace and
// Options.OnEvent.
func (n *Node) emit(out *swim.Output) {
	if n.shared != nil {
		for i := range out.Events {
			n.shared.noteMember(&out.Events[i])
		}
	}
	if n.sim.opt.OnEvent == nil && n.sim.opt.Trace == nil {
		return
	}
	for i := range out.Events {
		n.traceEvent(&out.Events[i])
		if n.sim.opt.OnEvent != nil {
			n.sim.opt.OnEvent(n, &out.Events[i])
		}
	}
}

// wakeup is the timer that wakes the machine at its deadline. If the deadline
// moves to a later time, the timer is not changed, because an early wakeup
// costs less than frequent changes.
type wakeup struct {
	node    *Node
	pending time.Duration // time of the next wakeup
	isSet   bool          // there is a next wakeup
}

// set schedules a wakeup at the machine's deadline, unless an earlier wakeup is
// already scheduled.
func (a *wakeup) set() {
	at, ok := a.node.machine.Deadline()
	if !ok || a.isSet && since(at) >= a.pending {
		return
	}
	a.schedule(since(at))
}

// schedule schedules a wakeup at the given time, which replaces any other.
func (a *wakeup) schedule(at time.Duration) {
	s := a.node.sim
	a.pending, a.isSet = max(at, s.now), true
	s.events.add(a.pending, a)
}

// run wakes the machine. It does nothing if the wakeup was replaced by an
// earlier one.
func (a *wakeup) run(s *Sim) {
	n := a.node
	if !a.isSet || a.pending != s.now || n.gone || n.stalls.paused {
		return
	}
	a.isSet = false
	s.hashNumber(uint64(s.now))
	s.hashNumber(uint64(n.index))
	n.checked.byTimer = true
	n.machine.Tick(s.time())
	n.act()
	n.checked.byTimer = false
}

// send sends one of the machine's packets.
func (n *Node) send(p *swim.Packet) {
	g := &n.sim.scratch
	msgs := p.AppendMessages(g.must[:0])
	g.must = msgs
	if len(msgs) == 0 {
		return
	}
	before := n.traffic.BytesOut
	n.put(&p.To, msgs)
	size := n.traffic.BytesOut - before
	switch {
	case p.Body == nil:
		n.noteGossip(&p.To, size)
	case p.NoPiggyback && wire.Type(p.Body[0]) == wire.TypePing: // probably a reconnect ping
		n.traffic.Reconnects++
		n.traffic.ReconnectBytes += size
	}
}

// budget returns the maximum total size of the messages in a packet. checksum
// reports whether the packet also has a checksum.
func (n *Node) budget(checksum bool) int {
	s := n.sim
	frame := s.opt.Settings.frame(&s.scratch, checksum)
	budget := s.opt.Settings.PacketSize - frame.Overhead()
	if s.hooks != nil {
		budget += s.hooks.budget
	}
	return budget
}

// put builds a packet from the messages and sends it.
func (n *Node) put(to *swim.Target, msgs [][]byte) {
	s := n.sim
	frame := s.opt.Settings.frame(&s.scratch, to.Checksum)
	var nonce wire.Nonce
	if frame.Key != nil {
		nonce = s.scratch.nonce()
	}
	p := s.newPacket()
	var err error
	p.buf, err = frame.AppendPacket(p.buf[:0], &nonce, msgs)
	if err != nil {
		s.violate(n, "", invEncoding, "%v", err)
		return
	}
	n.traffic.PacketsOut++
	n.traffic.BytesOut += len(p.buf)
	n.tracePacket("→", s.hostAt(to.Addr), msgs)
	if s.checker != nil {
		s.checker.checkPacket(n, p.buf)
	}
	p.from, p.to = n.host, s.hostAt(to.Addr)
	n.sendOrHold(p)
}

// nonce returns a nonce that was not used before.
func (g *scratch) nonce() (x wire.Nonce) {
	g.nonces++
	for i := range 8 {
		x[i] = byte(g.nonces >> (8 * i))
	}
	return x
}
