package everyday

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// Shards move between pods, while their requests go on.
func TestShards(t *testing.T) {
	run(t, row{
		name: "counter, rolling deploy", short: true,
		service: &counter{}, pods: 4, rate: 30,
		during: rollingDeploy,
		others: limits{p99: 50 * ms}, bytes: 5 * kB, heap: mB,
	}, row{
		name:    "counter with quorum, rolling deploy",
		service: &counter{quorum: true}, pods: 4, rate: 30,
		during: rollingDeploy,
		others: limits{p99: 50 * ms}, bytes: 5 * kB, heap: mB,
	}, row{
		name:    "counter, crash loop",
		pending: true,
		service: &counter{}, pods: 3, rate: 20,
		during: crashLoop(sameName),
		others: limits{p99: 50 * ms}, troubled: limits{failed: 3, p99: time.Second}, bytes: 5 * kB, heap: mB,
	}, row{
		name:    "counter, crash loop with new names",
		pending: true,
		service: &counter{}, pods: 3, rate: 20,
		during: crashLoop(newNames),
		others: limits{p99: 50 * ms}, troubled: limits{failed: 3, p99: time.Second}, bytes: 5 * kB, heap: mB,
	}, row{
		name:    "counter, crash during a scale-up",
		pending: true,
		service: &counter{}, pods: 8, rate: 200,
		during: crashDuringScaleUp,
		others: limits{p99: time.Second}, troubled: limits{failed: 50, p99: time.Second}, bytes: 50 * kB, heap: 2 * mB,
	}, row{
		name:    "counter, cable returns",
		pending: true,
		service: &counter{}, pods: 3,
		during: cableReturns,
		others: limits{failed: 1, p99: 250 * ms}, bytes: 5 * kB, heap: mB,
	})
}

// crashDuringScaleUp crashes a pod while new ones load their data.
func crashDuringScaleUp(f *fleet) {
	var starting sync.WaitGroup
	defer starting.Wait()
	for i := range 40 {
		name := fmt.Sprint("new", i)
		starting.Go(func() { f.start(name) })
		f.sleepAbout(50 * ms)
		if i == 10 {
			f.crash(f.pod("w7"))
		}
	}
	time.Sleep(3 * time.Second)
}

// cableReturns pulls the cable of each pod in turn, until the others run its
// shards. No client reaches that pod. The others are busy when it returns.
func cableReturns(f *fleet) {
	f.SetAll(memberlisttest.Conditions{Latency: 4 * ms, Jitter: 2 * ms})
	for _, p := range f.running() {
		f.withdraw(p)
		f.Partition([]string{p.name})
		time.Sleep(10 * time.Second)
		time.AfterFunc(time.Second, f.Heal)
		ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
		f.sendRequests(ctx, 500)
		cancel()
		time.Sleep(20 * time.Second)
		f.admit(p)
	}
}
