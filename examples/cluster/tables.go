package main

// This file reads how the nodes see each other.

import (
	"cmp"
	"slices"
)

// opinion is how one node sees another. It is the zero value if the node does not
// know the other one, or has forgotten it.
type opinion struct {
	state string // alive, suspect, dead or left
	cause string // the code of the probable cause of a failure, or ""
}

// memberTable returns the node's opinions by the names of the members, or nil if
// it has no process.
func (n *node) memberTable() map[string]opinion {
	if n.list == nil {
		return nil
	}
	table := make(map[string]opinion)
	for _, m := range n.list.MemberTable() {
		table[m.Node.Name] = opinion{m.Node.State.String(), m.CauseCode}
	}
	return table
}

// memberTables contains the member table of each node.
type memberTables map[*node]map[string]opinion

// memberTables reads the member tables of all nodes.
func (c *cluster) memberTables() memberTables {
	tables := make(memberTables)
	for _, n := range c.nodes {
		tables[n] = n.memberTable()
	}
	return tables
}

// state returns the state in which an observer sees a subject, or "".
func (t memberTables) state(observer, subject *node) string { return t[observer][subject.name].state }

// statesOf returns the different states in which some observers see a subject.
func (t memberTables) statesOf(subject *node, observers []*node) (states []string) {
	for _, n := range observers {
		if state := t.state(n, subject); state != "" {
			states = append(states, state)
		}
	}
	slices.Sort(states)
	return slices.Compact(states)
}

// opinionOf returns the least favorable opinion of a node among the running nodes
// on the main side, or the zero value if none of them knows it.
func (t memberTables) opinionOf(c *cluster, subject *node) (worst opinion) {
	rank := func(o opinion) int { return slices.Index([]string{"alive", "dead", "left", "suspect"}, o.state) }
	for _, n := range c.nodes {
		switch o := t[n][subject.name]; {
		case n.status != running || n.cutOff():
		case rank(o) > rank(worst):
			worst = o
		case o.state == worst.state:
			worst.cause = cmp.Or(worst.cause, o.cause)
		}
	}
	return worst
}
