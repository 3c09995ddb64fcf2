package cluster_test

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file is the model of TestHistories. It has the guarantees of the package
// documentation, and learns only what an application can: its calls, their
// results, and its clocks.

const (
	// justAbove limits by how much a version exceeds the one that it replaces.
	justAbove = 2 * time.Millisecond
	// lifetimeError is by how much members may disagree about the end of a
	// lifetime, which they learn with the delay of messages.
	lifetimeError = 500 * time.Millisecond
	// saveTime is the time after which a change is on the disk.
	saveTime = time.Second
)

// rank says which guarantee applies to a change.
type rank int

const (
	ordinary  rank = iota
	uncertain      // a draft, or the application cannot know its rank
	weak           // made on a member that certainly had no data and was alone
	filling        // a published draft whose key and map may have been new: a default
)

// change is an acknowledged Put, PutTTL or Delete.
type change struct {
	id         int // its place in the order of all calls
	key        string
	value      string        // unique; empty for a deletion
	end        time.Time     // of its lifetime; zero if it has none
	delay      time.Duration // how long partitions may have held up a message with it
	wasDraft   bool          // until it is stored again, its folder may have it as a weak change
	removes    bool          // it is a deletion of a value that Get has returned
	removedEnd time.Time     // of that value's lifetime; zero if it has none
	rank       rank
	clock      time.Time // of its member at the call
	low        time.Time // if it is ordinary, its version is not below this time
	high       time.Time // its version is not above this time
	replaces   []*change // what its member had for certain
}

func (c *change) String() string {
	return fmt.Sprintf("#%d (%s)", c.id, [...]string{"ordinary", "uncertain", "weak", "filling"}[c.rank])
}

// beats reports whether other cannot be shown by a member that has c.
func (c *change) beats(other *change) bool {
	return slices.Contains(c.replaces, other) || c.isPublished() && other.rank == weak || c.rank == ordinary && c.low.After(other.high)
}

// isPublished reports whether c is certainly neither a draft nor weak.
func (c *change) isPublished() bool { return c.rank == ordinary || c.rank == filling }

// replace records that the member of c had another change of the key.
func (c *change) replace(other *change) {
	for _, older := range append(slices.Clip(other.replaces), other) {
		if !slices.Contains(c.replaces, older) {
			c.replaces = append(c.replaces, older)
		}
	}
}

// mayShow reports whether Get may return a value if c has won.
func (c *change) mayShow(value string, now time.Time) bool {
	if value == "" {
		return c.value == "" || !c.end.IsZero() && now.After(c.end.Add(-lifetimeError))
	}
	return value == c.value && (c.end.IsZero() || now.Before(c.end.Add(lifetimeError+c.delay)))
}

// mayBeForgotten reports whether a member that has the data may have no entry for
// c. Then only the clocks decide between c and a new change.
func (c *change) mayBeForgotten(now time.Time) bool {
	if c.removes {
		return !c.removedEnd.IsZero() && now.After(c.removedEnd.Add(-lifetimeError))
	}
	return c.mayShow("", now)
}

// knowledge has the changes that a process or a folder has for certain, or ones
// that have won over them. Each has the time at which it is on the disk.
type knowledge map[*change]time.Time

func (k knowledge) add(c *change, stored time.Time) {
	if before, ok := k[c]; !ok || stored.Before(before) {
		k[c] = stored
	}
}

// stored returns the part of k that is on the disk.
func (k knowledge) stored() knowledge {
	k, now := maps.Clone(k), time.Now()
	maps.DeleteFunc(k, func(_ *change, stored time.Time) bool { return stored.After(now) })
	return k
}

// model has all changes by key, in the order of the calls.
type model struct {
	changes map[string][]*change
	count   int
}

// record adds a change that a member has acknowledged. has is the knowledge of
// the member, and shown what Get had returned before.
func (m *model) record(c *change, has knowledge, shown string) {
	c.high, c.removes = c.clock, c.value == "" && shown != ""
	for _, other := range m.changes[c.key] {
		c.high = latest(c.high, other.high.Add(justAbove))
		if shown != "" && other.value == shown {
			c.replace(other)
			c.removedEnd = other.end
		}
	}
	if c.rank == ordinary {
		c.low = c.clock
		for _, other := range m.known(c.key, has) {
			if !other.mayBeForgotten(time.Now()) {
				c.replace(other)
				c.low = latest(c.low, other.low)
			}
		}
	}
	m.changes[c.key] = append(m.changes[c.key], c)
	has.add(c, time.Now().Add(saveTime))
}

