package compare

import (
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	w "github.com/memberlist/memberlist/dev/compare/workload"
)

// A rule is a rule of TestDelegates.
type rule struct {
	name      string
	broken    func(result) bool
	complaint string
}

// rules returns the rules that a result has the figures for.
func (r result) rules() []rule {
	if r.hasReference {
		return slices.Concat(comparisons, promises)
	}
	return promises
}

// comparisons define "clearly worse than the reference", with margins that chance
// does not exceed.
var comparisons = []rule{
	{"deliveries", result.deliversLess, "clearly fewer writes arrive than with the reference"},
	{"latency", result.deliversLater, "writes arrive clearly later than with the reference"},
	{"idle-traffic", result.idlesLouder, "an idle cluster has over twice the traffic of the reference"},
	{"status", result.hearsFewer, "fewer members get the status of each other than with the reference"},
	{"state-calls", result.asksMore, "LocalState is called more often than with the reference, plus one exchange for each start or stall"},
	{"leave-time", result.leavesSlower, "Leave takes clearly longer than with the reference"},
}

// promises are those of this library, with the exceptions of docs/guarantees.md.
var promises = []rule{
	{"reach", result.missesMember, "a broadcast has missed a member"},
	{"backlog", result.fallsBehind, "gossip does not keep up with the writes"},
	{"damage", result.sendsDamaged, "a message was sent after Finished had changed it"},
	{"catch-up", result.staysIncomplete, "a member lacks a write 3 s after its join or stall"},
	{"repair", result.repairsLate, "a member lacks a write for too long after an outage"},
	{"convergence", result.neverRepairs, "a member still lacks a write a minute after an outage"},
	{"repair-calls", result.repairsTooOften, "an outage causes more calls of LocalState than a reconnect and a repair need"},
	{"repair-spread", result.repairsAtOneMember, "the repairs after an outage meet at one member, which must send its state many times at once"},
	{"replay", result.replays, "a broadcast has arrived so late that it did harm"},
	{"leave-limit", result.leavesLate, "Leave takes longer than its last broadcasts and a handover need"},
	{"silent-loss", result.losesInSilence, "Leave has lost writes without a warning"},
	{"false-warning", result.warnsFalsely, "Leave has warned of lost writes, but none was at risk"},
	{"needless-handover", result.handsOverNeedlessly, "Leave has called LocalState at a member that never wrote"},
}

func (r result) deliversLess() bool { return r.shortfall() > r.shortfallMargin() }

// shortfall returns how many percentage points fewer arrive than with the reference.
func (r result) shortfall() float64 { return r.reference.Share() - r.ours.Share() }

// shortfallMargin allows five percentage points, and three standard deviations of
// a share of that many writes.
func (r result) shortfallMargin() float64 {
	share := r.reference.Share()
	return 5 + 3*math.Sqrt(share*(100-share)/float64(max(r.reference.Writes, 1)))
}

// deliversLater excuses a library that takes longer because it delivers more.
func (r result) deliversLater() bool {
	return r.ours.Delay(50) > r.delayLimit() && r.ours.Share() < r.reference.Share()+5
}

func (r result) delayLimit() time.Duration { return 2*r.reference.Delay(50) + 100*time.Millisecond }

func (r result) isIdle() bool {
	return r.Situation.Name == w.Idle.Name || r.Situation.Name == w.LongIdle.Name
}

func (r result) hearsFewer() bool { return r.isIdle() && r.ours.Heard < r.reference.Heard }

func (r result) idlesLouder() bool {
	return r.isIdle() && (r.ours.Packets > 2*r.reference.Packets || r.ours.Bytes > 2*r.reference.Bytes)
}

// exchange is the calls of LocalState in a push/pull: one on each side.
const exchange = 2

func (r result) asksMore() bool {
	limit := r.reference.StateCalls + exchange*(r.ours.Starts+r.ours.Stalls+r.ours.Handovers)
	if r.Kind.Has(w.LacksState) { // each member may be asked, and find that it has none
		limit += r.Members * r.ours.Handovers
	}
	if r.Situation.Outage > 0 { // the reference does not reconnect, so repairsTooOften judges a split
		return !r.maySplit() && r.ours.StateCalls > 2*limit
	}
	if r.Situation.Periodic { // their number is random
		return r.ours.StateCalls > limit+exchange*r.Members
	}
	return r.ours.StateCalls > limit+exchange // even once a day may be now
}

func (r result) leavesSlower() bool {
	return r.ours.LeaveTime > r.reference.LeaveTime+300*time.Millisecond
}

