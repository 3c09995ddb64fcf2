package memberlist

// Broadcast is a message in a TransmitLimitedQueue. Its methods may call
// methods of the queue.
type Broadcast interface {
	// Invalidates reports whether this broadcast replaces b. When this
	// broadcast is queued, Invalidates is called with each queued broadcast
	// that is neither a NamedBroadcast nor a UniqueBroadcast. The Invalidates
	// methods of these two kinds are never called.
	Invalidates(b Broadcast) bool

	// Message returns the message. It is called once, when the broadcast is
	// queued. The slice must not be modified until Finished is called.
	Message() []byte

	// Finished is called exactly once, when the broadcast has left the queue:
	// it was sent often enough, replaced or removed.
	Finished()
}

// NamedBroadcast is a Broadcast that replaces the queued NamedBroadcast with
// the same name. This is faster than calling Invalidates. A NamedBroadcast with
// an empty name is treated like any other Broadcast.
type NamedBroadcast interface {
	Broadcast

	// Name is called once, when the broadcast is queued.
	Name() string
}

// UniqueBroadcast is a Broadcast that does not replace others and is not
// replaced.
type UniqueBroadcast interface {
	Broadcast

	// UniqueBroadcast is never called.
	UniqueBroadcast()
}

// PollBroadcasts notifies the node of a new broadcast in a queue of the
// application's own. The node then calls Delegate.GetBroadcasts at once, and
// repeatedly until the queue is empty, within Config.BroadcastRate. A
// TransmitLimitedQueue notifies the node itself.
//
// Call it once for each new broadcast: after the first call, the node no longer
// polls GetBroadcasts every GossipInterval, and it takes a backlog far beyond the
// announced broadcasts for a state that never ends.
//
// PollBroadcasts never blocks and may be called from every delegate method. It
// has no effect on a nil or zero Memberlist, or without a Delegate.
func (m *Memberlist) PollBroadcasts() {
	if m.created() {
		m.broadcasts.Polled()
	}
}
