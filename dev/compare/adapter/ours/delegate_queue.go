package ours

import (
	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

// delegateQueue implements harness.DelegateQueue.
type delegateQueue struct {
	*memberlist.TransmitLimitedQueue
}

// NewDelegateQueue returns a queue with the default RetransmitMult, for a
// cluster of the given size.
func NewDelegateQueue(members int) harness.DelegateQueue {
	return delegateQueue{&memberlist.TransmitLimitedQueue{
		RetransmitMult: memberlist.DefaultLANConfig().RetransmitMult,
		NumNodes:       func() int { return members },
	}}
}

func (q delegateQueue) Add(msg []byte, finished func()) {
	q.QueueBroadcast(&uniqueBroadcast{msg, finished})
}

func (q delegateQueue) AddNamed(name string, msg []byte) {
	q.QueueBroadcast(&namedBroadcast{name, msg})
}

// uniqueBroadcast implements memberlist.UniqueBroadcast.
type uniqueBroadcast struct {
	broadcast
	finished func()
}

func (b *uniqueBroadcast) UniqueBroadcast() {}
func (b *uniqueBroadcast) Finished()        { call(b.finished) }
