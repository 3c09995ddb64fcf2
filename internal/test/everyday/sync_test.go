package everyday

import (
	"testing"
	"time"
)

// A count takes one round trip to the owner, and one for Sync.
func TestSync(t *testing.T) {
	run(t, row{
		name: "counter, quiet", short: true,
		service: &counter{}, pods: 5, rate: 50,
		during: wait(10 * time.Second),
		others: limits{p99: 3 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name:    "counter, 100 times the keys",
		service: &counter{}, pods: 5, rate: 50,
		before: formerCustomers, during: wait(10 * time.Second),
		others: limits{p99: 3 * ms}, bytes: 2 * kB, heap: 5 * mB,
	}, row{
		name:    "counter, slow pod",
		service: &counter{}, pods: 5, rate: 50,
		before: slowPod("w4"), during: wait(20 * time.Second),
		others: limits{p99: 6 * ms}, troubled: limits{p99: 500 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name:    "counter, pod without UDP",
		service: &counter{}, pods: 5, rate: 50,
		before: noUDP("w4"), during: wait(20 * time.Second),
		others: limits{p99: 6 * ms}, troubled: limits{p99: 600 * ms}, bytes: 3 * kB, heap: mB,
	}, row{
		name:    "counter with quorum, quiet",
		service: &counter{quorum: true}, pods: 5, rate: 50,
		during: wait(10 * time.Second),
		others: limits{p99: 3 * ms}, bytes: 2 * kB, heap: mB,
	}, row{
		name:    "counter with quorum, slow voter",
		service: &counter{quorum: true}, pods: 5, rate: 50,
		before: slowPod("w2"), during: wait(20 * time.Second),
		others: limits{p99: 6 * ms}, troubled: limits{p99: 500 * ms}, bytes: 3 * kB, heap: mB,
	}, row{
		name:    "counter with quorum, zone cut off",
		service: &counter{quorum: true}, pods: 6, rate: 40,
		during: inOrder(cutOff(20*time.Second, "w0", "w3"), wait(20*time.Second)),
		others: limits{p99: 50 * ms}, troubled: limits{failed: 60, p99: 2 * lease}, bytes: 6 * kB, heap: mB,
	})
}

// formerCustomers fills the counter's map with keys that no request touches.
func formerCustomers(f *fleet) {
	p := f.pod("w0")
	for i := customers; i < 100*customers; i++ {
		f.check(p, counts(p).Put(customer(i), 1))
	}
	time.Sleep(20 * time.Second)
}
