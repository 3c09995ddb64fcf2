package stream

import "time"

// deadlineSlack is how much too early a read or write may time out. Each change
// of a deadline moves a timer, and a busy connection would need three for each
// message.
const deadlineSlack = time.Millisecond

// isDeadline reports whether err is the timeout of a deadline. The type of err does
// not show that: a transport may have its own, and a connection that breaks
// earlier may report a timeout as well.
func isDeadline(err error, at time.Time) bool {
	return IsTimeout(err) && time.Until(at) < deadlineSlack
}

// deadline is the read or write deadline that a connection has.
type deadline struct{ at time.Time }

// move changes the deadline and returns true, unless t is only slightly later.
func (d *deadline) move(t time.Time) bool {
	if later := t.Sub(d.at); later >= 0 && later < deadlineSlack {
		return false
	}
	d.at = t
	return true
}

// setDeadline and the following methods replace those of c.nc. Only a stream
// that is aborted may use these directly.
func (c *conn) setDeadline(t time.Time) {
	if read, write := c.readBy.move(t), c.writeBy.move(t); read || write {
		c.readBy.at, c.writeBy.at = t, t
		c.nc.SetDeadline(t)
	}
}

func (c *conn) setReadDeadline(t time.Time) {
	if c.readBy.move(t) {
		c.nc.SetReadDeadline(t)
	}
}

func (c *conn) setWriteDeadline(t time.Time) {
	if c.writeBy.move(t) {
		c.nc.SetWriteDeadline(t)
	}
}
