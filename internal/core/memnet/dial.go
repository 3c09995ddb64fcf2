package memnet

import (
	"net"
	"os"
	"time"

	"github.com/memberlist/memberlist/internal/util/text"
)

// Dial opens a stream to the node with the given address or name. This takes
// one round trip. Dial fails if there is no such node, if the connection is
// refused, and after Shutdown. It waits, at most for timeout, while
//
//   - a cut link or a partition separates the nodes,
//   - this node is paused, or
//   - the target's backlog is full.
//
// A timeout of 0 means no limit. If the target is paused, Dial succeeds
// BacklogSize times: the kernel accepts connections even for a stopped process.
func (n *Node) Dial(addr, name string, timeout time.Duration) (net.Conn, error) {
	to := target{addr, name}
	var timeoutCh <-chan time.Time
	if timeout > 0 {
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		timeoutCh = timer.C
	}
	s, err := n.openStream(to, timeoutCh)
	if err != nil {
		return nil, text.ExplainTimeout(n.opError("dial", to, err), timeout)
	}
	err = n.addToBacklog(s.server, timeoutCh)
	if err != nil {
		_ = s.client.Close() // never fails
		_ = s.server.Close()
		return nil, text.ExplainTimeout(n.opError("dial", to, err), timeout)
	}
	return s.client, nil
}

// openStream waits for one round trip to the target and returns a new stream.
// While the target is unreachable, it waits until the faults of the network
// change. It returns an error when it receives from timeoutCh.
func (n *Node) openStream(to target, timeoutCh <-chan time.Time) (*stream, error) {
	roundTripDone := false
	for {
		step := n.nextDialStep(to, roundTripDone)
		switch {
		case step.err != nil, step.opened != nil:
			return step.opened, step.err
		case step.changed != nil:
			select {
			case <-step.changed:
			case <-timeoutCh:
				return nil, os.ErrDeadlineExceeded
			case <-n.done:
				return nil, net.ErrClosed
			}
		default:
			if err := n.sleep(step.roundTrip, timeoutCh); err != nil {
				return nil, err
			}
			roundTripDone = true
		}
	}
}

// dialStep is the next step of a dial. At most one field is set.
type dialStep struct {
	opened    *stream         // the dial has succeeded
	err       error           // the dial has failed
	changed   <-chan struct{} // try again when this channel is closed
	roundTrip time.Duration   // wait for this round-trip time, which may be 0
}

// nextDialStep returns the next step of a dial. roundTripDone is true if the
// dial has already waited for the round trip.
func (n *Node) nextDialStep(to target, roundTripDone bool) dialStep {
	network := n.net
	network.mu.Lock()
	defer network.mu.Unlock()
	if n.closed {
		return dialStep{err: net.ErrClosed}
	}
	peer, known := network.find(to)
	if !known {
		return dialStep{err: ErrRefused}
	}
	if network.faults.active {
		reachable := network.passes(n.name, peer.name) && network.passes(peer.name, n.name)
		if !reachable || n.paused() {
			return dialStep{changed: network.nextChange()}
		}
		toPeer, fromPeer := network.link(n.name, peer.name), network.link(peer.name, n.name)
		if !roundTripDone {
			queued := network.bottleneck(n.name, peer.name).wait() + network.bottleneck(peer.name, n.name).wait()
			return dialStep{roundTrip: queued + toPeer.delay(toPeer.rand) + fromPeer.delay(fromPeer.rand)}
		}
		if toPeer.Refuse > 0 && toPeer.rand.Float64() < toPeer.Refuse {
			return dialStep{err: ErrRefused}
		}
	}
	if peer.node == nil {
		return dialStep{err: ErrRefused}
	}
	if peer.node.paused() {
		if peer.node.held.streams == BacklogSize {
			return dialStep{changed: network.nextChange()}
		}
		peer.node.held.streams++
	}
	return dialStep{opened: network.connect(n, peer.node)}
}

// sleep waits for d. It returns an error if it receives from timeoutCh or the
// node shuts down before that.
func (n *Node) sleep(d time.Duration, timeoutCh <-chan time.Time) error {
	if d <= 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-timeoutCh:
		return os.ErrDeadlineExceeded
	case <-n.done:
		return net.ErrClosed
	}
}

// addToBacklog adds the server's end of a stream to the server's backlog. It
// waits while the backlog is full.
func (n *Node) addToBacklog(end *conn, timeoutCh <-chan time.Time) error {
	server := end.node
	server.backlogMu.RLock()
	defer server.backlogMu.RUnlock()
	select {
	case <-server.done: // checked first: the select below chooses among its ready cases at random
		return ErrRefused
	default:
	}
	select {
	case <-server.done:
		return ErrRefused
	case <-n.done:
		return net.ErrClosed
	case <-timeoutCh:
		return os.ErrDeadlineExceeded
	case server.streams <- end:
		return nil
	}
}
