package stream

import (
	"bytes"

	"github.com/memberlist/memberlist/internal/core/engine"
)

// maxCopied is the length up to which each user message is copied for the
// application, so that the next message can be read into the same buffer. So
// short a copy costs less than a new buffer.
const maxCopied = 1 << 10

// A delivery is a user message, a bundle or a state that another node has sent for
// the application. The zero value is none.
type delivery struct {
	data    []byte
	size    int  // bytes reserved in Server.Backlog
	exceeds bool // it has the element of Server.exceeding

	handle func([]byte) // for a bundle or a state; nil for a user message

	app   App          // for a user message; may be nil
	place engine.Place // of a user message in Options.Inbox
}

func (d *delivery) exists() bool { return d.size > 0 }

// detach stores d in c.pending. It separates the data from the stream, because
// the application may keep it and may take long to handle it. Its memory is
// reserved in the backlog until it is delivered.
//
// The application gets a copy of the data in two cases:
//   - It is short. Then the next message can reuse the buffer.
//   - The buffer is much longer. Then the buffer can be freed.
func (c *served) detach(d delivery) {
	size, length := c.held, len(d.data)
	short, wasteful := length <= maxCopied, size > length+length/4+AlwaysAllowed
	c.copied = short || wasteful
	if c.copied {
		d.data, size = bytes.Clone(d.data), length
	}
	d.size, d.exceeds = size+GoroutineCost, c.exceeds
	c.server.Backlog.Take(d.size, true)
	c.pending, c.exceeds = d, false
	c.releaseMemory()
}

// deliver passes d to the application, and then releases its memory.
func (s *Server) deliver(d delivery) {
	defer s.release(&d)
	if d.handle != nil {
		d.handle(d.data)
		return
	}
	defer s.Inbox.Finish(d.place)
	s.notify(d.app, d.data)
}

// release is called when the application has handled d.
func (s *Server) release(d *delivery) {
	s.Backlog.Release(d.size)
	if d.exceeds {
		<-s.exceeding
	}
}

// notify passes a user message to the application, which may be nil.
func (s *Server) notify(app App, body []byte) {
	deliver := true
	if s.ReceiveLarge != nil {
		body, deliver = s.ReceiveLarge(body)
	}
	if deliver && app != nil {
		s.Calls.Do(func() { app.NotifyMsg(body) })
	}
}
