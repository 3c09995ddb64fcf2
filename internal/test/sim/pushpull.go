package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/wire"
)

// runPushPull starts a push/pull that the node's swim.Machine has requested,
// and passes the result to the machine. If a push/pull with the same purpose is
// in progress, it does not start another one, and reports a failure.
func (n *Node) runPushPull(requested *swim.PushPull) {
	s, request, streamPurpose := n.sim, *requested, toPushPull
	if request.Purpose.Joins() {
		streamPurpose = toJoin
	}
	if n.inProgress[request.Purpose] {
		n.machine.PushPullDone(s.time(), request, 0, false)
		return
	}
	n.inProgress[request.Purpose] = true
	n.trace("push/pull with %s", request.Name)
	features := n.features()
	if request.Purpose.Joins() {
		features |= wire.FeatureReconnect
	}
	var callback func(x *stream, learned int, ok bool)
	callback = func(x *stream, learned int, ok bool) {
		if x.stranger && request.Purpose.Joins() && !x.peer.gone && n.machine.Recognizes(x.peer.machine.Rows(nil)) { // a real node requests these rows first
			n.openPushPull(streamPurpose, x.hostNum, n.features(), callback)
			return
		}
		n.inProgress[request.Purpose] = false
		if x.stranger {
			n.machine.PushPullRefused(s.time(), request)
		} else {
			n.machine.PushPullDone(s.time(), request, learned, ok)
		}
		n.act()
	}
	n.openPushPull(streamPurpose, s.hostAt(request.Addr), features, callback)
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
	n.joinBy(with, n.sim.now+n.sim.opt.Settings.StreamTimeout/2, swim.BusyMost, callback)
}

// joinBy does the push/pull of a join. If the other process is busy, joinBy
// tries again until the deadline. Before each retry it waits for
// swim.BusyLeast plus a random time of up to maxPause. maxPause grows with each
// retry.
func (n *Node) joinBy(with *Node, deadline, maxPause time.Duration, callback func(ok bool)) {
	s := n.sim
	n.openPushPull(toJoin, with.host, n.features(), func(x *stream, _ int, ok bool) {
		pause := swim.BusyLeast + time.Duration(s.netRand.Int64N(int64(maxPause)))
		if x.busy && n.without&swim.JoinExchanges == 0 && s.now+pause < deadline {
			s.After(pause, func() {
				if !n.gone && !n.machine.HasLeft() {
					n.joinBy(with, deadline, maxPause+maxPause/2, callback)
				}
			})
			return
		}
		if !ok {
			n.machine.JoinUnanswered(s.time())
		}
		if callback != nil {
			callback(ok)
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

// openPushPull opens a stream to a host and sends the node's table. features
// are the optional features that the node announces. callback is called with
// the result and the number of new members.
func (n *Node) openPushPull(purpose purpose, hostNum int, features wire.Features, callback func(x *stream, learned int, ok bool)) {
	x := &stream{purpose: purpose, hostNum: hostNum, deadline: n.sim.now + n.sim.opt.Settings.StreamTimeout, done: callback}
	x.state = n.encodeTable(purpose == toJoin, features)
	n.open(x)
}

// serve handles a push/pull request that has arrived at a node. The node
// answers such requests one after another. It rejects a request as busy if
// MaxPushPulls others have not been answered yet.
func (x *stream) serve(s *Sim) {
	n, set := x.peer, &s.opt.Settings
	if set.MaxPushPulls > 0 && n.serving >= set.MaxPushPulls {
		s.recycleBytes(x.state)
		x.busy = true
		x.fail(s, s.now+s.latency(x.hostNum, x.dialer.host))
		return
	}
	n.serving++
	x.stage = serving
	rows := x.read(s)
	duration := set.PushPullTime + time.Duration(n.machine.Len()+len(rows))*set.RowTime
	n.idle = max(s.now, n.idle) + duration // n.idle was the end of the previous request
	s.events.add(n.idle, x)
}
