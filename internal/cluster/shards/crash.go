package shards

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// Crash backoff. A poison shard crashes the process that runs it, and so would
// crash one member after the other. All participants therefore count, for each
// shard, the owners that have failed in a row. The first failover is immediate.
// The shard is then unproven until it has run for crashWindow, and each next
// owner announces a try in its Asks before it starts the shard. If that owner
// fails within crashWindow, the count rises, and the shard backs off. Reports
// carry the counts to members that have restarted.
//
// Far more often, the shards are not to blame: a bad release crashes in a loop,
// or a rollout kills one member after the other. Neither reduces the number of
// healthy members. So:
//
//	A shard first backs off when an established member has failed with it, and
//	the previous owner has not been replaced.
//
// The failed members restart, so from then on a new process counts as well,
// unless it has a new name and takes the shard from a living owner. If the latest
// failed owner fails again during the backoff, the shard was not to blame, and
// the backoff ends.
//
// This is a heuristic, with these limits:
//
//   - A poison shard crashes two members before it backs off, and possibly also
//     members that are not established. Shards that started with it back off too.
//   - All members of a small cluster can crash if there are several poison shards,
//     if a restart takes longer than the backoff, or if it coincides with a crash.
//     If all are down at the same time, the counts are lost.
//   - If each failed member restarts before the next one crashes, a poison shard
//     looks like a bad release, and never backs off. With a quorum, the other
//     shards of these members then hardly run.
//   - Killing two established members within crashWindow looks like a poison
//     shard, unless another member starts in between. So do several bad pods in a
//     cluster with fewer than two healthy members.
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

	// establishedUptime is the uptime after which each process is established.
	// Most bad releases fail earlier.
	establishedUptime = time.Minute
	// A younger process is established, too, unless minOlder members are much
	// older. A poison shard then crashes one of those and backs off, so the other
	// one survives.
	minOlder = 2

	maxCrashCount = 16 // the waits have long stopped growing then
	maxCrashes    = 32 // limits the length of a report
)

// Crash says that owners of some shards have failed.
type Crash struct {
	Shards Set
	Count  int           // of the owners that have failed in a row; at least 1
	At     time.Duration // of the latest failure; in a Message, relative to its sending

	// These are zero if Count is 1.
	Member  string        // the latest owner
	Process uint64        // of Member
	Delay   time.Duration // from its try to its failure
}

// shortestWait returns how long the first of the shards waits.
func (c Crash) shortestWait() time.Duration {
	if c.Count < 2 {
		return 0
	}
	return min(minCrashWait<<(c.Count-2), maxCrashWait)
}

// waitsEnd returns when the last of the shards may start.
func (c Crash) waitsEnd() time.Duration { return c.At + c.shortestWait()*3/2 }

// waitsUntil returns when one of the shards may start. Some wait up to half as
// long again as others, so that the harmless ones part from the one that crashes.
func (c Crash) waitsUntil(shard int) time.Duration {
	const steps = 8 // each costs a round
	step := time.Duration(hashing.Mix(c.Process+uint64(shard)) % steps)
	return c.At + c.shortestWait() + c.shortestWait()/2*step/steps
}

// try says that a process was about to start shards that have a count.
type try struct {
	by     process
	shards Set
	at     time.Duration
}

// crashes are the recent failures that a member knows of.
type crashes struct {
	failover time.Duration // how long voters hold up the shards of a failed member

	// list has the counts, the latest last. Invariants:
	//
	//   - It has at most maxCrashes elements, and each has a shard.
	//   - No shard is in two elements.
	//   - Each Count is from 1 to maxCrashCount, and at most one is 1.
	list []Crash
	// tries are the announcements of the last crashWindow. Each has a shard, and
	// no shard is in two tries of one process.
	tries []try

	seen           Set      // shards that another member has said to run, since the latest failure
	recentlyFailed []string // names of the latest maxCrashes members that have failed
	isUnreplaced   bool     // no process has begun to take shards since the latest failure

	// A restarted member can be listed as its old process, until its new
	// announcement arrives. From trustedAt on, the listed processes really run.
	trustedAt time.Duration

	// What this member's latest round has found.
	isAmongOldest bool // fewer than minOlder members are much older
	vacant        Set  // its bids that ran nowhere
}

// expire forgets the tries and counts that no failure can concern any more.
func (c *crashes) expire(now time.Duration) {
	c.tries = slices.DeleteFunc(c.tries, func(t try) bool { return now-t.at > crashWindow })
	c.list = slices.DeleteFunc(c.list, func(e Crash) bool { return now > c.provenAt(e)+crashWindow })
}

// provenAt returns when the shards of a crash have run for a crashWindow.
func (c *crashes) provenAt(e Crash) time.Duration { return e.waitsEnd() + c.failover + crashWindow }

