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
		for i, observer := range c.nodes {
			if now[i] == nil || observer == subject {
				continue
			}
			was, is := "", now[i][subject.name]
			if i < len(before) { // not a new observer
				was = before[i][subject.name]
			}
			if was != is {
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
		for i, observer := range c.nodes {
			if observer != subject && i < len(tables) && tables[i] != nil {
				state := tables[i][subject.name]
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

// newAgreements returns a line for each node that all running nodes have now
// marked dead or left. It also returns a line when all running nodes begin to
// see all nodes in the correct state.
func (w *watch) newAgreements(c *cluster, tables memberTables) (lines []string) {
	allAgree, runningCount := true, 0
	for _, n := range c.nodes {
		if n.status == running {
			runningCount++
		}
		if len(c.wrongObservers(n, tables)) > 0 {
			allAgree = false
			continue
		}
		if !n.seenByAll && (n.wantState != "alive" || n.action == lostCable) {
			lines = append(lines, w.noteGone(n, c.countObservers(n)))
		}
		n.seenByAll = true
	}
	switch {
	case !allAgree:
		w.endAgreement()
	case !w.nodesAgree:
		w.nodesAgree, w.agreeSince = true, time.Now()
		what := "agree"
		if c.partitioned() {
			what = "see only their side of the partition"
		}
		if runningCount == 1 {
			return append(lines, "only one node is running")
		}
		lines = append(lines, fmt.Sprintf("%d nodes %s, after %.3f s", runningCount, what, time.Since(w.disagreeSince).Seconds()))
	}
	return lines
}

// noteGone records that all observers have marked a node dead or left, and
// returns a line about it.
func (w *watch) noteGone(n *node, observers int) string {
	state, took := "dead", time.Since(n.since).Seconds()
	if n.status == left {
		state = "left"
	}
	w.took[n.action] = took
	line := fmt.Sprintf("%s marked %s %s, %.3f s after it %s", allHave(observers), n.name, state, took, n.action)
	if n.action == lostCable { // by default, it takes as long as for a paused process
		line += fmt.Sprintf(", with a HostTimeout of %v", hostTimeout)
	}
	return line
}

// allHave returns the subject of a sentence about n running nodes.
func allHave(n int) string {
	if n == 1 {
		return "the only running node has"
	}
	return fmt.Sprintf("all %d running nodes have", n)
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

// wrongObservers returns the running nodes that do not see subject in the
// correct state. If this state is dead or left, subject may also be missing
// from their tables.
func (c *cluster) wrongObservers(subject *node, tables memberTables) (wrong []*node) {
	for i, n := range c.nodes {
		if n.status != running || i >= len(tables) {
			continue
		}
		state, want := tables[i][subject.name], n.expectedState(subject)
		forgotten := want != "alive" && state == ""
		if state != want && !forgotten && !(subject.leftDuringPartition && state == "dead") {
			wrong = append(wrong, n)
		}
	}
	return wrong
}

// expectedState returns the state in which node n should see another node
// eventually.
func (n *node) expectedState(other *node) string {
	if other.wantState == "alive" && n.side != other.side { // a partition separates them
		return "dead"
	}
	return other.wantState
}
