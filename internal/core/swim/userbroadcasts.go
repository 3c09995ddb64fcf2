package swim

import (
	"slices"
	"time"
)

// User broadcasts are the broadcasts of the application. They do not wait for
// the next gossip round: this file schedules sends of their own, each with one
// packet for each of a few members. The caller fills the packets, and gives the
// first transmission of each broadcast to Machine.Successor.
const (
	// GossipInterval/userGapParts is the minimum time between two sends of new
	// broadcasts. This is 25 ms if GossipInterval is 200 ms. Broadcasts that
	// are queued in between share packets.
	userGapParts = 8
	// After the successor has got a broadcast, its retransmissions matter only
	// if packets are lost. They wait up to GossipInterval/ringGapParts for the
	// packets of the next new broadcast.
	ringGapParts = 2
	// While packets are full, sends follow each other at a pace of
	// backlogPackets per minimum gap, which is 640 per second. That is a little
	// above userRate, and spreads the bytes that an allowance has saved, so
	// that they do not overflow a receiver's socket buffer.
	backlogPackets = 16
	// Each send goes to GossipNodes + userMore members. One more than in a
	// gossip round leaves fewer members to the retransmissions.
	userMore = 1
	// The latest numRecent receivers are avoided. That is the number of
	// transmissions among up to 9,999 members with the default settings.
	numRecent = 16
	// User broadcasts may use userRate times as many bytes per second as the
	// forwards of membership broadcasts, see extraBytesPerSecond. This is 576
	// KiB/s. An application may broadcast all the time, while membership
	// changes come in bursts.
	userRate = 3
	// Among few members, new broadcasts may use 1/ringParts of that. It is their
	// share of a steady load with the default RetransmitMult, so it only paces a
	// burst. A slow NotifyMsg of the successor would lose much of it, and there
	// are few others to make up for that.
	ringParts = 4
	// maxPollPause is the longest probe interval with which PollAtProbes
	// applies. It is that of the settings for a WAN.
	maxPollPause = 5 * time.Second
)

// Polling says when the caller asks the application for broadcasts that it has
// not announced.
type Polling uint8

// The kinds of polling.
const (
	PollNever    Polling = iota
	PollAtProbes         // when the process is awake anyway
	PollInRounds         // every GossipInterval, even without membership broadcasts
)

// UserSend is the result of sending user broadcasts to Output.User.
type UserSend struct {
	To     []Target // the receiver of each packet
	Bytes  int      // total size of the packets
	OnRing int      // how many of these bytes were new broadcasts for the successor
	Full   bool     // a packet had no room for a further broadcast
	More   bool     // broadcasts may still be queued: new ones, or retransmissions

	// The application has a source beside its queues. Its messages may find no
	// room while retransmissions are queued, so these should not wait.
	OtherSource bool
}

// userSends schedules the sending of user broadcasts.
type userSends struct {
	timer
	period  time.Duration // GossipInterval
	polling Polling
	next    instant       // earliest time of the next send of new broadcasts
	gap     time.Duration // time until the next send if no new broadcasts are queued; it doubles with each send
	recent  []*member     // the receivers of the latest packets, the latest at the end
	allowed allowance     // limits the bytes per second
	few     bool          // the latest send has had no choice of receivers
	onRing  allowance     // limits the bytes of new broadcasts while few is set
}

// allowedAt returns the time from which the limits of the bytes allow a send.
func (u *userSends) allowedAt() instant { return max(u.allowed.paid, u.onRing.paid) }

// needsRounds reports whether gossip rounds must ask for user broadcasts. A send
// that is scheduled does it instead.
func (u *userSends) needsRounds() bool { return u.polling == PollInRounds && !u.isSet() }

// queued schedules a send of new user broadcasts.
func (u *userSends) queued(ts *timers, now instant) {
	u.gap = u.period / userGapParts
	u.schedule(ts, max(now.after(forwardDelay(u.period)), u.next))
	u.next = u.at.after(u.gap)
}

// schedule sets the time of the next send, unless it is earlier already.
func (u *userSends) schedule(ts *timers, at instant) {
	if !u.isSet() || at < u.at {
		ts.set(&u.timer, u, at)
	}
}

