package packet

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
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
	appNotifies atomic.Bool          // the application has called PollBroadcasts
	otherSource atomic.Bool          // GetBroadcasts has returned a message that no queue announced
	hurries     atomic.Bool          // the node leaves, and its time runs short
	sender      *Sender              // for the queues that GetBroadcasts uses
	sends       chan userSend        // requests to send new messages
	rounds      chan []swim.Packet   // each value has the packets of a gossip round
	lastSends   chan lastSendRequest // requests of SendLastBroadcasts

	requested   bool      // engine.ScheduleUserSend was called, so a send or a round follows soon
	idle        bool      // gossip rounds do not call GetBroadcasts until the next notification
	sharedFirst bool      // Endpoint.Shared had the first choice of room in the latest packet
	lastAt      time.Time // when GetBroadcasts last returned a message

	// The state of the current send or round:
	result  swim.UserSend
	drained bool     // GetBroadcasts has returned nothing although a whole packet was free
	latest  [][]byte // messages that GetBroadcasts has returned for the latest packet
	unsent  [][]byte // messages that GetBroadcasts has returned although they did not fit
}

// userSend is a request to send user messages: see swim.Output.User.
type userSend struct {
	targets []swim.Target
	spare   int
	few     bool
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
			u.idle = false
			u.requested = u.engine.ScheduleUserSend()
		case request := <-u.sends:
			u.send(request)
		case request := <-u.lastSends:
			u.lastSend(request)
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
		u.latest = nil
		u.gossip(&packets[i], u)
		u.sendUnsent(packets[i].To)
	}
	u.Metrics.Gossip(time.Since(begun))
	u.finish(packets[0].To)
}

// send sends a packet of user messages for each target. A packet of new messages
// goes to the successor instead, which then takes the place of a target.
func (u *userBroadcasts) send(r userSend) {
	begun := time.Now()
	u.reset()
	if len(u.sender.newMessages) > 0 { // the calls of GetBroadcasts below answer this notification
		<-u.sender.newMessages
		u.adjustPolling(false)
	}
	var sentToAll [][]byte
	left := slices.DeleteFunc(slices.Clone(r.targets), func(to swim.Target) bool { return u.isSlow(to.Peer) })
	for first := true; len(left) > 0; first = false {
		u.sender.preference.Store(uint32(u.preference(first, r.few)))
		to := u.sendNext(left[0])
		if u.drained {
			break
		}
		left = without(left, to)
		if r.spare > 0 {
			sentToAll = common(sentToAll, u.latest, first)
		}
	}
	u.leaveOut(sentToAll, r.spare, r.targets[0])
	u.sender.preference.Store(0)
	u.Metrics.Gossip(time.Since(begun)) // sends take the place of gossip rounds
	u.result.More = !u.finish(r.targets[0]) && u.announces()
	u.result.OtherSource = u.otherSource.Load()
	u.engine.UserBroadcastsSent(u.result)
}

// preference returns which messages a packet of a send should have.
//
// The first packet's messages are repeated in the others, even if new ones wait.
// So each message reaches several different members at once, and a burst neither
// floods the successor nor depends on it. Among few members, the successor gets
// retransmissions too, because there is nobody else to get them.
//
// A node that hurries to leave has no time for that, and first sends each message
// once. A successor that has failed undetected then gets most of them.
func (u *userBroadcasts) preference(first, few bool) (p Preference) {
	if first && !few || u.hurries.Load() {
		p |= PreferNew
	}
	if !first {
		p |= PreferLatest
	}
	return p
}

// sendNext sends one packet of user messages, and returns its receiver: the given
// member, or the successor.
func (u *userBroadcasts) sendNext(to swim.Target) swim.Target {
	u.latest = nil
	before := len(u.result.To)
	u.sendUser(u, to)
	u.sendUnsent(to)
	switch {
	case len(u.result.To) > before: // by sendOnRing
		return u.result.To[before]
	case len(u.latest) > 0:
		u.result.To = append(u.result.To, to)
	}
	return to
}

// without removes a member from the targets, or the last one if it is not among
// them.
func without(targets []swim.Target, member swim.Target) []swim.Target {
	if i := slices.Index(targets, member); i >= 0 {
		return slices.Delete(targets, i, i+1)
	}
	return targets[:len(targets)-1]
}

// reset begins a send or a round.
func (u *userBroadcasts) reset() {
	u.requested, u.drained, u.result = false, false, swim.UserSend{To: u.result.To[:0]}
}

// finish ends a send or a round: it sends the large broadcasts. It reports
// whether the application has no more messages.
func (u *userBroadcasts) finish(to swim.Target) (drained bool) {
	drained = u.sendLargeBroadcasts(to) && u.drained
	u.adjustPolling(drained)
	return drained
}

// sendOnRing sends the latest result of GetBroadcasts to the successor if it has
// new messages, and reports whether it did. See swim.Machine.Successor.
func (u *userBroadcasts) sendOnRing(msgs [][]byte) (sent bool) {
	newBytes := int(u.sender.forRing.Load())
	if len(msgs) == 0 || newBytes == 0 {
		return false
	}
	to, ok := u.engine.Successor()
	if !ok || u.isSlow(to.Peer) {
		return false
	}
	u.sendAll(to, msgs)
	u.result.To = append(u.result.To, to)
	u.result.OnRing += newBytes
	return true
}

// sendUnsent sends the messages in u.unsent. They must not be dropped, because
// the application counts them as sent.
func (u *userBroadcasts) sendUnsent(to swim.Target) {
	u.sendAll(to, u.unsent)
	u.unsent = nil
}

// sendAll sends messages of any size, in as many packets as they need.
func (u *userBroadcasts) sendAll(to swim.Target, msgs [][]byte) {
	var short gossip.UserQueue // the messages that fit into a packet of Options.Size
	for _, msg := range msgs {
		switch {
		case len(msg) <= u.maxUserMessage(to.Checksum):
			short.Put(msg)
		case u.Large != nil:
			u.Large.Broadcast(msg)
		default:
			u.sendLarge(to, msg)
		}
	}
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
		short := longest <= u.maxUserMessage(to.Checksum)
		if !short || !u.sendOnRing(all) {
			u.sendAll(to, all)
		}
		if short {
			return true
		}
	}
	return false
}
