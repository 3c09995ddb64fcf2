package memberlist

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// Stats are counters and gauges of a node. The counters are 0 when the node is
// created.
type Stats struct {
	Start       time.Time             // when the node was created
	Members     map[NodeStateType]int // numbers of alive, suspect, dead and left members; see MemberTable
	Suppressed  int                   // members that failed repeatedly, and must answer pings for some time before they are members again
	HealthScore int                   // 0 is healthy, as in Memberlist.GetHealthScore
	Ready       bool                  // Memberlist.WaitReady would return nil immediately

	Packets TrafficStats // datagrams
	Streams TrafficStats // TCP connections

	Probes       uint64 // probes of other members
	FailedProbes uint64 // probes without an answer to any ping: direct, indirect or by stream
	Suspicions   uint64 // of any member, reported by this node or another one
	Refutations  uint64 // by this node, of suspicions or outdated information about itself
	Reconnects   uint64 // of failed members that answered again

	RTT Histogram // of direct pings

	// Queued has the current lengths of these queues:
	//
	//	"broadcasts"       membership changes that this node still gossips
	//	"user_broadcasts"  the Delegate's TransmitLimitedQueues, once the node has had a member
	//	"outbox"           messages of the Outbox that wait for an acknowledgement; only with one
	//	"messages"         received messages from packets that NotifyMsg has not handled yet
	//	"events"           events that wait for a delegate
	Queued map[string]int

	// Dropped counts discarded items by queue and reason, for example "messages:
	// queue full" or "outbox: expired". In place of a queue, these layers refuse
	// received data:
	//
	//	"label"                    a wrong Config.Label
	//	"seal"                     data that cannot be decrypted
	//	"checksum", "compression"  corrupt data
	//	"compound", "message"      a batch of messages; a single one
	//	"stream"                   a stream, as when it ended too early or this node was busy
	//	"policy"                   an unencrypted stream if this node requires encryption,
	//	                           or an encrypted one if it has no key
	Dropped map[string]uint64
}

// TrafficStats counts packets or streams, and their bytes.
type TrafficStats struct {
	In, InBytes, Out, OutBytes uint64
}

// Histogram is a distribution of durations.
type Histogram struct {
	// Buckets has the number of durations in each bucket. The upper bound of
	// the first bucket is 50 µs, and each further bound is twice the previous
	// one. The last bucket has no upper bound.
	Buckets [16]uint64
	Count   uint64        // number of durations
	Sum     time.Duration // sum of all durations
}

// Bound returns the upper bound of a bucket. For the last bucket, and for
// larger numbers, it returns twice the last lower bound. Bound(-1) is 0.
func (h *Histogram) Bound(bucket int) time.Duration { return telemetry.BucketBound(bucket) }

// Quantile estimates the q-quantile of the durations. A q above 1 is a
// percentage: Quantile(95) is Quantile(0.95). The result is 0 if there are no
// durations.
func (h *Histogram) Quantile(q float64) time.Duration {
	if q > 1 {
		q = min(q/100, 1)
	}
	rank := q * float64(h.Count) // position of the result among the sorted durations
	lower := time.Duration(0)
	for i, n := range h.Buckets {
		upper := h.Bound(i)
		if n > 0 && float64(n) >= rank { // the result is in this bucket
			// Assume that the durations in the bucket are evenly distributed.
			return lower + time.Duration(float64(upper-lower)*rank/float64(n))
		}
		rank -= float64(n) // position among the durations in the remaining buckets
		lower = upper
	}
	return 0
}

// Stats returns the current statistics. It needs no metrics sink.
func (m *Memberlist) Stats() Stats {
	t := m.metrics.Totals()
	s := Stats{
		Start: m.started, Members: make(map[NodeStateType]int), Ready: m.CheckReady() == nil,
		Packets: TrafficStats{t.PacketsIn, t.PacketBytesIn, t.PacketsOut, t.PacketBytesOut},
		Streams: TrafficStats{t.StreamsIn, t.StreamBytesIn, t.StreamsOut, t.StreamBytesOut},
		Probes:  t.Probes, FailedProbes: t.FailedProbes, Suspicions: t.Suspicions, Refutations: t.Refutations,
		Reconnects: t.Reconnects, RTT: Histogram{Buckets: t.RTT, Sum: t.RTTSum}, Dropped: t.Dropped,
		Queued: map[string]int{
			"broadcasts": m.engine.Queued(), "user_broadcasts": m.broadcasts.Load().Broadcasts,
			"messages": int(m.engine.Inbox.Flow().Waiting), "events": m.engine.Inbox.Len(),
		},
	}
	if m.outbox != nil {
		s.Queued[outboxQueue] = m.outbox.status().waiting
	}
	for _, n := range t.RTT {
		s.RTT.Count += n
	}
	m.engine.View(func(c *swim.Machine) {
		s.Suppressed, s.HealthScore = c.Suppressed(), c.Health()
		for row := range c.All {
			s.Members[NodeStateType(row.State)]++
		}
		for range c.Failed {
			s.Members[StateDead]++
		}
	})
	return s
}

// gauges returns a function that updates the gauges of the metrics if
// QueueCheckInterval has passed since the last update. It must be called at least
// once per minute.
func (m *Memberlist) gauges() func(now time.Time) {
	last := time.Now()
	m.metrics.Health(0)
	return func(now time.Time) {
		m.metrics.Refresh()
		if every := m.conf.QueueCheckInterval; every <= 0 || now.Sub(last) < every {
			return
		}
		last = now
		m.metrics.QueuedBroadcasts(m.engine.Queued())
		m.metrics.QueuedUserBroadcasts(m.broadcasts.Load().Broadcasts)
		m.metrics.QueuedMessages(int(m.engine.Inbox.Flow().Waiting))
		m.metrics.QueuedEvents(m.engine.Inbox.Len())
		if m.outbox != nil {
			m.metrics.QueuedOutbox(m.outbox.status().waiting)
		}
		var counts [4]int  // number of members in each state
		var suppressed int // number of members suppressed by flap damping
		var health int
		m.engine.View(func(c *swim.Machine) {
			suppressed, health = c.Suppressed(), c.Health()
			for member := range c.All {
				counts[member.State]++
			}
		})
		for state, n := range counts {
			m.metrics.Members(NodeStateType(state).String(), n)
		}
		m.metrics.Suppressed(suppressed)
		m.metrics.Health(health) // also if it has not changed: the sink may be new
	}
}
