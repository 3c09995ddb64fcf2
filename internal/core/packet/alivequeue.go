package packet

import (
	"bytes"
	"context"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/task"
)

// aliveOverhead is the approximate size of a wire.Alive in memory, in bytes,
// without the contents of its strings and slices.
const aliveOverhead = 128

// maxAliveBytes is the maximum size of all messages in the aliveQueue: 1,024
// datagrams of maximum length. An empty queue accepts messages of any size.
const maxAliveBytes = 64 << 20

// maxDepth is the maximum number of packets in the aliveQueue. Its channel is
// allocated at once, so a huge QueueDepth must not decide its size.
const maxDepth = 1 << 20

// aliveQueue holds alive messages until Admission.Admit, which may block, has
// decided about them.
type aliveQueue struct {
	*Endpoint
	items chan aliveItem
	bytes task.Quota // total size of the items that are queued or being handled
}

// aliveItem contains copies of the alive messages and of the user messages in
// one packet.
type aliveItem struct {
	alives []wire.Alive
	user   [][]byte
	place  engine.Place // of the user messages in the Inbox; 0 if there are none
	size   int          // in bytes
}

func newAliveQueue(e *Endpoint) *aliveQueue {
	return &aliveQueue{Endpoint: e, items: make(chan aliveItem, min(max(1, e.QueueDepth), maxDepth)), bytes: task.Quota{Limit: maxAliveBytes}}
}

// put queues the alive messages and the user messages of a packet. If the queue
// is full, put drops the alive messages and returns false. The caller must then
// deliver the user messages. put never blocks.
func (q *aliveQueue) put(alives []wire.Alive, user [][]byte) bool {
	size := sizeOf(alives, user)
	if !q.bytes.TakeOrFirst(size) {
		q.Metrics.Drop("alive", "queue full")
		return false
	}
	item := aliveItem{size: size, alives: make([]wire.Alive, len(alives)), user: make([][]byte, len(user))}
	for i := range alives {
		item.alives[i] = alives[i].Clone()
	}
	for i, msg := range user {
		item.user[i] = bytes.Clone(msg)
	}
	if len(user) > 0 {
		item.place = q.engine.Inbox.Reserve()
	}
	select {
	case q.items <- item:
		return true
	default:
		if item.place != 0 {
			q.engine.Inbox.Finish(item.place)
		}
		q.bytes.Release(size)
		q.Metrics.Drop("alive", "queue full")
		return false
	}
}

// sizeOf returns the size of the messages in memory, in bytes.
func sizeOf(alives []wire.Alive, user [][]byte) (size int) {
	for i := range alives {
		a := &alives[i]
		size += aliveOverhead + len(a.Node) + len(a.Addr) + len(a.Meta) + len(a.Vsn) + len(a.Via)
	}
	for _, msg := range user {
		size += len(msg)
	}
	return size
}

// run handles the queued messages until the node shuts down.
func (q *aliveQueue) run() {
	for {
		select {
		case item := <-q.items:
			q.admit(item)
		case <-q.Calls.Closed():
			return
		}
	}
}

// admit asks the application about each alive message and applies those that it
// accepts. Then it queues the user messages of the same packet, so that the
// application knows their senders.
func (q *aliveQueue) admit(item aliveItem) {
	defer q.bytes.Release(item.size)
	for i := range item.alives {
		a := &item.alives[i]
		ok, err := q.Admission.Admit(context.Background(), a)
		if err != nil {
			return // the node shuts down
		}
		if ok {
			q.engine.StepBefore(item.place, func(m *swim.Machine, now time.Time) { m.Alive(now, a) })
		}
	}
	if item.place != 0 {
		q.engine.Inbox.Put(item.place, item.user)
	}
}
