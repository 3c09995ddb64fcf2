package packet

// With zones, a user broadcast needs fewer transmissions than the application
// counts (see swim.Output.UserSpare). This file uses up the others.

import (
	"bytes"
	"slices"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// common returns the messages that were in all packets so far: those of before
// that are also in the latest packet, or all of that packet if it is the first.
func common(before, latest [][]byte, first bool) [][]byte {
	if first {
		return slices.Clone(latest)
	}
	return slices.DeleteFunc(before, func(msg []byte) bool { return !contains(latest, msg) })
}

func contains(messages [][]byte, msg []byte) bool {
	return slices.ContainsFunc(messages, func(m []byte) bool { return bytes.Equal(m, msg) })
}

// leaveOut calls GetBroadcasts up to n times, and discards the messages that all
// targets have received. Any others are sent to the given member. A further call
// usually shows that none are left, which saves an empty send that would delay
// the next broadcast.
func (u *userBroadcasts) leaveOut(sentToAll [][]byte, n int, to swim.Target) {
	for ; n >= 0 && len(sentToAll) > 0 && !u.drained; n-- {
		room := gossip.PacketRoom(u.Room(withChecksum))
		for _, msg := range u.getForPacket(&room) {
			if n == 0 || !contains(sentToAll, msg) {
				u.unsent = append(u.unsent, msg)
			}
		}
		u.sendUnsent(to)
	}
}
