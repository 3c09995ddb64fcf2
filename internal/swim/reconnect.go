package swim

import (
	"math"
	"math/rand/v2"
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

// reconnects is the schedule of the pings to failed members. Another node may use
// the address of a failed member now. So a push/pull follows only if the node that
// answers has the expected name.
type reconnects struct {
	timer
	from       instant // when the current interval began
	percent    int     // its length, in percent of reconnectInterval
	connecting string  // name of the member that has answered, during the push/pull with it; or ""
}

// reconnectInterval returns the mean time between two pings of a node to failed
// members, in a cluster with so many living members (see reconnectPeriods).
func reconnectInterval(probeInterval time.Duration, members int) time.Duration {
	base := maxReconnectInterval
	if p := multiply(probeInterval, reconnectPeriods, 1); p > 0 {
		base = min(p, maxReconnectInterval)
	}
	members = max(1, members)
	return multiply(multiply(base, min(members, reconnectFew), 1), max(members, reconnectMany), reconnectMany)
}

// due returns the time of the next ping. If the timer is set already, only the
// length of its interval changes. All members notice a failure at nearly the same
// time. To avoid that they all ping at the same time, each interval is multiplied
// by a random factor from 0.5 to 1.5.
func (rs *reconnects) due(now instant, interval time.Duration, random *rand.Rand) instant {
	if !rs.isSet() {
		rs.from, rs.percent = now, 50+random.IntN(101)
	}
	return rs.from.after(multiply(interval, rs.percent, 100))
}

// connect reports whether a push/pull with a failed member that has answered may
// begin, and records it if so.
func (rs *reconnects) connect(r *record, now instant, random *rand.Rand) bool {
	if rs.connecting != "" || r.next > now {
		return false
	}
	rs.connecting = r.Name
	r.answers++
	r.pause(now, multiply(backoffUnit, min(r.answers, maxBackoff), 1), random)
	return true
}

// pause suspends the pings to a failed member, for a random time between d/2 and
// 3d/2.
func (r *record) pause(now instant, d time.Duration, random *rand.Rand) {
	r.next = now.after(d/2 + time.Duration(random.Int64N(int64(d))))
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

// chooseFailed returns a failed member to ping, or nil. The choice is random, so
// that the nodes together soon try all of them. The weight of a member falls with
// the square root of the time since its failure: recent failures are more likely
// to end, but a long partition must end, too.
func (rs *records) chooseFailed(now instant, random *rand.Rand) (found *record) {
	total := 0.0
	for _, r := range rs.list {
		if !r.mayPing(now) {
			continue
		}
		weight := 1 / math.Sqrt(1+float64(time.Duration(now-r.failedAt)/time.Second))
		if total += weight; random.Float64() < weight/total {
			found = r
		}
	}
	return found
}

// latestFailed returns the member that failed last and may be pinged, or nil. It is
// pinged in every second interval, because its process may be restarting.
func (rs *records) latestFailed(now instant) (found *record) {
	for _, r := range rs.list {
		if r.mayPing(now) && (found == nil || r.failedAt > found.failedAt) {
			found = r
		}
	}
	return found
}

// mayPing reports whether a member has failed and may be pinged now. A member that
// must pass a test is pinged by this test.
func (r *record) mayPing(now instant) bool {
	age := time.Duration(now - r.failedAt)
	rare := r.doubtful && age >= doubtTime && now < r.pinged.after(age/doubtParts)
	return r.failed && r.test == nil && r.next <= now && !rare
}
