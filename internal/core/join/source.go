package join

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/readiness"
)

// kind says where the seeds of a source come from.
type kind uint8

const (
	// polled is a function of the application: see Joiner.Poll. The node joins
	// whoever runs at its addresses, as its user has asked.
	polled kind = iota
	// called are the arguments of Join and JoinMissing, successful or not, for as
	// long as they matter to readiness. Only a strict or cautious node retries them.
	called
	// remembered are the arguments of the successful calls of Join. The user
	// has asked only once, so they are tried only after members have gone.
	remembered
	// refusing are the addresses whose refusals keep the node from being ready.
	// The node only checks whether they still refuse it.
	refusing
)

// source is a list of seeds that the loop repeats at one pace.
type source struct {
	kind       kind
	ctx        context.Context // of its attempts
	forwarders atomic.Pointer[forwarders]

	// Only for the kind polled:
	addresses func(context.Context) ([]string, error)
	calling   chan struct{}  // holds a token during a call of addresses
	running   sync.WaitGroup // its attempts
	problems  pollLog        // used by the regular attempt

	// Guarded by Joiner.mu:
	seeds        seeds
	hadSeeds     bool        // seeds was not always empty
	lostAt       time.Time   // see noteLostSeeds
	hasAdopted   bool        // the kind called: a polled source has ended, and has left its seeds to it
	latest       *pollResult // the latest regular attempt of a polled source; nil before the first one has ended
	gap          error       // that of latest, or of the attempt in progress
	addedAt      time.Time   // when Poll has added it
	answeredAt   time.Time   // when it has first returned addresses; zero before
	regular      schedule
	quick        schedule
	trying       bool // a regular attempt is in progress
	attempts     int  // number of regular attempts since the latest resetPause
	peak         int  // the most members since the latest regular attempt
	manyDeparted bool // since then, the members have dropped to half of peak
}

func newSource(ctx context.Context, k kind, random *rand.Rand) *source {
	s := &source{kind: k, ctx: ctx, calling: make(chan struct{}, 1)}
	s.regular.randomize(random)
	s.forgetForwarders()
	return s
}

// resetPause begins again with the shortest pause. It is called when the member
// at a seed has gone, when half of the members have, and when a polled source
// becomes complete or incomplete.
func (s *source) resetPause() { s.attempts = 0 }

// countMembers records the number of living members.
func (s *source) countMembers(living int) {
	s.peak = max(s.peak, living)
	if living <= s.peak/2 {
		s.resetPause()
		s.peak, s.manyDeparted = living, true
	}
}

// begin records that a regular attempt begins.
func (s *source) begin(living int, random *rand.Rand) {
	s.trying = true
	s.attempts++
	s.peak, s.manyDeparted = living, false
	s.regular.randomize(random)
}

// finish records the result of a regular attempt of a polled source.
func (s *source) finish(r *pollResult) {
	if s.latest != nil && s.latest.isComplete() != r.isComplete() {
		s.resetPause()
	}
	s.latest, s.gap = r, r.gap
	if r.sourceErr == nil {
		s.update(r.found)
	}
}

// give records the seeds of an attempt. Those of a polled source replace its earlier
// ones. A program may call Join for one seed after another, so those stay until it
// has not given them for a minute.
func (s *source) give(texts []string, now time.Time) {
	var keep time.Duration
	if s.kind == called {
		keep = readiness.FirstInDoubt
	}
	s.seeds.give(texts, now, keep)
	s.hadSeeds = s.hadSeeds || len(texts) > 0
}

// hasLostSeeds reports whether a polled source leads to no member, not even this node.
// A process that starts at a seed then finds nobody.
func (s *source) hasLostSeeds() bool {
	if s.kind != polled || !s.hadSeeds {
		return false
	}
	return !slices.ContainsFunc(s.seeds.list, func(x *seed) bool { return len(x.joined) > 0 || x.outcome == stranger })
}

// noteLostSeeds records since when the source has lost its seeds. lostAt is zero while
// it has not, or a restarted seed would gain nothing from this node.
func (s *source) noteLostSeeds(now time.Time, isWorthFinding bool) {
	if isWorthFinding && s.hasLostSeeds() {
		s.lostAt = earliest(s.lostAt, now)
	} else {
		s.lostAt = time.Time{}
	}
}

