package runner

// This file keeps the list of moves for Inspect. A change of the assignment is not
// yet a move: a member that joins, is cut off or returns passes through views in
// which no round can succeed.

import (
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// Move says that a number of shards have gone to another member.
type Move struct {
	Time     time.Time
	From, To string
	Shards   int
}

// maxMoves is the length of Info.Moves. It is enough for a member that
// joins or leaves a cluster of that size.
const maxMoves = 32

// failureIntervals is the number of probe intervals within which a further failure is
// usually detected. Until then, it may block the round after an earlier failure.
const failureIntervals = 10

// holdings is the part of a shards.Machine that a moveLog reads.
type holdings interface {
	Assignment() *shards.Assignment
	Running() shards.Set
	Unstarted() shards.Set
	Waiting() shards.Set
}

// moveLog lists the moves to an assignment once it has been carried out, and skips the
// assignments in between. A start of shards here proves that. Without one, an
// assignment counts if no shard waits here, and no failure can have prevented it.
// Its user has the lock.
type moveLog struct {
	self     string
	interval time.Duration // the probe interval

	moves     []Move
	owners    []string // of each shard, after the moves
	hasBegun  bool     // "" in owners means no owner, instead of an unknown one
	isCurrent bool     // owners equals the assignment
	reviews   int      // the probe intervals since the start, up to SettleIntervals

	// These describe the latest assignment.
	assignedAt    time.Time
	hasLostMember bool      // it follows the failure or leave of an owner
	startedAt     time.Time // when shards have last started here under it, or zero
}

func newMoveLog(opts shards.Options) moveLog {
	return moveLog{self: opts.Self, interval: opts.ProbeInterval, owners: make([]string, opts.Count)}
}

// noteAssignment is called when a view has replaced the assignment. wasWaiting means
// that shards have waited here until then.
func (l *moveLog) noteAssignment(before *shards.Assignment, wasWaiting bool, v *View, h holdings) {
	l.hasLostMember = slices.ContainsFunc(before.Members, func(name string) bool { return v.find(name) == nil })
	if l.hasBegun && !l.isCurrent && !l.hasLostMember && !wasWaiting && time.Since(l.assignedAt) >= l.interval {
		l.record(before, h.Running(), l.assignedAt)
	}
	l.assignedAt, l.startedAt, l.isCurrent = time.Now(), time.Time{}, false
}

// noteMessage learns from a report where the shards of a new or returning member come
// from.
func (l *moveLog) noteMessage(msg *shards.Message, h holdings) {
	if msg.Kind != shards.Report {
		return
	}
	unstarted := h.Unstarted()
	for shard := range msg.Shards.All {
		if shard < len(l.owners) && (!l.hasBegun || unstarted.Has(shard)) {
			l.owners[shard], l.isCurrent = msg.From, false
		}
	}
}

// noteStart is called when shards have started here. That proves that all
// participants answer, and have this member's view.
func (l *moveLog) noteStart(h holdings) {
	l.startedAt, l.isCurrent = time.Now(), false
	if h.Waiting().Empty() { // otherwise a later start or review lists them together
		l.update(h)
	}
}

// review is called in each probe interval.
func (l *moveLog) review(h holdings) {
	l.reviews = min(l.reviews+1, shards.SettleIntervals)
	l.update(h)
}

// update appends the moves to the current assignment, if it counts by now.
func (l *moveLog) update(h holdings) {
	switch {
	case l.isCurrent:
	case !l.startedAt.IsZero():
		l.record(h.Assignment(), h.Running(), l.startedAt)
	case l.isPresumed(h.Assignment()) && h.Waiting().Empty():
		l.record(h.Assignment(), h.Running(), l.assignedAt)
	}
}

// isPresumed reports whether the other members have probably carried out the current
// assignment.
func (l *moveLog) isPresumed(a *shards.Assignment) bool {
	knowsCluster := l.hasBegun || l.reviews == shards.SettleIntervals && len(a.Owners) > 0
	switch age := time.Since(l.assignedAt); {
	case !knowsCluster:
		return false
	case l.hasLostMember:
		return age >= failureIntervals*l.interval
	default: // when a partition heals, the members return one by one
		return age >= l.interval || !slices.Contains(a.Members, l.self)
	}
}

// record appends the differences between owners and an assignment.
func (l *moveLog) record(a *shards.Assignment, running shards.Set, at time.Time) {
	moved := make(map[[2]string]int)
	l.isCurrent = true
	l.owners = append(l.owners, make([]string, max(0, len(a.Owners)-len(l.owners)))...) // most members may have a higher count
	for shard, from := range l.owners {
		switch to := a.Owner(shard); {
		case from == to:
		case running.Has(shard) != (to == l.self): // it has not started or ended here yet
			l.isCurrent = false
		case from == "" && to != l.self && !l.hasBegun: // it may have run there for long
			l.owners[shard] = to
		default:
			moved[[2]string{from, to}]++
			l.owners[shard] = to
		}
	}
	for _, m := range slices.SortedFunc(maps.Keys(moved), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		l.moves = append(l.moves, Move{at, m[0], m[1], moved[m]})
	}
	l.moves, l.hasBegun = slices.Delete(l.moves, 0, max(0, len(l.moves)-maxMoves)), true
}
