package cluster

// This file reports as problems of the node that changes of shared data fail.

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/diagnose"
)

// refusalMemory is how long a refused message or query is a problem. A single
// burst thus ends before the alert MemberlistProblem fires.
const refusalMemory = time.Minute

// fullness decides whether a store counts as full. It is guarded by Node.mu.
type fullness struct {
	// refusedAt is the memory that was in use when a change was last refused, or
	// 0 if there has been more room since. Large values fail before the store is
	// at its limit.
	refusedAt int
	isFull    bool
}

// update is called with the memory in use, and reports whether isFull has changed.
func (f *fullness) update(used, limit int) (changed bool) {
	margin := limit / 100 // so that the coming and going of small entries changes nothing
	if used < f.refusedAt-margin {
		f.refusedAt = 0
	}
	wasFull := f.isFull
	f.isFull = used > limit-margin || f.refusedAt > limit/2 // below half, it is the value that is too large
	return f.isFull != wasFull
}

// checkFull is called after each step of the store. n.mu is held.
func (n *Node) checkFull() {
	switch {
	case !n.fullness.update(n.store.Used(), n.opts.MaxBytes):
	case n.fullness.isFull:
		n.problems.Set(diagnose.StoreFull, "", fmt.Sprintf("Shared data has reached Options.MaxBytes, which is %d. "+
			"Put fails for new keys and longer values. Delete keys, or raise the limit on all members.", n.opts.MaxBytes))
	default:
		n.problems.Clear(diagnose.StoreFull, "")
	}
}

// reportRefusal logs that a change of a space has failed for lack of room, and
// makes a problem of it. It ignores other errors.
func (n *Node) reportRefusal(name string, err error) {
	switch {
	case errors.Is(err, replica.ErrTopicLimit):
		n.problems.SetFor(refusalMemory, diagnose.TopicsFull, name, fmt.Sprintf(
			"Publish to the topic %q fails: too many messages were published within a minute.", name))
	case errors.Is(err, replica.ErrFull):
		n.updateStore(func(store *replica.Member, _ replica.Time) { n.fullness.refusedAt = store.Used() })
		// Programs compare ErrFull with ==, so only the log can have the details.
		n.log.Warn("full", "no room for more shared data", slog.String("name", name), slog.Int("MaxBytes", n.opts.MaxBytes))
	}
}

// reportInvalidName makes a problem of a map or topic that could not be opened.
// It lasts, because each change of it fails.
func (n *Node) reportInvalidName(name string, err error) {
	n.problems.Set(diagnose.InvalidName, name, fmt.Sprintf("A map or topic is not shared, and its changes fail: %v.", err))
}

// reportDroppedQuery counts a request that was dropped, and makes a problem of it.
func (n *Node) reportDroppedQuery() {
	n.drop("queries", "too many requests")
	n.problems.SetFor(refusalMemory, diagnose.QueriesDropped, "",
		"Queries of other members are dropped: more arrive than this node can handle, or its handlers do not return.")
}
