package broadcast

// This file passes broadcasts that do not fit into a packet to package bulk.

import "slices"

// largePerSend is the maximum number of large broadcasts that a send takes from
// the application. Other messages wait meanwhile, and each call may return
// megabytes.
const largePerSend = 16

// Large sends large broadcasts, as bulk.Broadcaster does.
type Large interface {
	// Broadcast sends a message to all members. It does not block.
	Broadcast(msg []byte)
	// MaxLength returns the length of the longest broadcast.
	MaxLength() int
	// Busy reports whether no more should be taken from the application.
	Busy() bool
	// Pending returns the number and size of those that are being sent.
	Pending() (messages, size int)
}

// sendLarge asks the application for large broadcasts, and reports whether it has
// got all. The overhead is so large that each call returns one message at most.
// After a short message, a TransmitLimitedQueue may still have large ones, but
// only if they were sent more often than the short one.
func (s *Sender) sendLarge() (done bool) {
	if s.Large == nil {
		return true
	}
	to := s.receivers()
	if len(to.Members) == 0 {
		return false
	}
	for range largePerSend {
		if s.Large.Busy() {
			return false
		}
		c := s.app.call(s.Large.MaxLength(), 2*s.Large.MaxLength(), 0)
		s.write(c, to.Ring, to.Members[0])
		if !slices.ContainsFunc(c.msgs, s.isLarge) {
			return true
		}
	}
	return false
}

// divertLarge broadcasts the large messages, and returns the others.
func (s *Sender) divertLarge(msgs [][]byte) (others [][]byte) {
	if s.Large == nil {
		return msgs
	}
	for _, msg := range msgs {
		if s.isLarge(msg) {
			s.Large.Broadcast(msg)
			s.sent.packets++ // so that the send is not free
		} else {
			others = append(others, msg)
		}
	}
	return others
}

func (s *Sender) isLarge(msg []byte) bool { return len(msg) > longestIn(s.Packets.UserRoom()) }

// isSendingLarge reports whether large broadcasts are on their way.
func (s *Sender) isSendingLarge() bool {
	if s.Large == nil {
		return false
	}
	transfers, _ := s.Large.Pending()
	return transfers > 0
}
