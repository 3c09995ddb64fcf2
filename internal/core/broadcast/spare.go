package broadcast

// With zones, a broadcast needs fewer transmissions than its queue counts (see
// swim.Receivers.Spare). This file uses up the others.

import (
	"bytes"
	"slices"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// leaveOut takes the spare transmissions from a source, and discards the messages
// that are common to all packets of the send. Any others are sent.
func (s *Sender) leaveOut(src source, common [][]byte, to swim.Receivers) {
	for n := to.Spare; n > 0 && len(common) > 0 && !src.isDry(); n-- {
		c := *src.take(s.Packets.UserRoom(), PreferLatest)
		c.msgs = slices.DeleteFunc(slices.Clone(c.msgs), func(msg []byte) bool { return contains(common, msg) })
		s.write(&c, to.Ring, to.Members[0])
	}
}

// intersect returns the messages that were in all packets so far, sorted: those of
// before that are also in the latest packet, or all of that packet if it is the first.
func intersect(before, latest [][]byte, first bool) [][]byte {
	latest = slices.Clone(latest)
	slices.SortFunc(latest, bytes.Compare)
	if first {
		return latest
	}
	return slices.DeleteFunc(before, func(msg []byte) bool { return !contains(latest, msg) })
}

func contains(sorted [][]byte, msg []byte) bool {
	_, found := slices.BinarySearchFunc(sorted, msg, bytes.Compare)
	return found
}
