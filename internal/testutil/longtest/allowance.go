package longtest

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
)

// falseAlarm is the probability with which a share is too high by chance. An
// exploring run checks some dozens of shares.
const falseAlarm = 1e-4

// An Allowance lets a random test accept a bad result in a share of its runs.
// It stands for a limit that the manual states, or for a comparison that chance
// can decide. The test must still limit how bad each such result is.
type Allowance struct {
	Reason  string
	Percent float64 // of the runs that usually need it; above 0, and below 100
}

// IsExceeded reports whether count of so many runs are clearly more than usual.
// It is a one-sided binomial test.
func (a Allowance) IsExceeded(count, runs int) bool {
	p := a.Percent / 100
	fewer := 0.0 // the probability of a lower count
	logTerm := float64(runs) * math.Log1p(-p)
	for k := range count {
		fewer += math.Exp(logTerm)
		logTerm += math.Log(float64(runs-k) / float64(k+1) * p / (1 - p))
	}
	return 1-fewer < falseAlarm
}

// IsInDoubt reports whether count of so many runs are too many to pass a test,
// but too few to fail it: their odds are over twice the usual ones. A test that
// stopped now could pass although most of its runs are bad.
func (a Allowance) IsInDoubt(count, runs int) bool {
	usualOdds := a.Percent / (100 - a.Percent)
	return float64(count) > 2*usualOdds*float64(runs-count) && !a.IsExceeded(count, runs)
}

// ForEachSeed calls f for n seeds, and for more while the result is in doubt. f
// reports whether its run has needed the allowance. The test fails if that is
// exceeded.
func (a Allowance) ForEachSeed(t *testing.T, n int, f func(t *testing.T) (isNeeded bool)) {
	t.Helper()
	runs, tally := 0, Tally{}
	isInDoubt := func() bool { return a.IsInDoubt(len(tally[a]), runs) }
	ForEachSeedWhile(t, n, isInDoubt, func(t *testing.T, seed uint64) {
		runs++
		if f(t) {
			tally.Add(a, seed)
		}
	})
	tally.Check(t, runs)
}

// A Tally has the seeds of the runs that have needed each allowance.
type Tally map[Allowance][]uint64

// Add records that a run has needed an allowance, once or more often.
func (y Tally) Add(a Allowance, seed uint64) {
	if !slices.Contains(y[a], seed) {
		y[a] = append(y[a], seed)
	}
}

// Check fails the test if an allowance is exceeded. It prints the seeds to the
// standard output, because a test that passes shows no log.
func (y Tally) Check(t testing.TB, runs int) {
	t.Helper()
	byReason := func(a, b Allowance) int { return cmp.Compare(a.Reason, b.Reason) }
	for _, a := range slices.SortedFunc(maps.Keys(y), byReason) {
		fmt.Printf("summary of %s: %d of %d runs: %q, seeds %v\n", t.Name(), len(y[a]), runs, a.Reason, y[a])
		if a.IsExceeded(len(y[a]), runs) {
			t.Errorf("%d of %d runs are clearly more than the usual %g %%: %q", len(y[a]), runs, a.Percent, a.Reason)
		}
	}
}
