package packet

// This file warns of the mistakes with a TransmitLimitedQueue that would lose
// broadcasts silently. The queue knows its settings, and the node knows the size
// of the cluster and of a packet.

import (
	"log/slog"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
)

const (
	fewTransmissionsWarning = "broadcasts are sent too few times to reach the cluster: " +
		"set TransmitLimitedQueue.RetransmitMult, for example to 4, and let its NumNodes return Memberlist.NumMembers()"
	oversizedWarning = "a broadcast does not fit into a packet and is never sent: shorten it, use SendReliable, " +
		"or raise Config.LargeBroadcastSize; with TransmitLimitedQueue.MaxMessageSize, TryQueueBroadcast rejects such messages"
)

// sendsTooFew reports whether a missing setting makes a difference among that
// many members. A low setting is the application's choice.
func (c *QueueCall) sendsTooFew(members int) bool {
	needed := members - 1
	if c.RetransmitMult > 0 {
		needed = min(needed, gossip.TransmitLimit(c.RetransmitMult, members))
	}
	return max(1, c.Transmissions) < needed
}

// queueChecker checks the queues of one node, and logs each warning once. It is
// safe for concurrent use.
type queueChecker struct {
	endpoint                  *Endpoint
	warnedFew, warnedOversize atomic.Bool
	remainder                 atomic.Int32 // the Remainder that queues have reported: see userBroadcasts.askQueues
}

func (q *queueChecker) check(c *QueueCall) {
	q.noteRemainder(c.AtRisk)
	if (c.RetransmitMult <= 0 || c.NumNodes <= 0) && !q.warnedFew.Load() {
		q.checkTransmissions(c)
	}
	if c.LongestUnsent > max(0, c.Limit-c.Overhead) && !q.warnedOversize.Load() {
		q.checkSize(c)
	}
}

func (q *queueChecker) checkTransmissions(c *QueueCall) {
	var members int
	q.endpoint.engine.View(func(m *swim.Machine) { members = m.NumAlive() })
	if c.sendsTooFew(members) && !q.warnedFew.Swap(true) {
		q.endpoint.Log.Warn("few transmissions", fewTransmissionsWarning,
			slog.Int("RetransmitMult", c.RetransmitMult), slog.Int("NumNodes", c.NumNodes), slog.Int("members", members))
	}
}

func (q *queueChecker) checkSize(c *QueueCall) {
	e := q.endpoint
	limit := e.maxUserMessage(withChecksum)
	if e.Large != nil {
		limit = max(limit, e.Large.MaxLength())
	} else {
		limit -= c.Overhead - userOverhead // the Delegate may add a header
	}
	if c.LongestUnsent > limit && !q.warnedOversize.Swap(true) {
		e.Log.Warn("oversized broadcast", oversizedWarning, slog.Int("bytes", c.LongestUnsent), slog.Int("limit", limit))
	}
}
