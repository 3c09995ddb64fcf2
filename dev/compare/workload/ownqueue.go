package workload

// This file has the kinds with a queue of their own, which a node cannot see.

import (
	"math"
	"sync"
)

// These kinds send each write four times, which suffices for up to nine members.
var (
	OwnQueuePolls   = OwnQueue{PerCall: math.MaxInt, Polls: true}.Kind("own-queue-polls")
	OnePerCall      = OwnQueue{PerCall: 1}.Kind("one-per-call")
	OnePerCallPolls = OwnQueue{PerCall: 1, Polls: true}.Kind("one-per-call-polls")
)

// OwnQueue describes a queue of the program's own.
type OwnQueue struct {
	PerCall int  // the most messages that a call returns
	Polls   bool // it calls PollBroadcasts after each addition
}

// Kind returns the kind that has this queue.
func (o OwnQueue) Kind(name string) Kind {
	return Kind{name, NoVisibleQueue, func(m *member) {
		q := &tieredQueue{perCall: o.PerCall}
		m.get = q.take
		m.enqueue = func(msg []byte) {
			q.add(msg)
			if o.Polls {
				m.poll()
			}
		}
	}}
}

// tieredQueue returns those messages first that it has returned least often.
type tieredQueue struct {
	perCall int

	mu    sync.Mutex
	tiers [4][][]byte // by the number of transmissions so far
}

func (q *tieredQueue) add(msg []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.tiers[0] = append(q.tiers[0], msg)
}

func (q *tieredQueue) take(overhead, limit int) (msgs [][]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var promoted [][]byte // from the previous tier
	for i, tier := range q.tiers {
		start := len(msgs)
		for len(tier) > 0 && len(msgs) < q.perCall && overhead+len(tier[0]) <= limit {
			limit -= overhead + len(tier[0])
			msgs, tier = append(msgs, tier[0]), tier[1:]
		}
		q.tiers[i], promoted = append(tier, promoted...), msgs[start:]
	}
	return msgs
}
