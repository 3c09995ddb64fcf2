package broadcast

import "time"

const (
	// dryCalls is how many empty results in a row show that a source is dry. It
	// may ask several queues in turn, or skip a call now and then.
	dryCalls = 4
	// maxBacklog is the number of gossip intervals for which Leave takes the
	// messages of an endless source for a backlog. By default, a periodic
	// push/pull has saved its first writes by then. A source that was never dry
	// has only maxFirstBacklog, so that a state rarely delays Leave.
	maxBacklog      = 150
	maxFirstBacklog = 25
)

// dryness tells a queue that the node cannot see from a source that returns its
// state in every call. Their single results look alike, but only a queue runs
// dry.
//
// A wrong guess about the speed only delays messages, so the allowance decides
// that soon. A wrong guess in Leave loses them, so isState waits much longer.
type dryness struct {
	interval time.Duration // GossipInterval

	empty     int // results in a row without a message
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
func (d *dryness) isEndless() bool { return d.allowance.isUsedUp() }

// isState reports whether Leave may ignore the source's messages.
func (d *dryness) isState() bool { return d.isEndless() && d.overdue }

// sawNothing records an empty result.
func (d *dryness) sawNothing(now time.Time) {
	d.empty++
	if d.isDry() {
		d.wasDry = true
		d.allowance.renew()
		d.allowBacklog(now)
	}
}

// hasMessages records that the source is not dry.
func (d *dryness) hasMessages() { d.empty = 0 }

// sawUnannounced records a result with messages that no queue has announced.
// packed is true if several of them fill the packet.
func (d *dryness) sawUnannounced(now time.Time, packed bool) {
	if d.deadline.IsZero() {
		d.deadline = now.Add(maxFirstBacklog * d.interval)
	}
	d.allowance.spend(packed)
	d.overdue = now.After(d.deadline)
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
