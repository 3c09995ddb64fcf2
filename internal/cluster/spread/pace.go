package spread

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/util/tokens"
)

// paceSaving is how long a pace saves unused events. So a short row of changes, such as
// those of one request, does not exceed a rate.
const paceSaving = 200 * time.Millisecond

// A pace tells whether events exceed a rate. The zero value has seen none.
type pace struct{ bucket tokens.Bucket }

// note records an event, and reports whether there are more than rate per second. The
// events above the rate count too, so it is true for all those of a faster source. The
// debt is limited, so it is false again soon after an import.
func (p *pace) note(now time.Duration, rate float64) (exceeds bool) {
	t := bucketTime(now)
	if p.bucket.PaidAt().Sub(t) < paceSaving/2 {
		p.bucket.Spend(t, tokens.Cost(1, rate), paceSaving)
	}
	return p.bucket.PaidAt().After(t)
}

// bucketTime converts a time for a tokens.Bucket.
func bucketTime(now time.Duration) time.Time { return time.Unix(0, int64(now)) }

const (
	// hotGap is the time between two changes of a key below which it is cheaper to
	// send only the latest one in each burstInterval.
	hotGap = 8 * time.Millisecond
	// hotRate is how many such changes per second are sent nevertheless. A Burst would
	// send as many portions for them.
	hotRate = float64(time.Second / burstInterval)
)

// HotKeys recognizes the keys that a member rewrites all the time. The zero value has
// seen no change.
type HotKeys struct{ rewrites pace }

// Note records a change, and reports whether its key is hot. replaced may be nil.
func (h *HotKeys) Note(now time.Duration, replaced, e *entries.Entry) (isHot bool) {
	isRewrite := replaced != nil && replaced.Writer == e.Writer && now-replaced.Written < hotGap
	return isRewrite && h.rewrites.note(now, hotRate)
}
