package wire

import "io"

const (
	// firstChunk is the initial buffer size of a stream. Pings and most user
	// messages fit.
	firstChunk = 4 << 10
	// maxChunk is the size up to which the buffer doubles. It becomes larger
	// only for a single value that is larger. Larger reads would hardly save
	// system calls.
	maxChunk = 256 << 10
	// idleReads is the maximum number of consecutive reads that return neither
	// data nor an error. Package bufio has the same limit.
	idleReads = 100

	// When 1/aheadShare of a long value, or aheadBytes, have arrived, the
	// memory for the rest of the value is allocated at once. That saves copies,
	// but a peer cannot take much memory by only announcing a length.
	aheadShare = 16
	aheadBytes = 1 << 20
)

var errStreamCut = &Error{Layer: LayerStream, Reason: "unexpected end", Err: io.ErrUnexpectedEOF}

// streamBuffer holds data that was received on a stream. The data before pos
// has been returned to the caller, which may still use it. Only
// StreamReader.ReuseBuffer overwrites this data.
type streamBuffer struct {
	r      io.Reader       // nil if buf is complete
	budget func(int) error // is asked before buf grows by so many bytes; may be nil
	ahead  func(int) bool  // allows buf to grow for data that has not arrived yet; may be nil
	buf    []byte
	pos    int   // position of the first unread byte
	want   int   // number of unread bytes that the caller waits for
	err    error // the last error of r

	pool   Pool   // provides the next buffer; if it is nil, the buffer is allocated
	pooled []byte // the buffer that can be returned to the Pool, or nil
}

// isPooled reports whether buf can be returned to the Pool.
func (w *streamBuffer) isPooled() bool { return sameMemory(w.buf, w.pooled) }

// sameMemory reports whether two buffers begin at the same address.
func sameMemory(a, b []byte) bool {
	return cap(a) > 0 && cap(b) > 0 && &a[:1][0] == &b[:1][0]
}

// unread returns the data from pos on.
func (w *streamBuffer) unread() []byte { return w.buf[w.pos:] }

// waitFor reads until there are at least n unread bytes.
func (w *streamBuffer) waitFor(n int) error {
	w.want = n
	for len(w.buf)-w.pos < n {
		if err := w.readMore(); err != nil {
			return err
		}
	}
	return nil
}

// take waits for n bytes, returns them and advances pos. Memory is not
// allocated for all n bytes at once, but as they arrive.
func (w *streamBuffer) take(n int) ([]byte, error) {
	if err := w.waitFor(n); err != nil {
		return nil, err
	}
	b := w.buf[w.pos : w.pos+n : w.pos+n]
	w.pos += n
	return b, nil
}

// readMore reads at least one byte.
func (w *streamBuffer) readMore() error {
	if w.r == nil {
		return errStreamCut
	}
	if w.err == nil && len(w.buf) == cap(w.buf) {
		if err := w.grow(); err != nil {
			return err
		}
	}
	for range idleReads {
		if w.err != nil {
			break
		}
		var n int
		n, w.err = w.r.Read(w.buf[len(w.buf):cap(w.buf)])
		w.buf = w.buf[:len(w.buf)+n]
		if n > 0 {
			return nil
		}
	}
	switch w.err {
	case nil:
		w.err = io.ErrNoProgress
	case io.EOF:
		return errStreamCut
	}
	return &Error{Layer: LayerStream, Reason: "read failed", Err: w.err}
}

// grow moves the unread data to a larger buffer. If pos is not 0, the caller
// may still use data in the old buffer. Both buffers then stay in memory, and
// the full size of the new one is passed to budget. Otherwise only the
// difference between the two sizes is passed.
func (w *streamBuffer) grow() error {
	have := len(w.buf) - w.pos
	size := max(firstChunk, 2*have, min(2*cap(w.buf), maxChunk))
	if w.want > maxChunk { // a long value: grow to its size, but at least by a quarter
		size = min(size, max(w.want, have+have/4))
	}
	buf := w.takePooled(size)
	if buf == nil {
		replaced := 0 // size of the buffer that is no longer used
		if w.pos == 0 {
			replaced = cap(w.buf)
		}
		if larger := w.sizeAhead(have); larger > size && w.ahead != nil && w.ahead(larger-replaced) {
			size = larger
		} else if err := reserve(w.budget, size-replaced); err != nil {
			return err
		}
		buf = make([]byte, 0, size)
	}
	w.buf, w.pos = append(buf, w.unread()...), 0
	return nil
}

// sizeAhead returns a buffer size that avoids copying a long value repeatedly.
// arrived is the number of bytes of the value that have arrived. From a certain
// number on (see aheadShare), the result is the size of the whole value. Before
// that, the result is at most this number.
func (w *streamBuffer) sizeAhead(arrived int) int {
	enough := min(w.want/aheadShare, aheadBytes)
	if arrived >= enough {
		return w.want
	}
	return min(2*aheadShare*arrived, enough)
}

// takePooled returns a buffer of the pool. It returns nil if the buffer is too
// small, if the budget does not allow it, or if takePooled was called before.
func (w *streamBuffer) takePooled(size int) []byte {
	if w.pool == nil {
		return nil
	}
	b := poolBuffer(w.pool, size, w.budget)
	w.pool, w.pooled = nil, b
	return b
}

// poolBuffer returns an empty buffer of the pool. It returns nil if the
// capacity is less than size, or if the budget does not allow the buffer.
func poolBuffer(p Pool, size int, budget func(int) error) []byte {
	b := p.GetText()
	if cap(b) < max(1, size) || reserve(budget, cap(b)) != nil {
		return nil
	}
	return b[:0]
}

// reserve calls budget before n bytes are allocated, and returns an error if
// budget does. A nil budget allows everything.
func reserve(budget func(int) error, n int) error {
	if budget == nil {
		return nil
	}
	if err := budget(n); err != nil {
		return &Error{Layer: LayerStream, Reason: "memory limit exceeded", Err: err}
	}
	return nil
}
