package cluster

// This file decides which members a change of the encryption keys must reach. This
// node's list is not enough: gossip may not have brought a new member yet, and one that
// moves is missing for a moment. So the members that have made a change are asked whom
// it has missed.

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/util/task"
)

// holdersQuery returns the names of the members that a member lists, or that may be
// moving. It returns none if they have the digest in the request. The names are bytes,
// because JSON would replace invalid UTF-8.
var holdersQuery = Query[uint64, [][]byte]{Name: "\x00holders"}

// holdersPause is the time in which gossip may bring a missed member, before the
// members are asked again.
const holdersPause = 100 * time.Millisecond

// onAllKeyHolders calls f, which makes a change, for each member. It repeats that for
// all if a member was missed.
func (n *Node) onAllKeyHolders(ctx context.Context, change KeyChange, f func(member string) KeyResult) ([]KeyResult, error) {
	for {
		results, err := n.onKnownKeyHolders(change, f)
		if err != nil || change == ListKeys {
			return results, err
		}
		switch isComplete, err := n.awaitMissedHolder(ctx, results); {
		case err != nil:
			return results, fmt.Errorf("%s key: %w", change, err)
		case isComplete:
			return results, nil
		}
	}
}

// onKnownKeyHolders calls f for the members that keyHolders returns.
func (n *Node) onKnownKeyHolders(change KeyChange, f func(member string) KeyResult) ([]KeyResult, error) {
	members := n.keyHolders()
	switch {
	case n.closing.Err() != nil:
		return nil, memberlist.ErrShutdown
	case len(members) == 0:
		return nil, errors.New("cluster: the node is not a member yet: call Start first")
	}
	results := make([]KeyResult, len(members))
	task.ForEach(members, maxCalls, func(i int, name string) { results[i] = f(name) })
	required := n.requiredKeyHolders() // without those that have left during the calls
	results = slices.DeleteFunc(results, func(r KeyResult) bool {
		return errors.Is(r.Err, ErrMemberGone) && !slices.Contains(required, r.Member)
	})
	return results, keyErrors(change, results)
}

// keyErrors joins the errors of the results of a change.
func keyErrors(change KeyChange, results []KeyResult) error {
	var errs []error
	for _, r := range results {
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("%s key on %s: %w", change, r.Member, r.Err))
		}
	}
	return errors.Join(errs...)
}

// awaitMissedHolder waits until the results are complete for all members, or this node
// lists a member that they lack.
func (n *Node) awaitMissedHolder(ctx context.Context, results []KeyResult) (isComplete bool, err error) {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	var reached []string
	for _, r := range results {
		reached = append(reached, r.Member)
	}
	for {
		missed, err := n.askForMissed(ctx, reached)
		if err != nil || len(missed) == 0 {
			return err == nil, err
		}
		if slices.ContainsFunc(n.keyHolders(), func(name string) bool { return slices.Contains(missed, name) }) {
			return false, nil
		}
		select {
		case <-time.After(holdersPause):
		case <-ctx.Done():
			return false, fmt.Errorf("cluster: waiting for %s, which may be joining or moving: %w", someNames(missed), ctx.Err())
		}
	}
}

// askForMissed returns the other members of which some members know. Both lists are
// sorted.
func (n *Node) askForMissed(ctx context.Context, reached []string) (missed []string, err error) {
	digest := digestOf(reached)
	lists, errs := make([][][]byte, len(reached)), make([]error, len(reached))
	task.ForEach(reached, maxCalls, func(i int, member string) {
		list, err := holdersQuery.Call(ctx, n, member, digest)
		if err != nil && !errors.Is(err, ErrMemberGone) {
			errs[i] = fmt.Errorf("ask %s for its members: %w", member, err)
		}
		lists[i] = slices.DeleteFunc(list, func(name []byte) bool {
			_, isReached := slices.BinarySearch(reached, string(name))
			return isReached
		})
	})
	for _, name := range slices.Concat(lists...) {
		missed = append(missed, string(name))
	}
	slices.Sort(missed)
	return slices.Compact(missed), errors.Join(errs...)
}

// listHolders is the handler of holdersQuery.
func (n *Node) listHolders(ctx context.Context, _ string, digest uint64) (list [][]byte, _ error) {
	n.host.Load().AwaitEvents(ctx)
	n.mu.RLock()
	names := slices.Collect(maps.Keys(n.members))
	for name := range n.recentMovers {
		names = append(names, name)
	}
	n.mu.RUnlock()
	slices.Sort(names)
	if names = slices.Compact(names); digestOf(names) == digest {
		return nil, nil
	}
	for _, name := range names {
		list = append(list, []byte(name))
	}
	return list, nil
}

// digestOf returns a hash of a sorted list of names.
func digestOf(names []string) uint64 {
	h := fnv.New64a()
	for _, name := range names {
		fmt.Fprintf(h, "%d:%s", len(name), name)
	}
	return h.Sum64()
}

// keyHolders returns the names of all members, and of those that have failed and
// may return. They are sorted.
func (n *Node) keyHolders() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	names := slices.Collect(maps.Keys(n.members))
	if len(names) > 0 {
		names = append(names, n.absent()...)
	}
	slices.Sort(names)
	return names
}

// requiredKeyHolders is keyHolders without visitors, for which nobody waits.
func (n *Node) requiredKeyHolders() []string {
	names := n.keyHolders()
	n.mu.RLock()
	defer n.mu.RUnlock()
	return slices.DeleteFunc(names, n.isVisitor)
}
