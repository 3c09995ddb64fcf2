package join

// This file decides when a node tries its seeds. Which seeds of Join it tries is
// decided by seed.mayReconnect, and which addresses it leaves out by forwarders
// and strangers.

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/memberlist/memberlist/internal/core/readiness"
)

const (
	// never is the pause while there is no reason for an attempt.
	never = time.Duration(math.MaxInt64)

	// firstPause is the pause after something has changed. A process that
	// restarts needs about that long. Each further pause is twice as long, up
	// to a limit that depends on the facts.
	firstPause = time.Second
	// restartPause is the limit in the first restartTime after the member at a
	// seed has gone. With the random part, the new process there is found
	// within readiness.FirstAfter, so it does not take itself for the first node.
	restartPause = 6 * time.Second
	// restartTime is enough for a host to reboot.
	restartTime = 5 * time.Minute
	// searchPause is the limit while a seed is missing. DNS servers store an
	// answer about as long.
	searchPause = 30 * time.Second
	// restPause is the limit while nothing is missing. Only a change of the
	// source can then lead to new members, and these usually join this node.
	restPause = 5 * time.Minute
	// youngAttempts is the number of attempts until the pause is restPause. It
	// doubles each time, and 2^9 times firstPause is more.
	youngAttempts = 10

	// In a cluster of more than fullRateMembers, the pauses grow with the
	// number of members. This limits the attempts of all members together.
	// While a seed is missing, they make less than one per second, until the
	// pause has grown to restPause.
	fullRateMembers = 20
	// restartPausePerMember does the same for restartPause. One member is
	// enough to find a seed, so all together try it about every two seconds.
	restartPausePerMember = restartPause / 4

	// In the first restartTime after all seeds are lost, a pause is at most
	// lostPause, plus a random part of up to lostPausePerMember for each member.
	// All members together then make up to four attempts per second. So one of
	// them finds a restarted seed before that founds a cluster.
	lostPause          = 2 * time.Second
	lostPausePerMember = 500 * time.Millisecond
	// Afterwards the seeds may be gone for good. The members then take turns, at
	// most turnGap apart, which leaves a join 3 seconds of readiness.FirstAfter.
	turnGap = 7 * time.Second

	// verifyPause is the first pause for the sources of kind refusing. With its
	// random part, it is at most readiness.RefusalKept.
	verifyPause = readiness.RefusalKept * 2 / 3
)

// facts is all that the pace of a source depends on.
type facts struct {
	// Of the node:
	members       int           // living members, including this node
	halfLost      bool          // half of its cluster is still failed, and may have been replaced
	refused       bool          // see Verdict.IsKeptOut
	awaitsSeeds   bool          // see Joiner.awaitsSeeds
	polls         bool          // a source of kind polled has addresses
	hurry         time.Duration // the time that is left of Joiner.Hurry; 0 or less if there is none
	watchesSeeds  bool          // see Joiner.WatchSeeds
	probeInterval time.Duration

	// Of the source:
	kind         kind
	attempts     int  // since it was added, or since the latest source.resetPause
	manyDeparted bool // half of the members have failed or left since its latest attempt; ends with the next one
	seedFacts
}

// seedFacts is what the latest attempts have shown about the seeds of a source.
type seedFacts struct {
	addresses  int  // number of their addresses
	missing    bool // a seed is invalid or leads to no node, the source fails, or the node waits for a part of it
	awaited    bool // a seed that has or had an address leads to no node
	restarting bool // the member at such a seed has gone less than restartTime ago
	foreign    bool // a node at a seed refuses this one
	forwarding bool // a seed is a forwarder
}

// pause returns the time until the next regular attempt, without its random
// part.
func (f *facts) pause() time.Duration {
	limit := f.pauseLimit()
	if limit == never {
		return never
	}
	doublings := min(max(f.attempts-1, 0), youngAttempts)
	return min(f.firstPause()<<doublings, limit)
}

