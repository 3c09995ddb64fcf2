package everyday

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

const (
	// quietCount is the p99 of a count on a quiet day. Another pod's trouble may
	// double it.
	quietCount = 2600 * time.Microsecond
	// movedCount is the exception, for rows in which over 1 % of the requests
	// are the first after a change of the owners. These take up to six round
	// trips: a caller has to find a shard whose move is held up, and the first
	// Sync after a failover uses anti-entropy.
	movedCount = 9 * ms
)

// Shards move between pods, while their requests go on.
func TestShards(t *testing.T) {
	// A request fails if it is sent between a crash and its detection. That is
	// about 4 of 170, with the variance of so small a number.
	failover := limits{failed: 12, p99: 250 * ms}
	run(t, row{
		name: "counter, rolling deploy", short: true,
		service: &counter{}, pods: 4, rate: 30,
		during: rollingDeploy,
		others: limits{p99: 2 * quietCount}, bytes: 5 * kB, heap: mB,
	}, row{
		name:    "counter with quorum, rolling deploy",
		service: &counter{quorum: true}, pods: 4, rate: 30,
		during: rollingDeploy,
		others: limits{p99: movedCount}, bytes: 5 * kB, heap: mB,
	}, row{
		name: "counter, crash loop", varies: true,
		service: &counter{}, pods: 3, rate: 20,
		during: crashLoop(sameName),
		others: limits{p99: movedCount}, troubled: failover, bytes: 5 * kB, heap: mB,
	}, row{
		name: "counter, crash loop with new names", varies: true,
		service: &counter{}, pods: 3, rate: 20,
		during: crashLoop(newNames),
		others: limits{p99: movedCount}, troubled: failover, bytes: 5 * kB, heap: mB,
	}, row{
		name: "counter reads, crash during a scale-up", varies: true,
		service: &counter{reads: true}, pods: 4, rate: 50,
		before: formerCustomers, during: crashDuringScaleUp,
		others: limits{p99: movedCount}, troubled: limits{failed: 10, p99: time.Second}, bytes: 50 * kB, heap: 4 * mB,
	}, row{
		// With a few seeds, the pods crash together. docs/how-it-works.md says: "Some of
		// them are left to probes."
		name: "counter, three crash loops", varies: longtest.Exploring(),
		service: &counter{}, pods: 3, rate: 20,
		during: threeCrashLoops,
		others: limits{p99: movedCount}, troubled: failover, bytes: 8 * kB, heap: mB,
	}, row{
		// A shard that waits for its move is assigned to the bad pod already. A
		// request that is on its way there at the crash fails.
		name:    "counter with quorum, crash loop",
		service: &counter{quorum: true}, pods: 3, rate: 20,
		during: crashLoop(newNames),
		others: limits{failed: 1, p99: movedCount}, troubled: limits{failed: 5, p99: 2*lease + 100*ms}, bytes: 5 * kB, heap: mB,
	}, row{
		name: "counter, rollout by kill -9", varies: true,
		service: &counter{}, pods: 5, rate: 50,
		during: rolloutByKill,
		others: limits{p99: movedCount}, troubled: failover, bytes: 5 * kB, heap: mB,
	}, row{
		// A count takes 22 ms on these links, and a survey of its incumbent 11.
		name:    "counter, cable returns",
		service: &counter{}, pods: 3,
		during: inOrder(cableReturns(11*time.Second, "w0"), cableReturns(15*time.Second, "w1"), cableReturns(30*time.Second, "w2")),
		others: limits{p99: 70 * ms}, bytes: 5 * kB, heap: mB,
	}, row{
		name:    "counter, two cables return",
		service: &counter{}, pods: 5,
		during: inOrder(cableReturns(time.Minute, "w0", "w3"), cableReturns(15*time.Second, "w1", "w2")),
		others: limits{p99: 70 * ms}, bytes: 5 * kB, heap: mB,
	})
}

// threeCrashLoops is a bad release with three pods.
func threeCrashLoops(f *fleet) {
	var loops sync.WaitGroup
	defer loops.Wait()
	for i := range 3 {
		loop := crashLoop(func(attempt int) string { return fmt.Sprint("bad", i, "-", attempt) })
		loops.Go(func() { loop(f) })
		f.sleepAbout(time.Second)
	}
}

// rolloutByKill replaces the pods of a program that ignores SIGTERM.
func rolloutByKill(f *fleet) {
	for _, p := range f.running() {
		f.admit(f.start("new-" + p.name))
		f.trouble(p.name)
		time.Sleep(2 * time.Second)
		f.crash(p)
		time.Sleep(time.Second)
	}
}

// crashDuringScaleUp crashes a pod while new ones load their data. A slow line
// keeps them in Start for some seconds, as a much larger map would.
func crashDuringScaleUp(f *fleet) {
	f.trouble("w3")
	var starting sync.WaitGroup
	defer starting.Wait()
	for i := range 3 {
		name := fmt.Sprint("new", i)
		f.SetLine(name, memberlisttest.Line{Down: 200 * memberlisttest.Kbit})
		defer f.SetLine(name, memberlisttest.Line{})
		starting.Go(func() { f.start(name) })
	}
	time.Sleep(2 * time.Second)
	f.crash(f.pod("w3"))
	time.Sleep(4 * time.Second)
}

// cableReturns cuts pods off for a while, so that the others run their shards.
// No client reaches these pods. The others are busy when they return.
func cableReturns(after time.Duration, names ...string) condition {
	return func(f *fleet) {
		f.SetAll(memberlisttest.Conditions{Latency: 4 * ms, Jitter: 2 * ms})
		for _, name := range names {
			f.withdraw(f.pod(name))
			defer f.admit(f.pod(name))
		}
		f.Partition(names)
		time.Sleep(after - time.Second)
		time.AfterFunc(time.Second, f.Heal)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		f.sendRequests(ctx, 500)
		time.Sleep(20 * time.Second)
	}
}
