package link

import (
	"cmp"
	"time"
)

const (
	// firstWindow takes a network of 20 Mbit/s less than the usual TCPTimeout.
	firstWindow = 16 << 20
	// minWindow is one long message, and maxWindow one on each stream.
	minWindow = 1 << 20
	maxWindow = maxStreams << 20
	// slowBatch is the time from which a batch shows that the network is the
	// limit. It is a fifth of the usual TCPTimeout.
	slowBatch = 2 * time.Second
)

// window limits the bytes that a queue has on its streams. These share the
// bandwidth, so on a slow network all of them would otherwise time out together.
// The zero value has the size firstWindow.
type window struct {
	used int
	size int
}

// isOpen reports whether a further batch may begin.
func (w *window) isOpen() bool { return w.used < cmp.Or(w.size, firstWindow) }

// settle records that a batch has ended. As in the slow start of TCP, the size
// doubles in each round trip.
func (w *window) settle(length int, took time.Duration) {
	w.used -= length
	size := cmp.Or(w.size, firstWindow)
	if took < slowBatch {
		w.size = min(size+length, maxWindow)
	} else {
		w.size = max(size/2, minWindow)
	}
}
