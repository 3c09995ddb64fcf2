package stream

import (
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// meteredChunk is the length of the writes of a long request. One Write shows no
// progress until it returns. A slow line takes several chunks in a second, and
// their system calls cost little.
const meteredChunk = 16 << 10

// A Meter measures a push/pull that this node has begun, in both directions. It
// is safe for concurrent use.
type Meter struct {
	Total *atomic.Int64 // bytes of this and other meters; may be nil

	mu     sync.Mutex // no other lock is taken while it is held
	latest Reading
}

// A Reading is the progress of a push/pull.
type Reading struct {
	Moved    int64     // bytes written and read
	Missing  int64     // bytes that are known to follow
	Deadline time.Time // of the stream
	Resumed  time.Time // see Meter.Resume; zero without a pause
}

// add records that n bytes were written or read on a stream.
func (m *Meter) add(n, missing int, deadline time.Time) {
	if m.Total != nil {
		m.Total.Add(int64(n))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest.Moved += int64(n)
	m.latest.Missing, m.latest.Deadline = int64(max(missing, 0)), deadline
}

// Resume records that the reader continues after a pause of its own.
func (m *Meter) Resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest.Resumed = time.Now()
}

// Read returns the progress so far.
func (m *Meter) Read() Reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest
}

// requestWriter returns the writer for the request of a push/pull.
func (c *dialed) requestWriter() io.Writer {
	if c.follower.Meter == nil {
		return c.nc
	}
	return meteredWriter{c}
}

// meteredWriter writes to a stream, and informs its meter.
type meteredWriter struct{ c *dialed }

// Write implements io.Writer.
func (w meteredWriter) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = w.c.nc.Write(b[written:min(written+meteredChunk, len(b))])
		written += n
		w.c.follower.Meter.add(n, len(b)-written, w.c.deadline)
	}
	return written, err
}
