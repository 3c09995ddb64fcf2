package runner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
	"github.com/memberlist/memberlist/internal/diagnose"
)

// Info describes Shards. cluster.ShardsInfo explains the fields.
type Info struct {
	Name         string
	Count        int
	Owners       []string
	Running      []*Gate
	Ending       []int
	Waiting      []int
	Problem      string
	Moves        []Move
	Starts       uint64
	EarlyReturns uint64
}

// Move says that a number of shards were assigned to another member.
type Move struct {
	Time     time.Time
	From, To string
	Shards   int
}

// Inspect describes the shards as this member sees them.
func (s *Shards) Inspect() Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.machine.Assignment()
	info := Info{
		Name: s.opts.Name, Count: s.opts.Count, Owners: make([]string, cmp.Or(len(a.Owners), s.opts.Count)),
		Waiting: slices.Collect(s.machine.Unstarted().All), Problem: s.record.problem, Moves: slices.Clone(s.record.moves),
		Starts: s.record.starts, EarlyReturns: s.record.earlyReturns,
	}
	for shard := range info.Owners {
		info.Owners[shard] = a.Owner(shard)
	}
	for _, shard := range slices.Sorted(maps.Keys(s.jobs.running)) {
		if j := s.jobs.running[shard]; j.goesOn() {
			info.Running = append(info.Running, j.gate)
		} else {
			info.Ending = append(info.Ending, shard)
		}
	}
	return info
}

// maxMoves is the length of Info.Moves. It is enough for a member that
// joins or leaves a cluster of that size.
const maxMoves = 32

// shardRecord is what Shards remember to describe themselves and their
// problems.
type shardRecord struct {
	starts, earlyReturns uint64
	moves                []Move
	problem              string

	stall     shards.Stall // the latest one
	stalledAt time.Time    // zero if there was none

	// The numbers of calls of reportProblems in a row that have found waiting
	// shards, and no lease.
	waiting, leaseless int
}

// addMoves records the differences between two assignments.
func (r *shardRecord) addMoves(before, after *shards.Assignment) {
	if before == after {
		return
	}
	moved := make(map[[2]string]int)
	for shard := range max(len(before.Owners), len(after.Owners)) {
		if from, to := before.Owner(shard), after.Owner(shard); from != to {
			moved[[2]string{from, to}]++
		}
	}
	now := time.Now()
	for _, m := range slices.SortedFunc(maps.Keys(moved), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		r.moves = append(r.moves, Move{now, m[0], m[1], moved[m]})
	}
	r.moves = slices.Delete(r.moves, 0, max(0, len(r.moves)-maxMoves))
}

const (
	// stuckIntervals is the number of probe intervals after which shards that
	// wait are a problem. It is longer than a usual detection of a failure.
	stuckIntervals = 15
	// leaselessIntervals is the same for a missing lease. A few lost renewals
	// do not take that long.
	leaselessIntervals = 3
	// returnTimeout is the time after which a function that ignores the end of
	// its context is a problem. It is twice the default of
	// Options.LeaveTimeout.
	returnTimeout = 10 * time.Second
)

// reportProblems is called in each probe interval.
func (s *Shards) reportProblems() {
	s.mu.Lock()
	defer s.mu.Unlock()
	inARow := func(n int, holds bool) int {
		if holds {
			return n + 1
		}
		return 0
	}
	s.record.leaseless = inARow(s.record.leaseless, !s.machine.HasLease())
	couldStart := s.machine.HasLease() && s.youngVoters() == "" // each new cluster waits for its voters
	s.record.waiting = inARow(s.record.waiting, couldStart && !s.machine.Waiting().Empty())
	texts := slices.Concat(
		s.setProblem(diagnose.NoQuorum, s.quorumProblem()),
		s.setProblem(diagnose.ShardsDiffer, s.countProblem()),
		s.setProblem(diagnose.ShardStuck, cmp.Or(s.crashProblem(), s.jobProblem(), s.waitProblem())),
		s.setProblem(diagnose.ShardStale, s.staleProblem()))
	s.record.problem = strings.Join(texts, " ")
}

// setProblem shows a problem, or clears it if it has no description. It returns
// the sentence that is shown, if any.
func (s *Shards) setProblem(code diagnose.Code, description string) []string {
	if description == "" {
		s.host.Problems.Clear(code, s.opts.Name)
		return nil
	}
	sentence := fmt.Sprintf("Shards %q: %s.", s.opts.Name, description)
	s.host.Problems.Set(code, s.opts.Name, sentence)
	return []string{sentence}
}

// The following methods describe a problem, or return "". s.mu is held.

func (s *Shards) quorumProblem() string {
	if s.record.leaseless < leaselessIntervals {
		return ""
	}
	absent := s.votersIn(s.view, func(o Offer) bool { return o.Count == 0 })
	text := fmt.Sprintf("this node runs none, because no majority of the %d voters confirms it", len(s.opts.Voters))
	if len(absent) > 0 {
		text += fmt.Sprintf("; no members with these shards: %s", someNames(absent))
	}
	return text
}

func (s *Shards) countProblem() string {
	for _, p := range s.members() {
		if p.Count != s.opts.Count {
			return fmt.Sprintf("this node has %d of them and %q has %d, and only members with %d run them",
				s.opts.Count, p.Name, p.Count, cmp.Or(len(s.machine.Assignment().Owners), s.opts.Count))
		}
	}
	return ""
}

func (s *Shards) crashProblem() string {
	delayed := slices.Collect(s.machine.Delayed().All)
	if len(delayed) == 0 {
		return ""
	}
	highest := s.machine.CrashCount(slices.MaxFunc(delayed, func(a, b int) int { return s.machine.CrashCount(a) - s.machine.CrashCount(b) }))
	var suspects []string
	for _, shard := range delayed {
		if s.machine.CrashCount(shard) == highest {
			suspects = append(suspects, fmt.Sprint("shard ", shard))
		}
	}
	const maxSuspects = 16 // more than a crash usually adds to one member
	if len(suspects) > maxSuspects {
		suspects = append(suspects[:maxSuspects], fmt.Sprint(len(suspects)-maxSuspects, " more"))
	}
	return fmt.Sprintf("%d wait before their next start, because a function may crash its process; %d owners in a row have failed with %s",
		len(delayed), highest, strings.Join(suspects, ", "))
}

func (s *Shards) jobProblem() string {
	var hanging, serving, retrying []int
	for shard, j := range s.jobs.running {
		switch {
		case j.retries:
			retrying = append(retrying, shard)
		case j.stoppedAt.IsZero() || time.Since(j.stoppedAt) <= returnTimeout:
		case j.gate.admitted > 0:
			serving = append(serving, shard)
		default:
			hanging = append(hanging, shard)
		}
	}
	switch {
	case len(hanging) > 0:
		return fmt.Sprintf("%d cannot move, such as shard %d, because their function does not return although its context has ended", len(hanging), slices.Min(hanging))
	case len(serving) > 0:
		return fmt.Sprintf("%d cannot move, such as shard %d, because the handler of a request does not return", len(serving), slices.Min(serving))
	case len(retrying) > 0:
		return fmt.Sprintf("%d do no work, such as shard %d, because their function has returned before its context ended", len(retrying), slices.Min(retrying))
	}
	return ""
}

func (s *Shards) waitProblem() string {
	if s.record.waiting < stuckIntervals {
		return ""
	}
	return "some cannot start here, because " + s.startObstacle()
}
