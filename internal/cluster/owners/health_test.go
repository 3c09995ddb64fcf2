package owners

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const (
	interval = time.Second
	// historyLength is long enough for each status in these tests to grow old.
	historyLength = 100 * time.Second
)

// checked describes the checks of a member.
type checked struct {
	first    time.Duration // when its first check begins
	from, to time.Duration // checks that begin in this time fail
	hangs    bool          // they fail by the timeout
	timeout  time.Duration // 0 means two intervals
	takes    time.Duration // the time of the other checks
}

// announcement is the Health of a member from a time on.
type announcement struct {
	at     time.Duration
	member int
	health Health
}

// announcements returns what a member announces, in order.
func (c checked) announcements(member int) (all []announcement) {
	timeout := cmp.Or(c.timeout, 2*interval)
	checks := NewChecks(interval, timeout)
	for begun := c.first; begun < historyLength; {
		failed, returned := begun >= c.from && begun < c.to, begun+c.takes
		if failed && c.hangs {
			returned = begun + timeout
		}
		for at, ok := checks.Next(); ok && at < returned; at, ok = checks.Next() {
			checks.Tick(at)
			all = append(all, announcement{at, member, checks.Health()})
		}
		checks.Add(Result{begun, returned, failed})
		all = append(all, announcement{returned, member, checks.Health()})
		begun = max(begun+interval, returned)
	}
	return all
}

// play calls f after each announcement, with the health of all members and the
// members that are at work.
func play(members []checked, f func(now time.Duration, health []Health, atWork []int)) {
	var all []announcement
	var group []int
	for i, m := range members {
		all, group = append(all, m.announcements(i)...), append(group, i)
	}
	slices.SortStableFunc(all, func(a, b announcement) int { return cmp.Compare(a.at, b.at) })
	health := make([]Health, len(members))
	for _, a := range all {
		health[a.member] = a.health
		f(a.at, health, AtWork(group, func(i int) Health { return health[i] }))
	}
}

func upTo(r *rand.Rand, d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }

// A database fails for all, briefly or for long, and returns. No work moves.
func TestFailureOfAllMovesNothing(t *testing.T) {
	for seed := range longtest.Runs[uint64](500, 10_000) {
		r := rand.New(rand.NewPCG(seed, 0))
		length := upTo(r, []time.Duration{8 * time.Second, 30 * time.Second}[r.IntN(2)])
		// Checks begin up to an interval apart. One that hangs adds a further
		// interval, and so does a database that fails for one member after the
		// other.
		spread, hanging := interval*9/10, 0
		if r.IntN(2) == 0 {
			spread, hanging = 1, 1+r.IntN(2)
		}
		members := make([]checked, 2+r.IntN(10))
		for i := range members {
			from := 10*time.Second + upTo(r, spread)
			members[i] = checked{first: upTo(r, interval), from: from, to: from + length, hangs: r.IntN(2) < hanging}
		}
		wantAllAtWork(t, seed, members)
	}
}

// The checks of some members hang for a long time, and those of others fail at
// once. If all hang, that also covers the return of the database.
func TestLongTimeoutsMoveNothing(t *testing.T) {
	for seed := range longtest.Runs[uint64](200, 4000) {
		r := rand.New(rand.NewPCG(seed, 0))
		allHang, timeout, returns := r.IntN(2) == 0, 2*interval+upTo(r, 8*interval), historyLength
		if allHang {
			returns = 45*time.Second + upTo(r, 10*time.Second)
		}
		members := make([]checked, 2+r.IntN(10))
		for i := range members {
			members[i] = checked{first: upTo(r, interval), from: 10 * time.Second, to: returns, hangs: allHang || r.IntN(2) == 0, timeout: timeout}
		}
		wantAllAtWork(t, seed, members)
	}
}

func wantAllAtWork(t *testing.T, seed uint64, members []checked) {
	t.Helper()
	play(members, func(now time.Duration, health []Health, atWork []int) {
		if len(atWork) < len(members) {
			t.Fatalf("seed %d: at %v, only %v are at work: %+v\n%+v", seed, now, atWork, health, members)
		}
	})
}

