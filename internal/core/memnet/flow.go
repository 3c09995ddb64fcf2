package memnet

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// errBroken is returned by the write that reaches Conditions.BreakAfter.
var errBroken = errors.New("broken")

// flow is one direction of a stream. Unlike net.Pipe it is buffered: one end
// can write and close before the other end reads. A blocked reader or writer
// waits for the channel changed, and does not hold the mutex.
type flow struct {
	mu          sync.Mutex
	received    bytes.Buffer  // data that can be read
	inTransit   []segment     // data in transit, in order
	unsent      bytes.Buffer  // data that has not left the sender: the flow is blocked, or waits for its turn
	unsentEOF   bool          // the end of the data follows unsent
	unread      int           // number of bytes that were written but not read; at most BufferSize
	eof         bool          // the end of the data has arrived
	writeClosed bool          // the writer has closed
	readClosed  bool          // the reader has closed
	broken      bool          // the connection was reset
	changed     chan struct{} // closed at the next change; nil if no goroutine waits

	flowFaults
	rand  *rand.Rand // nil without a network
	total int        // total number of bytes written

	readDeadline, writeDeadline time.Time // zero means none
}

// flowFaults holds the faults that currently affect a flow.
type flowFaults struct {
	Conditions
	bottleneck *bottleneck // nil if the bandwidth has no limit
	blocked    bool        // written data does not leave the sender
	paused     bool        // the receiver is paused: reads block
}

// segment is written data in transit.
type segment struct {
	b       []byte
	last    bool // no more data follows
	arrival time.Time
}

// change calls modify with the mutex held, and wakes all waiting goroutines.
func (f *flow) change(modify func()) {
	defer f.requestTurns()
	f.mu.Lock()
	defer f.mu.Unlock()
	modify()
	f.wake()
}

// wake wakes all waiting goroutines. The mutex must be held.
func (f *flow) wake() {
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// nextChange returns a channel that is closed by the next call to wake. The
// mutex must be held.
func (f *flow) nextChange() <-chan struct{} {
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.changed
}

// isUnhindered reports whether written data leaves the sender at once.
func (f *flowFaults) isUnhindered() bool { return !f.blocked && f.bottleneck == nil }

// hasUnsent reports whether anything has yet to leave the sender. The mutex must
// be held.
func (f *flow) hasUnsent() bool { return f.unsent.Len() > 0 || f.unsentEOF }

// setFaults replaces the faults of the flow. The mutex must be held.
func (f *flow) setFaults(faults flowFaults) {
	f.flowFaults = faults
	if f.isUnhindered() && f.hasUnsent() {
		f.departUnsent(f.unsent.Len(), time.Now())
	}
}

// send sends data. If isLast is true, no more data follows. Without delay and
// faults the data arrives immediately. The mutex must be held.
func (f *flow) send(b []byte, isLast bool) {
	f.unread += len(b)
	f.total += len(b)
	switch {
	case !f.isUnhindered():
		f.unsent.Write(b)
		f.unsentEOF = isLast
	case len(f.inTransit) == 0 && f.Latency <= 0 && f.Jitter <= 0:
		f.received.Write(b)
		f.eof = f.eof || isLast
	default:
		f.depart(b, isLast, time.Now())
	}
}

// requestTurns lets unsent data wait for the bottleneck, if there is one. The
// mutex must not be held.
func (f *flow) requestTurns() {
	f.mu.Lock()
	b, hasUnsent := f.bottleneck, f.hasUnsent()
	f.mu.Unlock()
	if b != nil && hasUnsent {
		b.addFlow(f)
	}
}

// takeTurn sends one segment through b, whose mutex must be held. It reports
// whether the flow needs another turn.
func (f *flow) takeTurn(b *bottleneck) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bottleneck != b || f.blocked || !f.hasUnsent() {
		return false
	}
	if len(f.inTransit) == 0 { // otherwise the reader waits for an earlier segment
		f.wake()
	}
	f.departUnsent(b.addSegment(f.unsent.Len()))
	return f.hasUnsent()
}

// departUnsent calls depart for the first size bytes of unsent. The mutex must
// be held.
func (f *flow) departUnsent(size int, departure time.Time) {
	isLast := f.unsentEOF && size == f.unsent.Len()
	f.unsentEOF = f.unsentEOF && !isLast
	f.depart(f.unsent.Next(size), isLast, departure)
}

// depart puts a copy of b in transit. It does not arrive before earlier
// segments. The mutex must be held.
func (f *flow) depart(b []byte, isLast bool, departure time.Time) {
	arrival := departure.Add(f.delay(f.rand))
	if n := len(f.inTransit); n > 0 && f.inTransit[n-1].arrival.After(arrival) {
		arrival = f.inTransit[n-1].arrival
	}
	f.inTransit = append(f.inTransit, segment{bytes.Clone(b), isLast, arrival})
}

