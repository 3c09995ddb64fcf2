package shards

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/hashing"
)

// A shard that crashes its process would end one member after the other. So all
// participants count, for each shard, the owners that have failed in a row. The
// first failover is immediate. The next owner announces in its Asks that it
// tries to start the shard. If it fails soon afterwards, the count rises, and
// the shard waits. Reports carry the counts to members that have restarted.
//
// The times are no multiples of the probe interval: they depend on how fast a
// process restarts.
const (
	// crashWindow is how soon after a try a failure counts against the shard. A
	// shard that takes longer ends members no faster than they restart.
	crashWindow = 10 * time.Second
	// minCrashWait is the wait after the second failure. It doubles with each
	// further one, up to maxCrashWait, the longest pause of Kubernetes before a
	// restart.
	minCrashWait = 4 * time.Second
	maxCrashWait = 5 * time.Minute
	// crashMemory is how long a count outlasts its wait and two leases.
	crashMemory = time.Minute

	maxCrashCount = 16 // the waits have long stopped growing then
	maxCrashes    = 32 // limits the length of a report
)

// Crash says that owners of some shards have failed.
type Crash struct {
	Shards Set
	Count  int           // of the owners that have failed in a row; at least 1
	At     time.Duration // of the latest failure; in a Message, relative to its sending
}

// shortestWait returns how long the first of the shards waits.
func (c Crash) shortestWait() time.Duration {
	if c.Count < 2 {
		return 0
	}
	return min(minCrashWait<<(c.Count-2), maxCrashWait)
}

// waitsUntil returns when one of the shards may start. Some wait up to half as
// long again as others, so that the harmless ones part from the one that crashes.
func (c Crash) waitsUntil(shard int) time.Duration {
	const steps = 8 // each costs a round
	step := time.Duration(hashing.Mix(uint64(shard*maxCrashCount+c.Count)) % steps)
	return c.At + c.shortestWait() + c.shortestWait()/2*step/steps
}

// try says that a process was about to start orphans.
type try struct {
	by     process
	shards Set
	at     time.Duration
}

// crashes are the recent failures that a member knows of.
type crashes struct {
	list  []Crash // no shard is in two; at most one has the Count 1
	tries []try   // within the last crashWindow
}

// expire forgets what is over. lease is Options.Lease.
func (c *crashes) expire(now, lease time.Duration) {
	c.tries = slices.DeleteFunc(c.tries, func(t try) bool { return now-t.at > crashWindow })
	c.list = slices.DeleteFunc(c.list, func(e Crash) bool { return now-e.At > e.shortestWait()*3/2+2*lease+crashMemory })
}

// noteTry records an announcement. It replaces the earlier ones of its sender
// for the same shards.
func (c *crashes) noteTry(latest try) {
	if latest.shards.Empty() {
		return
	}
	for i, t := range c.tries {
		if t.by == latest.by {
			c.tries[i].shards = t.shards.minus(latest.shards)
		}
	}
	c.tries = append(slices.DeleteFunc(c.tries, func(t try) bool { return t.shards.Empty() }), latest)
}

// noteFailure counts the failure of a process to which some shards were
// assigned. Of the shards that it has just tried, only those with the highest
// count are to blame.
func (c *crashes) noteFailure(now time.Duration, failed process, assigned Set) {
	var tried Set
	for _, t := range c.tries {
		if t.by == failed {
			tried = tried.Union(t.shards)
		}
	}
	highest := 0
	for _, e := range c.list {
		if e.Shards.Overlaps(tried) {
			highest = max(highest, e.Count)
		}
	}
	blamed := tried.intersect(c.counted(highest))
	c.add(Crash{assigned.minus(c.waiting(now)), 1, now})
	c.add(Crash{blamed, min(highest+1, maxCrashCount), now})
}

// add replaces the counts of some shards.
func (c *crashes) add(latest Crash) {
	if latest.Shards.Empty() {
		return
	}
	for i, e := range c.list {
		if e.Count == 1 && latest.Count == 1 {
			latest = Crash{latest.Shards.Union(e.Shards), 1, max(latest.At, e.At)}
		}
		c.list[i].Shards = e.Shards.minus(latest.Shards)
	}
	c.list = append(slices.DeleteFunc(c.list, func(e Crash) bool { return e.Shards.Empty() }), latest)
	c.list = slices.Delete(c.list, 0, max(0, len(c.list)-maxCrashes))
}

// adopt takes the counts of a report that are higher than the own ones.
func (c *crashes) adopt(now time.Duration, reported []Crash) {
	for _, e := range reported {
		c.add(Crash{e.Shards.minus(c.counted(e.Count)), e.Count, now + e.At})
	}
}

// report returns the counts for a Message.
func (c *crashes) report(now time.Duration) (list []Crash) {
	for _, e := range c.list {
		list = append(list, Crash{e.Shards, e.Count, e.At - now})
	}
	return list
}

// counted returns the shards that have at least this count.
func (c *crashes) counted(least int) (shards Set) {
	for _, e := range c.list {
		if e.Count >= least {
			shards = shards.Union(e.Shards)
		}
	}
	return shards
}

// waits yields the shards that must not start yet, and when they may.
func (c *crashes) waits(now time.Duration, yield func(shard int, until time.Duration)) {
	for _, e := range c.list {
		if now >= e.At+e.shortestWait()*3/2 {
			continue
		}
		for shard := range e.Shards.All {
			if until := e.waitsUntil(shard); until > now {
				yield(shard, until)
			}
		}
	}
}

// waiting returns the shards that must not start yet.
func (c *crashes) waiting(now time.Duration) (shards Set) {
	c.waits(now, func(shard int, _ time.Duration) { shards.add(shard) })
	return shards
}

// next returns when the next of these shards may start, or never.
func (c *crashes) next(now time.Duration, shards Set) time.Duration {
	at := never
	c.waits(now, func(shard int, until time.Duration) {
		if shards.Has(shard) {
			at = min(at, until)
		}
	})
	return at
}

// announceLater returns those of some orphans that have a count, and makes the
// next round announce them at once.
func (m *Machine) announceLater(orphans Set) Set {
	counted := orphans.intersect(m.crashes.counted(1))
	if !counted.Empty() {
		m.orphans, m.askTimer = m.orphans.Union(counted), backoff{}
	}
	return counted
}

// Delayed returns the shards that no member starts now, because their owners
// have failed soon after starting them.
func (m *Machine) Delayed() Set { return m.crashes.waiting(m.now) }

// CrashCount returns how many owners of a shard have recently failed in a row.
func (m *Machine) CrashCount(shard int) int {
	for _, e := range m.crashes.list {
		if e.Shards.Has(shard) {
			return e.Count
		}
	}
	return 0
}
