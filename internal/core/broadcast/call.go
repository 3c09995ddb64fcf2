package broadcast

import (
	"math"
)

// overhead is the number of additional bytes of a user message in a packet: 2
// for its length in the compound message, and 1 for its type.
const overhead = 3

// A call is the record of one call of GetBroadcasts.
type call struct {
	prefer Preference // what the node asks of queues

	// What happens during the call, guarded by port.mu:
	reports  []Report // one for each queue that was asked
	filled   bool     // GetBroadcasts has itself queued a broadcast
	metQueue bool     // a queue was called for the first time

	msgs   [][]byte // the result
	full   bool     // another message like these would not have fit
	isKept bool     // they are kept for Loop.Repeat
}

// A Preference tells a queue which messages to return. If it has none of these,
// it returns those that were sent least often.
type Preference uint8

// The preferences, in the order in which a queue tries them.
const (
	// PreferNew asks for new messages without any others. The successor would
	// get those a second time, instead of a member that lacks them.
	PreferNew Preference = 1 << iota
	// PreferLatest asks for the messages of the previous packet again.
	PreferLatest
)

// A Report is a queue's account of a call of its GetBroadcasts. An empty queue
// reports only itself and the arguments.
type Report struct {
	Queue Queue

	Overhead, Limit          int // the arguments
	RetransmitMult, NumNodes int // its own settings, or those of the node
	Transmissions            int // of each broadcast, as it follows from these two

	Returned int // number of messages
	NewBytes int // size of those that were never returned before

	Remaining     int // the limit that all remaining messages would need; 0 if there are none
	FewestSent    int // the transmissions of the one that has had fewest
	LongestUnsent int // length of the longest one that was never returned
}

// hasOversized reports whether a new message is too long for the call's limit.
func (r Report) hasOversized() bool { return r.LongestUnsent > max(0, r.Limit-r.Overhead) }

// usesRing reports whether the successor gets the first transmission. If that
// were the only one, no other member would ever hear from this one.
func usesRing(transmissions int) bool { return transmissions > 1 }

// newBytes returns the size of the messages that should go to the successor.
func (c *call) newBytes() (n int) {
	for _, r := range c.reports {
		if usesRing(r.Transmissions) {
			n += r.NewBytes
		}
	}
	return n
}

// announced returns the number of messages of which a queue has told the node
// before the call.
func (c *call) announced() (n int) {
	if c.filled {
		return 0
	}
	for _, r := range c.reports {
		n += r.Returned
	}
	return n
}

func (c *call) isUnannounced() bool { return c.filled || len(c.msgs) > c.announced() }

// queuesDemand returns what the queues need for their remaining messages. A
// queue that has returned nothing is not worth a further send.
func (c *call) queuesDemand() (d demand) {
	if c.announced() == 0 {
		return none
	}
	for _, r := range c.reports {
		switch {
		case r.LongestUnsent > 0 || r.Remaining > max(0, r.Limit):
			return backlog
		case r.Remaining > 0:
			d = retransmit
		}
	}
	return d
}

// fewestSent returns the fewest transmissions of a message that is still queued.
func (c *call) fewestSent() int {
	fewest := math.MaxInt
	for _, r := range c.reports {
		if r.Remaining > 0 {
			fewest = min(fewest, r.FewestSent)
		}
	}
	return fewest
}
