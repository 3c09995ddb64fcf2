//go:build unix

package memberlist_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
)

// TestSerfAgents runs clusters of real Serf agents. Some are built with this
// library, the others with hashicorp/memberlist.
func TestSerfAgents(t *testing.T) {
	if testing.Short() || os.Getenv("MEMBERLIST_LONG_TESTS") == "" {
		t.Skip("runs only with MEMBERLIST_LONG_TESTS=1")
	}
	programs := buildSerf(t)
	const ref, ours = withReference, withThisLibrary
	scenarios := []struct {
		name      string
		libraries []bool // of the agents at the start
		run       func(*serfCluster)
	}{
		{"events and queries", []bool{ref, ours, ref, ours}, (*serfCluster).exchangeMessages},
		{"leave", []bool{ref, ref, ref, ours, ours, ours}, testLeave},
		{"kill", []bool{ref, ours, ref, ours}, testKill},
		{"switch to this library", []bool{ref, ref, ref}, testRollingSwitch},
		{"switch back", []bool{ours, ours, ours}, testRollingSwitch},
		{"restart at a new address", []bool{ours, ours, ours}, testNewAddress},
		{"name in use", []bool{ref, ours, ours}, testNameInUse},
	}
	// The scenarios mostly wait, so all run at once, however few processors
	// there are. t.Parallel would not allow that.
	var running sync.WaitGroup
	for _, s := range scenarios {
		running.Go(func() {
			t.Run(s.name, func(t *testing.T) { s.run(startSerfCluster(t, programs, s.libraries)) })
		})
	}
	running.Wait()
}

// The agents with this library leave one after the other.
func testLeave(c *serfCluster) {
	failures := 0
	for c.agents[len(c.agents)-1].ours {
		leaver := c.removeLast()
		leaver.leave()
		c.awaitStatus(leaver, "left")
		for _, a := range c.agents {
			failures += a.count("EventMemberFailed: %s ", leaver.name)
		}
	}
	// A single report also occurs if all agents have hashicorp/memberlist: one
	// of them is not scheduled for a moment, and then reads the newest packet
	// first.
	if failures > 1 {
		c.t.Errorf("orderly leaves were reported as failures %d times", failures)
	}
}

// An agent of each kind is killed, and restarts.
func testKill(c *serfCluster) {
	killed := []*agent{c.removeLast(), c.removeLast()}
	for _, a := range killed {
		a.kill()
	}
	for _, a := range killed {
		c.awaitStatus(a, "failed")
	}
	for _, a := range killed {
		c.add(a.name, a.ours, a.addr)
	}
	c.awaitAll()
}

// One agent after the other leaves, and restarts with the other library.
func testRollingSwitch(c *serfCluster) {
	for range len(c.agents) {
		old := c.agents[0]
		c.agents = c.agents[1:]
		old.leave()
		c.awaitStatus(old, "left")
		c.add(old.name, !old.ours, old.addr)
		c.awaitAll()
		c.sendEvent(c.agents[0])
	}
	c.query(c.agents[0])
}

// An agent is killed, and is back at another address before the others notice.
func testNewAddress(c *serfCluster) {
	old := c.removeLast()
	old.kill()
	restarted := c.add(old.name, old.ours, freeAddr(c.t))
	c.awaitAll()
	c.query(restarted)
	if restarted.count("Node name conflicts") > 0 { // Serf then holds a vote, and ends itself
		c.t.Error("the agent takes its former process for a rival")
	}
}

// A second agent with the name of a living one ends itself, as with
// hashicorp/memberlist.
func testNameInUse(c *serfCluster) {
	twin := c.programs.start(c.t, c.agents[2].name, withThisLibrary, freeAddr(c.t), nil)
	if out, err := twin.command("join", c.agents[0].addr); err != nil {
		c.t.Fatalf("join: %v: %s", err, out)
	}
	eventually(c.t, "the second agent gives up", func() bool { return twin.count("minority in name conflict") > 0 })
	c.awaitAll()
}

// serfCluster is a cluster of Serf agents.
type serfCluster struct {
	t        *testing.T
	programs serfPrograms
	agents   []*agent // those that run
	events   int      // number of events that were sent
}

func startSerfCluster(t *testing.T, programs serfPrograms, libraries []bool) *serfCluster {
	c := &serfCluster{t: t, programs: programs}
	for i, ours := range libraries {
		c.add(fmt.Sprint("agent", i), ours, freeAddr(t))
	}
	c.awaitAll()
	return c
}

// add starts an agent, which joins the first one.
func (c *serfCluster) add(name string, ours bool, addr string) *agent {
	var seed *agent
	if len(c.agents) > 0 {
		seed = c.agents[0]
	}
	a := c.programs.start(c.t, name, ours, addr, seed)
	c.agents = append(c.agents, a)
	return a
}

// removeLast removes the last agent from the list. The caller ends it.
func (c *serfCluster) removeLast() *agent {
	last := c.agents[len(c.agents)-1]
	c.agents = c.agents[:len(c.agents)-1]
	return last
}

// awaitStatus waits until all agents list one with its address and a status.
func (c *serfCluster) awaitStatus(subject *agent, status string) {
	c.t.Helper()
	want := serfMember{Name: subject.name, Addr: subject.addr, Status: status}
	for _, a := range c.agents {
		eventually(c.t, fmt.Sprintf("%s lists %v", a.name, want), func() bool { return a.members()[want.Name] == want })
	}
}

// awaitAll waits until all agents list each other as alive.
func (c *serfCluster) awaitAll() {
	c.t.Helper()
	for _, a := range c.agents {
		eventually(c.t, a.name+" lists all agents as alive", func() bool {
			listed := a.members()
			return !slices.ContainsFunc(c.agents, func(b *agent) bool {
				return listed[b.name] != serfMember{Name: b.name, Addr: b.addr, Status: "alive"}
			})
		})
	}
}

// exchangeMessages sends an event from each agent, and a query from one of each
// kind.
func (c *serfCluster) exchangeMessages() {
	for _, a := range c.agents {
		c.sendEvent(a)
	}
	c.query(c.agents[0])
	c.query(c.agents[1])
}

// sendEvent sends a user event, which each agent must receive once.
func (c *serfCluster) sendEvent(from *agent) {
	c.t.Helper()
	c.events++
	name := fmt.Sprint("event", c.events)
	if out, err := from.command("event", "-coalesce=false", name, "payload"); err != nil {
		c.t.Fatalf("event: %v: %s", err, out)
	}
	for _, a := range c.agents {
		received := func() int { return a.count("Received event: user-event: %s\n", name) }
		eventually(c.t, a.name+" receives "+name, func() bool { return received() > 0 })
		if n := received(); n != 1 {
			c.t.Errorf("%s has received %s %d times", a.name, name, n)
		}
	}
}

// query asks all agents for their names. It is repeated if answers are missing,
// because a busy machine may not run all handlers within the timeout.
func (c *serfCluster) query(from *agent) {
	c.t.Helper()
	want := make(map[string]string)
	for _, a := range c.agents {
		want[a.name] = a.name
	}
	eventually(c.t, "all agents answer the query of "+from.name, func() bool {
		var result struct{ Responses map[string]string }
		out, err := from.command("query", "-format", "json", "-timeout", "1s", "who")
		return err == nil && json.Unmarshal(out, &result) == nil && maps.Equal(result.Responses, want)
	})
}
