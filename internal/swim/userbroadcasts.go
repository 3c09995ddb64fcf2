package swim

import (
	"slices"
	"time"
)

// User broadcasts are the broadcasts of the application. They do not wait for
// the next gossip round.
const (
	// GossipInterval/userGapParts is the minimum time between two sends. This
	// is 25 ms if GossipInterval is 200 ms. Broadcasts that are queued in
	// between share packets.
	userGapParts = 8
	// Each send goes to GossipNodes + userMore members. While the packets are
	// more than half full, the number of members doubles with each send, up to
	// maxUserTargets. One more than in a gossip round leaves fewer members to
	// the repetitions. The doubling empties a long queue sooner, and the
	// maximum keeps the burst small.
	userMore       = 1
	maxUserTargets = 16
	// User broadcasts may use userRate times as many bytes per second as the
	// forwards of membership broadcasts, see extraBytesPerSecond. This is 576
	// KiB/s. An application may broadcast all the time, while membership
	// changes come in bursts.
	userRate = 3
)

// userSends schedules the sending of user broadcasts.
type userSends struct {
	timer
	period  time.Duration // GossipInterval
	polled  bool          // gossip rounds are needed, because the application may have broadcasts
	next    instant       // earliest time of the next send
	gap     time.Duration // time until the next send if no new broadcasts are queued; it doubles with each send
	count   int           // number of members for the next send
	recent  []*member     // the members of the last sends, the latest at the end
	allowed allowance     // limits the bytes per second
}

// queued schedules a send of new user broadcasts.
func (u *userSends) queued(ts *timers, now instant) {
	u.gap = u.period / userGapParts
	delay := forwardDelay(u.period)
	u.schedule(ts, max(now.after(delay), u.next))
}

// schedule sets the time of the next send, unless it is earlier already.
func (u *userSends) schedule(ts *timers, at instant) {
	if !u.isSet() || at < u.at {
		ts.set(&u.timer, u, at)
	}
}

// begin reports whether a send to count members takes place now. It is postponed
// if too many bytes were sent recently.
func (u *userSends) begin(ts *timers, now instant, gossipNodes int) bool {
	if !u.allowed.available(now) {
		u.schedule(ts, u.allowed.paid)
		return false
	}
	u.next = now.after(u.period / userGapParts)
	u.count = max(u.count, gossipNodes+userMore)
	return true
}

// isFresh reports whether a member is present, and has had no recent send.
func (u *userSends) isFresh(x *member) bool {
	return x.state.present() && !slices.Contains(u.recent, x)
}

// complete returns the receivers of a send, and records them: the fresh members,
// and if these are too few, the selected ones whose last send is longest ago.
func (u *userSends) complete(fresh []*member, selected func(*member) bool) []*member {
	to := fresh
	for _, x := range u.recent {
		if x.state.present() && selected(x) && len(to) < u.count {
			to = append(to, x)
		}
	}
	u.recent = slices.DeleteFunc(u.recent, func(x *member) bool { return slices.Contains(to, x) })
	u.recent = append(u.recent, to...)
	u.recent = slices.Delete(u.recent, 0, max(0, len(u.recent)-maxUserTargets))
	return to
}

// sent is called after a send. bytes is the total size of its packets. more is
// true if user broadcasts may still be queued: new ones, or ones that must be
// sent again.
func (u *userSends) sent(ts *timers, now instant, bytes, packetSize int, more bool) {
	u.allowed.spend(now, bytes/userRate)
	if bytes > u.count*packetSize/2 { // the packets were more than half full
		u.count = min(2*u.count, maxUserTargets)
	} else {
		u.count = 0 // begin replaces it by the usual number
	}
	if more {
		u.schedule(ts, max(now.after(u.gap), u.next))
		u.gap = min(2*u.gap, u.period)
	}
}