// update records what an attempt has shown about the seeds.
func (s *source) update(found findings) {
	for _, x := range s.seeds.list {
		if f, ok := found.byText[x.text]; ok {
			x.update(f, found.begun)
		}
	}
}

// hasAnswered reports whether the source is polled, and has not failed in its
// latest attempt.
func (s *source) hasAnswered() bool { return s.latest != nil && s.latest.sourceErr == nil }

// call calls the function of a polled source, and then removes the token that the
// caller has put into s.calling. The call has a timeout of its own, because a
// source that asks several others may use all its time.
func (s *source) call() *pollResult {
	defer func() { <-s.calling }()
	ctx, cancel := context.WithTimeout(s.ctx, lookupTimeout)
	defer cancel()
	ctx, gap := withGaps(ctx)
	addrs, err := s.addresses(ctx)
	if err != nil {
		return &pollResult{sourceErr: err}
	}
	valid, invalid := Check(addrs)
	return &pollResult{texts: SplitList(addrs), valid: valid, invalid: invalid, gap: gap()}
}

// pollResult is the result of a regular attempt of a polled source.
type pollResult struct {
	sourceErr   error           // the error of the source; then nothing was joined
	texts       []string        // the addresses that it has returned
	gap         error           // why some may be missing, if the node must wait for them: see ReportGap
	valid       []string        // those with a valid form
	invalid     []*AddressError // the errors of the others
	joinErr     error           // the errors of all addresses, including the invalid ones
	validFailed bool            // joinErr has the error of a valid address
	found       findings
	alone       bool // the node knows no other member afterwards
}

// err returns the error of the attempt, or nil if all addresses belong to members.
func (r *pollResult) err() error {
	if r.sourceErr != nil {
		return r.sourceErr
	}
	return r.joinErr
}

// isComplete reports whether the attempt has left nothing to look for.
func (r *pollResult) isComplete() bool { return r.err() == nil && r.gap == nil && !r.alone }

// isFaulty reports whether the source has failed, or returned invalid addresses.
func (r *pollResult) isFaulty() bool { return r.sourceErr != nil || len(r.invalid) > 0 }

// Search is what the latest attempts of the polled sources have shown.
type Search struct {
	Done     bool            // there is a polled source, and each has had an attempt
	OnlySelf bool            // Done, and they have no address except that of this node, and none from DNS, whose answer may be outdated
	Usable   bool            // they have a valid address
	Invalid  []*AddressError // the errors of their invalid addresses
	readiness.Source
}

// errNoAnswerYet is the Failure of a source before its first answer.
var errNoAnswerYet = errors.New("it has not answered yet")

// searchOf sums up the latest attempts of the polled sources.
func searchOf(sources []*source) (sum Search) {
	waiting, alone := false, true
	for _, s := range sources {
		switch r := s.latest; {
		case s.kind != polled:
		case r == nil && s.answeredAt.IsZero():
			waiting = true
			sum.Due = latest(sum.Due, s.addedAt.Add(sourceTimeout))
			sum.Failure, sum.Unknown = errNoAnswerYet, errNoAnswerYet
		case r == nil:
			waiting = true
			sum.AnsweredAt = latest(sum.AnsweredAt, s.answeredAt)
		default:
			sum.Done = true
			sum.Usable = sum.Usable || len(r.valid) > 0
			sum.Invalid = append(sum.Invalid, r.invalid...)
			sum.Err = errors.Join(sum.Err, r.err())
			sum.Failure = cmp.Or(sum.Failure, r.sourceErr)
			if !onlyNotFound(r.sourceErr) {
				sum.Unknown = cmp.Or(sum.Unknown, r.sourceErr)
			}
			alone = alone && r.alone && !r.found.usesDNS() && r.gap == nil
		}
		sum.Failure, sum.Unknown = cmp.Or(sum.Failure, s.gap), cmp.Or(sum.Unknown, s.gap)
	}
	sum.Done = sum.Done && !waiting
	sum.OnlySelf = sum.Done && alone && sum.Err == nil
	return sum
}
