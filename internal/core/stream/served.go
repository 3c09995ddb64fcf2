package stream

// This file serves the streams that other nodes open.

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"time"

	"github.com/memberlist/memberlist/internal/core/sockets"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// WaitTimeouts limits how long a message waits for space in the backlog, as a
// multiple of Options.Timeout. Without this limit, a blocked application would
// keep sockets open forever. A Timeout above one hour is treated as one hour.
const WaitTimeouts = 10

// served is a stream that another node has opened.
type served struct {
	conn
	progress    *Progress
	releaseSlot func() // gives the slot in Server.StreamSlots back, if the stream has one
	leaveSource func() // makes Server.sources no longer count this stream
	overLimit   bool   // the source has more than Options.MaxPerSource streams, so only a push/pull is served
	preface     int    // bytes of the label header before the message; MaxInt until the header is read
	answered    bool   // an answer was sent

	// Of a push/pull:
	ended   func() // see Request.OnEnd; may be nil
	lingers bool   // the other node ends the stream

	// Of user messages:
	userMessage bool      // one is being read
	exceeds     bool      // has the element of Server.exceeding
	kept        bool      // the stream stays open for the next one
	lastID      uint64    // ID of the last one; 0: none
	ackedAt     time.Time // when that was acknowledged

	// Of the delivery to the application:
	copied    bool            // the application has no part of the buffer, but a copy of the last data
	pending   delivery        // the received message or state, until it is passed to the application
	delivered <-chan struct{} // closed when the application has handled the previous message; nil: it has
	spare     goroutineSwitch // one that has not taken place
}

// newServed returns the state of a new stream.
func newServed(s *Server, nc net.Conn) *served {
	c := &served{server: s, nc: nc, rw: sockets.Stream(nc), label: s.Label, quota: &s.ServedBytes, preface: math.MaxInt, copied: true}
	c.nextReader(c, false)
	return c
}

// Serve answers the request on a stream that another node opened, and receives
// further user messages on the same stream. release gives the slot of the
// stream back.
func (s *Server) Serve(conn net.Conn, p *Progress, release func()) {
	c := newServed(s, conn)
	c.closeConn = s.track(conn)
	c.progress, c.releaseSlot, c.deadline = p, release, time.Now().Add(s.Timeout)
	c.setDeadline(c.deadline)
	c.overLimit, c.leaveSource = s.sources.enter(conn.RemoteAddr())
	if c.overLimit {
		c.setReadDeadline(time.Now().Add(BusyTimeout)) // only for the first byte, which extends it
	}
	c.run(c.serve())
}

// finish ends a stream that another node opened. err is the reason, or nil.
func (c *served) finish(err error) {
	s := c.server
	if c.ended != nil {
		defer c.ended()
	}
	defer c.releaseSlot()
	defer c.endTurn()
	defer c.end()
	defer c.leaveSource()
	if c.lastID != 0 {
		s.duplicates.end(c.lastID)
	}
	if err == nil || s.Calls.IsClosed() { // Shutdown ends streams, which is no failure
		return
	}
	if c.progress.isEvicted() {
		err = errEvicted
	}
	c.releaseSlot() // already now, because answerBusy may take up to BusyTimeout
	s.reportFailure(c, err)
	if !c.answered && overloaded(err) {
		c.answerBusy()
	}
}

// reportFailure counts and logs a stream that has ended with an error.
func (s *Server) reportFailure(c *served, err error) {
	layer, reason := classify(err)
	s.Metrics.Drop(layer, reason)
	if !c.isPortCheck(err) {
		s.History.RecordRefusedStream(address.Of(c.nc.RemoteAddr()), err)
		s.Limiter.WarnDropped(reason, "a stream ended with an error", c.nc.RemoteAddr(), err)
	}
}

// Read implements io.Reader. A peer that stops in the middle of a message gets
// less time than one that has not begun to send, because messages are sent
// without pauses.
func (c *served) Read(b []byte) (int, error) {
	if c.received > c.preface { // a part of the message has arrived
		c.setReadDeadline(earlier(c.requestDeadline(), time.Now().Add(c.server.maxPause())))
	}
	if c.progress != nil && c.progress.isEvicted() {
		return 0, errEvicted
	}
	n, err := c.read(b)
	if c.progress == nil { // it has no slot, and only gets the answer "busy"
		return n, err
	}
	if c.received == n && n > 0 {
		c.beginMessage(time.Now())
	}
	c.progress.received.Add(int64(n))
	return n, err
}