// deliver moves data that has arrived from inTransit to received. The mutex
// must be held.
func (f *flow) deliver() {
	for len(f.inTransit) > 0 && hasPassed(f.inTransit[0].arrival) {
		f.received.Write(f.inTransit[0].b)
		f.eof = f.eof || f.inTransit[0].last
		f.inTransit[0].b = nil
		f.inTransit = f.inTransit[1:]
	}
}

// reset resets this direction and discards all unread data. The mutex must be
// held.
func (f *flow) reset() {
	f.broken = true
	f.discard()
	f.unread = 0
}

// discard discards all unread data. The mutex must be held.
func (f *flow) discard() {
	f.received.Reset()
	f.inTransit = nil
	f.unsent.Reset()
	f.unsentEOF = false
}

// closeRead closes the reading end. The mutex must be held.
func (f *flow) closeRead() {
	f.readClosed = true
	f.discard() // unread stays the same: as with TCP, unread data makes the next write fail
}

// closeWrite closes the writing end. The mutex must be held.
func (f *flow) closeWrite() {
	if !f.writeClosed && !f.broken { // after a reset, the reader must not wait for an end in transit
		f.send(nil, true)
	}
	f.writeClosed = true
}

// bothClosed reports whether both ends are closed. It acquires the mutex.
func (f *flow) bothClosed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.writeClosed && f.readClosed
}

// read reads data. It waits until there is some, at most until the read
// deadline.
func (f *flow) read(b []byte) (int, error) {
	for {
		n, changed, retryAt, err := f.tryRead(b)
		if n > 0 || err != nil || len(b) == 0 {
			return n, err
		}
		awaitChange(changed, retryAt)
	}
}

// tryRead reads the available data. If there is none, the caller must try again
// when the returned channel is closed, or at the time retryAt.
func (f *flow) tryRead(b []byte) (n int, changed <-chan struct{}, retryAt time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deliver()
	retryAt = f.readDeadline
	switch {
	case f.readClosed:
		err = net.ErrClosed
	case hasPassed(f.readDeadline):
		err = os.ErrDeadlineExceeded
	case f.paused && !f.broken: // wait until the receiver is resumed
	case f.received.Len() > 0:
		n, _ = f.received.Read(b)
		f.unread -= n
		f.wake()
	case len(f.inTransit) > 0: // wait until the first segment arrives
		arrival := f.inTransit[0].arrival
		if retryAt.IsZero() || arrival.Before(retryAt) {
			retryAt = arrival
		}
	case f.hasUnsent(): // wait until it leaves the sender
	case f.broken:
		err = syscall.ECONNRESET
	case f.eof:
		err = io.EOF
	}
	if n == 0 && err == nil {
		changed = f.nextChange()
	}
	return n, changed, retryAt, err
}

// write writes all of b. It waits while the buffer is full, at most until the
// write deadline.
func (f *flow) write(b []byte) (written int, err error) {
	for {
		n, changed, retryAt, err := f.tryWrite(b[written:])
		f.requestTurns()
		written += n
		if err != nil || written == len(b) {
			return written, err
		}
		awaitChange(changed, retryAt)
	}
}

// tryWrite writes as much as fits into the buffer. If that is not all of b, the
// caller must try again when the returned channel is closed, or at the time
// retryAt.
func (f *flow) tryWrite(b []byte) (n int, changed <-chan struct{}, retryAt time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.writeClosed:
		err = net.ErrClosed
	case hasPassed(f.writeDeadline):
		err = os.ErrDeadlineExceeded
	case f.broken:
		err = syscall.ECONNRESET
	case f.readClosed && !f.blocked && f.unread > 0:
		// As with TCP: the reader's host has answered unread data with a reset.
		err = syscall.EPIPE
	case f.readClosed && !f.blocked:
		// As with TCP: the first write succeeds, but its data is lost.
		n = len(b)
		f.unread = min(n, BufferSize)
	default:
		n, err = f.sendWhatFits(b)
	}
	if n < len(b) && err == nil {
		changed = f.nextChange()
	}
	return n, changed, f.writeDeadline, err
}

// sendWhatFits sends as much of b as the buffer and BreakAfter permit. The mutex
// must be held.
func (f *flow) sendWhatFits(b []byte) (n int, err error) {
	n = min(len(b), BufferSize-f.unread)
	if f.BreakAfter > 0 && f.total+n > f.BreakAfter {
		n = max(0, f.BreakAfter-f.total)
		err = errBroken
		f.broken = true
	}
	if n > 0 {
		f.send(b[:n], false)
	}
	if n > 0 || err != nil {
		f.wake()
	}
	return n, err
}

// hasPassed reports whether t has passed. A zero t never passes.
func hasPassed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// awaitChange waits until changed is closed, at most until the time limit. A
// zero time means no limit.
func awaitChange(changed <-chan struct{}, limit time.Time) {
	if limit.IsZero() {
		<-changed
		return
	}
	timer := time.NewTimer(time.Until(limit))
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	}
}