// holdUp records that messages may have been in transit from a time until now.
// A lifetime ends so much later on their receivers.
func (m *model) holdUp(since time.Time) {
	for _, changes := range m.changes {
		for _, c := range changes {
			if c.mayShow(c.value, since) {
				c.delay += time.Since(since)
			}
		}
	}
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// known returns the changes of a key that are in some knowledge.
func (m *model) known(key string, has knowledge) (known []*change) {
	for _, c := range m.changes[key] {
		if _, ok := has[c]; ok {
			known = append(known, c)
		}
	}
	return known
}

// winners returns the changes of a key that a member with some knowledge may
// have. It contains nil if the member may have none.
func (m *model) winners(key string, has knowledge) (winners []*change) {
	known := m.known(key, has)
	if len(known) == 0 {
		winners = append(winners, nil)
	}
	for _, c := range m.changes[key] {
		if !slices.ContainsFunc(known, func(other *change) bool { return other.beats(c) }) {
			winners = append(winners, c)
		}
	}
	return winners
}

// explain returns the winners with which Get may return a value.
func (m *model) explain(key, value string, has knowledge) []*change {
	now := time.Now()
	return slices.DeleteFunc(m.winners(key, has), func(c *change) bool {
		return c == nil && value != "" || c != nil && !c.mayShow(value, now)
	})
}

// observe checks a result of Get, and adds what it proves to the knowledge.
func (m *model) observe(key, value string, has knowledge) error {
	switch causes := m.explain(key, value, has); {
	case len(causes) == 0:
		return fmt.Errorf("%s has the value %.20q, but the member had %v, so it must have one of %v", key, value, m.known(key, has), m.winners(key, has))
	case len(causes) == 1 && causes[0] != nil:
		has.add(causes[0], time.Now().Add(saveTime))
	}
	return nil
}

// hasOrdinaryEntry reports whether a member with some knowledge certainly stores
// an ordinary value or tombstone for a key.
func (m *model) hasOrdinaryEntry(key string, has knowledge) bool {
	isOrdinary := func(c *change) bool { return c.rank == ordinary }
	mayBeGone := func(c *change) bool { return c.mayBeForgotten(time.Now()) }
	return slices.ContainsFunc(m.known(key, has), isOrdinary) && !slices.ContainsFunc(m.winners(key, has), mayBeGone)
}

// wasUsedBefore reports whether a member with some knowledge certainly stores an
// ordinary value, of any key, that was written before t.
func (m *model) wasUsedBefore(t time.Time, has knowledge) bool {
	isDoubtful := func(c *change) bool {
		// Drafts that are published together do not count for each other.
		return c == nil || c.rank != ordinary || c.wasDraft || c.mayShow("", time.Now()) || !c.high.Before(t)
	}
	for key := range m.changes {
		if !slices.ContainsFunc(m.winners(key, has), isDoubtful) {
			return true
		}
	}
	return false
}

// resolve checks what Map.Wait has said about the drafts of a key. has is the
// knowledge of their member without them, including the data of the others.
func (m *model) resolve(drafts []*change, ignored bool, has knowledge) error {
	draft := drafts[len(drafts)-1]
	for _, earlier := range drafts[:len(drafts)-1] {
		draft.replace(earlier)
	}
	now, must, may := time.Now(), true, false
	for _, c := range m.winners(draft.key, has) {
		switch {
		case slices.Contains(drafts, c):
		case c == nil || slices.Contains(draft.replaces, c):
			must = false
		default:
			later := c.high.After(draft.clock)
			may = may || later || c.value != "" && c.mayShow(c.value, now.Add(-time.Minute))
			must = must && c.isPublished() && !c.mayShow("", now)
		}
	}
	if ignored && !may || !ignored && must && may {
		return fmt.Errorf("the draft %v is ignored: %v, and the key has one of %v", draft, ignored, m.winners(draft.key, has))
	}
	if !ignored {
		draft.rank, draft.low, draft.wasDraft = filling, draft.clock.Truncate(time.Second), true
		if m.hasOrdinaryEntry(draft.key, has) || m.wasUsedBefore(draft.clock, has) {
			draft.rank, draft.low = ordinary, draft.clock
		}
		has.add(draft, now.Add(saveTime))
	}
	return nil
}
