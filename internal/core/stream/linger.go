package stream

// This file keeps the stream of a push/pull open until the other node closes it.
// Only that shows that the response has arrived.

import "time"

// OnEnd makes the stream call ended when it ends. If the response has a state of
// the application, the stream then lasts until the other node closes it, but for at
// most Options.Timeout after the response.
func (r Request) OnEnd(ended func()) { r.c.ended = ended }

// linger finishes the stream when the other node has closed it. It does not block,
// because the application has yet to get the state in the request.
func (c *served) linger() {
	now := time.Now()
	c.releaseMemory()
	c.in = nil
	c.setReadDeadline(now.Add(c.server.Timeout))
	c.progress.begin(now) // so a new stream can have its slot
	started := c.server.Tasks.Go(func() {
		_, _ = c.nc.Read(c.scratch[:]) // nothing follows the request, so any result is the end
		c.finish(nil)
	})
	if !started {
		c.finish(nil)
	}
}