// leavesLate allows five gossip intervals, and a handover of the slowest state.
func (r result) leavesLate() bool { return r.ours.LeaveTime > 2*time.Second }

// gossipReachesAll reports whether the kind does what "Broadcasts reach every
// member" asks of a program.
func (r result) gossipReachesAll() bool { return !r.Kind.Has(w.NoRequeue | w.NoVisibleQueue | w.Drops) }

// missesMember leaves out a backlog at Leave, which a handover brings to only
// one member.
func (r result) missesMember() bool {
	handedOver := r.ours.Leaves > 0 && (r.Situation.Overload || r.Kind.Has(w.HoldsBack))
	return r.gossipReachesAll() && !r.Situation.Lossy && !handedOver && r.ours.Missed > 0
}

// sendsDamaged leaves out mixed clusters, because the reference has this fault.
func (r result) sendsDamaged() bool { return !r.Situation.Mixed() && r.ours.Damaged > 0 }

// fallsBehind also applies to a queue that the node cannot see.
func (r result) fallsBehind() bool {
	return r.Situation.MaxDelay > 0 && r.ours.Delay(99) > r.Situation.MaxDelay
}

func (r result) staysIncomplete() bool {
	return r.gossipReachesAll() && !r.Kind.Has(w.HoldsBack|w.LacksState|w.MergesOnJoin) && r.ours.Incomplete > 0
}

// repairTime is ample for the delay of a repair among nine members, and for gossip.
const repairTime = 5 * time.Second

// forwardsRepairs reports whether the kind passes on what a push/pull brings.
func (r result) forwardsRepairs() bool {
	return r.Kind.Name == w.Forwarding.Name || r.Kind.Name == w.Outbox.Name
}

// repairsLate leaves an outage to the next periodic push/pull if it is too short to
// be noticed, or follows another one. An Outbox needs none, unless a member dies.
func (r result) repairsLate() bool {
	limit := repairTime
	switch {
	case r.Kind.Name == w.Outbox.Name && !r.maySplit():
		limit = time.Second
	case r.Situation.Outage < 1500*time.Millisecond || r.Situation.Fault.Repeats:
		limit += harness.LANTimers().PushPullInterval
	}
	return r.forwardsRepairs() && r.ours.Repair() > limit
}

// neverRepairs judges each run, whereas repairsLate judges their median.
func (r result) neverRepairs() bool {
	return r.forwardsRepairs() && r.Situation.Outage > 0 && r.ours.Delivered < r.ours.Due
}

// repairsTooOften allows each member its periodic push/pulls, and some more for
// reconnects, the series that follow them, and the repair. The numbers are nearly
// twice what the costliest random cells need.
func (r result) repairsTooOften() bool {
	pushPulls := 5.0
	if r.Situation.Fault.Repeats || r.hasFault(w.Deaf) { // the member is not back at the first attempt
		pushPulls = 14
	}
	if r.Situation.Periodic {
		pushPulls += float64(r.Situation.Outage+w.ObserveTime) / float64(harness.LANTimers().PushPullInterval)
	}
	return r.maySplit() && float64(r.ours.StateCalls) > pushPulls*float64(exchange*r.Members*r.Situation.Runs())
}

// repairsAtOneMember limits the mean of the runs. Among 40 members, the busiest
// has about 6 calls, but 14 if each prefers its accuser for the repair.
func (r result) repairsAtOneMember() bool {
	return r.Situation.Name == w.RackReturns.Name && r.ours.Busiest > 9*r.Situation.Runs()
}

// maySplit reports whether running members may declare each other dead.
func (r result) maySplit() bool {
	return r.Situation.Outage > 4*time.Second && r.Situation.Fault.Name != w.Rebooted.Name
}

// replays leaves out the queue of a member that has lost all others. Both libraries
// keep it, and send it when the member is back: see docs/migration.md.
func (r result) replays() bool { return r.ours.Replayed > 0 }

func (r result) losesInSilence() bool {
	return !r.Kind.Has(w.Drops|w.HoldsBack|w.MergesOnJoin) && r.ours.Unwarned > 0
}

// warnsFalsely leaves out a burst, whose writes are at risk even if all arrive.
// A node cannot tell a status in every call from such a burst.
func (r result) warnsFalsely() bool {
	return !r.Situation.Overload && !r.Kind.Has(w.NeverEmpty) && r.ours.Warnings > 0 && r.ours.Lost == 0
}

func (r result) handsOverNeedlessly() bool { return !r.Kind.Has(w.NeverEmpty) && r.ours.Needless > 0 }
