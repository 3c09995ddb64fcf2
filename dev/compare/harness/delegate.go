package harness

// Delegate is the Delegate of both libraries.
type Delegate interface {
	NodeMeta(limit int) []byte
	NotifyMsg(msg []byte)
	GetBroadcasts(overhead, limit int) [][]byte
	LocalState(join bool) []byte
	MergeRemoteState(state []byte, join bool)
}

// Outbox is the Outbox of this library.
type Outbox interface {
	Put(key string, msg []byte) error
	Forward(key string, msg []byte)
	Buffered() int
}

// DelegateQueue is a TransmitLimitedQueue of either library that belongs to a
// Delegate.
type DelegateQueue interface {
	// Add queues a broadcast that replaces no other. Its method Finished calls
	// finished, which may be nil.
	Add(msg []byte, finished func())
	// AddNamed queues a broadcast that replaces the one with the same name.
	AddNamed(name string, msg []byte)
	GetBroadcasts(overhead, limit int) [][]byte
	Prune(maxRetain int)
}
