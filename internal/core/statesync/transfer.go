package statesync

// This file tells the rest of the node how the application's state arrives. A
// new node is not ready before it, and its user messages wait for it.

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Readiness guards the node's readiness.Machine.
type Readiness interface {
	// Inform calls f with the Machine, to pass it an event.
	Inform(f func(m *readiness.Machine, now time.Time))
	// Answer returns readiness.Machine.Answer.
	Answer() readiness.Answer
	// IsJoining reports whether the node's state is readiness.Joining. changed is
	// closed when that may have changed.
	IsJoining() (_ bool, changed <-chan struct{})
}

// A transfer follows the application's state in one push/pull. It is nil for one
// that brings only members. Its methods are not called concurrently.
type transfer struct {
	syncer  *Syncer
	awaited *readiness.Transfer // nil if readiness does not wait for it
	delays  bool                // arrive has yet to delay user messages
	release func()              // ends that delay; nil if there is none
}

// beginTransfer returns the transfer of a push/pull that begins. If it is a join
// of a newcomer, user messages wait while the state arrives, even if another seed
// has answered before: that may be a newcomer, too.
func (s *Syncer) beginTransfer(isJoin bool) *transfer {
	t := &transfer{syncer: s, delays: isJoin && s.gate.isNewcomer()}
	if s.Role().NeedsState() {
		s.Readiness.Inform(func(m *readiness.Machine, _ time.Time) { t.awaited = m.BeginTransfer(isJoin) })
	}
	return t
}

// inform passes an event of the transfer to readiness, if that waits for it.
func (t *transfer) inform(event func(*readiness.Machine, *readiness.Transfer)) {
	if t != nil && t.awaited != nil {
		t.syncer.Readiness.Inform(func(m *readiness.Machine, _ time.Time) { event(m, t.awaited) })
	}
}

// connect is called when the other node has accepted the stream.
func (t *transfer) connect(with swim.Peer) {
	t.inform(func(m *readiness.Machine, x *readiness.Transfer) { m.Connected(x, with.Addr) })
}

// arrive is called when the other node has begun to send.
func (t *transfer) arrive() {
	if t != nil && t.delays {
		t.delays, t.release = false, t.syncer.gate.beginArrival()
	}
	t.inform((*readiness.Machine).Arriving)
}

// receive is called with the state of the other node.
func (t *transfer) receive(theirs *wire.State, isJoin bool) {
	t.inform(func(m *readiness.Machine, x *readiness.Transfer) { m.Received(x, isJoin, isHolder(theirs)) })
}

// end is called when the application has merged the state, or will not get it. An
// empty state counts as merged.
func (t *transfer) end(merged bool) {
	if t == nil {
		return
	}
	if merged && t.syncer.hasOtherMembers() { // a node may join itself
		t.syncer.gate.setNewcomer(false)
	}
	if t.release != nil {
		t.release()
		t.release = nil
	}
	t.inform(func(m *readiness.Machine, x *readiness.Transfer) { m.EndTransfer(x, merged) })
	t.awaited = nil
}

// hasOtherMembers reports whether this node is a member, and not the only one.
func (s *Syncer) hasOtherMembers() (ok bool) {
	s.Engine.View(func(m *swim.Machine) { ok = !m.HasLeft() && m.NumAlive() > 1 })
	return ok
}
