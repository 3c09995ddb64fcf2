package link

import (
	"cmp"
	"time"
)

const (
	// firstWindow takes a line of 2 Mbit/s a second.
	firstWindow = 256 << 10
	// minWindow is one batch, and maxWindow a long message on each stream.
	minWindow = maxBatch
	maxWindow = maxStreams << 20
	// windowTime is how long the network should need for a full window. It is
	// several long round trips, and a fifth of the usual TCPTimeout.
	windowTime = 2 * time.Second
	// maxGrowth limits what a measurement says about larger amounts: a traffic
	// shaper lets short bursts pass at full speed.
	maxGrowth = 16
)

// rate is a measurement: so many bytes were acknowledged in this time.
type rate struct {
	bytes int64
	took  time.Duration
}

// within estimates how many bytes pass in a time.
func (r rate) within(d time.Duration) int64 {
	if d >= maxGrowth*r.took {
		return maxGrowth * r.bytes
	}
	return int64(float64(r.bytes) * float64(d) / float64(r.took))
}

// window limits the bytes that a queue has on its streams. These share the
// bandwidth, so on a slow network all messages would otherwise arrive as late as
// the last one, or time out together. The zero value has the size firstWindow.
type window struct {
	size   int64
	used   int64 // total length of the flights in progress
	acked  int64 // total length of those that have succeeded
	latest rate  // of the whole queue, during the flight that has ended last
}

// flight is the time of a batch on its stream.
type flight struct {
	length int64
	began  time.Time
	acked  int64 // window.acked at that time
}

func (w *window) limit() int64 { return cmp.Or(w.size, firstWindow) }

// isOpen reports whether a further batch may begin.
func (w *window) isOpen() bool { return w.used < w.limit() }

// begin records that a batch takes a stream.
func (w *window) begin(length int) flight {
	w.used += int64(length)
	return flight{int64(length), time.Now(), w.acked}
}

// end records that a batch has ended, and adapts the size to the measured rate.
func (w *window) end(f flight, isAcked bool) {
	w.used -= f.length
	if isAcked {
		w.acked += f.length
	}
	w.latest = rate{w.acked - f.acked, time.Since(f.began)}
	size := w.latest.within(windowTime)
	if w.latest.took < windowTime { // a low rate only shows that there was little to send
		size = max(size, w.limit())
	}
	w.size = min(max(size, minWindow), maxWindow)
}
