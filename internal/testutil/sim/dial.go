package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// dial decides what a new connection meets: a refusal if the process has ended,
// silence if the host is gone, and otherwise a host that accepts it, even for a
// paused process. It also decides whether the connection will break later.
func (x *stream) dial(s *Sim) {
	network, h, from, to := &s.opt.Network, s.hosts[x.hostNum], x.dialer.host, x.hostNum
	open := s.reaches(from, to) && s.reaches(to, from)
	answerAt := s.now + s.latency(from, to) + s.latency(to, from)
	switch {
	case network.SYNTimeout > 0 && !network.LosslessStreams && (s.loses(from, to) || s.loses(to, from)):
		x.awaitSYN(s)
	case open && h.node == nil && h.refuses, !open && network.Reject:
		x.met = swim.Refused
		x.fail(s, answerAt)
	case !open || h.node == nil || !h.node.acceptConnection():
		x.awaitSYN(s)
	case s.chance(network.DialFail):
		s.faults[DialFailed]++
		x.met = swim.Failed
		x.fail(s, answerAt)
	default:
		x.connect(s, h.node, answerAt)
	}
}

// awaitSYN handles a SYN without an answer. It is sent again, each time after
// twice the pause, until the stream times out.
func (x *stream) awaitSYN(s *Sim) {
	pause := s.opt.Network.SYNTimeout << x.resent
	if pause == 0 || s.now+pause >= x.deadline {
		x.fail(s, x.deadline)
		return
	}
	x.resent++
	s.After(pause, func() { x.transmit(s) })
}

// connect sends the request to a peer whose host has accepted the connection.
// The dialer learns of that at answerAt.
func (x *stream) connect(s *Sim, peer *Node, answerAt time.Duration) {
	x.peer, x.breaksAt = peer, failing // failing: the connection does not break
	if s.chance(s.opt.Network.Break) {
		x.breaksAt = stage(s.netRand.IntN(int(failing))) // asking or answering
	}
	if x.purpose == toPing && answerAt <= x.deadline {
		x.met = swim.Accepted
		s.events.add(answerAt, accepted{x})
	}
	x.proceed(s, x.dialer.host, x.hostNum)
}

// accepted tells the dialer of a stream ping that it has a connection.
type accepted struct{ x *stream }

func (a accepted) run(s *Sim) {
	if n := a.x.dialer; !a.x.ended && !n.gone && !n.postpones(a) {
		n.machine.StreamAccepted(s.time(), a.x.seq)
		n.act()
	}
}
