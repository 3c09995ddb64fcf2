package everyday

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// A call takes one round trip, or as long as its handler and its link need.
func TestCalls(t *testing.T) {
	run(t, row{
		name: "cache, quiet", short: true,
		service: cache{}, pods: 4, rate: 50,
		during: wait(20 * time.Second),
		others: limits{p99: 3 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "cache, rolling deploy",
		service: cache{}, pods: 4, rate: 50,
		during: rollingDeploy,
		others: limits{p99: 4800 * time.Microsecond}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "cache, crash loop",
		service: cache{}, pods: 4, rate: 20,
		during: crashLoop(newNames),
		others: limits{p99: 3 * ms}, troubled: limits{p99: 1100 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "cache, slow pod",
		service: cache{}, pods: 4, rate: 50,
		before: slowPod("w3"), during: wait(20 * time.Second),
		others: limits{p99: 3 * ms}, troubled: limits{p99: 500 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "cache, pod behind 2 Mbit",
		service: cache{}, pods: 4, rate: 50,
		before: slowLine("w3", 2, 500*ms), during: wait(20 * time.Second),
		others: limits{p99: 3 * ms}, troubled: limits{p99: 300 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		name:    "cache, pod without UDP",
		service: cache{}, pods: 4, rate: 50,
		before: noUDP("w3"), during: wait(20 * time.Second),
		others: limits{p99: 3 * ms}, troubled: limits{p99: 600 * ms}, bytes: 4 * kB, heap: mB,
	}, row{
		// The line needs 15.4 s.
		name:    "RPC, large responses at 2 Mbit",
		service: &rpc{response: 60 * kB, timeout: 40 * time.Second}, pods: 4,
		before: slowLine("w3", 2, 500*ms), during: callers("w3", 64, 1),
		troubled: limits{p99: 17 * time.Second}, bytes: 65 * kB, heap: 2 * mB,
	}, row{
		// The line needs 0.4 s for one response to each caller.
		name:    "RPC, small responses at 2 Mbit",
		service: &rpc{response: kB, timeout: 10 * time.Second}, pods: 4,
		before: slowLine("w3", 2, 500*ms), during: callers("w3", 100, 30),
		troubled: limits{p99: 1500 * ms}, bytes: 1350, heap: 2 * mB,
	}, row{
		// The line needs 25.6 s.
		name:    "RPC, large requests at 10 Mbit",
		service: &rpc{request: 500 * kB}, pods: 2,
		before: slowLine("w1", 10, 100*ms), during: callers("w1", 64, 1),
		troubled: limits{p99: 28 * time.Second}, bytes: 525 * kB, heap: 5 * mB,
	}, row{
		name: "RPC, burst of slow calls", short: true,
		service: &rpc{work: 1200 * ms}, pods: 2,
		during: callers("w1", 400, 1),
		others: limits{p99: 2500 * ms}, bytes: 400, heap: 2 * mB,
	}, row{
		name:    "RPC, backend hangs",
		service: &rpc{hungBackend: true, timeout: 500 * ms}, pods: 3, rate: 200,
		during: wait(40 * time.Second),
		others: limits{p99: 3 * ms}, troubled: limits{failed: 100, p99: 500 * ms}, bytes: 500, heap: mB,
	}, row{
		name:    "RPC, a few large requests",
		service: &rpc{request: 100, rareRequest: 900 * kB, work: 100 * ms}, pods: 3, rate: 2000,
		during: wait(5 * time.Second),
		others: limits{p99: 120 * ms}, bytes: 10 * kB, heap: 5 * mB,
	}, row{
		// The calls need 70 % of the line, so there is no room for copies.
		name:    "RPC, slow handler at 2 Mbit",
		service: &rpc{request: kB, response: kB, work: 1200 * ms}, pods: 2,
		before: slowLine("w1", 2, 500*ms), during: callers("w1", 200, 15),
		troubled: limits{p99: 3 * time.Second}, bytes: 3 * kB, heap: 2 * mB,
	}, row{
		name:    "RPC, backend hangs, patient callers",
		service: &rpc{hungBackend: true, timeout: 12 * time.Second}, pods: 3, rate: 200,
		during: wait(40 * time.Second),
		others: limits{p99: 3 * ms}, troubled: limits{failed: 100, p99: 12 * time.Second}, bytes: 500, heap: 2 * mB,
	}, row{
		// Twice as many calls arrive as the handler can serve.
		name:    "RPC, overload",
		service: &rpc{work: time.Second, timeout: 3 * time.Second}, pods: 2, rate: 512,
		during: wait(20 * time.Second),
		others: limits{failed: 50, p99: 2600 * ms}, bytes: 500, heap: 5 * mB,
	}, row{
		name:    "RPC, packet loss",
		service: &rpc{request: 100, response: 100}, pods: 3, rate: 100,
		before: packetLoss(0.1), during: wait(30 * time.Second),
		others: limits{p99: 550 * ms}, bytes: 500, heap: mB,
	}, row{
		name:    "RPC, packet loss, full packets",
		service: &rpc{request: kB, response: kB}, pods: 3, rate: 100,
		before: packetLoss(0.1), during: wait(30 * time.Second),
		others: limits{p99: 550 * ms}, bytes: 2500, heap: mB,
	})
}

// packetLoss drops a share of all packets.
func packetLoss(share float64) condition {
	return func(f *fleet) { f.SetAll(memberlisttest.Conditions{Latency: ms / 2, Loss: share}) }
}
