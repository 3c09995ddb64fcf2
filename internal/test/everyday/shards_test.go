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
		name:    "counter reads, crash during a scale-up",
		service: &counter{reads: true}, pods: 4, rate: 50,
		before: formerCustomers, during: crashDuringScaleUp,
		others: limits{p99: time.Second}, troubled: limits{failed: 10, p99: time.Second}, bytes: 50 * kB, heap: 4 * mB,
	}, row{
		name:    "counter, cable returns",
		pending: true,
		service: &counter{}, pods: 3,
		during: cableReturns,
		others: limits{failed: 1, p99: 250 * ms}, bytes: 5 * kB, heap: mB,
	})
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
