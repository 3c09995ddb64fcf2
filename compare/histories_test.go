package compare

import (
	"flag"
	"fmt"
	"maps"
	"runtime/debug"
	"testing"
	"time"

	"github.com/memberlist/memberlist/compare/history"
)

var (
	histories    = flag.Int("histories", 150, "number of histories that TestHistories plays")
	firstHistory = flag.Uint64("first", 1, "seed of the first history")
	logOf        = flag.String("log", "", `print the logs of a run of each history with "ours" or the "reference"`)
)

// TestHistories checks that no random history is worse with this library than
// with the reference. Each subtest is named after its seed.
func TestHistories(t *testing.T) {
	if raceDetector {
		t.Skip("the reference has data races")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is small, and the reference leaves much garbage
	var numWorse, numStrictly int
	for i := range uint64(*histories) {
		h := history.Random(*firstHistory + i)
		t.Run(fmt.Sprint(h.Seed), func(t *testing.T) {
			if *logOf != "" {
				t.Logf("\n%v", h.Play(t, history.Options{Reference: *logOf == "reference", Log: t.Output()}).Errors)
				return
			}
			worse, strictly := worseThanReference(t, h, h.Play(t, history.Options{}).Errors)
			numStrictly += min(1, len(strictly))
			if len(worse) > 0 {
				numWorse++
				repeat(t, h, worse)
			}
		})
	}
	t.Logf("of %d histories, %d were worse in their first run; %d with the processes that the reference never saw",
		*histories, numWorse, numStrictly)
	if *histories >= 1000 && numWorse > *histories/100 { // in a smaller sample, this happens by chance
		t.Error("that is more than 1 %")
	}
}

// worseThanReference returns those errors of this library that are worse than
// in each of three runs of the reference; see Result.IfAllWereSeen. strictly
// makes no such allowance. The reference takes most of the time, so it runs only
// while there are such errors.
func worseThanReference(t *testing.T, h *history.History, ours history.Errors) (worse, strictly history.Errors) {
	strictly = ours.WorseThan(nil)
	worse = strictly
	noneWorse := func(reference history.Errors) bool { return len(strictly.WorseThan(reference)) == 0 }
	for i := 0; i < 3 && len(strictly) > 0; i++ {
		reference := h.Play(t, history.Options{Reference: true, Enough: noneWorse})
		worse, strictly = worse.WorseThan(reference.IfAllWereSeen()), strictly.WorseThan(reference.Errors)
	}
	return worse, strictly
}

// repeat fails if a pair that was worse once is worse in most runs. It must be
// the same pair: among hundreds, some pair is worse in most runs by chance.
//
// Each pair takes part until its worse runs are behind, or ahead by failingLead.
// As in the gambler's ruin, a pair that is worse in a fifth of its runs fails in
// one of a million tests, and one that is worse in nine tenths in 89 %.
func repeat(t *testing.T, h *history.History, worse history.Errors) {
	const failingLead = 10
	leads, runs := make(map[history.Pair]int), 1
	for pair := range worse {
		leads[pair] = 1
	}
	for ; len(leads) > 0; runs++ {
		ours := h.Play(t, history.Options{}).Errors
		maps.DeleteFunc(ours, func(pair history.Pair, _ time.Duration) bool { _, in := leads[pair]; return !in })
		worse, _ = worseThanReference(t, h, ours)
		for pair := range leads {
			if worse[pair] == 0 {
				leads[pair]--
			} else if leads[pair]++; leads[pair] == failingLead {
				t.Fatalf("worse than the reference in %d of %d runs:\n%v%vlogs: go test -run Histories -v -histories 1 -first %d -log ours",
					(runs+1+failingLead)/2, runs+1, h, worse, h.Seed)
			}
		}
		maps.DeleteFunc(leads, func(_ history.Pair, lead int) bool { return lead < 0 })
	}
	t.Logf("worse than the reference once, but not in most of %d runs", runs)
}
