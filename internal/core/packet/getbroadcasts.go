package packet

// This file fills one packet with the messages of the application and of
// Endpoint.Shared.

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
)

// Waiting implements gossip.Supplier. The application may have messages until
// GetBroadcasts returns none.
func (u *userBroadcasts) Waiting() bool { return !u.drained }

// Take implements gossip.Supplier.
func (u *userBroadcasts) Take(dst [][]byte, room *gossip.Room) [][]byte {
	return append(dst, u.getForPacket(room)...)
}

// getForPacket returns new messages for a packet. If there are shared data, they
// and the application have the first choice of room in turn, so that neither
// starves the other.
func (u *userBroadcasts) getForPacket(room *gossip.Room) [][]byte {
	if u.Shared == nil || !u.Shared.Waiting() {
		return u.getFromApp(room)
	}
	var msgs [][]byte
	u.sharedFirst = !u.sharedFirst
	if u.sharedFirst {
		msgs = u.getShared(nil, room)
		msgs = append(msgs, u.getFromApp(room)...)
	} else {
		msgs = u.getShared(u.getFromApp(room), room)
	}
	u.drained = u.drained && len(msgs) == 0 && !u.Shared.Waiting()
	return msgs
}

// getShared appends the messages of Endpoint.Shared that fit into room.
func (u *userBroadcasts) getShared(dst [][]byte, room *gossip.Room) [][]byte {
	limit := room.Longest() + userOverhead
	all := u.Shared.Take(dst, room)
	u.count(all[len(dst):], limit)
	return all
}

// count records messages that were taken for limit bytes of a packet.
func (u *userBroadcasts) count(msgs [][]byte, limit int) {
	u.latest = append(u.latest, msgs...)
	u.result.Full = u.result.Full || gossip.Fills(msgs, userOverhead, limit)
	for _, msg := range msgs {
		u.result.Bytes += len(msg) + userOverhead
	}
}

// getFromApp calls GetBroadcasts and returns the messages that fit into room. It
// appends the others to u.unsent. New messages go to the successor instead.
func (u *userBroadcasts) getFromApp(room *gossip.Room) (fit [][]byte) {
	limit := room.Longest() + userOverhead
	if limit <= userOverhead {
		return nil
	}
	all := u.getBroadcasts(userOverhead, limit)
	u.drained = len(all) == 0 && room.Longest() >= u.maxUserMessage(withChecksum)
	u.count(all, limit)
	if n := int(u.sender.waiting.Load()); n > 0 && n <= u.maxUserMessage(withChecksum) {
		u.result.Full = true // the messages of another queue may have taken its room
	}
	if u.sendOnRing(all) {
		return nil
	}
	for _, msg := range all {
		if len(u.unsent) == 0 && len(msg) <= room.Longest() {
			room.Add(len(msg))
			fit = append(fit, msg)
			if u.HasZone {
				u.sent.add(msg, time.Now())
			}
		} else {
			u.unsent = append(u.unsent, msg)
		}
	}
	return fit
}

// getBroadcasts calls GetBroadcasts.
func (u *userBroadcasts) getBroadcasts(overhead, limit int) (msgs [][]byte) {
	s, unexpected := u.sender, u.expectsNone()
	s.returned.Store(0)
	s.forRing.Store(0)
	s.waiting.Store(0)
	s.calling.Store(true)
	defer s.calling.Store(false)
	u.Calls.Do(func() { msgs = u.app.GetBroadcasts(overhead, limit) })
	if len(msgs) > 0 {
		u.lastAt = time.Now()
		if unexpected || int64(len(msgs)) > s.returned.Load() {
			u.otherSource.Store(true)
		}
	}
	return msgs
}