// unproven returns the shards that have not had the time to prove harmless.
func (c *crashes) unproven(now time.Duration) (shards Set) {
	for _, e := range c.list {
		if now < c.provenAt(e) {
			shards = shards.Union(e.Shards)
		}
	}
	return shards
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

// noteWorker records that a process has begun to take shards. A restarted member
// does not know that it has failed, so this counts as its try of the shards whose
// backoff is over.
func (c *crashes) noteWorker(now time.Duration, p process) {
	c.isUnreplaced = false
	if slices.Contains(c.recentlyFailed, p.name) {
		due := c.counted(2).intersect(c.unproven(now)).minus(c.waiting(now))
		c.noteTry(try{by: p, shards: due, at: now})
	}
}

// noteFailure counts the failure of a process to which some shards were
// assigned. Of the shards that it has just tried, those with the highest count
// are to blame.
func (c *crashes) noteFailure(now time.Duration, failed process, assigned Set) {
	c.recentlyFailed = append(c.recentlyFailed[max(0, len(c.recentlyFailed)+1-maxCrashes):], failed.name)
	var blamed Crash
	for _, e := range c.list {
		tried, delay := c.triedBy(failed, e.Shards.intersect(assigned), now, crashWindow)
		if tried.Empty() || e.Count < blamed.Count || e.Count == 1 && !c.isUnreplaced {
			continue
		}
		// Shards that have run much longer than last time are harmless, if
		// others can explain the failure.
		if young, _ := c.triedBy(failed, tried, now, 2*e.Delay); !young.Empty() {
			tried, delay = young, e.Delay
		}
		if e.Count == blamed.Count {
			tried = tried.Union(blamed.Shards)
		}
		blamed = Crash{Shards: tried, Count: e.Count, At: now, Member: failed.name, Process: failed.id, Delay: delay}
	}
	c.tries = slices.DeleteFunc(c.tries, func(t try) bool { return t.by == failed }) // it may be listed once more
	c.forgetBlameOf(failed, blamed.Count)
	kept := c.waiting(now) // the shards that keep their counts
	if blamed.Shards.Empty() {
		kept = c.counted(2)
	}
	blamed.Count = min(blamed.Count+1, maxCrashCount)
	c.seen, c.isUnreplaced = nil, true
	c.add(Crash{Shards: assigned.minus(kept), Count: 1, At: now})
	c.add(blamed)
}

// forgetBlameOf forgets the counts that a member has caused, if its next process
// has now failed after trying only shards with a much lower count. A count that is
// lower by 1 does not suffice: two poison shards take turns.
func (c *crashes) forgetBlameOf(failed process, triedCount int) {
	c.list = slices.DeleteFunc(c.list, func(e Crash) bool {
		return e.Member == failed.name && e.Process != failed.id && e.Count > triedCount+1
	})
}

// triedBy returns those of some shards that a process has tried within a time,
// and the age of the oldest such try.
func (c *crashes) triedBy(p process, shards Set, now, within time.Duration) (tried Set, age time.Duration) {
	for _, t := range c.tries {
		if t.by == p && t.shards.Overlaps(shards) && now-t.at <= within {
			tried, age = tried.Union(t.shards.intersect(shards)), max(age, now-t.at)
		}
	}
	return tried, age
}

// forgetFalsePositives forgets the failures of processes that are listed again.
// They were only cut off or paused.
func (c *crashes) forgetFalsePositives(now time.Duration, listed view) {
	if now < c.trustedAt {
		return
	}
	c.list = slices.DeleteFunc(c.list, func(e Crash) bool { return e.Count > 1 && listed.hasProcess(e.Process) })
}

// add replaces the counts of some shards.
func (c *crashes) add(latest Crash) {
	if latest.Shards.Empty() {
		return
	}
	for i, e := range c.list {
		if e.Count == 1 && latest.Count == 1 {
			latest.Shards, latest.At = latest.Shards.Union(e.Shards), max(latest.At, e.At)
		}
		c.list[i].Shards = e.Shards.minus(latest.Shards)
	}
	c.list = append(slices.DeleteFunc(c.list, func(e Crash) bool { return e.Shards.Empty() }), latest)
	c.list = slices.Delete(c.list, 0, max(0, len(c.list)-maxCrashes))
}

// adopt takes the counts of a report that are higher than the own ones.
func (c *crashes) adopt(now time.Duration, reported []Crash, listed view) {
	for _, e := range reported {
		if e.Count == 1 || !listed.hasProcess(e.Process) {
			e.Shards, e.At = e.Shards.minus(c.counted(e.Count)), now+e.At
			c.add(e)
		}
	}
}

// report returns the counts for a Message.
func (c *crashes) report(now time.Duration) (list []Crash) {
	for _, e := range c.list {
		e.At -= now
		list = append(list, e)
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
		if now >= e.waitsEnd() {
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

// isMuchOlder reports whether a report's sender takes shards, and has been up for
// more than twice as long as this process.
func (m *Machine) isMuchOlder(report *Message) bool {
	return m.members.find(report.From).works() && report.Span > 2*m.uptime()
}

// isEstablished reports whether this process is no more likely to be a bad
// release than the other members.
func (m *Machine) isEstablished() bool {
	others := len(m.participants) - 1
	return m.uptime() >= establishedUptime || others < minOlder || m.crashes.isAmongOldest
}

// tries returns those of some shards whose start this member must announce,
// because its failure would count against them.
func (m *Machine) tries(shards Set) Set {
	shards = shards.intersect(m.crashes.unproven(m.now))
	if m.isEstablished() {
		return shards
	}
	return shards.intersect(m.crashes.counted(2)).intersect(m.crashes.vacant)
}

// unannounced returns those of some shards that are tries, although a round has
// not said so. The next round does, at once.
func (m *Machine) unannounced(r *round, shards Set) Set {
	late := m.tries(shards).minus(r.tries)
	if !late.Empty() {
		m.askTimer = backoff{}
	}
	return late
}

// Delayed returns the shards that no member starts now, because their owners
// have failed soon after starting them. A shard that runs nevertheless may move.
func (m *Machine) Delayed() Set { return m.crashes.waiting(m.now).minus(m.crashes.seen).minus(m.runs) }

// CrashCount returns how many owners of a shard have recently failed in a row.
func (m *Machine) CrashCount(shard int) int {
	for _, e := range m.crashes.list {
		if e.Shards.Has(shard) {
			return e.Count
		}
	}
	return 0
}
