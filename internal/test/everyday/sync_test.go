package everyday

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// A count takes one round trip to the owner, and one for Sync. Each lasts up to
// 1.4 ms, and a Sync may wait 1 ms for the previous one.
func TestSync(t *testing.T) {
	run(t, row{
		name: "counter, quiet", short: true,
		service: &counter{}, pods: 5, rate: 50,
		during: wait(10 * time.Second),
		others: limits{p99: 4 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name:    "counter, 100 times the keys",
		service: &counter{}, pods: 5, rate: 50,
		before: formerCustomers, during: wait(10 * time.Second),
		others: limits{p99: 4 * ms}, bytes: 2 * kB, heap: 5 * mB,
	}, row{
		name:    "counter, slow pod",
		service: &counter{}, pods: 5, rate: 50,
		before: slowPod("w4"), during: wait(20 * time.Second),
		others: limits{p99: 4 * ms}, troubled: limits{p99: 500 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name:    "counter, pod without UDP",
		service: &counter{}, pods: 5, rate: 50,
		before: noUDP("w4"), during: wait(20 * time.Second),
		others: limits{p99: 4 * ms}, troubled: limits{p99: 600 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name:    "counter with quorum, quiet",
		service: &counter{quorum: true}, pods: 5, rate: 50,
		during: wait(10 * time.Second),
		others: limits{p99: 4 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name:    "counter with quorum, slow voter",
		service: &counter{quorum: true}, pods: 5, rate: 50,
		before: slowPod("w2"), during: wait(20 * time.Second),
		others: limits{p99: 4 * ms}, troubled: limits{p99: 500 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name: "counter with quorum, zone cut off", varies: true,
		service: &counter{quorum: true}, pods: 6, rate: 40,
		during: inOrder(cutOff(20*time.Second, "w0", "w3"), wait(20*time.Second)),
		others: limits{p99: movedCount}, troubled: limits{failed: 35, p99: 2 * lease}, bytes: 3 * kB, heap: mB,
	}, row{
		name: "counter, host with two pods is lost", varies: true,
		service: &counter{}, pods: 5, rate: 200,
		during: inOrder(loseHost("w3", "w4"), wait(10*time.Second)),
		others: limits{p99: 2 * quietCount}, troubled: limits{failed: 50, p99: 10 * time.Second}, bytes: 3 * kB, heap: mB,
	})
}

// loseHost takes the power from two pods, each of which has been the other's
// quickest replica.
func loseHost(a, b string) condition {
	return func(f *fleet) {
		sameHost := memberlisttest.Conditions{Latency: 20 * time.Microsecond}
		f.Link(a, b).Set(sameHost)
		f.Link(b, a).Set(sameHost)
		f.trouble(a)
		f.trouble(b)
		time.Sleep(time.Second)
		f.Partition([]string{a, b})
		f.crash(f.pod(a))
		f.crash(f.pod(b))
	}
}

// formerCustomers fills the counter's map with keys that no request touches.
func formerCustomers(f *fleet) {
	p := f.pod("w0")
	for i := customers; i < 100*customers; i++ {
		f.check(p, counts(p).Put(customer(i), 1))
	}
	time.Sleep(20 * time.Second)
}