// isFresh reports whether a member is present, and has had no recent packet.
func (u *userSends) isFresh(x *member) bool {
	return x.state.present() && !slices.Contains(u.recent, x)
}

// complete returns up to count receivers: the fresh members, and if these are too
// few, the selected ones whose last packet is longest ago.
func (u *userSends) complete(fresh []*member, count int, selected func(*member) bool) []*member {
	to := fresh
	for _, x := range u.recent {
		if x.state.present() && selected(x) && len(to) < count {
			to = append(to, x)
		}
	}
	return to
}

// received records that a member has got a packet.
func (u *userSends) received(x *member) {
	u.recent = slices.DeleteFunc(u.recent, func(other *member) bool { return other == x })
	if len(u.recent) == numRecent {
		u.recent = slices.Delete(u.recent, 0, 1)
	}
	u.recent = append(u.recent, x)
}

// sent is called after a send, and schedules the next one.
func (u *userSends) sent(ts *timers, now instant, s UserSend) {
	u.allowed.spend(now, s.Bytes/userRate)
	if u.few {
		u.onRing.spend(now, s.OnRing*ringParts/userRate)
	}
	if s.OnRing > 0 && !s.OtherSource {
		u.gap = u.period / ringGapParts
	}
	switch {
	case s.More && s.Full:
		u.schedule(ts, now.after(multiply(u.period, len(s.To), userGapParts*backlogPackets)))
	case s.More:
		u.schedule(ts, now.after(u.gap))
		u.gap = min(2*u.gap, u.period)
	}
}

// PollUser sets when the application is asked for broadcasts that it has not
// announced. Probes replace gossip rounds only if they are rarer, but not rare.
func (m *Machine) PollUser(p Polling) {
	pause := m.params.ProbeInterval
	if p == PollAtProbes && (pause <= m.params.GossipInterval || pause > maxPollPause || !m.params.enabled(Forward)) {
		p = PollInRounds
	}
	m.userSends.polling = p
}

// UserBroadcasts is called when user broadcasts may have been queued. It
// schedules Output.User, which lists the members to send them to. It returns
// false if forwarding is disabled.
func (m *Machine) UserBroadcasts(now time.Time) bool {
	if !m.observe(now) || !m.params.enabled(Forward) {
		return false
	}
	m.userSends.queued(&m.timers, m.clock.now)
	return true
}

// SendUserNow adds receivers of user broadcasts to Output.User, unless the limit
// of the bytes per second postpones the send. It returns false if this node has
// left, or nobody would receive them. The caller is about to leave.
func (m *Machine) SendUserNow(now time.Time) bool {
	if !m.observe(now) || m.HasLeft() || m.table.present <= 1 {
		return false
	}
	postponed := m.userSends.allowedAt() > m.clock.now
	m.sendUser()
	return postponed || len(m.out.User) > 0
}

// sendUser selects the members that receive user broadcasts now. It prefers
// members that have had no recent packet, so that few members receive the same
// broadcast twice. The send is postponed if too many bytes were sent recently.
func (m *Machine) sendUser() {
	u, count := &m.userSends, m.params.GossipNodes+userMore
	if at := u.allowedAt(); at > m.clock.now {
		u.schedule(&m.timers, at)
		return
	}
	var to []*member
	if m.usesZones() {
		to, m.out.UserSpare = m.sampleUserZones(count)
	} else {
		to = u.complete(m.sampleGossip(count, true, u.isFresh), count, m.isSelected)
	}
	u.few = len(to) < count || len(to) == m.table.present-1
	m.out.UserFew = u.few
	for _, x := range to {
		m.out.User = append(m.out.User, x.target())
	}
}

// UserBroadcastsSent is called after the packets for Output.User were sent.
func (m *Machine) UserBroadcastsSent(now time.Time, s UserSend) {
	if !m.observe(now) || !m.params.enabled(Forward) {
		return
	}
	for _, to := range s.To {
		if x := m.table.find(to.Name); x != nil {
			m.userSends.received(x)
		}
	}
	m.userSends.sent(&m.timers, m.clock.now, s)
}
