package memberlisttest

import (
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/util/text"
)

// Units of bandwidth, in bits per second.
const (
	Kbit = 1000
	Mbit = 1000 * Kbit
)

// Line is the connection of one node to the rest of the network. It behaves as
// described at Conditions.Bandwidth, but all peers of the node share it. The
// zero value has no limit.
type Line struct {
	// Up limits what the node sends, and Down what it receives, in bits per
	// second. The minimum is Kbit, and 0 means no limit.
	Up, Down int64

	// Queue is like Conditions.Queue. Each direction has its own queue.
	Queue time.Duration
}

// SetLine puts a node behind a line. The conditions of its links still apply,
// and SetAll does not change the line. SetLine panics if the line is invalid.
//
// Traffic counts only against the lowest limit on its way. Among equal limits,
// that is the sender's line, then the receiver's line, then the link.
func (n *Network) SetLine(name string, l Line) {
	mustBeValid(
		checkBandwidth("Up", l.Up),
		checkBandwidth("Down", l.Down),
		text.CheckDuration("Queue", l.Queue, time.Microsecond),
	)
	n.net.SetLine(name, l.Up, l.Down, l.Queue)
}

// checkBandwidth rejects a bandwidth that is negative, or lacks its unit.
func checkBandwidth(name string, bandwidth int64) error {
	if bandwidth != 0 && bandwidth < Kbit {
		return fmt.Errorf("%s is %d bit/s, but the minimum is %d: write 10*memberlisttest.Mbit for 10 Mbit/s", name, bandwidth, Kbit)
	}
	return nil
}
