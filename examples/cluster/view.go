package main

// This file collects the data of the page.

import "maps"

// clusterView is the data of the page.
type clusterView struct {
	Run         string     `json:"run"` // differs after a restart of the program
	Summary     string     `json:"summary"`
	Partitioned bool       `json:"partitioned"`
	Nodes       []nodeView `json:"nodes"`
	Shards      placement  `json:"shards"`
	Events      []event    `json:"events"`
	Packets     []packet   `json:"packets"`

	// Took has the seconds until all knew of the latest failure, by its action.
	Took map[string]float64 `json:"took"`
}

// nodeView is a node on the page.
type nodeView struct {
	Name     string   `json:"name"`
	Address  string   `json:"address"`
	Status   status   `json:"status"`
	Sentence string   `json:"sentence"` // such as "node2 is cut off"
	Side     side     `json:"side"`
	Color    string   `json:"color"`    // the shared value, as this node has it
	Opinion  string   `json:"opinion"`  // its state for the main side; "" if no node there knows it
	Cause    string   `json:"cause"`    // why the main side thinks that it has failed
	Commands []string `json:"commands"` // the commands that are possible now
}

// pageData returns the current data of the page.
func (s *app) pageData() clusterView {
	c, tables := &s.cluster, s.cluster.memberTables()
	data := clusterView{Run: s.begun.String(), Summary: s.summary(), Partitioned: c.partitioned(), Shards: c.placement(), Events: s.events}
	data.Took = maps.Clone(s.watch.took) // another goroutine encodes it
	for _, n := range c.nodes {
		o := tables.opinionOf(c, n)
		row := nodeView{
			Name: n.name, Address: n.address(), Status: n.status, Sentence: n.name + " " + n.predicate(),
			Side: n.side, Color: n.color(), Opinion: o.state, Cause: o.cause, Commands: []string{},
		}
		for _, verb := range []string{"kill", "unplug", "pause", "continue", "leave", "restart", "write"} {
			if possible(verb, n) {
				row.Commands = append(row.Commands, verb)
			}
		}
		data.Nodes = append(data.Nodes, row)
	}
	return data
}

// summary describes the state of the cluster in a sentence.
func (s *app) summary() string {
	switch nodes := s.cluster.with(running); {
	case len(nodes) == 0:
		return "No node is running."
	case len(nodes) == 1:
		return "Only " + nodes[0].name + " is running."
	case !s.watch.nodesAgree:
		return "The nodes do not agree yet."
	case s.cluster.isSplit():
		return "Each side of the partition sees only its own nodes."
	}
	return "All running nodes agree."
}
