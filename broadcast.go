package memberlist

// Broadcast is a message in a TransmitLimitedQueue. Its methods may call
// methods of the queue.
type Broadcast interface {
	// Invalidates reports whether this broadcast replaces b. When this broadcast
	// is queued, the queue calls Invalidates once for each broadcast that it
	// holds. A NamedBroadcast or a UniqueBroadcast takes no part in that: it is
	// never passed as b, and its own Invalidates is never called.
	Invalidates(b Broadcast) bool

	// Message returns the message. It is called once, when the broadcast is
	// queued. The slice must not be modified until Finished is called.
	Message() []byte

	// Finished is called exactly once, when the broadcast has left the queue:
	// it was sent often enough, replaced or removed.
	Finished()
}

// NamedBroadcast is a Broadcast that replaces the queued NamedBroadcast with
// the same name, which is faster than Invalidates. With an empty name, it is
// treated like any other Broadcast.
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

// PollBroadcasts tells the node that a queue of the application's own has a new
// broadcast. The node then calls Delegate.GetBroadcasts at once, and repeatedly
// until the queue is empty, within Config.BroadcastRate. A TransmitLimitedQueue
// needs no such call.
//
// Call PollBroadcasts once for each new broadcast. After the first call, the node
// relies on these calls, and no longer polls GetBroadcasts every GossipInterval.
// If GetBroadcasts returns far more messages than were announced, the node sends
// the rest slowly.
//
// PollBroadcasts never blocks and may be called from every delegate method. It
// has no effect on a nil or zero Memberlist, or without a Delegate.
func (m *Memberlist) PollBroadcasts() {
	if m.created() {
		m.broadcasts.Polled()
	}
}
