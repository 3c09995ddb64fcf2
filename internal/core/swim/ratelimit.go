package swim

import (
	"maps"
	"time"
)

const (
	// tellInterval is the minimum time between two contradictions to the same
	// member. Its refutation needs less time to spread.
	tellInterval = time.Second
	// maxTells is the maximum number of contradictions per tellInterval.
	// Further ones are sent when the claim is repeated. So forged claims about
	// many members cause no flood.
	maxTells = 64
)

// rateLimiter limits how often something is allowed per member. It contains the
// times of the recent permissions.
type rateLimiter map[string]instant

// allow reports whether something is allowed for the member now. If so, it
// records the time. In each tellInterval it allows one case per member, and
// maxTells cases for all members together.
func (r rateLimiter) allow(name string, now instant) bool {
	maps.DeleteFunc(r, func(_ string, at instant) bool { return at.after(tellInterval) <= now })
	if _, told := r[name]; told || len(r) >= maxTells {
		return false
	}
	r[clone(name)] = now
	return true
}

// extraBytesPerSecond is the number of bytes per second that a node may send in
// addition to the regular gossip rounds, which are one per GossipInterval. The
// limit applies to forwards and additional rounds. Broadcasts beyond it wait
// for regular rounds. That is about 140 full packets, or 1.5 Mbit/s. Without a
// limit, all nodes would flood the network together in a mass join.
const extraBytesPerSecond = 192 << 10

// allowance limits the additional bytes to extraBytesPerSecond, like a token
// bucket. paid is the time from which this node may send again. It moves
// forward with each sent byte.
type allowance struct{ paid instant }

// available reports whether this node may send now. The number of bytes is not
// limited: the more are sent, the longer the next send must wait.
func (a allowance) available(now instant) bool { return a.paid <= now }

// spend records sent bytes. Unused bytes of the last half second can be used
// later: changes come in bursts, but a longer quiet time must not permit a flood.
func (a *allowance) spend(now instant, bytes int) {
	const saved = time.Second / 2
	a.paid = max(a.paid, now-instant(saved)).after(multiply(time.Second, bytes, extraBytesPerSecond))
}
