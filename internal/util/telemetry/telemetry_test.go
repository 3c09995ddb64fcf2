package telemetry

import (
	"fmt"
	"maps"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-metrics"
)

// newTestSink installs an in-memory sink as the global one until the test ends.
func newTestSink(t *testing.T) *metrics.InmemSink {
	const century = 100 * 365 * 24 * time.Hour // a sink loses its data at the end of an interval
	sink := metrics.NewInmemSink(century, century)
	useSink(t, sink)
	t.Cleanup(func() { useSink(t, new(metrics.BlackholeSink)) })
	return sink
}

// useSink configures sink as the global sink of go-metrics.
func useSink(t testing.TB, sink metrics.MetricSink) {
	conf := metrics.DefaultConfig("")
	conf.EnableHostname, conf.EnableRuntimeMetrics = false, false
	if _, err := metrics.NewGlobal(conf, sink); err != nil {
		t.Fatal(err)
	}
}

// sums returns the total of each of the sink's counters.
func sums(sink *metrics.InmemSink) map[string]int {
	all := make(map[string]int)
	for _, interval := range sink.Data() {
		for name, c := range interval.Counters {
			all[name] += int(c.Sum)
		}
	}
	return all
}

// recordAll records a value for each metric.
func recordAll() {
	m := New(nil)
	m.UDPSent(1)
	m.UDPReceived(2)
	m.TCPAccept()
	m.TCPConnect()
	m.TCPSent(3)
	m.MembershipMessages(4, 5, 6)
	m.DegradedProbe()
	m.DegradedTimeout()
	m.Reconnect()
	m.Drop("packet", "label")
	m.Drop("packet", "label")
	m.Health(2)
	m.Members("suspect", 7)
	m.Suppressed(3)
	m.SizeLocal(8)
	m.SizeRemote(9)
	m.QueuedBroadcasts(10)
	m.QueuedEvents(11)
	m.QueuedUserBroadcasts(12)
	m.QueuedMessages(13)
	m.Probe(12*time.Millisecond, true)
	m.Gossip(time.Millisecond)
	m.PushPull(time.Millisecond)
	m.Flush(nil)
}

// TestNames records a value for each metric, and checks the names under which
// the values arrive at the sink.
func TestNames(t *testing.T) {
	sink := newTestSink(t)
	synctest.Test(t, func(*testing.T) { recordAll() }) // with the real clock, times would be inexact

	want := map[string]int{
		"memberlist.udp.sent": 1, "memberlist.udp.received": 2, "memberlist.tcp.accept": 1,
		"memberlist.tcp.connect": 1, "memberlist.tcp.sent": 3, "memberlist.msg.alive": 4,
		"memberlist.msg.suspect": 5, "memberlist.msg.dead": 6, "memberlist.degraded.probe": 1,
		"memberlist.degraded.timeout": 1, "memberlist.reconnect": 1, "memberlist.drop;queue=packet;reason=label": 2,
	}
	got := sums(sink)
	for name, n := range want {
		if got[name] != n {
			t.Errorf("counter %s: got %d, want %d", name, got[name], n)
		}
	}
	if len(got) != len(want) {
		t.Errorf("got counters %v", got)
	}
	interval := sink.Data()[0]
	for name, v := range map[string]float32{
		"memberlist.health.score": 2, "memberlist.node.instances;node_state=suspect": 7,
		"memberlist.node.suppressed": 3, "memberlist.size.local": 8, "memberlist.queue.events": 11,
		"memberlist.queue.user_broadcasts": 12, "memberlist.queue.messages": 13,
	} {
		if g, ok := interval.Gauges[name]; !ok || g.Value != v {
			t.Errorf("gauge %s: got %v, want %v", name, g.Value, v)
		}
	}
	for name, v := range map[string]float64{
		"memberlist.size.remote": 9, "memberlist.queue.broadcasts": 10,
		"memberlist.probeNode": 12, "memberlist.gossip": 1, "memberlist.pushPullNode": 1,
	} {
		if s, ok := interval.Samples[name]; !ok || s.Sum != v {
			t.Errorf("sample %s: got %v, want %v", name, s.AggregateSample, v)
		}
	}
}

// Counts are added up and passed to the sink at most once per second.
func TestFlushOncePerSecond(t *testing.T) {
	sink := newTestSink(t)
	synctest.Test(t, func(t *testing.T) {
		m := New(nil)
		// seen returns the count that has arrived at the sink.
		seen := func() int {
			synctest.Wait() // the flushing goroutine has ended
			return sums(sink)["memberlist.udp.sent"]
		}
		m.UDPSent(1)
		if seen() != 1 {
			t.Errorf("the first count is not flushed immediately: %d", seen())
		}
		for range 10_000 {
			m.UDPSent(1)
		}
		if seen() != 1 {
			t.Errorf("flushed within the second: %d", seen())
		}
		time.Sleep(time.Second)
		m.Health(0) // a gauge also starts a flush that is due
		if seen() != 10_001 {
			t.Errorf("not flushed after a second: %d", seen())
		}
		m.UDPSent(1)
		m.Flush(nil)
		if seen() != 10_002 {
			t.Errorf("not flushed at the end: %d", seen())
		}
		time.Sleep(time.Second)
		for range 1 + eagerCounts + clockEvery { // at least one of these counts starts a flush
			m.UDPSent(1)
		}
		if got := seen(); got == 10_002 {
			t.Error("no flush while many counts are added")
		}
	})
}