// beginMessage is called when the first bytes of a request have arrived.
func (c *served) beginMessage(now time.Time) {
	c.progress.begin(now)
	if c.deadline.IsZero() { // the stream has been idle since its last message
		c.deadline = now.Add(c.server.Timeout)
	}
	if c.overLimit { // Serve has set a shorter deadline for the first byte
		c.setReadDeadline(c.deadline)
	}
}

// reserve is conn.reserve, but a user message first waits for the backlog.
func (c *served) reserve(n int) error {
	if c.userMessage && c.isBlocked() {
		if err := c.awaitTurn(); err != nil {
			return err
		}
	}
	return c.conn.reserve(n)
}

// reserveAhead is conn.reserveAhead, unless a user message must wait.
func (c *served) reserveAhead(n int) bool {
	return !(c.userMessage && c.isBlocked()) && c.conn.reserveAhead(n)
}

// endTurn lets the next message be read although the backlog is full.
func (c *served) endTurn() {
	if c.exceeds {
		<-c.server.exceeding
		c.exceeds = false
	}
}

// isBlocked reports whether a user message must wait, because the backlog is
// full. Nothing is then read from the stream, so the sender has to wait as well.
func (c *served) isBlocked() bool { return !c.exceeds && c.server.Backlog.Held() >= MaxBacklog }

// awaitTurn waits until a user message may be read although the backlog is
// full. Only one message at a time may be read then. The next one may follow
// when the application has handled it.
func (c *served) awaitTurn() error {
	s := c.server
	begun, limit := time.Now(), time.NewTimer(WaitTimeouts*min(s.Timeout, time.Hour))
	defer limit.Stop()
	select {
	case s.exceeding <- struct{}{}:
		c.exceeds = true
	case <-c.progress.evicted.Done():
		return errEvicted
	case <-limit.C:
		return ErrBacklog
	case <-s.Tasks.Closed():
		return ErrClosed
	}
	c.deadline = c.deadline.Add(time.Since(begun)) // the wait does not count toward the timeout
	c.setDeadline(c.deadline)
	return nil
}

// serve reads the first request on the stream and answers it.
func (c *served) serve() error {
	if err := c.readLabel(); err != nil {
		return err
	}
	kind, err := c.next()
	if err != nil {
		return c.reject(err)
	}
	if kind == wire.TypePushPull {
		c.leaveSource() // push/pulls do not count toward Options.MaxPerSource
	} else if c.overLimit {
		return errSourceLimit
	}
	switch kind {
	case wire.TypeUser, wire.TypeAckedUser:
		return c.receiveUser()
	case wire.TypePushPull:
		return c.answerPushPull()
	case wire.TypePing:
		return c.answerPing()
	default:
		return fmt.Errorf("%w of type %v", errUnexpected, kind)
	}
}

// isPortCheck reports whether the other side closed the connection before it
// sent more than a byte. Load balancers do so every few seconds to see whether
// the port is open, and so does awaitsRequest.
func (c *served) isPortCheck(err error) bool {
	if c.received == 1 {
		return errors.Is(err, io.ErrUnexpectedEOF)
	}
	return c.received == 0 && !IsTimeout(err)
}

// readLabel reads and checks the label at the start of the stream.
func (c *served) readLabel() error {
	label, err := c.in.Label()
	c.preface = 0
	if label != "" {
		c.preface = 2 + len(label) // one byte each for the type and the length
	}
	switch {
	case err != nil:
		return err
	case c.received == 0: // see isPortCheck: it must not count as a wrong label
		return io.EOF
	case c.server.SkipLabelCheck:
		if label != "" { // the answer must be encrypted for the label of the other side
			c.label = label
		}
	case label != c.server.Label:
		return fmt.Errorf("%w: %w", errWrongLabel, wire.ForeignLabel(label))
	}
	return nil
}

// reject returns err, the error of next. If the protocol allows it for this
// kind of error, reject sends the error to the other side first.
func (c *served) reject(err error) error {
	var invalid *wire.Error
	if errors.As(err, &invalid) && invalid.NeedsReply() {
		c.sendError(err)
	}
	return err
}

// sendError sends err to the other side.
func (c *served) sendError(err error) {
	reply := wire.ErrorReply{Error: logging.Truncate(err.Error(), maxErrorText)}
	_ = c.write(reply.Append(nil)) // the stream ends in any case
}

// write sends a message as the answer to the other side.
func (c *served) write(msg []byte) error {
	c.answered = true
	const first = false // the other side has sent the first message
	return c.server.write(c.rw, c.label, msg, first, c.compression)
}
