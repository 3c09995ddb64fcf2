package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
)

// retryInterval is how often Start requests data that the node still lacks.
const retryInterval = 250 * time.Millisecond

// updateStore calls f, which changes the store or passes it a message or the
// time. Then updateStore sends the resulting messages and notifies the watchers
// of changed keys.
func (n *Node) updateStore(f func(store *replica.Member, t replica.Time)) {
	n.mu.Lock()
	t := n.clock.now()
	n.discardStaleBroadcasts(t)
	f(n.store, t)
	out := n.store.Take()
	for _, c := range out.Changes {
		if n.store.IsDirectory(c.Space) {
			n.noteMember(c.Key)
		}
		for _, w := range n.watchers[c.Space] {
			w.changed(c.Key)
		}
	}
	for _, b := range out.Broadcasts { // with the lock held, so that a newer change is never queued before an older one
		n.queue.QueueBroadcast(broadcast{b})
	}
	if n.store.HasUnsaved() {
		signal(n.unsaved)
	}
	n.mu.Unlock()
	for _, m := range out.Messages {
		n.send(m.To, m.Msg)
	}
	for _, reason := range out.Dropped {
		n.drop("shared data", reason)
		n.log.Warn(reason, "shared data was dropped", slog.String("reason", reason))
	}
	if out.MaybeDeleted > 0 {
		n.log.Warn("restored", "values returned that may have been deleted: members were apart for longer than TombstoneTTL",
			slog.Int("keys", out.MaybeDeleted))
	}
	signal(n.timerChanged)
	signal(n.syncProgress)
}

// signal puts a token into a channel that has room for one token. If the
// channel is full, signal does nothing.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// broadcast is a queued change. A newer change of the same key replaces it.
type broadcast struct{ replica.Broadcast }

// Name implements memberlist.NamedBroadcast. In the queue, a broadcast replaces
// an older one with the same name.
func (b broadcast) Name() string { return b.Broadcast.Name }

// Message implements memberlist.Broadcast.
func (b broadcast) Message() []byte { return b.Msg }

// Invalidates implements memberlist.Broadcast. The queue does not call it,
// because each broadcast has a name.
func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }

// Finished implements memberlist.Broadcast.
func (b broadcast) Finished() {}

// broadcasts returns queued changes for a packet; see
// memberlist.Delegate.GetBroadcasts.
func (n *Node) broadcasts(overhead, limit int) [][]byte {
	n.mu.Lock()
	n.discardStaleBroadcasts(n.clock.now())
	n.mu.Unlock()
	return n.queue.GetBroadcasts(overhead, limit)
}

// discardStaleBroadcasts discards all queued changes if the process was
// suspended. They contain the ages of entries, which are too low after a
// suspension. So other members could accept entries that have expired. n.mu is
// held.
func (n *Node) discardStaleBroadcasts(t replica.Time) {
	if n.store.Suspended(t) {
		n.queue.Reset()
	}
}

// receive handles a message of this package.
func (n *Node) receive(msg []byte) {
	if len(msg) > 0 && msg[0] == kindShards {
		n.serving.receive(msg[1:])
		return
	}
	if len(msg) > 0 && (msg[0] == kindRequest || msg[0] == kindResponse) {
		n.rpc.receive(msg)
		return
	}
	n.updateStore(func(store *replica.Member, t replica.Time) {
		if err := store.Receive(t, msg); err != nil {
			n.drop("shared data", err.Error())
		}
	})
}

// runTimers calls replica.Member.Tick whenever a timer of the store is due,
// until the node stops.
func (n *Node) runTimers() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			n.updateStore((*replica.Member).Tick)
		case <-n.timerChanged:
		case <-n.stopping.Done():
			return
		}
		timer.Reset(n.untilTick())
	}
}

// untilTick returns the time until the next call of Tick.
func (n *Node) untilTick() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if tickAt, ok := n.store.Next(); ok {
		return max(time.Millisecond, tickAt-n.clock.now().Now)
	}
	return replica.SyncInterval
}

// waitSynced waits until the node has the data of the other members, or until it
// is clear that it is the first node. After Options.BootstrapTimeout, it returns
// an error if another member has the name of this node, because the other
// members do not answer this node then.
func (n *Node) waitSynced(ctx context.Context) error {
	begun, bootstrap := time.Now(), time.NewTimer(n.opts.BootstrapTimeout)
	defer bootstrap.Stop()
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for timedOut := false; ; {
		if done, err := n.checkSynced(time.Since(begun), timedOut); done || err != nil {
			return err
		}
		select {
		case <-n.syncProgress:
		case <-retry.C:
			if n.joined.Load() != nil || n.opts.Seeds == nil && n.numMembers.Load() > 1 { // otherwise this node may not know all members
				n.updateStore((*replica.Member).RequestMissing)
			}
		case <-bootstrap.C:
			if n.patient && n.unresolved() && time.Since(begun) < unresolvedTimeout {
				bootstrap.Reset(time.Second) // the host name may be resolved in the meantime
				continue
			}
			if n.nameInUse(ctx) {
				return fmt.Errorf("%w: %q", ErrNameInUse, n.conf.Name)
			}
			timedOut = ctx.Err() == nil && n.closing.Err() == nil // these may have ended during the ping
		case <-ctx.Done():
			return ctx.Err()
		case <-n.closing.Done():
			return memberlist.ErrShutdown
		}
	}
}

// checkSynced reports whether Start can return after it has waited for some
// time. timedOut is true after Options.BootstrapTimeout.
func (n *Node) checkSynced(waited time.Duration, timedOut bool) (done bool, err error) {
	if accepted, err := n.checkAccepted(waited, timedOut); !accepted {
		return false, err
	}
	n.mu.Lock()
	foundMember, haveAll := n.store.Found()
	n.mu.Unlock()
	var seeds joinResult
	if latest := n.joined.Load(); latest != nil {
		seeds = *latest
	}
	members := int(n.numMembers.Load())
	switch {
	case seeds.useless:
		return false, fmt.Errorf("cluster: no seed is usable: %w", seeds.unusable)
	case members < n.opts.MinMembers && timedOut:
		return false, errors.Join(fmt.Errorf("%w: %d of %d", ErrTooFewMembers, members, n.opts.MinMembers), seeds.err)
	case members < n.opts.MinMembers:
		return false, nil
	case !foundMember && timedOut && members <= 1 && seeds.unusable != nil:
		return false, fmt.Errorf("cluster: no other member found, and some seeds are not usable: %w", seeds.unusable)
	}
	return haveAll || !foundMember && (timedOut || seeds.isFirst), nil
}

// drop counts something that was discarded. Stats of the Memberlist, the status
// page and the metrics show the number for each queue and reason.
func (n *Node) drop(queue, reason string) { n.metrics.Load().Drop(queue, reason) }