// Some members fail while at least one stays healthy. They lose their work at
// most two intervals after their status has changed, and get it back when they
// recover.
func TestUnhealthyMembersLoseTheirWork(t *testing.T) {
	for seed := range longtest.Runs[uint64](200, 4000) {
		r := rand.New(rand.NewPCG(seed, 0))
		members := make([]checked, 2+r.IntN(10))
		takes := upTo(r, 2*interval)
		for i := range members {
			members[i].first, members[i].takes = upTo(r, interval), takes
			if i > 0 && r.IntN(2) == 0 {
				members[i].from, members[i].to, members[i].hangs = 10*time.Second+upTo(r, 20*time.Second), 50*time.Second, r.IntN(2) == 0
			}
		}
		unhealthySince := make([]time.Duration, len(members)) // -1 while it is healthy
		play(members, func(now time.Duration, health []Health, atWork []int) {
			for i, h := range health {
				if !h.Unhealthy {
					unhealthySince[i] = -1
				} else if unhealthySince[i] < 0 {
					unhealthySince[i] = now
				}
				mustLose := h.Unhealthy && now >= unhealthySince[i]+2*interval
				if works := slices.Contains(atWork, i); mustLose && works || !h.Unhealthy && !works {
					t.Fatalf("seed %d: at %v, member %d is at work: %v: %+v", seed, now, i, works, health)
				}
			}
		})
	}
}

func TestSingleResultsMoveNothing(t *testing.T) {
	// Member 0 is unhealthy for long. Its checks pass once, and those of the
	// only healthy member fail once.
	members := []checked{{from: 0, to: historyLength}, {from: 30 * time.Second, to: 31 * time.Second}}
	play(members, func(now time.Duration, health []Health, atWork []int) {
		health = slices.Clone(health)
		health[0].Wavers = now > 40*time.Second
		if got := AtWork([]int{0, 1}, func(i int) Health { return health[i] }); !slices.Equal(got, []int{1}) {
			t.Fatalf("at %v, %v are at work: %+v", now, got, health)
		}
	})
}

// The database returns for all members but one.
func TestMemberThatStaysUnhealthyLosesItsWork(t *testing.T) {
	const returns = 30 * time.Second
	members := []checked{{from: 10 * time.Second, to: historyLength}, {from: 10 * time.Second, to: returns}}
	play(members, func(now time.Duration, health []Health, atWork []int) {
		recovered := returns + (successesUntilHealthy-1)*interval
		if now >= recovered+2*interval && len(atWork) != 1 {
			t.Fatalf("at %v, %v are at work: %+v", now, atWork, health)
		}
	})
}

// The database of two members fails at 10 s. It returns at 30 s, but only for
// member 0. Each line is an announcement.
func ExampleAtWork() {
	members := []checked{
		{from: 10 * time.Second, to: 30 * time.Second},
		{first: 500 * time.Millisecond, from: 10 * time.Second, to: historyLength},
	}
	announced := make([]Health, len(members))
	play(members, func(now time.Duration, health []Health, atWork []int) {
		for i, h := range health {
			if h != announced[i] {
				age := [...]string{"old", "recent", "fresh"}[h.Age]
				fmt.Printf("%4.1fs  member %d: unhealthy %-5v %-6s wavers %-5v  at work: %v\n", now.Seconds(), i, h.Unhealthy, age, h.Wavers, atWork)
			}
		}
		copy(announced, health)
	})
	// Output:
	// 10.0s  member 0: unhealthy false old    wavers true   at work: [0 1]
	// 10.5s  member 1: unhealthy false old    wavers true   at work: [0 1]
	// 12.0s  member 0: unhealthy true  fresh  wavers false  at work: [0 1]
	// 12.5s  member 1: unhealthy true  fresh  wavers false  at work: [0 1]
	// 13.9s  member 0: unhealthy true  recent wavers false  at work: [0 1]
	// 14.4s  member 1: unhealthy true  recent wavers false  at work: [0 1]
	// 22.0s  member 0: unhealthy true  old    wavers false  at work: [0 1]
	// 22.5s  member 1: unhealthy true  old    wavers false  at work: [0 1]
	// 30.0s  member 0: unhealthy true  old    wavers true   at work: [0 1]
	// 31.0s  member 0: unhealthy false fresh  wavers false  at work: [0 1]
	// 32.9s  member 0: unhealthy false recent wavers false  at work: [0]
	// 41.0s  member 0: unhealthy false old    wavers false  at work: [0]
}
