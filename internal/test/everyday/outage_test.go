package everyday

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// One of 20 pods, w7, is cut off while a pod writes. The latency is the time from
// its return until all pods have all values. docs/cluster/guarantees.md quotes it.
func TestOutages(t *testing.T) {
	run(t, row{
		name:    "map, write on a pod that is cut off",
		service: &feed{size: 100}, pods: 20,
		during:   outages{length: 5 * time.Second, writer: "w7", writes: 1}.run,
		troubled: limits{p99: 1500 * ms}, bytes: 2 * mB, heap: mB,
	}, row{
		name:    "map, write beside a pod that is cut off",
		service: &feed{size: 100}, pods: 20,
		during:   outages{length: 5 * time.Second, writer: "w0", writes: 1}.run,
		troubled: limits{p99: time.Second}, bytes: 2 * mB, heap: mB,
	}, row{
		name:    "map, write beside a pod that is cut off for 0.5 s",
		service: &feed{size: 100}, pods: 20,
		during:   outages{length: 500 * ms, writer: "w0", writes: 1}.run,
		troubled: limits{p99: 6 * time.Second}, bytes: 2 * mB, heap: mB,
	}, row{
		name:    "map, 100 writes on a pod that is cut off",
		service: &feed{size: 100}, pods: 20,
		during:   outages{length: 5 * time.Second, writer: "w7", writes: 100}.run,
		troubled: limits{p99: 18 * time.Second}, bytes: 10 * mB, heap: 2 * mB,
	}, row{
		name:    "map, large write on a pod that is cut off for 15 s",
		service: &feed{size: 3 * kB}, pods: 20,
		during:   outages{length: 15 * time.Second, writer: "w7", writes: 1}.run,
		troubled: limits{p99: 18 * time.Second}, bytes: 6 * mB, heap: mB,
	}, row{
		name:    "topic, message of a pod that is cut off",
		service: &feed{topic: true, size: 100}, pods: 20,
		during:   outages{length: 5 * time.Second, writer: "w7", writes: 1}.run,
		troubled: limits{p99: 18 * time.Second}, bytes: 2 * mB, heap: mB,
	})
}

// outages cuts w7 off several times, while a pod writes to a feed.
type outages struct {
	length time.Duration
	writer string
	writes int // in each outage, at equal intervals
}

// run records one request, with the median of the outages' latencies.
func (o outages) run(f *fleet) {
	f.trouble("w7")
	var failure error
	latencies := make([]time.Duration, 11)
	for i := range latencies {
		f.Partition([]string{"w7"})
		deliveries := o.write(f)
		f.Heal()
		healed := time.Now()
		failure = errors.Join(failure, awaitAll(deliveries))
		latencies[i] = time.Since(healed)
		time.Sleep(15 * time.Second) // until the cluster is at rest
		f.sleepAbout(time.Second)
	}
	slices.Sort(latencies)
	f.record(latencies[len(latencies)/2], failure, "w7")
}

// write makes the writes of one outage, and returns at its end.
func (o outages) write(f *fleet) (deliveries []<-chan struct{}) {
	d, writer := f.service.(*feed), f.pod(o.writer)
	for range o.writes {
		key := recordKey(d.last.Add(1))
		for _, p := range f.running() {
			deliveries = append(deliveries, d.expect(key, p))
		}
		f.check(writer, d.write(writer, key, f.payload(d.size)))
		time.Sleep(o.length / time.Duration(o.writes))
	}
	return deliveries
}

func awaitAll(deliveries []<-chan struct{}) error {
	timeout := time.After(time.Minute)
	for _, arrived := range deliveries {
		select {
		case <-arrived:
		case <-timeout:
			return errors.New("a value has not reached all pods within a minute")
		}
	}
	return nil
}
