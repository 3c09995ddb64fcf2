package swim

import (
	"maps"
	"time"
)

const (
	// tellInterval is the minimum time between two contradictions to the same
	// member.
	tellInterval = time.Second
	// maxTells is the maximum number of contradictions per tellInterval. Further
	// ones are sent when the claim is repeated.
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
