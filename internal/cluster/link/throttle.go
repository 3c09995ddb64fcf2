package link

import "time"

const (
	// maxRefusals is how often a message is sent again after ErrBusy, and
	// busyPause the time before that. Then the message fails, so that a member
	// that stays busy holds up no tree.
	maxRefusals = 8
	busyPause   = 20 * time.Millisecond
	// throttleStep is the time after which a queue tries one more stream.
	throttleStep = 250 * time.Millisecond
)

// throttle limits the streams of a queue to what its member accepts. That may be
// few: the member has Config.MaxStreamsPerSource, or many others send to it. The
// zero value allows maxStreams.
type throttle struct {
	streams int // allowed at the time since
	since   time.Time
}

// limit returns the number of streams that the queue may use now.
func (t *throttle) limit() int {
	if t.streams == 0 {
		return maxStreams
	}
	return int(min(int64(t.streams)+int64(time.Since(t.since)/throttleStep), maxStreams))
}

// noteBusy records that the member has refused a stream beside some others. Half
// of these leave room for the other queues, and for the pings of the core.
func (t *throttle) noteBusy(others int) {
	t.streams, t.since = max(1, min(others/2, t.limit())), time.Now()
}
