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

// holdings is the part of a shards.Machine that a moveLog reads.
type holdings interface {
	Assignment() *shards.Assignment
	Running() shards.Set
	Unstarted() shards.Set
	Waiting() shards.Set
}

// moveLog lists a move when there is evidence of it. It skips the assignments in
// between. Its user has the lock.
type moveLog struct {
	self     string
	interval time.Duration // the probe interval

	moves     []Move
	owners    []string // of each shard, after the moves
	hasBegun  bool     // "" in owners means no owner, instead of an unknown one
	isCurrent bool     // owners equals the assignment

	assignedAt time.Time            // when the assignment has changed
	startedAt  time.Time            // when shards have last started here; zero unless under this assignment
	askedAt    map[string]time.Time // when each member has last asked for a report; only recent ones
	reviews    int                  // the probe intervals since the start, up to SettleIntervals
}

func newMoveLog(opts shards.Options) moveLog {
	return moveLog{self: opts.Self, interval: opts.ProbeInterval, owners: make([]string, opts.Count), askedAt: make(map[string]time.Time)}
}

// noteAssignment is called when the assignment has changed.
func (l *moveLog) noteAssignment(before *shards.Assignment, h holdings) {
	// An observer need not doubt an assignment whose members have all outlived it.
	isGone := func(name string) bool {
		_, found := slices.BinarySearch(h.Assignment().Members, name)
		return !found
	}
	if l.hasBegun && !l.isCurrent && time.Since(l.assignedAt) >= l.interval &&
		!slices.Contains(before.Members, l.self) && !slices.ContainsFunc(before.Members, isGone) {
		l.record(before, h.Running(), l.assignedAt, everyone)
	}
	l.assignedAt, l.startedAt, l.isCurrent = time.Now(), time.Time{}, false
	// Another member may have got the news earlier.
	maps.DeleteFunc(l.askedAt, func(_ string, at time.Time) bool { return time.Since(at) > l.interval })
}

// noteMessage learns from a member that takes shards, or still has some. Only
// reports tell a new or returning member where its shards come from.
func (l *moveLog) noteMessage(msg *shards.Message, h holdings) {
	switch msg.Kind {
	case shards.Ask:
		l.askedAt[msg.From] = time.Now()
	case shards.Report:
		unstarted := h.Unstarted()
		for shard := range msg.Shards.All {
			if shard < len(l.owners) && (!l.hasBegun || unstarted.Has(shard)) {
				l.owners[shard] = msg.From
				l.isCurrent = false
			}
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

// update appends the moves for which there is evidence by now.
func (l *moveLog) update(h holdings) {
	if l.isCurrent {
		return
	}
	age := time.Since(l.assignedAt)
	knowsCluster := l.hasBegun || l.reviews == shards.SettleIntervals && len(h.Assignment().Owners) > 0
	switch {
	case !l.startedAt.IsZero():
		l.record(h.Assignment(), h.Running(), l.startedAt, everyone)
	case knowsCluster && age >= l.interval && h.Waiting().Empty():
		// A member that gains shards asks all participants. Nobody asks an
		// observer, which can only see that the assignment lasts.
		hasLasted := age >= shards.SettleIntervals*l.interval
		l.record(h.Assignment(), h.Running(), l.assignedAt, func(to string) bool { return hasLasted || !l.askedAt[to].IsZero() })
	}
}

func everyone(string) bool { return true }

// record appends the differences between owners and an assignment. hasTaken says
// whether another member has taken the shards that are assigned to it.
func (l *moveLog) record(a *shards.Assignment, running shards.Set, at time.Time, hasTaken func(member string) bool) {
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
		case to != "" && to != l.self && !hasTaken(to):
			l.isCurrent = false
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
