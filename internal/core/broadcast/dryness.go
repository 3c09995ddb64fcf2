package broadcast

import "time"

const (
	// dryCalls is how many empty results in a row show that a source is dry. It
	// may ask several queues in turn, or skip a call now and then.
	dryCalls = 4
	// maxRoomy is how many packets in a row may have room left. A queue that fits
	// into a packet is dry after the transmissions of one broadcast.
	maxRoomy = 128
	// maxBacklog is how many gossip intervals a source may take to run dry again:
	// 30 s by default, or 17 MB of full packets. Its first time has
	// maxFirstBacklog, because an endless source wastes that much at each start.
	maxBacklog      = 150
	maxFirstBacklog = 25
)

// dryness tells a queue that the node cannot see from a source that returns its
// state in every call. Their single results look alike, but only a queue runs
// dry.
type dryness struct {
	interval time.Duration // GossipInterval

	empty    int       // results in a row without a message
	roomy    int       // packets with room left, since a full one or a dry call
	deadline time.Time // for the next dry call; zero before the first result
	overdue  bool      // the latest messages have come after the deadline
	wasDry   bool
}

func (d *dryness) isDry() bool { return d.empty >= dryCalls }

func (d *dryness) isEndless() bool { return d.overdue || d.roomy >= maxRoomy }

// sawNothing records an empty result.
func (d *dryness) sawNothing(now time.Time) {
	d.empty++
	if d.isDry() {
		d.roomy, d.overdue, d.wasDry = 0, false, true
		d.allowBacklog(now)
	}
}

// sawMessages records a result with messages that no queue has announced.
func (d *dryness) sawMessages(now time.Time, full bool) {
	if d.deadline.IsZero() {
		d.deadline = now.Add(maxFirstBacklog * d.interval)
	}
	d.roomy++
	if full {
		d.roomy = 0
	}
	d.overdue = now.After(d.deadline)
}

func (d *dryness) allowBacklog(now time.Time) { d.deadline = now.Add(maxBacklog * d.interval) }
