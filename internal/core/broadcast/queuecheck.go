package broadcast

// This file warns of the mistakes with a TransmitLimitedQueue that would lose
// broadcasts silently. The queue knows its settings, and the node knows the size
// of the cluster and of a packet.

import (
	"log/slog"

	"github.com/memberlist/memberlist/internal/core/gossip"
)

const (
	fewTransmissionsWarning = "broadcasts are sent too few times to reach the cluster: " +
		"set TransmitLimitedQueue.RetransmitMult, for example to 4, and let its NumNodes return Memberlist.NumMembers(), " +
		"or leave both unset to use the node's settings"
	oversizedWarning = "a broadcast does not fit into a packet and is never sent: shorten it, use SendReliable, " +
		"or raise Config.LargeBroadcastSize; with TransmitLimitedQueue.MaxMessageSize, TryQueueBroadcast rejects such messages"
)

// queueChecker checks the queues of one node, and logs each warning once.
type queueChecker struct {
	*Options
	warnedFew, warnedOversize bool
}

func (q *queueChecker) check(r *Report) {
	isEmpty := r.Returned == 0 && r.Remaining == 0
	if !isEmpty && (r.RetransmitMult <= 0 || r.NumNodes <= 0) && !q.warnedFew {
		q.checkTransmissions(r)
	}
	if r.hasOversized() && !q.warnedOversize {
		q.checkSize(r)
	}
}

// checkTransmissions warns if a missing setting makes a difference in this
// cluster. A low setting is the application's choice.
func (q *queueChecker) checkTransmissions(r *Report) {
	members := q.Members.NumAlive()
	needed := members - 1
	if r.RetransmitMult > 0 {
		needed = min(needed, gossip.TransmitLimit(r.RetransmitMult, members))
	}
	if max(1, r.Transmissions) < needed {
		q.warnedFew = true
		q.Log.Warn("few transmissions", fewTransmissionsWarning,
			slog.Int("RetransmitMult", r.RetransmitMult), slog.Int("NumNodes", r.NumNodes), slog.Int("members", members))
	}
}

func (q *queueChecker) checkSize(r *Report) {
	if limit := q.longestBroadcast(r.Overhead); r.LongestUnsent > limit {
		q.warnedOversize = true
		q.Log.Warn("oversized broadcast", oversizedWarning, slog.Int("bytes", r.LongestUnsent), slog.Int("limit", limit))
	}
}

// longestBroadcast returns the length of the longest message that can leave a queue
// which is called with the given overhead.
func (o *Options) longestBroadcast(queueOverhead int) int {
	limit := longestIn(o.Packets.UserRoom())
	if o.Large != nil {
		return max(limit, o.Large.MaxLength())
	}
	return limit - (queueOverhead - overhead) // the Delegate may add a header
}
