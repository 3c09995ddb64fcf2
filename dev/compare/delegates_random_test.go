package compare

// This file plays random cells, and says which broken rules a fresh seed may have.

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	w "github.com/memberlist/memberlist/dev/compare/workload"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

// TestRandomDelegates draws the sizes and times of kinds, so that a threshold
// cannot hide between the cells of the table. A few cells may meet a documented
// limit, or narrowly lose a comparison. With fixed seeds, that must also be an
// exception of the table.
func TestRandomDelegates(t *testing.T) {
	skipWithRaceDetector(t)
	longtest.Require(t)
	cells, tally := 4, longtest.Tally{}
	if longtest.Exploring() {
		cells = 200
	}
	longtest.ForEachSeed(t, cells, func(t *testing.T, seed uint64) {
		r := play(t, w.RandomCell(seed), seed, true)
		judge(t, r, func(rule string) bool {
			allowance, ok := r.allowanceFor(rule)
			if !ok || !longtest.Exploring() && !r.hasException(rule) {
				return false
			}
			tally.Add(allowance, seed)
			return true
		})
	})
	tally.Check(t, cells)
}

var worseCell = longtest.Allowance{Reason: "worse than the reference", Percent: 0.3}

// limits are the limits of the manual that random cells meet. Each excuses one
// rule in one situation, and only as far as the limit explains.
var limits = []struct {
	rule        string
	applies     func(result) bool
	percent     float64 // of all random cells
	page, quote string
}{
	{"deliveries", result.losesInBriefOutage, 1, "migration.md", losesInShortOutage},
	{"deliveries", result.losesWhileDead, 0.3, "migration.md",
		"A member that is listed as dead gets none of your broadcasts, so a program without state loses them."},
	{"repair", result.awaitsHoldDown, 0.5, "guarantees.md",
		"Delayed by up to 30 seconds: if the member could send but not receive, the repair waits until the link has worked for about as long as it was broken."},
	{"repair", result.awaitsPeriodic, 0.2, "guarantees.md",
		"No member noticed the outage. That can happen if it is shorter than 1.5 s, or if a partition lasts only a few seconds."},
	{"repair", result.awaitsReconnect, 0.2, "guarantees.md",
		"does an additional push/pull within seconds after it is back"},
}

func TestManualNamesLimits(t *testing.T) {
	for _, l := range limits {
		textfile.WantQuote(t, "../../docs/"+l.page, l.quote)
	}
	textfile.WantQuote(t, "../../docs/protocol.md", restartInPause.Reason)
}

// allowanceFor returns what lets a cell break a rule.
func (r result) allowanceFor(rule string) (_ longtest.Allowance, ok bool) {
	for _, l := range limits {
		if l.rule == rule && l.applies(r) {
			return longtest.Allowance{Reason: l.quote, Percent: l.percent}, true
		}
	}
	return worseCell, r.losesNarrowly(rule)
}

// losesNarrowly reports whether a rule compares with the reference, and the cell
// is within twice its margin. Chance explains no more.
func (r result) losesNarrowly(rule string) bool {
	switch rule {
	case "deliveries":
		return r.shortfall() <= 2*r.shortfallMargin()
	case "latency":
		return r.ours.Delay(50) <= 2*r.delayLimit()
	case "status":
		return r.ours.Heard > r.reference.Heard-r.Members // as if one member were not heard
	}
	return false
}

func (r result) hasFault(f w.Fault) bool { return r.Situation.Fault.Name == f.Name }

// losesInBriefOutage allows for the writes of the outage, but for no others.
func (r result) losesInBriefOutage() bool {
	length := r.Situation.Outage
	if r.hasFault(w.Flapping) {
		length /= w.FlapPhases
	}
	atRisk := 100 * float64(r.ours.InOutage) / float64(max(r.ours.Writes, 1))
	return r.Kind.Has(w.LacksState) && 0 < length && length < time.Second && r.shortfall() <= atRisk
}

// losesWhileDead needs a member that is declared dead, but still receives. It
// allows for that member's share of the deliveries.
func (r result) losesWhileDead() bool {
	return r.Kind.Has(w.LacksState) && r.hasFault(w.Mute) && r.maySplit() && r.shortfall() <= 100/float64(r.Members)
}

func (r result) awaitsHoldDown() bool {
	return r.hasFault(w.Deaf) && r.ours.Repair() <= repairTime+min(r.Situation.Outage, 30*time.Second)
}

func (r result) awaitsPeriodic() bool {
	return r.hasFault(w.Halves) && !r.maySplit() && r.ours.Repair() <= repairTime+harness.LANTimers().PushPullInterval
}

// awaitsReconnect allows for the search for failed members, which precedes the repair.
func (r result) awaitsReconnect() bool { return r.maySplit() && r.ours.Repair() <= 2*repairTime }
