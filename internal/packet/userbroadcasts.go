package packet

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/swim"
)

const (
	// userOverhead is the number of additional bytes of a user message in a
	// packet: 2 for its length in the compound message, and 1 for its type.
	userOverhead = 3
	// largePerRound is the maximum number of large broadcasts that a gossip
	// round takes from the application. Other messages wait meanwhile, and each
	// call may return megabytes.
	largePerRound = 16
)

// userBroadcasts calls GetBroadcasts and sends the returned messages:
//
//   - in gossip rounds, together with membership broadcasts;
//   - in additional packets, when there may be new messages;
//   - with Options.Piggyback, in protocol packets, such as pings. These must not
//     wait for the application, so their messages are prefetched.
//
// While a call of GetBroadcasts is blocked, gossip rounds take place without
// new user messages.
type userBroadcasts struct {
	*Endpoint
	app         App
	appNotifies atomic.Bool              // the application has called PollBroadcasts
	sender      *sender                  // for the queues that GetBroadcasts uses
	sends       chan userSend            // requests to send new messages
	rounds      chan []swim.Packet       // each value has the packets of a gossip round
	lastSends   chan chan<- userProgress // requests of SendLastBroadcasts

	requested   bool      // engine.ScheduleUserSend was called, so a send or a round follows soon
	sharedFirst bool      // Endpoint.Shared had the first choice of room in the latest packet
	lastAt      time.Time // when GetBroadcasts last returned a message

	// The state of the current send or round:
	drained bool     // GetBroadcasts has returned nothing although a whole packet was free
	bytes   int      // size of all messages that GetBroadcasts has returned
	latest  [][]byte // messages that GetBroadcasts has returned for the latest packet
	unsent  [][]byte // messages that GetBroadcasts has returned although they did not fit
}

// tryRound makes run do a gossip round and returns true. It returns false if
// run is busy, usually because GetBroadcasts is blocked.
func (u *userBroadcasts) tryRound(packets []swim.Packet) bool {
	packets = slices.Clone(packets) // those of a swim.Output are reused
	for i := range packets {
		packets[i].Broadcasts = slices.Clone(packets[i].Broadcasts)
	}
	select {
	case u.rounds <- packets:
		return true
	default:
		return false
	}
}

// run handles all requests until the node shuts down. Only run calls
// GetBroadcasts.
func (u *userBroadcasts) run() {
	for {
		newMessages := u.sender.newMessages
		if u.requested {
			newMessages = nil // the next send or round includes them
		}
		select {
		case packets := <-u.rounds:
			u.round(packets)
		case <-newMessages:
			u.requested = u.engine.ScheduleUserSend()
		case request := <-u.sends:
			u.send(request.targets, request.spare)
		case result := <-u.lastSends:
			result <- u.lastSend()
		case to := <-u.prefetched.requests:
			u.prefetch(to)
		case <-u.Calls.Closed():
			return
		}
	}
}

// round does a gossip round: it sends one packet to each target, with
// membership broadcasts and user messages.
func (u *userBroadcasts) round(packets []swim.Packet) {
	begun := time.Now()
	u.reset()
	for i := range packets {
		u.gossip(&packets[i], u)
		u.sendUnsent(packets[i].To)
	}
	u.Metrics.Gossip(time.Since(begun))
	u.finish(packets[0].To)
}

// send sends one packet of new messages to each target.
func (u *userBroadcasts) send(targets []swim.Target, spare int) {
	u.reset()
	select {
	case <-u.sender.newMessages: // remove the token, because GetBroadcasts is called below
	default:
	}
	var sentToAll [][]byte
	for i, to := range targets {
		if u.isSlow(to.Peer) {
			continue
		}
		u.latest = nil
		u.sendUser(u, to)
		u.sendUnsent(to)
		if u.drained {
			break
		}
		if spare > 0 {
			sentToAll = common(sentToAll, u.latest, i == 0)
		}
	}
	u.leaveOut(sentToAll, spare, targets[0])
	// An application that does not notify the node might return messages in
	// every call.
	more := !u.finish(targets[0]) && (u.appNotifies.Load() || u.sender.hasQueue.Load())
	u.engine.UserBroadcastsSent(u.bytes, more)
}

