package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// watch compares the member tables of the nodes with the actual states of the
// nodes.
type watch struct {
	tables memberTables // at the latest update

	// took has the seconds until all knew of the latest failure, by its action.
	took map[string]float64

	// nodesAgree is true while each running node sees all others in the correct
	// state.
	nodesAgree bool
	// agreeSince is the time when nodesAgree last became true.
	agreeSince time.Time
	// disagreeSince is the time when nodesAgree last became false. It is also
	// set when the program starts, and when a partition begins or ends.
	disagreeSince time.Time
}

// stateChanges compares the member tables with those of the previous call. It
// returns lines such as "node1 and node3 see node2 as dead", if they have marked
// it dead since then.
func (w *watch) stateChanges(c *cluster, now memberTables) (lines []string) {
	before := w.tables
	w.tables = now
	for _, subject := range c.nodes {
		// observers contains the names of the nodes that see subject in a new
		// state. The key is this state.
		observers := make(map[string][]string)
		for _, observer := range c.nodes {
			is := now.state(observer, subject)
			if now[observer] != nil && observer != subject && is != before.state(observer, subject) {
				observers[is] = append(observers[is], observer.name)
			}
		}
		for _, state := range []string{"alive", "suspect", "dead", "left", ""} {
			if names := observers[state]; len(names) > 0 {
				lines = append(lines, sees(names, subject.name, state))
			}
		}
	}
	return lines
}

// sees returns a sentence about the state in which some nodes see another one.
func sees(observers []string, subject, state string) string {
	verb := "see"
	if len(observers) == 1 {
		verb = "sees"
	}
	if state == "" {
		return fmt.Sprintf("%s no longer %s %s at all", enumerate(observers), verb, subject)
	}
	return fmt.Sprintf("%s %s %s as %s", enumerate(observers), verb, subject, state)
}

// enumerate returns names as part of a sentence, such as "node1, node2 and
// node3".
func enumerate(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// describe returns a line for each node: what it does, and how the running nodes
// see it.
func (c *cluster) describe(tables memberTables) (lines []string) {
	for _, subject := range c.nodes {
		observers := make(map[string][]string) // by the state in which they see subject
		for _, observer := range c.nodes {
			if observer != subject && tables[observer] != nil {
				state := tables.state(observer, subject)
				observers[state] = append(observers[state], observer.name)
			}
		}
		line := fmt.Sprintf("%s, %s, %s", subject.name, subject.address(), subject.predicate())
		for _, state := range slices.Sorted(maps.Keys(observers)) {
			line += "; " + sees(observers[state], "it", state)
		}
		lines = append(lines, line)
	}
	return lines
}

// newAgreement returns a line when all running nodes begin to see all nodes in
// the correct state, and otherwise "".
func (w *watch) newAgreement(c *cluster, tables memberTables) string {
	allAgree := true
	for _, n := range c.nodes {
		if c.isSeenCorrectly(n, tables) {
			n.seenByAll = true
		} else {
			allAgree = false
		}
	}
	if !allAgree {
		w.endAgreement()
	}
	if !allAgree || w.nodesAgree {
		return ""
	}
	w.nodesAgree, w.agreeSince = true, time.Now()
	count, what := len(c.with(running)), "agree on who is alive"
	switch {
	case count == 0:
		return "no node is running"
	case count == 1:
		return "only one node is running"
	case c.isSplit():
		what = "see only the nodes in their reach"
	}
	return fmt.Sprintf("%d nodes %s, after %.3f s", count, what, time.Since(w.disagreeSince).Seconds())
}

// hasAgreedFor reports whether the nodes agree, and have done so for d.
func (w *watch) hasAgreedFor(d time.Duration) bool {
	return w.nodesAgree && time.Since(w.agreeSince) >= d
}

// endAgreement records that the nodes do not agree any more.
func (w *watch) endAgreement() {
	if w.nodesAgree {
		w.nodesAgree, w.disagreeSince = false, time.Now()
	}
}

// unseenEvents returns an error for each node whose latest event some other
// nodes have not seen.
func (w *watch) unseenEvents(c *cluster) (errs []error) {
	for _, n := range c.nodes {
		observers := c.wrongObservers(n, w.tables)
		if n.seenByAll || len(observers) == 0 {
			continue
		}
		var names []string
		for _, observer := range observers {
			names = append(names, observer.name)
		}
		errs = append(errs, fmt.Errorf("%s %s %.1f s ago, but not all nodes have noticed: %s must see it as %s", n.name, n.action,
			time.Since(n.since).Seconds(), enumerate(names), observers[0].expectedState(n)))
	}
	return errs
}

// countObservers returns the number of running nodes other than subject.
func (c *cluster) countObservers(subject *node) (count int) {
	for _, n := range c.nodes {
		if n != subject && n.status == running {
			count++
		}
	}
	return count
}

// isSeenCorrectly reports whether all running nodes see subject in the correct
// state, and that state is final.
func (c *cluster) isSeenCorrectly(subject *node, tables memberTables) bool {
	return subject.status != leaving && len(c.wrongObservers(subject, tables)) == 0
}

// wrongObservers returns the running nodes that do not see subject in the
// correct state. A subject that is gone may also be missing from their tables,
// and is dead for those that have missed its leave.
func (c *cluster) wrongObservers(subject *node, tables memberTables) (wrong []*node) {
	for _, n := range c.with(running) {
		state, want := tables.state(n, subject), n.expectedState(subject)
		isGone := state == "" || state == "dead" || state == "left"
		if state != want && !(want != "alive" && isGone) {
			wrong = append(wrong, n)
		}
	}
	return wrong
}

// expectedState returns the state in which node n should see another node
// eventually.
func (n *node) expectedState(other *node) string {
	if other.wantState == "alive" && n.side != other.side { // they cannot reach each other
		return "dead"
	}
	return other.wantState
}