// pauseLimit returns the longest pause that the facts permit.
func (f *facts) pauseLimit() time.Duration {
	search := scale(searchPause, f.members)
	switch {
	case f.kind == refusing && f.refused && !f.polls: // polling repeats or ends all refusals
		return restPause
	case f.kind == called && f.awaitsSeeds:
		return search
	case f.kind == refusing, f.kind == called:
		return never
	case f.restarting:
		return min(max(restartPause, restartPausePerMember*time.Duration(f.members)), search)
	case f.missing,
		f.kind == polled && (f.members <= 1 || f.refused),
		f.kind == remembered && f.halfLost:
		return search
	case f.kind == polled,
		f.foreign,
		f.forwarding && f.isYoung():
		return restPause
	}
	return never
}

// firstPause returns the pause before any doubling.
func (f *facts) firstPause() time.Duration {
	switch {
	case f.kind == refusing:
		return verifyPause
	case f.manyDeparted: // not scaled: the members that would share the search may be gone
		return firstPause
	}
	pause := scale(searchPause, f.members) / (searchPause / firstPause)
	// The more members a source leads to, the more departures reset its pause.
	if f.forwarding {
		return scale(pause, f.members)
	}
	return scale(pause, min(f.addresses, f.members))
}

// isYoung reports whether the pause has not grown to restPause yet. Nodes that
// start together form several clusters at first, if their source is late or
// their seed is a load balancer. So a young source is asked again although
// nothing is missing, and its forwarders are tried again.
func (f *facts) isYoung() bool { return f.attempts < youngAttempts }

// quickPause returns the time until the next quick attempt. These are for a layer
// that acts alone if a new process has not met its cluster after a few probe
// intervals, as shards do. So they have no random part, and do not wait for
// earlier attempts.
func (f *facts) quickPause() time.Duration {
	switch {
	case f.kind == polled && f.hurry > 0: // the later an answer, the more members it has
		return min(max(f.hurry/2, f.probeInterval/10), f.probeInterval)
	case f.watchesSeeds && f.awaited:
		return f.quickTimeout()
	}
	return never
}

// quickTimeout returns the time after which a quick attempt is given up. A new
// process waits for more than two of them.
func (f *facts) quickTimeout() time.Duration { return 2 * f.probeInterval }

// untilTurn returns the time until a member's next turn to try the lost seeds. rank
// is its place among the members, from 0. Random pauses of the same mean length would
// leave gaps in which a restarted seed founds a cluster. So the turns are evenly
// spaced on the wall clock.
func untilTurn(now time.Time, rank, members int) time.Duration {
	meanSearchPause := scale(searchPause, members) * 5 / 4
	round := min(turnGap*time.Duration(members), meanSearchPause)
	turn := now.Add(-round * time.Duration(rank) / time.Duration(members))
	return round - turn.Sub(turn.Truncate(round))
}

// scale extends a pause in proportion to a number of members above
// fullRateMembers, up to restPause.
func scale(pause time.Duration, members int) time.Duration {
	return min(pause*time.Duration(max(members, fullRateMembers))/fullRateMembers, restPause)
}

// schedule is the time of the next attempt. The zero value has none.
type schedule struct {
	due  time.Time
	luck float64 // from 0 to 1: where the pause lies in its range
}

// plan moves the next attempt to the end of a pause that begins now, if that is
// earlier. So no series of events postpones an attempt. The pause is extended by up
// to a half.
func (s *schedule) plan(now time.Time, pause time.Duration) {
	if pause == never {
		s.due = time.Time{}
		return
	}
	s.planSpread(now, pause, pause/2)
}

// planSpread is plan for a pause that is extended by up to spread.
func (s *schedule) planSpread(now time.Time, pause, spread time.Duration) {
	s.due = earliest(s.due, now.Add(pause+time.Duration(float64(spread)*s.luck)))
}

// take reports whether an attempt is due, and removes it if so.
func (s *schedule) take(now time.Time) bool {
	if s.due.IsZero() || now.Before(s.due) {
		return false
	}
	s.due = time.Time{}
	return true
}

// randomize chooses how far the following pauses are extended, because all members
// notice a departure at the same time.
func (s *schedule) randomize(random *rand.Rand) { s.luck = random.Float64() }

// earliest returns the earlier one of two times. The zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// latest returns the later one of two times.
func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
