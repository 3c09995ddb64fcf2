package swim

import "time"

// Anti-entropy. When many nodes join at once, each of them misses some of the
// others: the table that it receives is outdated on arrival, and early
// broadcasts reach only the few members that know each other already. So after
// a join, and after churn, a node does a series of push/pulls with random
// members until they bring no new members.
const (
	// maxPushPulls is the maximum number of push/pulls in a series. A series
	// ends earlier after maxIdlePushPulls push/pulls in a row that brought no
	// new member. One such push/pull is not enough: the other node may know as
	// few members as this one. A whole series takes about a minute, after which
	// the periodic push/pulls suffice.
	maxPushPulls     = 10
	maxIdlePushPulls = 2
	// reconnectPushPulls is the number of push/pulls with the member of a
	// reconnect. The refutations on both sides take a few gossip rounds, so one
	// push/pull may come too early for some.
	reconnectPushPulls = 3
	// The limits of the random delay between a join and the first push/pull.
	// Each further delay is 50 % longer. The first is about the time in which
	// gossip spreads the joins that happen at the same moment.
	minJoinDelay = 250 * time.Millisecond
	maxJoinDelay = 750 * time.Millisecond
	// The limits of the random delay between churn and the first push/pull.
	// Gossip spreads most changes in this time, and the nodes do not all begin
	// at once.
	minChurnDelay = 500 * time.Millisecond
	maxChurnDelay = 1500 * time.Millisecond
	// While churn continues, each further series begins after a longer delay.
	// maxChurnBackoff is the maximum of the additional delay. It is about half
	// the default PushPullInterval: a later series would add little to the
	// periodic push/pulls.
	maxChurnBackoff = 8 * churnGap
)

// antiEntropy is the current series of push/pulls, and the detection of churn.
type antiEntropy struct {
	timer
	pause time.Duration // the latest delay between two push/pulls
	left  int           // remaining push/pulls; 0: there is no series
	idle  int           // push/pulls in a row without a new member
	with  Peer          // after a reconnect: the member that the first push/pulls are with

	changedAt instant       // time of the latest change: a member has joined, left or failed
	changes   int           // number of such changes since the latest series, or since a pause of churnGap
	backoff   time.Duration // additional delay of the next series if the churn continues
}

// start starts a series, or restarts the current one. The first push/pull follows
// after wait.
//
// After a reconnect, with is the member that has answered again, and the first
// push/pulls are with it. In the push/pull of the reconnect, each side learned
// that the other one lists some of its members as dead, and these members
// refute. The following push/pulls transfer the refutations.
func (a *antiEntropy) start(wait time.Duration, with Peer) {
	a.left, a.idle, a.changes, a.with = maxPushPulls, 0, 0, with
	a.pause = min(wait, maxChurnDelay) // wait may include a long backoff
}

// countChange counts a member that has joined, left or failed. It reports
// whether a series is to start because there are many, and its additional
// delay.
func (a *antiEntropy) countChange(now instant, many int) (backoff time.Duration, churn bool) {
	if now >= a.changedAt.after(churnGap) {
		a.changes, a.backoff = 0, 0
	}
	a.changedAt = now
	a.changes++
	if a.changes < many || a.left > 0 {
		return 0, false
	}
	backoff = a.backoff
	a.backoff = min(max(2*a.backoff, churnGap), maxChurnBackoff)
	return backoff, true
}

// next counts the next push/pull of the series. It returns the reconnected member
// if it is still its turn, and whether this is the first push/pull.
func (a *antiEntropy) next() (with Peer, first bool) {
	a.pause += a.pause / 2
	a.left--
	if a.left >= maxPushPulls-reconnectPushPulls {
		with = a.with
	}
	return with, a.left == maxPushPulls-1
}

// done handles a successful push/pull, which has brought so many new members. It
// reports whether the series is over.
func (a *antiEntropy) done(learned int) (over bool) {
	if learned >= congestionSize { // more than gossip can carry, so the next delay does not grow
		a.pause = a.pause * 2 / 3
	}
	a.idle++
	if learned > 0 {
		a.idle = 0
	}
	return a.idle >= maxIdlePushPulls
}

// stop ends the series.
func (a *antiEntropy) stop(ts *timers) {
	ts.clear(&a.timer)
	a.left, a.idle, a.changes = 0, 0, 0
}

// startSeries starts a series of anti-entropy after a random delay in the given
// range. with is as for antiEntropy.start.
func (m *Machine) startSeries(least, most time.Duration, with Peer) {
	if m.params.enabled(JoinExchanges) && !m.HasLeft() {
		wait := m.randomBetween(least, most)
		m.antiEntropy.start(wait, with)
		m.timers.set(&m.antiEntropy.timer, &m.antiEntropy, m.clock.now.after(wait))
	}
}

// countChurn is called when a member has joined, left or failed.
func (m *Machine) countChurn() {
	if backoff, churn := m.antiEntropy.countChange(m.clock.now, m.table.churnSize()); churn {
		m.startSeries(backoff+minChurnDelay, backoff+maxChurnDelay, Peer{})
	}
}

// continueSeries starts the next push/pull of the series. The first one is with the
// preferred member (see Selection) if there is one, the others are with random
// members. With zones, these are mostly in our own while nothing new is learned.
func (m *Machine) continueSeries() {
	a := &m.antiEntropy
	with, first := a.next()
	var to []*member
	switch x := m.named(with.Name); {
	case x != nil && x.state != Left && x.Addr == with.Addr:
		to = []*member{x}
	case first, a.idle > 0 && m.usesZones():
		to = m.samplePreferred(1, isAlive)
	default:
		to = m.sampleSelected(1, nil, isAlive)
	}
	for _, x := range to {
		membersOnly := a.with == Peer{} // after a partition, the applications have missed changes, too
		m.out.PushPulls = append(m.out.PushPulls, PushPull{Peer: x.target().Peer, Purpose: AntiEntropy, MembersOnly: membersOnly})
	}
	if len(to) == 0 || a.left == 0 {
		a.stop(&m.timers)
		return
	}
	m.timers.set(&a.timer, a, m.clock.now.after(a.pause))
}
