package broadcast

// This file drives the direct route: it has the lock, the goroutine and the timer.
// Package direct has the rules.

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/direct"
	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// DirectOptions are what a Direct needs from the node.
type DirectOptions struct {
	Longest int // length of the longest message for SendToAll

	// Everyone appends the other members that are alive or suspect.
	Everyone func(dst []swim.Target) []swim.Target
	// SendToAll sends messages with the mark, and returns the number of packets.
	SendToAll func(to []swim.Target, msgs [][]byte) (packets int)
	// OverTCP reports whether the transport may open a connection for each packet.
	OverTCP func() bool
}

// A Direct sends writes to each member. It is safe for concurrent use, and its methods
// do not block. A nil *Direct stands for a node that only gossips.
type Direct struct {
	DirectOptions
	loop  *Loop
	start sync.Once
	wake  chan struct{} // holds a token after Offer has accepted a write

	mu      sync.Mutex // no other lock is taken while it is held
	machine *direct.Machine

	// Only the goroutine uses these.
	to    []swim.Target
	msgs  [][]byte
	meter meter
}

// NewDirect returns the direct route of the Loop's node. Of o, it reads the settings
// that decide the rates, which must be those that Start gets.
func (l *Loop) NewDirect(o Options, d DirectOptions) *Direct {
	p := pacer{rates: o.rates()}
	limits := direct.Limits{Longest: d.Longest, Bytes: p.rates.bytes, Burst: p.savingTime() / 2, Scale: p.rates.bytes / defaultRate}
	return &Direct{DirectOptions: d, loop: l, wake: make(chan struct{}, 1), machine: direct.New(limits)}
}

// Offer reports whether the route sends a write of this node. msg must then not be
// modified any more.
func (d *Direct) Offer(msg []byte) bool {
	if d == nil || !d.loop.isStarted() || d.OverTCP() {
		return false
	}
	d.mu.Lock()
	isTaken := d.machine.Offer(time.Now(), msg)
	d.mu.Unlock()
	if isTaken {
		d.start.Do(func() { d.loop.host.Tasks.Go(d.run) })
		engine.Wake(d.wake)
	}
	return isTaken
}

// Rewrites returns the result of direct.Machine.Rewrites.
func (d *Direct) Rewrites(key string) (isHot bool) {
	d.locked(func(m *direct.Machine) { isHot = m.Rewrites(time.Now(), key) })
	return isHot
}

// Marked is called with the user messages of a packet that has the mark.
func (d *Direct) Marked(msgs [][]byte) {
	d.locked(func(m *direct.Machine) {
		for _, msg := range msgs {
			m.Marked(msg)
		}
	})
}

// WasMarked returns the result of direct.Machine.WasMarked.
func (d *Direct) WasMarked(msg []byte) (was bool) {
	d.locked(func(m *direct.Machine) { was = m.WasMarked(msg) })
	return was
}

// NeedsGossip returns the result of direct.Machine.NeedsGossip.
func (d *Direct) NeedsGossip(msg []byte) bool {
	needs := true
	d.locked(func(m *direct.Machine) { needs = m.NeedsGossip(time.Now(), msg) })
	return needs
}

// MembersChanged calls direct.Machine.MembersChanged.
func (d *Direct) MembersChanged(others, remote int) {
	d.locked(func(m *direct.Machine) { m.MembersChanged(others, remote) })
}

// Observe is called for each event of the protocol.
func (d *Direct) Observe(e *swim.Event) {
	d.locked(func(m *direct.Machine) {
		switch e.Kind {
		case swim.Joined:
			m.Joined(time.Now())
		case swim.Departed:
			m.Departed(e.Member.Name)
		case swim.ProbeDone:
			m.Probed(direct.Probe{Member: e.Member.Name, IsAcked: e.OK, IsDirect: e.Direct, RTT: e.RTT, Asked: e.Asked, Nacks: e.Nacks})
		}
	})
}

// locked calls f with the lock, unless d is nil.
func (d *Direct) locked(f func(*direct.Machine)) {
	if d != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		f(d.machine)
	}
}

// run sends the accepted writes, until the node shuts down.
func (d *Direct) run() {
	closed := d.loop.host.Calls.Closed()
	for {
		var due <-chan time.Time
		d.mu.Lock()
		at, isWaiting := d.machine.Deadline()
		d.mu.Unlock()
		if wait := time.Until(at); isWaiting && wait <= 0 {
			d.loop.host.AwaitResume(closed)
			d.send()
			continue
		} else if isWaiting {
			due = time.After(wait)
		}
		select {
		case <-only(!isWaiting, d.wake):
		case <-due:
		case <-closed:
			return
		}
	}
}

// send sends the waiting writes, and takes their bytes from what gossip may send.
func (d *Direct) send() {
	d.locked(func(m *direct.Machine) { d.msgs = m.Take(time.Now(), d.msgs) })
	d.to = d.Everyone(d.to[:0])
	packets, now := d.SendToAll(d.to, d.msgs), time.Now()
	d.locked(func(m *direct.Machine) { m.Sent(now, packets) })
	bytes := 0
	for _, msg := range d.msgs {
		bytes += (len(msg) + overhead) * len(d.to)
	}
	s := d.loop.sender
	s.pacer.spendBytes(now, bytes)
	if d.meter.add(now, bytes) && s.Busy != nil {
		s.Busy()
	}
}
