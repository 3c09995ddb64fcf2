package compare

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

// timeout is how long the tests wait for an expected event.
const timeout = 30 * time.Second

// start starts a node with the given library.
func start(library harness.Kind, s harness.Settings) (harness.Node, error) {
	if library == harness.Ours {
		return ours.New(s)
	}
	return reference.New(s)
}

// otherLibrary returns the other library.
func otherLibrary(library harness.Kind) harness.Kind {
	if library == harness.Ours {
		return harness.Reference
	}
	return harness.Ours
}

// cluster is a set of nodes of both libraries. The keys of its maps are node
// names. The map running contains only the running nodes. The other maps also
// contain stopped nodes, which can be started again.
type cluster struct {
	t              *testing.T
	names          []string // all nodes, in the order of their definition
	running        map[string]harness.Node
	apps           map[string]*harness.App // the delegates of each node, which record their calls
	libraries      map[string]harness.Kind
	settings       map[string]harness.Settings
	metas          map[string]string // the metadata of each node
	expectedLeaves map[string]int    // number of NotifyLeave calls for each node that the test has caused
}

// newCluster returns a cluster without nodes. It stops all running nodes at the
// end of the test.
func newCluster(t *testing.T) *cluster {
	c := &cluster{
		t: t, running: make(map[string]harness.Node), apps: make(map[string]*harness.App),
		libraries: make(map[string]harness.Kind), settings: make(map[string]harness.Settings), metas: make(map[string]string),
		expectedLeaves: make(map[string]int),
	}
	t.Cleanup(func() {
		for _, n := range c.running {
			if err := n.Shutdown(); err != nil {
				t.Errorf("shutdown of %s: %v", n.Name(), err)
			}
		}
	})
	return c
}

// define sets the library and the settings for the next start of a node. If the
// node has been defined before, it keeps its App, and so its application state.
func (c *cluster) define(library harness.Kind, s harness.Settings) {
	c.t.Helper()
	if _, known := c.apps[s.Name]; !known {
		c.names = append(c.names, s.Name)
		c.metas[s.Name] = "meta of " + s.Name
		c.apps[s.Name] = harness.NewApp(s.Name, c.metas[s.Name])
	}
	s.App = c.apps[s.Name]
	c.libraries[s.Name], c.settings[s.Name] = library, s
}

// startNode starts a node.
func (c *cluster) startNode(name string) harness.Node {
	c.t.Helper()
	n, err := start(c.libraries[name], c.settings[name])
	if err != nil {
		c.t.Fatalf("start %s: %v", name, err)
	}
	c.running[name] = n
	return n
}

// stopNode stops a node without calling Leave.
func (c *cluster) stopNode(name string) {
	c.t.Helper()
	if err := c.running[name].Shutdown(); err != nil {
		c.t.Errorf("shutdown of %s: %v", name, err)
	}
	delete(c.running, name)
}

// leave makes a node leave, waits until NotifyLeave was called at all other
// nodes, and stops the node.
func (c *cluster) leave(name string) {
	c.t.Helper()
	c.waitLeaveEvents(name, harness.Left, func() {
		if err := c.running[name].Leave(timeout); err != nil {
			c.t.Errorf("Leave of %s: %v", name, err)
		}
	})
	c.stopNode(name)
}

// target returns the argument with which other nodes call Join to join a node.
func (c *cluster) target(name string) string {
	if c.settings[name].NamesRequired {
		return name + "/" + c.running[name].Addr()
	}
	return c.running[name].Addr()
}

// join makes a node join another one.
func (c *cluster) join(from, to string) {
	c.t.Helper()
	if n, err := c.running[from].Join(c.target(to)); n != 1 || err != nil {
		c.t.Fatalf("%s cannot join %s: %d, %v", from, to, n, err)
	}
}

// joinNext makes a node join the running node that was defined after it. The
// last node joins the first one.
func (c *cluster) joinNext(name string) {
	c.t.Helper()
	names := c.alive()
	c.join(name, names[(slices.Index(names, name)+1)%len(names)])
}

// alive returns the names of the running nodes.
func (c *cluster) alive() (names []string) {
	for _, name := range c.names {
		if c.running[name] != nil {
			names = append(names, name)
		}
	}
	return names
}

