package sim

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// watch is a watch stream to which the peer has agreed. It begins as a stream
// ping. Nothing is sent on it, so no fault of the network ends it.
type watch struct {
	watcher, peer *Node
	seq           uint32
	open          bool          // the watcher has received the ack
	closed        bool          // the watcher has closed it, or has seen its end
	end           swim.WatchEnd // how the peer has ended it
}

// endRetry is the time after which the end of a stream is sent again if it
// cannot be delivered.
const endRetry = time.Second

// applyWatches opens and ends the watch streams that the machine has requested.
func (n *Node) applyWatches(out *swim.Output) {
	if out.Goodbye {
		n.endWatchers(swim.WatchClosed)
	}
	for _, seq := range out.Unwatches {
		if w := n.watches[seq]; w != nil {
			w.close()
		}
	}
	for _, w := range out.Watches {
		deadline := n.sim.now + n.sim.opt.Settings.StreamTimeout
		n.open(&stream{purpose: toWatch, hostNum: n.sim.hostAt(w.Addr), seq: w.Seq, name: w.Name, deadline: deadline})
	}
}

// acceptWatch returns the watch that a stream begins, or nil if the node does
// not agree.
func (n *Node) acceptWatch(x *stream) *watch {
	if !n.machine.Watchable() {
		return nil
	}
	w := &watch{watcher: x.dialer, peer: n, seq: x.seq}
	n.watchers = append(n.watchers, w)
	return w
}

// watchAnswered passes the result of the ping that begins a watch to the
// dialer.
func (x *stream) watchAnswered(s *Sim, ok bool) {
	n, w := x.dialer, x.watch
	switch {
	case ok && w == nil:
		n.machine.WatchEnded(s.time(), x.seq, swim.WatchDeclined)
	case !ok:
		n.machine.WatchEnded(s.time(), x.seq, swim.WatchClosed)
	case n.machine.WatchOpened(s.time(), x.seq):
		n.trace("watches %v", w.peer)
		if n.watches == nil {
			n.watches = make(map[uint32]*watch)
		}
		w.open, n.watches[w.seq] = true, w
	}
	if w != nil && !w.open {
		w.close()
	}
	n.act()
}

// close closes the stream at the watcher.
func (w *watch) close() {
	w.closed = true
	delete(w.watcher.watches, w.seq)
	w.peer.watchers = slices.DeleteFunc(w.peer.watchers, func(other *watch) bool { return other == w })
}

// endWatchers ends the watch streams that other nodes have opened.
func (n *Node) endWatchers(how swim.WatchEnd) {
	for _, w := range n.watchers {
		w.end = how
		n.sim.events.add(n.sim.now+n.sim.latency(n.host, w.watcher.host), w)
	}
	n.watchers = nil
}

// ResetWatchers resets the watch streams to the node, as a proxy or a firewall
// may do.
func (n *Node) ResetWatchers() {
	n.trace("loses its watch streams")
	n.sim.faults[Broken]++
	n.endWatchers(swim.WatchBroken)
}

// run delivers the end of the stream to the watcher.
func (w *watch) run(s *Sim) {
	n := w.watcher
	switch {
	case w.closed || n.gone || n.postpones(w):
	case !w.open || !s.reaches(w.peer.host, n.host):
		s.events.add(s.now+endRetry, w)
	default:
		n.trace("sees the end of its watch of %v", w.peer)
		w.close()
		if w.end == swim.WatchBroken {
			n.noteBrokenWatch(w.peer.Name)
		}
		n.machine.WatchEnded(s.time(), w.seq, w.end)
		n.act()
	}
}
