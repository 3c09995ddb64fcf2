package compare

import (
	"cmp"
	"flag"
	"fmt"
	"path"
	"runtime/debug"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/history"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var (
	histories    = flag.Int("histories", 0, "number of histories that each test plays, instead of its default")
	firstHistory = flag.Uint64("first", 1, "seed of the first history")
	control      = flag.Bool("control", false, "compare the reference with itself, to see what happens by chance")
	once         = flag.Bool("once", false, "only count the worse histories, and do not repeat them")
	logOf        = flag.String("log", "", `print the logs of a run of each history with "ours" or the "reference"`)
	logRun       = flag.Uint64("log-run", 0, "the run whose logs -log prints")
)

// TestHistories checks that no random history is worse with this library than
// with the reference. Each subtest is named after its seed.
//
// A history begins with two to nine members, and has up to five incidents,
// which may overlap: kills, leaves, failed hosts, restarts, rollouts,
// partitions and pauses. For each pair of processes, the test adds up how long
// one misses the other while nothing separates them, or lists it after its end.
// A history is worse if for some pair that takes over 20 s longer than in the
// slowest of three runs of the reference. Without a label, splits that
// docs/protocol.md demands do not count.
//
// With fixed seeds, no history may be worse in most of its runs. With fresh ones a
// few may, if their members agree in the end: see allowanceOf.
func TestHistories(t *testing.T) { testHistories(t, overUDP, 0) }

func TestHistoriesWithHostTimeout(t *testing.T) { testHistories(t, overUDP, time.Second) }

// TestTCPHistories is TestHistories with transports on which a packet to a
// silent host delays the packets to other hosts.
//
// Play fresh seeds with -once, and compare the count with that of -control. In a
// few histories, a blocked transport always helps the reference: it never learns
// of a member that soon fails, or a delayed packet finds a restarted one.
func TestTCPHistories(t *testing.T) { testHistories(t, overTCP, 0) }

// A historyKind is a source of random histories.
type historyKind struct {
	random   func(seed uint64) *history.History
	count    func() int // unless -histories is set
	maxWorse int        // percentage that may be worse in the first run
	credit   int        // number of worse runs that a good one makes up for: see repeat
}

var (
	overUDP = historyKind{history.Random, func() int { return longtest.Runs(10, 200) }, 1, 1}
	// Here the reference is worse than itself in about 30 % of the histories.
	overTCP = historyKind{history.RandomOverTCP, func() int { return longtest.Runs(5, 40) }, 10, 3}
)

// testHistories plays the histories that the flags select.
func testHistories(t *testing.T, kind historyKind, hostTimeout time.Duration) {
	if raceDetector {
		t.Skip("the reference has data races")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is small, and the reference leaves much garbage
	count := cmp.Or(*histories, kind.count())
	numWorse, numWorseLists, tally := 0, 0, longtest.Tally{}
	for _, seed := range historySeeds(t, count) {
		h := kind.random(seed)
		t.Run(fmt.Sprint(h.Seed), func(t *testing.T) {
			if *logOf != "" {
				t.Logf("\n%v%v", h, h.Play(t, history.Options{Reference: *logOf == "reference", HostTimeout: hostTimeout, Run: *logRun, Log: t.Output()}))
			} else if worse := worseThanReference(t, h, hostTimeout, 0); len(worse) > 0 {
				numWorse++
				if worse.AboutLists() {
					numWorseLists++
				}
				if *control || *once {
					t.Skipf("worse than the reference:\n%v", worse)
				}
				if usual, run := repeat(t, h, hostTimeout, worse, kind.credit); usual != nil {
					judgeWorse(t, h, usual, run, tally)
				}
			}
		})
	}
	tally.Check(t, count)
	t.Logf("of %d histories, %d were worse in their first run, %d of them in their member lists", count, numWorse, numWorseLists)
	if count >= 1000 && numWorse > count*kind.maxWorse/100 { // in a smaller sample, this happens by chance
		t.Errorf("that is more than %d %%", kind.maxWorse)
	}
}

// historySeeds returns the seeds that the flags select. Those that have found a
// fault come before the default ones.
func historySeeds(t *testing.T, count int) (seeds []uint64) {
	if *firstHistory == 1 {
		seeds = longtest.Found(t)
	}
	for i := range uint64(count) {
		seeds = append(seeds, *firstHistory+i)
	}
	return seeds
}

// worseThanReference plays a history with this library, and returns the errors
// that are worse than in each of three runs of the reference. The reference takes
// most of the time, so it runs only while there are such errors.
func worseThanReference(t *testing.T, h *history.History, hostTimeout time.Duration, run uint64) history.Errors {
	worse := h.Play(t, history.Options{Reference: *control, HostTimeout: hostTimeout, Run: run}).WorseThan(nil)
	noneWorse := func(reference history.Errors) bool { return len(worse.WorseThan(reference)) == 0 }
	for i := 0; i < 3 && len(worse) > 0; i++ {
		worse = worse.WorseThan(h.Play(t, history.Options{Reference: true, Run: run, Enough: noneWorse}))
	}
	return worse
}

// repeat returns the errors and the number of the last run if a history that was
// worse once is worse in most runs, and otherwise nil.
//
// It is played until its worse runs are behind, or ahead by failingLead. As in
// the gambler's ruin, a history that is worse in two fifths of its runs fails in one
// of 10,000 tests, and one that is worse in nine tenths in 89 %. That is for a
// credit of 1. With 3, it must be worse in over three quarters of its runs.
func repeat(t *testing.T, h *history.History, hostTimeout time.Duration, worse history.Errors, credit int) (_ history.Errors, run int) {
	const failingLead = 20
	lead, runs, numWorse := 1, 1, 1
	for ; lead >= 0 && lead < failingLead; runs++ {
		if again := worseThanReference(t, h, hostTimeout, uint64(runs)); len(again) > 0 {
			lead, numWorse, worse = lead+1, numWorse+1, again
		} else {
			lead -= credit
		}
	}
	t.Logf("worse than the reference in %d of %d runs:\n%v", numWorse, runs, worse)
	if lead < failingLead {
		return nil, 0
	}
	return worse, runs - 1
}

// judgeWorse counts a history that is worse in most runs, or fails the test.
func judgeWorse(t *testing.T, h *history.History, worse history.Errors, run int, tally longtest.Tally) {
	if allowance, ok := allowanceOf(h, worse); ok && longtest.Exploring() {
		tally.Add(allowance, h.Seed)
		return
	}
	t.Errorf("%vlogs: go test -run '%s$' -v -histories 1 -first %d -log ours -log-run %d", h, path.Dir(t.Name()), h.Seed, run)
}

var (
	worseHistory   = longtest.Allowance{Reason: "worse than the reference", Percent: 0.3}
	restartInPause = longtest.Allowance{Reason: "A member that has left has not failed, so nobody looks for its next process.", Percent: 0.05}
)

// allowanceOf returns what lets a history with a fresh seed be worse. Lists that stay
// wrong break the guarantee "Members agree", which only restartInPause limits.
func allowanceOf(h *history.History, worse history.Errors) (_ longtest.Allowance, ok bool) {
	lasting := worse.Lasting()
	if len(lasting) == 0 {
		return worseHistory, true
	}
	for pair := range lasting {
		isMissed := pair.Subject.End == history.Never
		hasRestarted := h.RestartsInPause(pair.Observer) || h.RestartsInPause(pair.Subject)
		if h.Label || !isMissed || !hasRestarted {
			return longtest.Allowance{}, false
		}
	}
	return restartInPause, true
}