// eventually calls findMissing until it returns an empty string. After the
// timeout the test fails with the last result, which describes what is missing.
func (c *cluster) eventually(what string, findMissing func() string) {
	c.t.Helper()
	began, last := time.Now(), ""
	for last = findMissing(); last != ""; last = findMissing() {
		if time.Since(began) > timeout {
			c.t.Fatalf("%s: %s", what, last)
		}
		time.Sleep(10 * time.Millisecond)
	}
	if took := time.Since(began); took > time.Second {
		c.t.Logf("%s after %.1fs", what, took.Seconds())
	}
}

// waitAgreementAfter waits until the member list of each running node contains
// exactly the running nodes, with their current addresses and metadata.
func (c *cluster) waitAgreementAfter(change string) {
	c.t.Helper()
	c.eventually("same members after "+change, func() string {
		want := c.expectedMembers()
		for _, name := range c.alive() {
			if got := membersText(c.running[name].Members()); got != want {
				return fmt.Sprintf("%s has the members\n%s\nwant\n%s", name, got, want)
			}
		}
		return ""
	})
}

// expectedMembers returns the member list that each node should have, as text.
func (c *cluster) expectedMembers() string {
	var all []harness.Peer
	for _, name := range c.alive() {
		all = append(all, harness.Peer{
			Name: name, Addr: c.running[name].Addr(), Meta: c.metas[name],
			Versions: [6]uint8{1, 5, c.settings[name].Protocol, 0, 0, 0}, // minimum, maximum and current protocol version, then those of the delegates
		})
	}
	return membersText(all)
}

// membersText returns a member list as text, sorted by name.
func membersText(peers []harness.Peer) string {
	var lines []string
	for _, p := range peers {
		lines = append(lines, fmt.Sprintf("%s at %s, meta %d bytes %.30q, versions %v", p.Name, p.Addr, len(p.Meta), p.Meta, p.Versions))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// waitLeaveEvents calls f, which makes a node leave or fail. Then it waits
// until NotifyLeave was called for that node at all other nodes. Nodes of our
// library must report the given state, Left or Dead.
func (c *cluster) waitLeaveEvents(name string, state harness.State, f func()) {
	c.t.Helper()
	before := make(map[string]int)
	for _, observer := range c.alive() {
		before[observer] = c.leaveEvents(observer, name, state)
	}
	f()
	c.eventually(fmt.Sprintf("leave event for %s (%v) at all nodes", name, state), func() string {
		for observer := range before {
			if observer != name && c.leaveEvents(observer, name, state) == before[observer] {
				return observer + " has received no event"
			}
		}
		return ""
	})
	c.expectedLeaves[name] += len(before) - 1 // one at each other node
}

// leaveEvents returns how often NotifyLeave was called at the node observer for
// the member name with the given state.
func (c *cluster) leaveEvents(observer, name string, state harness.State) int {
	if c.libraries[observer] == harness.Reference {
		state = harness.Alive // hashicorp/memberlist does not set Node.State; the zero value is StateAlive
	}
	return c.apps[observer].EventCount("NotifyLeave %s %v", name, state)
}

// unexpectedLeaveEvents returns how often NotifyLeave was called for a node
// although the test had neither stopped it nor made it leave.
func (c *cluster) unexpectedLeaveEvents(name string) int {
	n := -c.expectedLeaves[name]
	for _, observer := range c.names {
		for _, state := range []harness.State{harness.Alive, harness.Left, harness.Dead} {
			if observer != name {
				n += c.apps[observer].EventCount("NotifyLeave %s %v", name, state)
			}
		}
	}
	return n
}

// expectNoDeaths calls f, and checks that no running node is declared dead
// during the call. It does not check exceptNode, which may be empty.
func (c *cluster) expectNoDeaths(what, exceptNode string, f func()) {
	c.t.Helper()
	before := make(map[string]int)
	for _, name := range c.names {
		before[name] = c.unexpectedLeaveEvents(name)
	}
	f()
	for _, name := range c.names {
		if n := c.unexpectedLeaveEvents(name) - before[name]; n > 0 && name != exceptNode {
			c.t.Errorf("%s: %s was declared dead %d times while it was running", what, name, n)
		}
	}
}

// udp returns the UDP address of a node.
func udp(n harness.Node) *net.UDPAddr {
	addr, err := net.ResolveUDPAddr("udp", n.Addr())
	if err != nil {
		panic(err)
	}
	return addr
}
