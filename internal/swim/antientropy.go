package swim

import "time"

// Anti-entropy. When many nodes join at once, each of them misses some of the
// others: the table that it receives is outdated on arrival, and early
// broadcasts reach only the few members that know each other already. So after
// a join, and after churn, a node does a round of push/pulls with random
// members until they bring no new members.
const (
	// maxPushPulls is the maximum number of push/pulls in a round. A round ends
	// earlier after maxIdlePushPulls push/pulls in a row that brought no new
	// member. One such push/pull is not enough: the other node may know as few
	// members as this one.
	maxPushPulls     = 10
	maxIdlePushPulls = 2
	repeats          = 3 // number of push/pulls with a member after a reconnect
	// The limits of the random delay between a join and the first push/pull.
	// Each further delay is 50 % longer.
	minJoinDelay = 250 * time.Millisecond
	maxJoinDelay = 750 * time.Millisecond
	// The limits of the random delay between churn and the first push/pull.
	minChurnDelay = 500 * time.Millisecond
	maxChurnDelay = 1500 * time.Millisecond
	// While churn continues, each further round begins after a longer delay.
	// maxChurnBackoff is the maximum of the additional delay.
	maxChurnBackoff = 8 * churnGap
)

// antiEntropy is the current round of push/pulls, and the detection of churn.
type antiEntropy struct {
	*node
	timer
	pause time.Duration // the latest delay between two push/pulls
	left  int           // remaining push/pulls; 0: there is no round
	idle  int           // push/pulls in a row without a new member
	with  Peer          // after a reconnect: the member that the first push/pulls are with

	changedAt instant       // time of the latest change: a member has joined, left or failed
	changes   int           // number of such changes since the latest round, or since a pause of churnGap
	backoff   time.Duration // additional delay of the next round if the churn continues
}

// start starts a round, or restarts the current one. The first push/pull
// follows after a random delay in the given range.
func (a *antiEntropy) start(least, most time.Duration) {
	if !a.params.enabled(JoinExchanges) || a.HasLeft() {
		return
	}
	a.left, a.idle, a.changes, a.with = maxPushPulls, 0, 0, Peer{}
	wait := a.randomBetween(least, most)
	a.pause = min(wait, maxChurnDelay) // wait may include a long backoff
	a.timers.set(&a.timer, a, a.clock.now.after(wait))
}

// afterJoin starts a round after a join or a reconnect.
func (a *antiEntropy) afterJoin() { a.start(minJoinDelay, maxJoinDelay) }

// afterReconnect starts a round whose first push/pulls are with the member that has
// answered again. In the push/pull of the reconnect, each side learned that the
// other one lists some of its members as dead, and these members refute. The
// following push/pulls transfer the refutations.
func (a *antiEntropy) afterReconnect(with Peer) {
	a.afterJoin()
	a.with = with
}

// noteChange counts a member that has joined, left or failed, and starts a
// round when there is churn.
func (a *antiEntropy) noteChange() {
	if a.clock.since(a.changedAt) >= churnGap {
		a.changes, a.backoff = 0, 0
	}
	a.changedAt = a.clock.now
	a.changes++
	if a.changes >= a.churnSize() && a.left == 0 {
		a.start(a.backoff+minChurnDelay, a.backoff+maxChurnDelay)
		a.backoff = min(max(2*a.backoff, churnGap), maxChurnBackoff)
	}
}

// next starts the next push/pull of the round. The first one is with the
// preferred member (see Selection) if there is one, the others are with random
// members.
func (a *antiEntropy) next() {
	a.left--
	var to []*member
	switch x := a.named(a.with.Name); {
	case x != nil && x.state != Left && sameAddress(x.Addr, a.with.Addr) && a.left >= maxPushPulls-repeats:
		to = []*member{x}
	case a.left == maxPushPulls-1:
		to = a.samplePreferred(1, isAlive)
	default:
		to = a.sampleSelected(1, nil, isAlive)
	}
	for _, x := range to {
		membersOnly := a.with == Peer{} // after a partition, the applications have missed changes, too
		a.out.PushPulls = append(a.out.PushPulls, PushPull{Peer: x.target().Peer, Purpose: AntiEntropy, MembersOnly: membersOnly})
	}
	if len(to) == 0 || a.left == 0 {
		a.stop()
		return
	}
	a.pause += a.pause / 2
	a.timers.set(&a.timer, a, a.clock.now.after(a.pause))
}

// done handles the result of a push/pull. learned is the number of new members
// that it brought.
func (a *antiEntropy) done(learned int, ok bool) {
	switch {
	case !ok:
	case learned > 0:
		a.idle = 0
	default:
		if a.idle++; a.idle >= maxIdlePushPulls {
			a.stop()
		}
	}
}

// stop ends the round.
func (a *antiEntropy) stop() {
	a.timers.clear(&a.timer)
	a.left, a.idle, a.changes = 0, 0, 0
}
