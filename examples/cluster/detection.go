package main

// This file measures how long the others need to learn that a node is gone.

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// detection is a measurement in progress. It ends when all witnesses have marked
// its subject dead or left.
type detection struct {
	action string // such as "was killed"
	since  time.Time
	side   side // of the witnesses

	// witnesses have been running on that side ever since. A node that is cut off
	// or paused learns late, which says nothing about the failure.
	witnesses []*node
}

// witnessesOf returns the running nodes on the side of a node that is about to
// fail. It returns none if its failure would be no news: if it is paused, or if
// one of them does not see it as alive.
func (c *cluster) witnessesOf(subject *node) (witnesses []*node) {
	if subject.status != running {
		return nil
	}
	for _, n := range c.nodes {
		if n == subject || n.status != running || n.side != subject.side {
			continue
		}
		if n.memberTable()[subject.name].state != "alive" {
			return nil
		}
		witnesses = append(witnesses, n)
	}
	return witnesses
}

// measure calls fail, which changes a node, and begins a measurement.
func (c *cluster) measure(n *node, fail func() error) error {
	d := &detection{since: time.Now(), side: n.side, witnesses: c.witnessesOf(n)}
	if err := fail(); err != nil {
		return err
	}
	d.action, n.detection = n.action, d
	return nil
}

// finishDetections returns a line for each measurement that has ended.
func (w *watch) finishDetections(c *cluster, tables memberTables) (lines []string) {
	for _, n := range c.nodes {
		d := n.detection
		if d == nil {
			continue
		}
		d.witnesses = slices.DeleteFunc(d.witnesses, func(x *node) bool { return x.status != running || x.side != d.side })
		switch states := tables.statesOf(n, d.witnesses); {
		case len(states) == 0:
			n.detection = nil
		case !slices.Contains(states, "alive") && !slices.Contains(states, "suspect"):
			n.detection, w.took[d.action] = nil, time.Since(d.since).Seconds()
			lines = append(lines, d.result(n, states, c.countObservers(n)))
		}
	}
	return lines
}

// result describes a measurement that has ended with the given states.
func (d *detection) result(subject *node, states []string, observers int) string {
	who := fmt.Sprintf("all %d running nodes have", observers)
	switch {
	case observers == 1:
		who = "the only running node has"
	case len(d.witnesses) == 1:
		who = d.witnesses[0].name + " has"
	case len(d.witnesses) < observers:
		who = fmt.Sprintf("%d of %d running nodes have", len(d.witnesses), observers)
	}
	line := fmt.Sprintf("%s marked %s %s, %.3f s after it %s", who, subject.name, strings.Join(states, " or "), time.Since(d.since).Seconds(), d.action)
	if d.action == lostCable { // by default, it takes as long as for a paused process
		line += fmt.Sprintf(", with a HostTimeout of %v", hostTimeout)
	}
	return line
}
