package swim

import (
	"math"
	"slices"
	"time"
)

// Reconnects. Failed members are pinged again and again. After a long partition
// neither side has members of the other side in its table, so nothing else
// would show that the network works again.
const (
	// A node pings its failed members one after another. The time between two
	// such pings is a multiple of a base interval, which is reconnectPeriods
	// probe intervals, but at most maxReconnectInterval. With up to reconnectFew
	// members, all nodes together send one ping per base interval. Beyond
	// reconnectMany members, their total rate stays the same.
	reconnectPeriods     = 2
	maxReconnectInterval = 2 * time.Second
	reconnectFew         = 5
	reconnectMany        = 40
	// For every failedPerPing failed members, one more is pinged in each interval,
	// up to maxPings.
	failedPerPing = 50
	maxPings      = 8
	// After a failed member has answered a ping, it is not pinged for
	// backoffUnit. Otherwise a member that refuses the push/pull that follows
	// would be contacted all the time. The pause grows by backoffUnit with each
	// answer, up to maxBackoff times backoffUnit.
	backoffUnit = 5 * time.Second
	maxBackoff  = 3
	// An attacker can announce members that do not exist, with the address of a
	// victim. So a failed member that may be forged is pinged less and less often
	// after doubtTime: the pause is 1/doubtParts of the time since its failure.
	doubtTime  = 10 * time.Minute
	doubtParts = 4
)

// reconnects pings failed members. Another node may use the address of a failed
// member now. So a push/pull follows only if the node that answers has the
// expected name.
type reconnects struct {
	*asks
	timer
	from       instant // when the current interval began
	percent    int     // its length, in percent of interval()
	connecting string  // name of the member that has answered, during the push/pull with it; or ""
}

// interval returns the mean time between two pings of this node to failed
// members (see reconnectPeriods).
func (rs *reconnects) interval() time.Duration {
	base := maxReconnectInterval
	if p := multiply(rs.params.ProbeInterval, reconnectPeriods, 1); p > 0 {
		base = min(p, maxReconnectInterval)
	}
	members := max(1, rs.table.present)
	return multiply(multiply(base, min(members, reconnectFew), 1), max(members, reconnectMany), reconnectMany)
}

// schedule sets the time of the next ping, if there are failed members. If it is
// set already, it is adjusted to the present size of the cluster. All members
// notice a failure at nearly the same time. To avoid that they all ping at the
// same time, each interval is multiplied by a random factor from 0.5 to 1.5.
func (rs *reconnects) schedule() {
	if rs.records.failed == 0 || !rs.params.enabled(Reconcile) || rs.HasLeft() {
		return
	}
	if !rs.isSet() {
		rs.from, rs.percent = rs.clock.now, 50+rs.rand.IntN(101)
	}
	rs.timers.set(&rs.timer, rs, rs.from.after(multiply(rs.interval(), rs.percent, 100)))
}

// jitter returns a random duration between d/2 and 3d/2.
func (n *node) jitter(d time.Duration) time.Duration { return n.randomBetween(d/2, d+d/2) }

// next pings failed members, unless a push/pull with another one is in
// progress.
func (rs *reconnects) next() {
	rs.records.dropExpired(rs.clock.now)
	if rs.HasLeft() || rs.records.failed == 0 {
		return
	}
	for i := 0; i < rs.records.pingsPerInterval() && rs.connecting == ""; i++ {
		if r := rs.choose(); r != nil {
			rs.send(r)
		}
	}
	rs.schedule()
}

// pingsPerInterval returns how many failed members are pinged at once. Members
// that may be forged do not raise the number.
func (rs *records) pingsPerInterval() int {
	failed := 0
	for _, r := range rs.list {
		if r.failed && !r.doubtful {
			failed++
		}
	}
	return min(1+failed/failedPerPing, maxPings)
}

// send pings a failed member. If a living member has its address now, it is given
// up instead.
func (rs *reconnects) send(r *record) {
	if slices.ContainsFunc(rs.table.order, func(x *member) bool { return isAlive(x) && sameAddress(x.Addr, r.Addr) }) {
		rs.records.setFailed(r, false, 0)
		return
	}
	r.pinged = rs.clock.now
	rs.check(toReconnect, nil, r.Identity, nil, rs.params.ProbeTimeout)
}

// pause returns the end of the pause after a number of tries.
func (rs *reconnects) pause(tries int) instant {
	return rs.clock.now.after(rs.jitter(multiply(backoffUnit, min(tries, maxBackoff), 1)))
}

// choose returns a failed member to ping, or nil. The choice is random, so that
// the nodes together soon try all of them. The weight of a member falls with the
// square root of the time since its failure: recent failures are more likely to
// end, but a long partition must end, too. A member that must pass a test is
// pinged by this test (see returntest.go).
func (rs *reconnects) choose() (found *record) {
	total := 0.0
	for _, r := range rs.records.list {
		if !rs.mayPing(r) {
			continue
		}
		weight := 1 / math.Sqrt(1+float64(rs.clock.since(r.failedAt)/time.Second))
		if total += weight; rs.rand.Float64() < weight/total {
			found = r
		}
	}
	return found
}

// mayPing reports whether a member has failed and is to be pinged now.
func (rs *reconnects) mayPing(r *record) bool {
	age := rs.clock.since(r.failedAt)
	rare := r.doubtful && age >= doubtTime && rs.clock.since(r.pinged) < age/doubtParts
	return r.failed && r.test == nil && r.next <= rs.clock.now && !rare
}

// answered starts a push/pull with a failed member that has answered, unless it
// has changed its address since the ping.
func (rs *reconnects) answered(id *Identity) {
	r := rs.records.find(id.Name)
	if r == nil || !r.failed || !rs.params.enabled(Reconcile) || !sameAddress(r.Addr, id.Addr) || rs.HasLeft() || rs.connecting != "" || r.next > rs.clock.now {
		return
	}
	rs.connecting = r.Name
	r.answers++
	r.next = rs.pause(r.answers)
	rs.out.PushPulls = append(rs.out.PushPulls, PushPull{Peer: Peer{Name: r.Name, Addr: r.Addr}, Purpose: Reconnect})
}

// done handles the end of that push/pull. refused is true if the address of the
// member belongs to another cluster.
func (rs *reconnects) done(refused bool) {
	if r := rs.records.find(rs.connecting); r != nil && refused {
		r.next = rs.clock.now.after(rs.jitter(strangerPause))
	}
	rs.connecting = ""
}
