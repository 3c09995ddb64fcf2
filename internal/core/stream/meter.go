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

// A meter measures a push/pull that this node has begun, in both directions. It
// is safe for concurrent use.
type meter struct {
	total *atomic.Int64 // bytes of this and other meters; may be nil

	mu     sync.Mutex // no other lock is taken while it is held
	latest reading
}

// A reading is the progress of a push/pull.
type reading struct {
	moved    int64     // bytes written and read
	missing  int64     // bytes that are known to follow
	deadline time.Time // of the stream
}

// add records that n bytes were written or read on a stream.
func (m *meter) add(n, missing int, deadline time.Time) {
	if m.total != nil {
		m.total.Add(int64(n))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = reading{moved: m.latest.moved + int64(n), missing: int64(max(missing, 0)), deadline: deadline}
}

func (m *meter) read() reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest
}

// requestWriter returns the writer for the request of a push/pull.
func (c *conn) requestWriter() io.Writer {
	if c.meter == nil {
		return c.conn
	}
	return meteredWriter{c}
}

// meteredWriter writes to a stream, and informs its meter.
type meteredWriter struct{ c *conn }

// Write implements io.Writer.
func (w meteredWriter) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = w.c.conn.Write(b[written:min(written+meteredChunk, len(b))])
		written += n
		w.c.meter.add(n, len(b)-written, w.c.deadline)
	}
	return written, err
}
