package stream

// This file tells the rest of the node how the application's state arrives. A
// new node is not ready before it, and its user messages wait for it.

import "github.com/memberlist/memberlist/internal/core/swim"

// A Transfer follows the application's state in one push/pull, so that a new
// node can wait for it. Its methods are not called concurrently.
type Transfer interface {
	// Arrive is called when the other node has begun to send.
	Arrive()
	// End is called when the application has merged the state, or will not get
	// it. An empty state counts as merged. Only the first call counts.
	End(merged bool)
}

// beginTransfer returns the Transfer of a push/pull that begins. If it is a join
// of a newcomer, user messages wait while the state arrives, even if another seed
// has answered before: that may be a newcomer, too.
func (s *Server) beginTransfer(isJoin bool) Transfer {
	t := &inboxTransfer{Transfer: noTransfer{}, server: s, delays: isJoin && s.Engine.Inbox.IsNewcomer()}
	if s.App() != nil {
		t.Transfer = s.BeginTransfer()
	}
	return t
}

// inboxTransfer is a Transfer that also informs the engine.Inbox.
type inboxTransfer struct {
	Transfer
	server  *Server
	delays  bool   // Arrive has yet to delay user messages
	release func() // ends that delay; nil if there is none
}

// Arrive implements Transfer.
func (t *inboxTransfer) Arrive() {
	if t.delays {
		const onlyForNewcomer = false
		t.delays, t.release = false, t.server.Engine.Inbox.DelayMessages(onlyForNewcomer)
	}
	t.Transfer.Arrive()
}

// End implements Transfer.
func (t *inboxTransfer) End(merged bool) {
	if merged && t.server.hasOtherMembers() { // a node may join itself
		t.server.Engine.Inbox.SetNewcomer(false)
	}
	if t.release != nil {
		t.release()
		t.release = nil
	}
	t.Transfer.End(merged)
}

// hasOtherMembers reports whether this node is a member, and not the only one.
func (s *Server) hasOtherMembers() (ok bool) {
	s.Engine.View(func(m *swim.Machine) { ok = !m.HasLeft() && m.NumAlive() > 1 })
	return ok
}

// noTransfer is the Transfer of a push/pull that brings only members.
type noTransfer struct{}

func (noTransfer) Arrive()  {}
func (noTransfer) End(bool) {}
