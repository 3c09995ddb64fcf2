package memberlist

import (
	"log/slog"
	"time"

	"github.com/memberlist/memberlist/internal/text"
)

// timeSetting is a field of a Config that is a duration.
type timeSetting struct {
	name  string
	value *time.Duration

	// Programs for hashicorp/memberlist may set this field. They must keep
	// starting, so a wrong value is replaced and not refused.
	replace bool

	// Validate reports values outside of this range. They work, but the unit is
	// probably wrong.
	shortest, longest time.Duration
}

// times returns all durations of a Config.
func (c *Config) times() []timeSetting {
	const ms, day = time.Millisecond, 24 * time.Hour
	return []timeSetting{
		{"TCPTimeout", &c.TCPTimeout, true, 50 * ms, time.Hour},
		{"SuspicionFloor", &c.SuspicionFloor, false, 50 * ms, day},
		{"PushPullInterval", &c.PushPullInterval, true, time.Second, 7 * day},
		{"ProbeInterval", &c.ProbeInterval, true, 50 * ms, day},
		{"ProbeTimeout", &c.ProbeTimeout, true, 5 * ms, time.Hour},
		{"GossipInterval", &c.GossipInterval, true, 5 * ms, time.Hour},
		{"GossipToTheDeadTime", &c.GossipToTheDeadTime, true, time.Second, 30 * day},
		{"DeadNodeReclaimTime", &c.DeadNodeReclaimTime, true, time.Second, 365 * day},
		{"ReconcileTimeout", &c.ReconcileTimeout, false, time.Minute, 10 * 365 * day},
		{"QueueCheckInterval", &c.QueueCheckInterval, true, 100 * ms, 7 * day},
	}
}

// replaceShortTimes replaces durations below text.MinTime with those of
// DefaultLANConfig, and logs that as an error. With ProbeInterval 1, which is a
// nanosecond, the node would send tens of thousands of packets per second.
func (c *Config) replaceShortTimes(log *slog.Logger) {
	defaults := DefaultLANConfig().times()
	for i, t := range c.times() {
		if *t.value <= 0 || !t.replace { // negative values mean the same as 0
			continue
		}
		if err := text.CheckDuration(t.name, *t.value, text.MinTime); err != nil {
			*t.value = *defaults[i].value
			log.Error("a time is too short, so the default is used", "default", *t.value, "error", err)
		}
	}
}

// checkTimes reports durations that are replaced, and unusual ones.
// checkRequired reports those that are refused.
func (c *Config) checkTimes() error {
	var p problems
	for _, t := range c.times() {
		d := *t.value
		if err := text.CheckDuration(t.name, d, text.MinTime); err != nil {
			p.addIf(t.replace, "%w", err)
			continue
		}
		p.addIf(d != 0 && (d < t.shortest || d > t.longest), "%s is %v, which is unusual: most values are between %v and %v",
			t.name, d, t.shortest, t.longest)
	}
	return p.err()
}