func TestLabelsAreCopied(t *testing.T) {
	sink := newTestSink(t)
	labels := append(make([]metrics.Label, 0, 8), metrics.Label{Name: "dc", Value: "east"}) // with spare capacity
	m := New(labels)
	labels[0].Value = "changed"
	var all sync.WaitGroup
	for g := range 4 {
		all.Go(func() {
			for range 100 {
				m.Members(strconv.Itoa(g), g)
				m.Drop("packet", "reason "+strconv.Itoa(g))
				m.Flush(nil)
			}
		})
	}
	all.Wait()
	if spare := labels[:8][1]; spare != (metrics.Label{}) {
		t.Errorf("the caller's spare capacity was written to: %v", spare)
	}
	if got := sums(sink)["memberlist.drop;dc=east;queue=packet;reason=reason_1"]; got != 100 {
		t.Errorf("got %d drops with the label, of %v", got, sums(sink))
	}
}

func TestDropReasonsAreBounded(t *testing.T) {
	sink := newTestSink(t)
	m := New(nil)
	for i := range 10 * maxDrops {
		m.Drop("packet", fmt.Sprint("reason ", i))
	}
	m.Flush(nil)
	got := sums(sink)
	separate := maxDrops - len(commonDrops) // number of reasons in this test that have their own counter
	if len(got) != separate+1 {
		t.Errorf("got %d kinds of drops, want %d and the others", len(got), separate)
	}
	if n := got["memberlist.drop;queue=other;reason=other"]; int(n) != 10*maxDrops-separate {
		t.Errorf("got %d others, want %d", n, 10*maxDrops-separate)
	}
}

func TestNilRecorder(t *testing.T) {
	sink := newTestSink(t)
	var m *Recorder
	m.UDPSent(1)
	m.MembershipMessages(1, 1, 1)
	m.Drop("packet", "label")
	m.Health(1)
	m.Members("alive", 1)
	m.SizeRemote(1)
	m.Gossip(1)
	m.Flush(nil)
	New(nil).UDPSent(-1) // must be ignored
	if data := sink.Data(); len(data) > 0 && len(data[0].Counters)+len(data[0].Gauges)+len(data[0].Samples) > 0 {
		t.Errorf("got %v", data[0])
	}
}

// Without a sink, a Recorder counts totals but keeps no samples. A sink that is
// configured later receives all counts.
func TestOnlyTotalsWithoutSink(t *testing.T) {
	useSink(t, new(metrics.BlackholeSink))
	m := New(nil)
	m.unconfigured = metrics.Default() // as if the program had not configured go-metrics
	m.UDPSent(1)
	m.Drop("packet", "label")
	m.Health(1)
	m.SizeRemote(1)
	m.Gossip(1)
	if len(m.pending) != 0 || m.recent.Load() != 0 {
		t.Errorf("%d samples and %d counts are kept without a sink", len(m.pending), m.recent.Load())
	}
	sink := newTestSink(t)
	m.UDPSent(2)
	m.Flush(nil)
	if got := sums(sink)["memberlist.udp.sent"]; got != 3 {
		t.Errorf("a sink that is configured later receives %d of 3", got)
	}
}

func TestTotals(t *testing.T) {
	m := New(nil)
	m.UDPSent(100)
	m.UDPSent(50)
	m.TCPReceived(7)
	m.Probe(time.Millisecond, false)
	m.Drop("packet", "label")
	// The first bucket of round-trip times ends at 50 µs, and each further one
	// at twice the previous bound.
	for _, d := range []time.Duration{0, 50 * time.Microsecond, 51 * time.Microsecond, 100 * time.Microsecond, 101 * time.Microsecond, time.Hour} {
		m.RTT(d)
	}
	got := m.Totals()
	if n, counted := got.Dropped["messages: queue full"]; n != 0 || !counted {
		t.Errorf("common drops must be 0 from the start: %v", got.Dropped)
	}
	maps.DeleteFunc(got.Dropped, func(_ string, n uint64) bool { return n == 0 })
	want := Totals{
		PacketsOut: 2, PacketBytesOut: 150, StreamBytesIn: 7, Probes: 1, FailedProbes: 1,
		RTT: [rttBuckets]uint64{0: 2, 1: 2, 2: 1, 15: 1}, RTTSum: time.Hour + 302*time.Microsecond,
		Dropped: map[string]uint64{"packet: label": 1},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	for i := range rttBuckets - 1 {
		if Bucket(BucketBound(i)) != i || Bucket(BucketBound(i)+1) != i+1 {
			t.Errorf("the bound of bucket %d is %v", i, BucketBound(i))
		}
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	useSink(t, new(metrics.BlackholeSink))
	m := New([]metrics.Label{{Name: "dc", Value: "east"}})
	m.Drop("packet", "label")
	if allocs := testing.AllocsPerRun(1000, func() {
		m.UDPReceived(100)
		m.MembershipMessages(1, 0, 0)
		m.Drop("packet", "label")
	}); allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}

func BenchmarkCountWithoutSink(b *testing.B) {
	m := New(nil)
	for b.Loop() {
		m.UDPReceived(100)
	}
}

func BenchmarkDropWithoutSink(b *testing.B) {
	m := New(nil)
	for b.Loop() {
		m.Drop("packet", "label")
	}
}
