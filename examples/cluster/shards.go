package main

import (
	"fmt"
	"slices"
	"strconv"
)

// numShards is the number of shards that the nodes divide among themselves.
// Each of five nodes gets a few, and all fit on the screen.
const numShards = 16

// placement has the names of the nodes on which each shard runs.
type placement [numShards][]string

// shards returns the shards that run on the node. One that is paused does no work.
func (n *node) shards() (indexes []int) {
	if n.status == running || n.status == leaving {
		for _, shard := range n.shared.InspectShards()[0].Running {
			indexes = append(indexes, shard.Index)
		}
	}
	return indexes
}

// placement returns where the shards run now.
func (c *cluster) placement() (p placement) {
	for _, n := range c.nodes {
		for _, shard := range n.shards() {
			p[shard] = append(p[shard], n.name)
		}
	}
	return p
}

// update records where the shards run, and returns lines such as "shards 1 and 5
// move from node1 to node2". A shard that runs nowhere keeps its last place.
func (p *placement) update(now placement) (lines []string) {
	var changes []change
	shards := make(map[change][]string)
	for shard, names := range now {
		if len(names) > 0 && !slices.Equal(names, p[shard]) {
			c := describeChange(p[shard], names)
			if shards[c] == nil {
				changes = append(changes, c)
			}
			shards[c], p[shard] = append(shards[c], strconv.Itoa(shard)), names
		}
	}
	for _, c := range changes {
		format := "shards %s %s %s"
		if len(shards[c]) == 1 {
			format = "shard %s %ss %s"
		}
		lines = append(lines, fmt.Sprintf(format, enumerate(shards[c]), c.verb, c.where))
	}
	return lines
}

// change says what has happened to a shard.
type change struct{ verb, where string }

// describeChange describes that a shard runs on other nodes than before.
func describeChange(before, now []string) change {
	switch {
	case len(now) > 2:
		return change{"run", fmt.Sprintf("%d times, on %s", len(now), enumerate(now))}
	case len(now) == 2:
		return change{"run", "twice, on " + enumerate(now)}
	case len(before) == 0:
		return change{"start", "on " + now[0]}
	case len(before) > 1:
		return change{"run", "only on " + now[0]}
	}
	return change{"move", "from " + before[0] + " to " + now[0]}
}
