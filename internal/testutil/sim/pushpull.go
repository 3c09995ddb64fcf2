package sim

import (
	"errors"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// The errors of a simulated push/pull, besides those of package swim.
var (
	errStream = errors.New("the stream failed")
	errBusy   = errors.New("too busy")
)

// runPushPull starts a push/pull that the node's swim.Machine has requested,
// and passes the result to the machine. If a push/pull with the same purpose is
// in progress, it does not start another one, and reports a failure.
func (n *Node) runPushPull(request swim.PushPull) {
	s := n.sim
	if n.inProgress[request.Purpose] {
		n.machine.PushPullDone(s.time(), request, 0, errBusy)
		return
	}
	n.inProgress[request.Purpose] = true
	n.trace("push/pull with %s", request.Name)
	n.sendRequest(n.machine.Begin(request), func(learned int, err error) {
		n.inProgress[request.Purpose] = false
		n.machine.PushPullDone(s.time(), request, learned, err)
		n.act()
	})
}

// Join makes node n join the process at the address of the other node, by a
// push/pull. If n has left, it first becomes a member again. If the other
// process is busy, Join retries. callback, unless nil, is called with the
// result.
func (n *Node) Join(with *Node, callback func(ok bool)) {
	if n.machine.HasLeft() {
		n.Rejoin()
	}
	n.trace("joins %v", with)
	n.joinBy(with, n.sim.now+swim.JoinPatience(n.sim.opt.Settings.StreamTimeout), 0, callback)
}

// joinBy does the push/pull of a join. If the other process is busy, joinBy
// tries again until the deadline.
func (n *Node) joinBy(with *Node, deadline time.Duration, repetitions int, callback func(ok bool)) {
	s := n.sim
	join := swim.PushPull{Addr: with.currentHost().addr, Purpose: swim.Join}
	n.sendRequest(n.machine.Begin(join), func(_ int, err error) {
		pause := swim.BusyPause(repetitions, s.netRand.Int64N)
		if err == errBusy && n.without&swim.JoinExchanges == 0 && s.now+pause < deadline {
			s.After(pause, func() {
				if !n.gone && !n.machine.HasLeft() {
					n.joinBy(with, deadline, repetitions+1, callback)
				}
			})
			return
		}
		if callback != nil {
			callback(err == nil)
		}
	})
}

// features returns the optional push/pull features that the node supports.
func (n *Node) features() wire.Features {
	if n.without&swim.JoinExchanges != 0 {
		return 0
	}
	return wire.FeatureSnappy | wire.FeatureAck
}

// sendRequest opens a stream and sends the next request of a push/pull. done is
// called at the end of the push/pull, with the number of new members.
func (n *Node) sendRequest(e swim.Exchange, done func(learned int, err error)) {
	s := n.sim
	x := &stream{purpose: toPushPull, exchange: e, hostNum: s.hostAt(e.Addr), deadline: s.now + s.opt.Settings.StreamTimeout, done: done}
	x.state = n.encodeTable(e.Request)
	n.open(x)
}

// serve handles a push/pull request that has arrived at a node. The node
// answers such requests one after another. It rejects a request as busy if
// MaxPushPulls others have not been answered yet.
func (x *stream) serve(s *Sim) {
	n, set := x.peer, &s.opt.Settings
	if set.MaxPushPulls > 0 && n.serving >= set.MaxPushPulls {
		s.recycleBytes(x.state)
		x.err = errBusy
		x.fail(s, s.now+s.latency(x.hostNum, x.dialer.host))
		return
	}
	n.serving++
	x.stage = serving
	h, _, _ := x.header() // read reports an error
	duration := set.PushPullTime + time.Duration(n.machine.Len()+h.Nodes)*set.RowTime
	n.idle = max(s.now, n.idle) + duration // n.idle was the end of the previous request
	s.events.add(n.idle, x)
}
