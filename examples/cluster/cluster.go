package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// cluster contains all nodes that were ever started; node1 is the first.
type cluster struct {
	nodes  []*node
	net    *network
	colors colorHistory
}

// newCluster returns a cluster without nodes.
func newCluster(net *network) cluster {
	return cluster{net: net, colors: colorHistory{held: make(map[*node]write), explained: make(map[write]bool)}}
}

// run executes a command. It returns a line that describes what happened, such
// as "node2 was killed", or "" if nothing happened. It may return both a line
// and an error: for example, if a node was started but could not join the
// others.
func (c *cluster) run(cmd command) (event string, err error) {
	switch cmd.verb {
	case "add":
		return c.add()
	case "partition":
		return c.partition(cmd.nodes)
	case "heal":
		return c.heal()
	}
	n, err := c.find(cmd)
	if err != nil {
		return "", err
	}
	switch cmd.verb {
	case "write":
		if err := c.colors.write(n, cmd.color); err != nil {
			return "", err
		}
		return n.name + " wrote " + cmd.color, nil
	case "kill":
		err = c.kill(n)
	case "unplug":
		if err := c.measure(n, func() error { return c.unplug(n, side(-cmd.nodes[0])) }); err != nil {
			return "", err
		}
	case "pause":
		err = c.measure(n, n.pause)
	case "continue":
		err = n.resume()
	case "leave":
		err = c.measure(n, n.leave)
	default: // restart
		if err = n.start(c.reachable(n), c.addresses(n)); n.status != running {
			return "", err
		}
	}
	return n.name + " " + n.action, err
}

// add starts another node. It returns the same results as run.
func (c *cluster) add() (event string, err error) {
	n := &node{name: fmt.Sprintf("node%d", len(c.nodes)+1), net: c.net}
	err = n.start(c.reachable(n), c.addresses(n))
	if n.status != running {
		return "", err
	}
	c.nodes = append(c.nodes, n)
	return n.name + " " + n.action, err
}

// kill ends the process of a node. If it was paused, the others look for the cause
// again, as they do for their status pages.
func (c *cluster) kill(n *node) error {
	if n.status != paused {
		return c.measure(n, n.kill)
	}
	err := n.kill()
	for _, observer := range c.with(running) {
		list := observer.list
		observer.background.Go(func() { list.Explain(n.name) })
	}
	return err
}

// partition disconnects some nodes from all others. It replaces an earlier
// partition.
func (c *cluster) partition(numbers []int) (event string, err error) {
	chosen := make(map[int]bool) // by index in c.nodes
	for _, number := range numbers {
		if number > len(c.nodes) {
			return "", fmt.Errorf("partition: there is no node%d", number)
		}
		chosen[number-1] = true
	}
	if len(chosen) == len(c.nodes) {
		return "", errors.New("partition: leave out at least one node")
	}
	var cutOff, others []string
	for i, n := range c.nodes {
		n.setAction("was disconnected")
		n.detection = nil // a paused node on the other side fails like one without a cable
		if chosen[i] {
			n.side, cutOff = otherSide, append(cutOff, n.name)
		} else {
			n.side, others = mainSide, append(others, n.name)
		}
	}
	c.applySides()
	return fmt.Sprintf("a partition separates %s from %s", enumerate(cutOff), enumerate(others)), nil
}

// unplug pulls the cable of a node, which is then alone on its side.
func (c *cluster) unplug(n *node, own side) error {
	if !slices.ContainsFunc(c.nodes, func(other *node) bool { return other != n && other.status == running && !other.cutOff() }) {
		return fmt.Errorf("cannot unplug %s: no other node would notice", n.name)
	}
	n.side = own
	n.setAction(lostCable)
	c.applySides()
	return nil
}

// applySides splits the network into the sides of the nodes. Nodes that are
// added later are on the main side.
func (c *cluster) applySides() {
	groups := make(map[side][]string)
	for _, n := range c.nodes {
		if n.cutOff() {
			groups[n.side] = append(groups[n.side], n.name)
		}
	}
	c.net.Partition(slices.Collect(maps.Values(groups))...)
}

// heal ends the partition, and plugs all cables in.
func (c *cluster) heal() (event string, err error) {
	var repairs []string
	if c.partitioned() {
		repairs = append(repairs, "the partition has ended")
	}
	for _, n := range c.nodes {
		if n.side.isUnplugged() {
			repairs = append(repairs, n.name+" has its cable back")
		}
	}
	if len(repairs) == 0 {
		return "", errors.New("heal: no node is cut off")
	}
	for _, n := range c.nodes {
		n.side = mainSide
		n.setAction("was connected again")
	}
	c.applySides()
	return enumerate(repairs), nil
}

// partitioned reports whether there is a partition. A pulled cable is none.
func (c *cluster) partitioned() bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool { return n.side == otherSide })
}

// isSplit reports whether some running nodes cannot reach each other.
func (c *cluster) isSplit() bool {
	nodes := c.with(running)
	return slices.ContainsFunc(nodes, func(n *node) bool { return n.side != nodes[0].side })
}

// find returns the node of a command that applies to a single node. It returns
// an error if there is no such node, or if the command is not possible now.
func (c *cluster) find(cmd command) (*node, error) {
	number := cmd.nodes[0]
	if number > len(c.nodes) {
		return nil, fmt.Errorf("%s: there is no node%d", cmd.verb, number)
	}
	n := c.nodes[number-1]
	if !possible(cmd.verb, n) {
		return nil, fmt.Errorf("cannot %s %s: it %s", cmd.verb, n.name, n.predicate())
	}
	return n, nil
}

// candidates returns the numbers of the nodes for which a command is possible.
func (c *cluster) candidates(verb string) (numbers []string) {
	for i, n := range c.nodes {
		if verb == "partition" || possible(verb, n) {
			numbers = append(numbers, strconv.Itoa(i+1))
		}
	}
	return numbers
}

// possible reports whether a command can be executed for a node.
func possible(verb string, n *node) bool {
	switch s := n.status; verb {
	case "unplug":
		return s == running && !n.cutOff()
	case "kill":
		return s == running || s == paused
	case "pause", "leave", "write":
		return s == running
	case "continue":
		return s == paused
	default: // restart
		return s == killed || s == left
	}
}

// reachable returns the addresses of the running nodes that a joining node can
// reach.
func (c *cluster) reachable(joining *node) (addrs []string) {
	for _, n := range c.nodes {
		if n != joining && n.status == running && n.side == joining.side {
			addrs = append(addrs, n.address())
		}
	}
	return addrs
}

// addresses returns the addresses of all nodes but one, running or not.
func (c *cluster) addresses(except *node) (addrs []string) {
	for _, n := range c.nodes {
		if n != except {
			addrs = append(addrs, n.address())
		}
	}
	return addrs
}

// with returns the nodes that have a status.
func (c *cluster) with(s status) []*node {
	return filter(c.nodes, func(n *node) bool { return n.status == s })
}

// close stops all running nodes. They do not leave the cluster first.
func (c *cluster) close() {
	for _, n := range c.nodes {
		if n.list != nil {
			n.stop()
		}
	}
	for _, n := range c.nodes {
		n.background.Wait()
	}
}
