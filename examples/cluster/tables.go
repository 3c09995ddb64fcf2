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

func (o opinion) isFailure() bool { return o.state == "suspect" || o.state == "dead" }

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

// opinionOf returns the opinion of a node that the page shows: the most common one
// on the main side or, if no node runs there, among all running nodes.
//
// A running node is shown as failed only while the main side cannot reach it. So
// when a partition ends, and each side still takes the other for dead, no healthy
// node looks failed. The verdict says that the nodes do not agree yet.
func (t memberTables) opinionOf(c *cluster, subject *node) opinion {
	observers := slices.DeleteFunc(c.with(running), (*node).cutOff)
	if len(observers) == 0 && subject.status != running {
		observers = c.with(running)
	}
	o := t.mostCommon(subject, observers)
	if subject.status == running && !(subject.cutOff() && o.isFailure()) {
		return opinion{state: "alive"}
	}
	return o
}

// mostCommon returns the opinion of a subject that most observers have, or the
// zero value if none of them knows it.
func (t memberTables) mostCommon(subject *node, observers []*node) (common opinion) {
	most := 0
	for _, state := range []string{"left", "dead", "suspect", "alive"} { // the first wins a tie
		count, cause := 0, ""
		for _, n := range observers {
			if o := t[n][subject.name]; o.state == state {
				count, cause = count+1, cmp.Or(cause, o.cause)
			}
		}
		if count > most {
			most, common = count, opinion{state, cause}
		}
	}
	return common
}
