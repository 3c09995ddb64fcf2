package everyday

import (
	"fmt"
	"testing"
	"time"
)

// Small values spread by gossip, and large ones over streams.
func TestSpread(t *testing.T) {
	run(t, row{
		name: "topic, quiet", short: true,
		service: &feed{topic: true, size: 100}, pods: 5, rate: 20,
		during: wait(20 * time.Second),
		others: limits{p99: 60 * ms}, bytes: 5 * kB, heap: mB,
	}, row{
		name:    "topic, rolling deploy",
		service: &feed{topic: true, size: 100}, pods: 5, rate: 20,
		during: rollingDeploy,
		others: limits{p99: 50 * ms}, bytes: 6 * kB, heap: mB,
	}, row{
		name:    "topic, crash loop",
		service: &feed{topic: true, size: 100}, pods: 5, rate: 20,
		during: crashLoop(newNames),
		others: limits{p99: 50 * ms}, bytes: 6 * kB, heap: mB,
	}, row{
		name: "topic, zone cut off", varies: true,
		service: &feed{topic: true, size: 100}, pods: 6, rate: 20,
		during: inOrder(cutOff(20*time.Second, "w0", "w3"), wait(20*time.Second)),
		others: limits{p99: 50 * ms}, troubled: limits{failed: 40, p99: feedTimeout}, bytes: 5 * kB, heap: mB,
	}, row{
		name: "map, quiet", varies: true,
		service: &feed{size: 2 * kB}, pods: 5, rate: 20,
		during: wait(20 * time.Second),
		others: limits{p99: 25 * ms}, bytes: 12 * kB, heap: 2 * mB,
	}, row{
		name: "map, slow pod", varies: true,
		service: &feed{size: 2 * kB}, pods: 8, rate: 20,
		before: slowPod("w3"), during: wait(20 * time.Second),
		others: limits{p99: 30 * ms}, troubled: limits{p99: time.Second}, bytes: 20 * kB, heap: 2 * mB,
	}, row{
		// The line needs 40 s for the import.
		name: "map, import beside a pod behind 2 Mbit", varies: true,
		service: &feed{size: 2 * kB}, pods: 4, rate: 20,
		before: slowLine("w3", 2, 100*ms), during: inOrder(bulkImport(10_000, kB), wait(20*time.Second)),
		others: limits{p99: 50 * ms}, troubled: limits{failed: 25, p99: feedTimeout}, bytes: 100 * kB, heap: 20 * mB,
	}, row{
		// The line needs 20 s.
		name:    "map, new pod behind 2 Mbit",
		service: &feed{size: 2 * kB}, pods: 7,
		before: inOrder(bulkImport(5, mB), wait(10*time.Second), slowLine("new", 2, 100*ms)), during: timedStart("new"),
		troubled: limits{p99: 22 * time.Second}, bytes: 5500 * kB, heap: 10 * mB,
	})
}

// bulkImport puts many values on w0 at once.
func bulkImport(keys, size int) condition {
	return func(f *fleet) {
		p := f.pod("w0")
		for i := range keys {
			f.check(p, values(p).Put(fmt.Sprint("import-", i), f.payload(size)))
		}
	}
}

// timedStart records the start of a pod as a request, which fails unless the pod
// then has all values.
func timedStart(name string) condition {
	return func(f *fleet) {
		begun := time.Now()
		p := f.start(name)
		var err error
		for key := range values(f.pod("w0")).All() {
			if _, ok := values(p).Get(key); !ok {
				err = fmt.Errorf("%s has started without %s", name, key)
			}
		}
		f.record(time.Since(begun), err, name)
	}
}
