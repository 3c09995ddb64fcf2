package memnet

// A paused node imitates a stopped process whose host runs on. The host keeps
// datagrams and stream data for the process, and accepts new streams until the
// backlog is full. A goroutine cannot be stopped from outside, so what the node
// sends is held back, and it stops its own timers and its accept loop: see
// AwaitResume.

import (
	"net"
	"time"
)

// Pause pauses the nodes with that name until Resume is called.
func (n *Network) Pause(name string) {
	n.change(func(f *faults) {
		if f.paused == nil {
			f.paused = make(map[string]bool)
		}
		f.paused[name] = true
	})
}

// Resume ends a pause and delivers the delayed traffic.
func (n *Network) Resume(name string) {
	n.change(func(f *faults) {
		delete(f.paused, name)
		for _, e := range n.byAddr {
			if e.node != nil && e.name == name {
				e.node.resume()
			}
		}
	})
}

// held is what waits for the end of a pause.
type held struct {
	out     []outgoing // datagrams that the node has sent; at most InboxSize
	in      []datagram // datagrams that have arrived; at most InboxSize
	streams int        // number of streams that the host has accepted; at most BacklogSize
}

// paused reports whether the node is paused. A pause ends with the process, so
// that the host closes its streams. The network's mutex must be held.
func (n *Node) paused() bool { return !n.closed && n.net.faults.paused[n.name] }

// resume receives and sends the held datagrams. The network's mutex must be
// held.
func (n *Node) resume() {
	waiting, now := n.held, time.Now()
	n.held = held{}
	for _, d := range waiting.in {
		d.arrival = now
		n.receive(d)
	}
	for _, out := range waiting.out {
		_ = n.send(out, now) // Write has already returned
	}
}

// AwaitResume blocks while the node is paused, at most until stop is closed.
func (n *Node) AwaitResume(stop <-chan struct{}) {
	for {
		changed, paused := n.watchPause()
		if !paused {
			return
		}
		select {
		case <-changed:
		case <-stop:
			return
		}
	}
}

// StreamsAfterPause replaces Streams for an accept loop that does not call
// AwaitResume. It delivers no stream during a pause.
func (n *Node) StreamsAfterPause() <-chan net.Conn {
	accepted := make(chan net.Conn)
	go func() {
		for {
			select {
			case conn := <-n.streams:
				n.passAfterPause(conn, accepted)
			case <-n.done:
				return
			}
		}
	}()
	return accepted
}

func (n *Node) passAfterPause(conn net.Conn, to chan<- net.Conn) {
	n.AwaitResume(n.done)
	select {
	case to <- conn:
	case <-n.done:
		_ = conn.Close() // the stream was never used
	}
}

// watchPause reports whether the node is paused. If so, changed is closed when
// the pause may have ended.
func (n *Node) watchPause() (changed <-chan struct{}, paused bool) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	if !n.paused() {
		return nil, false
	}
	return n.net.nextChange(), true
}
