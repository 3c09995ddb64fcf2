package main

// This file collects the data of the page.

import (
	"fmt"
	"maps"
	"slices"
)

// clusterView is the data of the page.
type clusterView struct {
	Run         string     `json:"run"` // differs after a restart of the program
	Summary     string     `json:"summary"`
	Losses      []string   `json:"losses"` // why colors are gone since the latest command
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
	Opinion  string   `json:"opinion"`  // its state for the others, see opinionOf; "" if they do not know it
	Cause    string   `json:"cause"`    // why the others think that it has failed
	Commands []string `json:"commands"` // the commands that are possible now
}

// pageData returns the current data of the page.
func (s *app) pageData() clusterView {
	c, tables := &s.cluster, s.cluster.memberTables()
	data := clusterView{Run: s.begun.String(), Losses: s.losses, Partitioned: c.partitioned(), Shards: c.placement(), Events: s.events}
	data.Took = maps.Clone(s.watch.took) // another goroutine encodes it
	for _, n := range c.nodes {
		o := tables.opinionOf(c, n)
		row := nodeView{
			Name: n.name, Address: n.address(), Status: n.status, Sentence: n.name + " " + n.predicate(),
			Side: n.side, Color: n.value().Color, Opinion: o.state, Cause: o.cause, Commands: []string{},
		}
		for _, verb := range []string{"kill", "unplug", "pause", "continue", "leave", "restart", "write"} {
			if possible(verb, n) {
				row.Commands = append(row.Commands, verb)
			}
		}
		data.Nodes = append(data.Nodes, row)
	}
	data.Summary = data.verdict(!slices.ContainsFunc(c.nodes, func(n *node) bool { return !c.isSeenCorrectly(n, tables) }))
	return data
}

// verdict describes the cluster in a sentence. It reads the view instead of the
// nodes, which may have changed since, so that it never contradicts the picture.
// statesAgree is true if the running nodes see all nodes in the correct state.
func (v clusterView) verdict(statesAgree bool) string {
	nodes := filter(v.Nodes, func(n nodeView) bool { return n.Status == running })
	switch len(nodes) {
	case 0:
		return "No node is running."
	case 1:
		return "Only " + nodes[0].Name + " is running."
	}
	unplugged := filter(nodes, func(n nodeView) bool { return n.Side.isUnplugged() })
	isApart := func(n nodeView) bool { return n.Side != nodes[0].Side }
	differs := func(n nodeView) bool { return n.Color != nodes[0].Color }
	switch {
	case !statesAgree:
		return "The nodes do not agree yet."
	case len(unplugged) == 1:
		return "Without its cable, " + unplugged[0].Name + " is on its own."
	case len(unplugged) > 1:
		return fmt.Sprintf("Without cables, %d nodes are on their own.", len(unplugged))
	case slices.ContainsFunc(nodes, isApart):
		return "Each side of the partition is on its own."
	case slices.ContainsFunc(nodes, differs):
		return "The color has not reached all nodes yet."
	case slices.ContainsFunc(v.Shards[:], func(names []string) bool { return len(names) > 1 }):
		return "Some shards still run more than once."
	case slices.ContainsFunc(v.Nodes, func(n nodeView) bool { return n.Status == paused && differs(n) }):
		return "A paused node has another color."
	}
	return "All running nodes agree."
}

// filter returns the elements for which keep returns true.
func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}
