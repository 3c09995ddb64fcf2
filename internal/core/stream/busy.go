package stream

// This file answers "busy" to the streams that exceed a limit.

import (
	"io"
	"net"
	"time"
)

const (
	// maxDiscard is the maximum number of bytes that are read and ignored after
	// "busy". The longest valid message fits, so its sender can finish
	// writing and read the refusal.
	maxDiscard = 40 << 20
	// BusyTimeout is how long a "busy" answer may take. A peer that does not
	// read it must not hold a socket for a whole Timeout.
	BusyTimeout = time.Second
	// maxBusyReads is the number of streams that are read after they were
	// answered with "busy". Further streams are closed at once. So a flood
	// holds only a quarter more sockets than MaxStreams.
	maxBusyReads = 256
)

// answerBusy answers "busy" on a new connection for which there is no slot.
func (s *Server) answerBusy(nc net.Conn) {
	started := s.Tasks.Go(func() {
		defer s.track(nc)() // closes nc at the end
		c := newServed(s, nc)
		defer c.releaseMemory()
		c.answerBusy()
	})
	if !started {
		nc.Close()
	}
}

// answerBusyToPushPull answers "busy" to a push/pull. It reads the rest of the
// message until the deadline of the stream, because hashicorp/memberlist reads
// no answer before it has sent its whole state.
func (c *served) answerBusyToPushPull() {
	c.sendError(ErrBusy)
	c.discard(c.deadline)
}

// answerBusy answers "busy" on a stream that this node is too busy to serve.
func (c *served) answerBusy() {
	limit := time.Now().Add(BusyTimeout)
	c.setDeadline(limit)
	if c.server.SkipLabelCheck && c.received == 0 && c.readLabel() != nil {
		return // the answer would be encrypted for another label
	}
	c.sendError(ErrBusy)
	select {
	case c.server.busyReads <- struct{}{}:
		defer func() { <-c.server.busyReads }()
		c.discard(limit)
	default:
	}
}

// BusyReads returns the number of streams that are read after they were
// refused.
func (s *Server) BusyReads() int { return len(s.busyReads) }

// discard reads and ignores the data that the other side still sends. If a
// connection is closed with unread data, the answer can be lost.
func (c *served) discard(until time.Time) {
	c.setReadDeadline(until)
	_, _ = io.CopyN(io.Discard, c.nc, maxDiscard)
}
