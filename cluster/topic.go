package cluster

import (
	"context"
	"iter"
	"reflect"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// Topic delivers messages to all subscribers on all members, each at most once.
// Open it with [OpenTopic]. Use a [Map] for what must not be missed. All methods
// are safe for concurrent use.
//
// A message can overtake an earlier [Map.Put] of its publisher. So invalidate a
// cache of a map with [Map.Watch], not with a message.
type Topic[T any] struct{ handle }

// Message is a message of a Topic.
type Message[T any] struct {
	From string // the member that published it
	Seq  uint64 // increases with each message of a member

	// Missed is above 0 if messages before this one are or may be lost. It counts
	// those that were dropped because the subscriber was slow, those that
	// could not be decoded, and 1 for a gap of unknown size: see Topic.Gaps.
	Missed int

	Value T
}

// OpenTopic opens the topic with this name, which has 1 to 64 bytes. Opening it
// again with the same type returns the same topic. If the name is invalid, Start
// and Publish return [ErrInvalidName].
func OpenTopic[T any](n *Node, name string) *Topic[T] {
	return &Topic[T]{open(n, replica.Topic, name, reflect.TypeFor[T]())}
}

// Publish sends a message to all subscribers, including those on this member.
// It returns as soon as the message is queued. It returns the same errors as
// Map.Put, and ErrTopicLimit if the messages of the last minute, in all topics that
// this member has open, would take more than three quarters of Options.MaxBytes.
// Each takes 176 bytes more than its value.
func (t *Topic[T]) Publish(v T) error {
	data, err := encode(v)
	if err != nil {
		return err
	}
	return t.change(func(store *replica.Member, now replica.Time) error {
		_, err := store.Publish(now, t.space, data)
		return err
	})
}

// Subscribe returns the messages that are published from now on. Up to 1,024
// messages wait for a slow subscriber for any time, and further ones for 10
// seconds, with a total size of up to 16 MiB. Beyond that, the oldest are dropped
// and counted in Missed. So are messages that cannot be decoded as T.
//
// The subscription begins with the call of Subscribe, not with the loop. It
// ends when ctx is done or the node is closed. The sequence can be ranged over
// once.
func (t *Topic[T]) Subscribe(ctx context.Context) iter.Seq[Message[T]] {
	t.node.mu.Lock()
	since := t.node.clock.now().Now // the subscriber ignores messages that were published earlier
	s := &subscriber{subscription: newSubscription(), messages: replica.Subscriber{Since: since}}
	t.node.mu.Unlock()
	unsubscribe := t.node.subscribe(ctx, t.space, s)
	return func(yield func(Message[T]) bool) {
		defer unsubscribe()
		missed := 0
		for {
			for m, ok := s.next(t.node); ok; m, ok = s.next(t.node) {
				if s.isOver() {
					return
				}
				missed += m.Missed
				v, err := decode[T](m.Data)
				if err != nil {
					t.skip(m.From, err)
					missed++
					continue
				}
				if !yield(Message[T]{From: m.From, Seq: m.Seq, Missed: missed, Value: v}) {
					return
				}
				missed = 0
			}
			select {
			case <-s.ready:
			case <-s.ended:
				return
			}
		}
	}
}

// skip reports a message that cannot be decoded. It is also a gap, because
// Missed tells nobody until a message can be decoded again.
func (t *Topic[T]) skip(from string, err error) {
	t.reportUndecodable(reflect.TypeFor[T](), from, logging.Error(err))
	t.node.mu.RLock()
	defer t.node.mu.RUnlock()
	for _, w := range t.node.watchers[t.space] {
		if w, ok := w.(gapWatcher); ok {
			signal(w.ready)
		}
	}
}

// Gaps yields the current time whenever this node may have missed messages of
// the topic. A cache that the topic invalidates should then be emptied. Without
// Gaps, a subscriber learns of the gap from Missed of the next message.
//
// Messages are kept for a minute. So there is a gap when this node regains
// contact with a member that has the topic open, after both ran without contact
// for about that long. With DefaultLANConfig, a gap can be reported after 40
// seconds. There is also one after this node was cut off from all members or
// suspended for that long, and when the store has no room for a message.
// Whether a message was published meanwhile is not known. A message that a
// subscriber cannot decode is a gap, too.
//
// A node that still reaches some members reports no gap for a publisher across
// a partition if that publisher opened the topic during the partition,
// restarts, or never returns.
//
// Gaps that the loop has not read yet are reported as one. Like a subscription,
// the sequence begins with the call, and ends when ctx is done or the node is
// closed. It can be ranged over once.
func (t *Topic[T]) Gaps(ctx context.Context) iter.Seq[time.Time] {
	w := gapWatcher{newSubscription()}
	unsubscribe := t.node.subscribe(ctx, t.space, w)
	return func(yield func(time.Time) bool) {
		defer unsubscribe()
		for {
			select {
			case <-w.ready:
				if w.isOver() || !yield(time.Now()) {
					return
				}
			case <-w.ended:
				return
			}
		}
	}
}

// gapWatcher is the subscription of Topic.Gaps.
type gapWatcher struct{ *subscription }

// changed implements watcher.
func (w gapWatcher) changed(_ time.Duration, c replica.Change) {
	if c.Gap {
		signal(w.ready)
	}
}

// subscriber is the subscription of a topic.
type subscriber struct {
	*subscription
	messages replica.Subscriber // messages that the loop has not read yet; guarded by Node.mu
}

// changed implements watcher.
func (s *subscriber) changed(now time.Duration, c replica.Change) {
	if s.messages.Add(now, c) {
		signal(s.ready)
	}
}

// next returns the next message that the subscriber has not read.
func (s *subscriber) next(n *Node) (m replica.Unread, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return s.messages.Next(n.clock.now().Now)
}
