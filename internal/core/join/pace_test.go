package join

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestPauses(t *testing.T) {
	const s = time.Second
	missing, restarting := seedFacts{missing: true}, seedFacts{missing: true, restarting: true}
	for _, test := range []struct {
		name         string
		facts        facts
		first, limit time.Duration
	}{
		{"alone", facts{kind: polled, members: 1}, s, 30 * s},
		{"complete", facts{kind: polled, members: 3}, s, restPause},
		{"refused", facts{kind: polled, members: 3, refused: true}, s, 30 * s},
		{"missing", facts{kind: polled, members: 20, seedFacts: missing}, s, 30 * s},
		{"missing, 40 members", facts{kind: polled, members: 40, seedFacts: missing}, 2 * s, time.Minute},
		{"missing, 5000 members", facts{kind: polled, members: 5000, seedFacts: missing}, 10 * s, restPause},
		{"all are seeds", facts{kind: polled, members: 200, addresses: 200}, 100 * s, restPause},
		{"behind a load balancer", facts{kind: polled, members: 200, forwarding: true}, 100 * s, restPause},
		{"half have departed", facts{kind: polled, members: 200, manyDeparted: true}, s, restPause},
		{"restarting", facts{kind: polled, members: 2, seedFacts: restarting}, s, 6 * s},
		{"restarting, 10 members", facts{kind: remembered, members: 10, seedFacts: restarting}, s, 15 * s},
		{"Join, alone", facts{kind: remembered, members: 1}, never, never},
		{"Join, half lost", facts{kind: remembered, members: 1, halfLost: true}, s, 30 * s},
		{"Join, a stranger", facts{kind: remembered, members: 3, foreign: true}, s, restPause},
		{"no refusals", facts{kind: refusing, members: 1}, never, never},
		{"refusals of Join", facts{kind: refusing, members: 1, refused: true}, 40 * s, restPause},
		{"refusals of a polled source", facts{kind: refusing, members: 1, refused: true, polls: true}, never, never},
	} {
		f, want := test.facts, test.first
		for f.attempts = 1; f.attempts < 100; f.attempts++ {
			if got := f.pause(); got != want {
				t.Fatalf("%s: the pause after attempt %d is %v, want %v", test.name, f.attempts, got, want)
			}
			if want < test.limit {
				want = min(2*want, test.limit)
			}
		}
	}
}

func TestLastQuickAttemptIsJustBeforeShardsStart(t *testing.T) {
	f := facts{kind: polled, members: 1, probeInterval: time.Second, hurry: 5 * time.Second}
	var times []time.Duration
	for pause := f.quickPause(); pause < f.hurry; pause = f.quickPause() {
		f.hurry -= pause
		times = append(times, 5*time.Second-f.hurry)
	}
	if got, want := fmt.Sprint(times), "[1s 2s 3s 4s 4.5s 4.75s 4.875s 4.975s]"; got != want {
		t.Errorf("attempts at %s, want %s", got, want)
	}
}

func TestTurnsLeaveNoGap(t *testing.T) {
	begun := time.Unix(1e9, 12345)
	for _, members := range []int{1, 2, 5, 6, 20, 300} {
		times := []time.Time{begun}
		for rank := range members {
			for now := begun; now.Sub(begun) < time.Hour; times = append(times, now) {
				now = now.Add(untilTurn(now, rank, members))
			}
		}
		slices.SortFunc(times, time.Time.Compare)
		for i := 1; times[i].Sub(begun) < time.Hour; i++ {
			if gap := times[i].Sub(times[i-1]); gap > turnGap {
				t.Fatalf("%d members make no attempt for %v", members, gap)
			}
		}
		if limit := max(int(time.Hour/turnGap), members*int(time.Hour/searchPause)) + 2*members + 1; len(times) > limit {
			t.Errorf("%d members make %d attempts in an hour, want at most %d", members, len(times), limit)
		}
	}
}

func TestEventsDoNotPostponeAttempt(t *testing.T) {
	var s schedule
	now := time.Now()
	for range 10 {
		s.plan(now, 5*time.Second)
		now = now.Add(time.Second)
	}
	if !s.take(now) || s.take(now) {
		t.Error("the attempt is not due, or twice")
	}
}

func TestStrangersAreBounded(t *testing.T) {
	all, now, random := make(strangers), time.Now(), longtest.Rand(t)
	for port := range uint16(2 * maxStrangers) {
		all.add(netip.AddrPortFrom(seedAt.Addr(), 100+port), now, 3, random)
	}
	if len(all) != maxStrangers {
		t.Errorf("%d strangers", len(all))
	}
	all.add(seedAt, now.Add(2*maxSpared), 3, random)
	if len(all) != 1 {
		t.Errorf("%d strangers after the old ones have ended", len(all))
	}
}

func TestLastingStrangerIsSparedForLong(t *testing.T) {
	all, now, random := make(strangers), time.Now(), longtest.Rand(t)
	all.add(seedAt, now, 3, random)
	all.add(seedAt, now.Add(time.Minute), 3, random)
	if all.spares(seedAt, now.Add(6*time.Minute)) {
		t.Error("a seed whose label was wrong for a minute is not tried again soon")
	}
	all.add(seedAt, now.Add(mistakeTime), 3, random)
	if !all.spares(seedAt, now.Add(mistakeTime+maxSpared)) {
		t.Error("a node that has refused for long is tried again within an hour")
	}
}
