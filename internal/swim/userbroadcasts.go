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
	// maxUserTargets.
	userMore       = 1
	maxUserTargets = 16
	// User broadcasts may use userRate times as many bytes per second as the
	// forwards of membership broadcasts, see extraBytesPerSecond. This is 576
	// KiB/s.
	userRate = 3
)

// userSends schedules the sending of user broadcasts.
type userSends struct {
	timer
	polled  bool          // gossip rounds are needed, because the application may have broadcasts
	next    instant       // earliest time of the next send
	gap     time.Duration // time until the next send if no new broadcasts are queued; it doubles with each send
	count   int           // number of members for the next send
	recent  []*member     // the members of the last sends, the latest at the end
	allowed allowance     // limits the bytes per second
}

// userQueued schedules a send of new user broadcasts.
func (d *dissemination) userQueued() {
	u, period := &d.user, d.rounds.period
	u.gap = period / userGapParts
	delay := period / forwardDelayParts // to collect further broadcasts
	d.scheduleUser(max(d.clock.now.after(delay), u.next))
}

// userSent is called after a send. bytes is the total size of its packets. more
// is true if user broadcasts may still be queued: new ones, or ones that must be
// sent again.
func (d *dissemination) userSent(bytes int, more bool) {
	u := &d.user
	u.allowed.spend(d.clock.now, bytes/userRate)
	if bytes > u.count*d.params.PacketSize/2 { // the packets were more than half full
		u.count = min(2*u.count, maxUserTargets)
	} else {
		u.count = 0 // sendUser replaces it by the usual number
	}
	if more {
		d.scheduleUser(max(d.clock.now.after(u.gap), u.next))
		u.gap = min(2*u.gap, d.rounds.period)
	}
}

// scheduleUser sets the time of the next send, unless it is earlier already.
func (d *dissemination) scheduleUser(at instant) {
	if u := &d.user; !u.isSet() || at < u.at {
		d.timers.set(&u.timer, u, at)
	}
}

// sendUser selects the members that receive user broadcasts now. It prefers
// members that were not selected recently, so that few members receive the same
// broadcast twice.
func (d *dissemination) sendUser() {
	u, now := &d.user, d.clock.now
	if !u.allowed.available(now) { // too many bytes were sent recently
		d.scheduleUser(u.allowed.paid)
		return
	}
	u.next = now.after(d.rounds.period / userGapParts)
	u.count = max(u.count, d.params.GossipNodes+userMore)
	if d.usesZones() {
		to, spare := d.sampleUserZones(u.count)
		for _, x := range to {
			d.out.User = append(d.out.User, x.target())
		}
		d.out.UserSpare = spare
		return
	}
	to := d.sampleGossip(u.count, true, func(x *member) bool { return x.state.present() && !slices.Contains(u.recent, x) })
	for _, x := range u.recent {
		if x.state.present() && d.isSelected(x) && len(to) < u.count {
			to = append(to, x)
		}
	}
	for _, x := range to {
		d.out.User = append(d.out.User, x.target())
	}
	// Move the selected members to the end of recent.
	u.recent = slices.DeleteFunc(u.recent, func(x *member) bool { return slices.Contains(to, x) })
	u.recent = append(u.recent, to...)
	u.recent = slices.Delete(u.recent, 0, max(0, len(u.recent)-maxUserTargets))
}
