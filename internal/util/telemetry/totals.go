package telemetry

import (
	"math/bits"
	"time"
)

// rttBuckets is the number of buckets of the histogram of round-trip times.
// With firstBucket, the bounds reach from the loopback interface to 0.8 s,
// which is more than a round trip around the earth.
const rttBuckets = 16

// firstBucket is the upper bound of the first bucket. Each further bound is
// twice the previous one. The last bucket has no upper bound.
const firstBucket = 50 * time.Microsecond

// Totals are all counts since the Recorder was created.
type Totals struct {
	PacketsIn, PacketBytesIn, PacketsOut, PacketBytesOut uint64
	StreamsIn, StreamBytesIn, StreamsOut, StreamBytesOut uint64
	Probes, FailedProbes, Suspicions, Refutations        uint64
	Reconnects                                           uint64
	RTT                                                  [rttBuckets]uint64 // round-trip times of direct pings; see BucketBound
	RTTSum                                               time.Duration
	Dropped                                              map[string]uint64 // by "queue: reason"
}

// RTT records the round-trip time of a direct ping.
func (r *Recorder) RTT(d time.Duration) {
	if r == nil {
		return
	}
	r.rtt[Bucket(d)].Add(1)
	r.rttSum.Add(int64(d))
}

// Bucket returns the number of the bucket for a duration: the first one whose
// upper bound is at least d.
func Bucket(d time.Duration) int {
	if d <= firstBucket {
		return 0
	}
	return min(bits.Len64(uint64((d-1)/firstBucket)), rttBuckets-1)
}

// BucketBound returns the upper bound of a bucket of Totals.RTT: 0 for a negative
// number, and that of the last bucket for a larger one.
func BucketBound(i int) time.Duration {
	if i < 0 {
		return 0
	}
	return firstBucket << min(i, rttBuckets-1)
}

// Totals returns all counts. They are read one after another, so some may
// include events that others do not.
func (r *Recorder) Totals() (t Totals) {
	for c, field := range map[counter]*uint64{
		packetsReceived: &t.PacketsIn, udpReceived: &t.PacketBytesIn, packetsSent: &t.PacketsOut, udpSent: &t.PacketBytesOut,
		tcpAccept: &t.StreamsIn, tcpReceived: &t.StreamBytesIn, tcpConnect: &t.StreamsOut, tcpSent: &t.StreamBytesOut,
		probes: &t.Probes, failedProbes: &t.FailedProbes, suspicions: &t.Suspicions, refutations: &t.Refutations,
		reconnect: &t.Reconnects,
	} {
		*field = r.counts[c].n.Load()
	}
	for i := range r.rtt {
		t.RTT[i] = r.rtt[i].Load()
	}
	t.RTTSum = time.Duration(r.rttSum.Load())
	r.mu.RLock()
	defer r.mu.RUnlock()
	t.Dropped = make(map[string]uint64, len(r.drops))
	for d, c := range r.drops {
		t.Dropped[d.queue+": "+d.reason] = c.n.Load()
	}
	return t
}
