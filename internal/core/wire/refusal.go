package wire

// A Refusal is a text in an ErrorReply by which the other node decides what to do
// next. These texts are part of the wire format, and must never change. The texts
// of all other errors are only for people.
type Refusal string

const (
	// Busy refuses a stream for now. The sender retries, and takes it as a sign of
	// life.
	Busy Refusal = "too busy, try another member"
	// OtherCluster refuses a push/pull of a node that does not belong to the
	// cluster. The sender of a reconnect then looks at the members.
	OtherCluster Refusal = "this node belongs to another cluster"

	// Leaving refuses a handover, like the following ones. The sender tries
	// another member, and does not retry without its features.
	Leaving Refusal = "this node is leaving, too"
	// NoDelegate refuses a handover.
	NoDelegate Refusal = "this node has no Delegate"
	// NotKept refuses a handover after which the application has no state.
	NotKept Refusal = "this node keeps no state"
)

// Refusals are all values of Refusal.
var Refusals = []Refusal{Busy, OtherCluster, Leaving, NoDelegate, NotKept}

// Error implements error.
func (r Refusal) Error() string { return string(r) }
