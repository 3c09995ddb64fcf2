package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/shared/replica"
)

const (
	// minOutbox is the least total size of the messages that may wait to be
	// sent. It is twice Options.MaxBytes if that is more. Half of it may be for
	// one member, which is enough for the longest response to a message.
	minOutbox = 32 << 20
	// minDelay is the time in the outbox from which the ages of entries are
	// corrected, which needs a copy of the message. A shorter wait matters no
	// more than the time in transit, which is not corrected either.
	minDelay = 50 * time.Millisecond
)

// outbox sends messages over streams. Each member has its own queue and
// goroutine, so that a slow member does not delay messages to others.
type outbox struct {
	node  *Node
	limit int64
	size  atomic.Int64 // of all waiting messages in bytes

	mu      sync.Mutex
	waiting map[string]*queue // by member; an entry exists while its goroutine runs
}

// queue holds the messages that wait for one member.
type queue struct {
	msgs []waitingMessage
	size int64
}

type waitingMessage struct {
	replica.Message
	since time.Time
}

// size returns the memory of the message in bytes.
func (m waitingMessage) size() int64 {
	const overhead = 100 // the struct itself, rounded up
	return int64(cap(m.Msg)) + overhead
}

// delayed returns the message as it must be sent now.
func (m waitingMessage) delayed() replica.Message {
	if waited := time.Since(m.since); waited >= minDelay {
		m.Msg = replica.Delayed(m.Msg, waited)
	}
	return m.Message
}

func (o *outbox) init(n *Node) {
	o.node, o.waiting = n, make(map[string]*queue)
	const maxCounted = 1 << 40 // so that twice a MaxBytes of math.MaxInt does not overflow
	o.limit = max(minOutbox, 2*min(int64(n.opts.MaxBytes), maxCounted))
}

// add queues a message, and starts the goroutine that sends it if none is
// running.
func (o *outbox) add(msg replica.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m, b := waitingMessage{msg, time.Now()}, o.waiting[msg.To]
	if o.size.Load()+m.size() > o.limit || b != nil && b.size+m.size() > o.limit/2 {
		o.node.drop("shared data", "too much to send")
		return
	}
	if b == nil {
		b = new(queue)
		if !o.node.tasks.Go(func() { o.drain(msg.To, b) }) {
			return
		}
		o.waiting[msg.To] = b
	}
	b.msgs = append(b.msgs, m)
	b.size += m.size()
	o.size.Add(m.size())
}

// drain sends the messages for one member. If one cannot be sent, it gives up
// all that wait for the member.
func (o *outbox) drain(to string, b *queue) {
	for {
		msgs := o.peek(to, b)
		if len(msgs) == 0 {
			return
		}
		member := o.node.memberNode(to)
		if member != nil && o.node.sendOverStream(o.node.stopping, member, msgs[0].delayed().Msg) == nil {
			o.remove(b, 1)
			continue
		}
		msgs = o.peek(to, b)
		for _, m := range msgs {
			if m.Stream && o.node.stopping.Err() == nil {
				o.node.updateStore(func(store *replica.Member, t replica.Time) { store.Undelivered(t, m.delayed()) })
			}
		}
		o.remove(b, len(msgs))
	}
}

// peek returns the waiting messages. If there are none, it removes the queue.
func (o *outbox) peek(to string, b *queue) []waitingMessage {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(b.msgs) == 0 {
		delete(o.waiting, to)
	}
	return b.msgs
}

// remove removes the first n messages.
func (o *outbox) remove(b *queue, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range b.msgs[:n] {
		b.size -= m.size()
		o.size.Add(-m.size())
	}
	clear(b.msgs[:n])
	b.msgs = b.msgs[n:]
}
