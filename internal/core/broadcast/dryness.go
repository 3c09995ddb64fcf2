package broadcast

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

const (
	// dryCalls is how many empty results in a row show that a source is dry. It
	// may ask several queues in turn, or skip a call now and then.
	dryCalls = 4
	// maxRepeats is how many equal packets with room left may follow each other. No
	// queue transmits a broadcast that often. This catches a small state that has
	// inherited the allowance of earlier messages.
	maxRepeats = 128
	// maxBacklog is the number of gossip intervals after a dry call in which Leave
	// still sends the messages of an endless source at full speed. A handover would
	// bring them to only one member, and needs a LocalState. A source that was
	// never dry has only maxFirstBacklog, so that a state rarely delays Leave.
	maxBacklog      = 150
	maxFirstBacklog = 25
)

// dryness tells a queue that the node cannot see from a source that returns its
// state in every call. Their single results look alike, but only a queue runs
// dry.
//
// No rule can be certain, so the guess decides only how fast messages are sent.
// Leave hands the application's state over whatever the guess is.
type dryness struct {
	interval time.Duration // GossipInterval

	empty     int      // results in a row without a message
	latest    []uint64 // hashes of the messages in the latest result
	repeats   int      // results in a row that have equaled it, and left room
	wasDry    bool
	allowance allowance
	deadline  time.Time // for the next dry call; zero before the first result
	overdue   bool      // the latest messages have come after the deadline
}

func (d *dryness) isDry() bool { return d.empty >= dryCalls }

// hasBacklog reports whether the source has filled more packets since it was dry
// than a single broadcast needs.
func (d *dryness) hasBacklog() bool { return d.allowance.used > maxPackets }

// isEndless reports whether the source gets only the packets of gossip rounds.
func (d *dryness) isEndless() bool { return d.allowance.isUsedUp() || d.repeats >= maxRepeats }

// isState reports whether Leave does only one send before the handover.
func (d *dryness) isState() bool { return d.isEndless() && d.overdue }

// sawNothing records an empty result.
func (d *dryness) sawNothing(now time.Time) {
	d.empty++
	if d.isDry() {
		d.wasDry, d.repeats = true, 0
		d.allowance.renew()
		d.allowBacklog(now)
	}
}

// hasMessages records that the source is not dry.
func (d *dryness) hasMessages() { d.empty = 0 }

// sawUnannounced records a result with messages that no queue has announced.
func (d *dryness) sawUnannounced(now time.Time, msgs [][]byte, full bool) {
	if d.deadline.IsZero() {
		d.deadline = now.Add(maxFirstBacklog * d.interval)
	}
	previous := d.latest
	d.latest = hashes(msgs)
	isPolled := d.allowance.announced > 0
	d.repeats++
	if full || isPolled || !slices.Equal(d.latest, previous) {
		d.repeats = 0
	}
	// Several messages fill the packet of a batch. One call of PollBroadcasts may
	// stand for it. Without one, it moves on, while a state repeats most parts.
	movesOn := d.wasDry && 2*common(d.latest, previous) < len(msgs)
	d.allowance.spend(full && len(msgs) > 1 && (isPolled || movesOn))
	d.overdue = now.After(d.deadline)
}

// common returns how many of the hashes are among the others.
func common(hashes, others []uint64) (n int) {
	others = slices.Clone(others)
	slices.Sort(others)
	for _, hash := range hashes {
		if _, found := slices.BinarySearch(others, hash); found {
			n++
		}
	}
	return n
}

func hashes(msgs [][]byte) []uint64 {
	all := make([]uint64, len(msgs))
	for i, msg := range msgs {
		all[i] = hashing.FNV(string(msg))
	}
	return all
}

// polled records calls of PollBroadcasts, whose broadcasts need so many packets.
func (d *dryness) polled(now time.Time, packets int64) {
	d.allowance.extend(packets)
	d.hasMessages()
	d.allowBacklog(now)
}

func (d *dryness) allowBacklog(now time.Time) {
	d.deadline, d.overdue = now.Add(maxBacklog*d.interval), false
}
