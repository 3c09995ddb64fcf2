package sim

import (
	"fmt"
	"time"
)

// Every calls f at the given interval until f returns false. It makes the first
// call after one interval.
func (s *Sim) Every(interval time.Duration, f func() (repeat bool)) {
	s.After(interval, func() {
		if f() {
			s.Every(interval, f)
		}
	})
}

// Bootstrap starts n nodes named node-0, node-1 and so on, evenly distributed
// over the given time. All other nodes join node-0. A node whose join fails
// retries it after joinRetryDelay.
func (s *Sim) Bootstrap(n int, over time.Duration) {
	var seed *Node
	for i := range n {
		s.After(over*time.Duration(i)/time.Duration(n), func() {
			node := s.Start(fmt.Sprint("node-", i), nil)
			if seed == nil {
				seed = node
				return
			}
			node.joinUntilDone(seed)
		})
	}
}

// joinRetryDelay is the time before a failed join is retried.
const joinRetryDelay = 2 * time.Second

// joinUntilDone retries a join until it succeeds or the process ends.
func (n *Node) joinUntilDone(with *Node) {
	n.Join(with, func(ok bool) {
		if !ok {
			n.sim.After(joinRetryDelay, func() {
				if !n.gone {
					n.joinUntilDone(with)
				}
			})
		}
	})
}

// Updates makes random members change their metadata, rate times per second.
// The metadata has the given size.
func (s *Sim) Updates(rate float64, bytes int) {
	turn := 0
	s.Every(time.Duration(float64(time.Second)/rate), func() bool {
		turn++
		if n := s.anyMember(); n != nil {
			n.Update(fmt.Appendf(nil, "%0*d", bytes, turn))
		}
		return true
	})
}

// UserBroadcasts makes random members broadcast user messages of the given
// size, rate times per second.
func (s *Sim) UserBroadcasts(rate float64, bytes int) {
	turn := 0
	s.Every(time.Duration(float64(time.Second)/rate), func() bool {
		turn++
		if n := s.anyMember(); n != nil {
			n.Broadcast(fmt.Appendf(nil, "%0*d", bytes, turn))
		}
		return true
	})
}

// Churn kills a random member at the given interval. After downtime it restarts
// the member with the same name and address, but without its state. The member
// then joins the cluster again.
func (s *Sim) Churn(interval, downtime time.Duration) {
	s.Every(interval, func() bool {
		n := s.anyMember()
		if n == nil {
			return true
		}
		n.Kill()
		s.After(downtime, func() {
			if with := s.anyMember(); with != nil {
				s.Restart(n, nil).joinUntilDone(with)
			}
		})
		return true
	})
}

// StallRepeatedly stalls the node for stallTime, lets it run for runTime, and
// repeats that. If paused is true, a stall is a Pause. Otherwise it is a Hold,
// which delays only messages.
func (n *Node) StallRepeatedly(stallTime, runTime time.Duration, paused bool) {
	stall, heal := n.DelayMessages, n.DeliverDelayed
	if paused {
		stall, heal = n.Pause, n.Resume
	}
	stall()
	n.sim.After(stallTime, func() {
		heal()
		n.sim.After(runTime, func() {
			if !n.gone {
				n.StallRepeatedly(stallTime, runTime, paused)
			}
		})
	})
}

// FailLinksRepeatedly alternates between two phases of equal length. In the
// first phase the node's host loses packets as given by loss, and in the second
// phase it loses none.
func (n *Node) FailLinksRepeatedly(loss Links, phase time.Duration) {
	links, faulty := n.Links(), false
	alternate := func() bool {
		if faulty = !faulty; faulty {
			*links = loss
		} else {
			*links = Links{}
		}
		return !n.gone
	}
	alternate()
	n.sim.Every(phase, alternate)
}

// anyMember draws a running member that is not paused, or returns nil.
func (s *Sim) anyMember() *Node {
	fit := func(n *Node) bool { return !n.gone && !n.stalls.paused && !n.machine.HasLeft() }
	for range 8 { // usually one attempt succeeds, which saves the slower search below
		if len(s.nodes) == 0 {
			return nil
		}
		if n := s.nodes[s.userRand.IntN(len(s.nodes))]; fit(n) {
			return n
		}
	}
	var fits []*Node
	for _, n := range s.nodes {
		if fit(n) {
			fits = append(fits, n)
		}
	}
	if len(fits) == 0 {
		return nil
	}
	return fits[s.userRand.IntN(len(fits))]
}