// reset begins a send or a round.
func (u *userBroadcasts) reset() {
	u.requested, u.drained, u.bytes = false, false, 0
}

// finish ends a send or a round: it sends the large broadcasts. It reports
// whether the application has no more messages.
func (u *userBroadcasts) finish(to swim.Target) (drained bool) {
	drained = u.sendLargeBroadcasts(to) && u.drained
	if drained && u.appNotifies.Load() { // gossip rounds need not call GetBroadcasts until the next notification
		u.engine.StopUserBroadcasts()
	}
	return drained
}

// Waiting implements gossip.Supplier. The application may have messages until
// GetBroadcasts returns none.
func (u *userBroadcasts) Waiting() bool { return !u.drained }

// Take implements gossip.Supplier.
func (u *userBroadcasts) Take(dst [][]byte, room *gossip.Room) [][]byte {
	u.latest = u.getForPacket(room)
	return append(dst, u.latest...)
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
	all := u.Shared.Take(dst, room)
	for _, msg := range all[len(dst):] {
		u.bytes += len(msg) + userOverhead
	}
	return all
}

// getFromApp calls GetBroadcasts and returns the messages that fit into room. It
// appends the others to u.unsent.
func (u *userBroadcasts) getFromApp(room *gossip.Room) (fit [][]byte) {
	limit := room.Longest() + userOverhead
	if limit <= userOverhead {
		return nil
	}
	all := u.getBroadcasts(userOverhead, limit)
	u.drained = len(all) == 0 && room.Longest() >= u.maxUserMessage(withChecksum)
	for _, msg := range all {
		u.bytes += len(msg) + userOverhead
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
	u.sender.calling.Store(true)
	defer u.sender.calling.Store(false)
	u.Calls.Do(func() { msgs = u.app.GetBroadcasts(overhead, limit) })
	if len(msgs) > 0 {
		u.lastAt = time.Now()
	}
	return msgs
}

// sendUnsent sends the messages in u.unsent. They must not be dropped, because
// the application counts them as sent.
func (u *userBroadcasts) sendUnsent(to swim.Target) {
	var short gossip.UserQueue // the messages that fit into a packet of Options.Size
	for _, msg := range u.unsent {
		switch {
		case len(msg) <= u.maxUserMessage(to.Checksum):
			short.Put(msg)
		case u.Large != nil:
			u.Large.Broadcast(msg)
		default:
			u.sendLarge(to, msg)
		}
	}
	u.unsent = nil
	for short.Waiting() {
		if !u.sendUser(&short, to) { // nothing fits: a key was just added, and encryption needs space
			u.Metrics.Drop("user data", "too large")
			return
		}
	}
}

// sendLargeBroadcasts sends the application's broadcasts that do not fit into a
// packet. The overhead passed to GetBroadcasts is so large that each call
// returns only one message. When GetBroadcasts returns a short message or none,
// sendLargeBroadcasts returns true. After a short message, a
// TransmitLimitedQueue may still contain large ones, but only if they were sent
// more often than the short one.
func (u *userBroadcasts) sendLargeBroadcasts(to swim.Target) (drained bool) {
	if u.Large == nil {
		return true
	}
	for range largePerRound {
		if u.Large.Busy() {
			return false
		}
		all := u.getBroadcasts(u.Large.MaxLength(), 2*u.Large.MaxLength())
		longest := 0
		for _, msg := range all {
			longest = max(longest, len(msg))
		}
		u.unsent = append(u.unsent, all...)
		u.sendUnsent(to)
		if longest <= u.maxUserMessage(to.Checksum) {
			return true
		}
	}
	return false
}
