package memberlisttest

import (
	"errors"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// Sizes of test data, in bytes. They exceed the usual buffers of a stream, so
// that writes block and reads return parts.
const (
	largeMessage = 1 << 20
	largeState   = 3 << 20
)

// TestCluster tests whether real nodes form a working cluster on a transport.
//
// For each node it calls newTransport, which must return a new transport for
// the node with this name. The transports must be able to reach each other.
// After a node has shut down, newTransport may be called again with its name.
// The nodes shut down their transports. newTransport must use t.Cleanup for any
// other cleanup.
//
// The test runs two clusters, one in plain text, and one with encryption and a
// label. Each cluster goes through these steps: joins, pings, a change of
// metadata, user messages in packets and streams, broadcasts, push/pulls with
// large states, joins that must fail, a leave, the failure of a member and its
// return.
//
// Run TestTransport first, because its errors are more specific. TestCluster
// takes some seconds of real time. It must not be called in a synctest bubble,
// because it uses t.Run.
func TestCluster(t *testing.T, newTransport func(t *testing.T, name string) memberlist.Transport) {
	t.Helper()
	for _, kind := range []string{"plain text", "encrypted"} {
		t.Run(kind, func(t *testing.T) {
			waitForGoroutines := trackGoroutines()
			t.Cleanup(func() { // runs last, after the cleanup functions of newTransport
				if err := waitForGoroutines(); err != nil {
					t.Error(err)
				}
			})
			logs := &testLog{t: t, began: time.Now()}
			defer logs.close()
			c := &testCluster{
				newTransport: func(name string) memberlist.Transport { return newTransport(t, name) },
				log:          logs,
				encrypted:    kind == "encrypted",
			}
			defer c.shutdown()
			for _, s := range clusterSteps() {
				passed := t.Run(s.name, func(t *testing.T) {
					if err := s.f(c); err != nil {
						t.Error(err)
					}
				})
				if !passed { // each step needs the result of the previous ones
					return
				}
			}
		})
	}
}

// testCluster is a cluster under test.
type testCluster struct {
	newTransport func(name string) memberlist.Transport
	log          *testLog
	encrypted    bool      // with encryption and a label
	members      []*member // the running nodes that have joined
}

// member is a running node and its delegate.
type member struct {
	*memberlist.Memberlist
	*testDelegate
	name string
}

// clusterStep is a part of TestCluster.
type clusterStep struct {
	name string
	f    func(*testCluster) error
}

// clusterSteps returns the steps of TestCluster in their order.
func clusterSteps() []clusterStep {
	return []clusterStep{
		{"join", (*testCluster).join},
		{"pings", (*testCluster).pings},
		{"metadata", (*testCluster).metadata},
		{"messages in packets", (*testCluster).packetMessages},
		{"messages in streams", (*testCluster).streamMessages},
		{"broadcasts", (*testCluster).broadcasts},
		{"large states", (*testCluster).states},
		{"refused joins", (*testCluster).refusedJoins},
		{"leave", (*testCluster).leave},
		{"failure", (*testCluster).failure},
		{"return", (*testCluster).restart},
	}
}

// config returns the configuration of a node. Its intervals are short enough to
// detect failures within a few seconds, and long enough to avoid false
// positives on a busy machine.
func (c *testCluster) config(name string, delegate *testDelegate) *memberlist.Config {
	conf := memberlist.DefaultLocalConfig()
	conf.Name = name
	conf.Logger = log.New(c.log, name+": ", 0)
	conf.TCPTimeout = eventTimeout / 2
	conf.ProbeInterval, conf.ProbeTimeout = 200*time.Millisecond, 100*time.Millisecond
	conf.GossipInterval, conf.PushPullInterval = 20*time.Millisecond, time.Second
	conf.Delegate, conf.Events = delegate, delegate
	if c.encrypted {
		conf.SecretKey = []byte("a key for tests ") // 16 bytes, as AES-128 requires
		conf.Label = "conformance"
	}
	return conf
}

// create starts a node that does not join the cluster. If change is not nil, it
// modifies the configuration of the node.
func (c *testCluster) create(name string, change func(*memberlist.Config)) (*member, error) {
	delegate := &testDelegate{events: make(map[string]bool), messages: make(map[string]bool), remoteStates: make(map[string]bool)}
	conf := c.config(name, delegate)
	if change != nil {
		change(conf)
	}
	conf.Transport = c.newTransport(name)
	m, err := memberlist.Create(conf)
	if err != nil {
		_ = conf.Transport.Shutdown()
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	return &member{m, delegate, name}, nil
}

// add starts a node, which joins the first member, and waits until all members
// know it. Join must also accept the node's own address, because all nodes of a
// cluster may use the same list of addresses.
func (c *testCluster) add(name string, change func(*memberlist.Config)) error {
	m, err := c.create(name, change)
	if err != nil {
		return err
	}
	c.members = append(c.members, m)
	if first := c.members[0]; first != m {
		if n, err := m.Join([]string{first.address(), m.address()}); n != 2 || err != nil {
			return fmt.Errorf("%s joins %s and itself: %d of 2 succeed: %w", name, first.name, n, err)
		}
	}
	return c.waitEvent("join " + name)
}

// address returns the address of a node for Join. It has the form name/ip:port,
// because some transports need the name.
func (m *member) address() string { return m.name + "/" + m.LocalNode().Address() }

// remove removes a member from c.members and returns it. The node keeps
// running.
func (c *testCluster) remove(name string) *member {
	i := slices.IndexFunc(c.members, func(m *member) bool { return m.name == name })
	m := c.members[i]
	c.members = slices.Delete(c.members, i, i+1)
	return m
}

func (c *testCluster) shutdown() {
	var all sync.WaitGroup
	for _, m := range c.members {
		all.Go(func() { _ = m.Shutdown() })
	}
	all.Wait()
}

// waitEvent waits until each node in c.members has recorded an event, for
// example "join a". It also waits until the member list of each node is the
// same as c.members.
func (c *testCluster) waitEvent(event string) error {
	var want []string
	for _, m := range c.members {
		want = append(want, m.name)
	}
	slices.Sort(want)
	for _, m := range c.members {
		err := eventually(func() error {
			var got []string
			for _, n := range m.Members() {
				got = append(got, n.Name)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				return fmt.Errorf("%s has the members %q, want %q", m.name, got, want)
			}
			return m.checkReceived(m.events, event)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eachPair calls f for each pair of different members, in both directions. node
// is the result of the receiver's LocalNode.
func (c *testCluster) eachPair(f func(sender, receiver *member, node *memberlist.Node) error) error {
	for _, sender := range c.members {
		for _, receiver := range c.members {
			if sender == receiver {
				continue
			}
			if err := f(sender, receiver, receiver.LocalNode()); err != nil {
				return fmt.Errorf("%s to %s: %w", sender.name, receiver.name, err)
			}
		}
	}
	return nil
}

// eventually calls f until it returns no error. After eventTimeout it gives up
// and returns the last error of f.
func eventually(f func() error) error {
	deadline := time.Now().Add(eventTimeout)
	for {
		err := f()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after %v: %w", eventTimeout, err)
		}
		time.Sleep(pollInterval)
	}
}

// join starts four nodes, which join one after another.
func (c *testCluster) join() error {
	for _, name := range []string{"a", "b", "c", "d"} {
		if err := c.add(name, nil); err != nil {
			return err
		}
	}
	return nil
}

// pings checks that each member can ping all others.
func (c *testCluster) pings() error {
	return c.eachPair(func(sender, receiver *member, node *memberlist.Node) error {
		return eventually(func() error { // a datagram can be lost
			_, err := sender.Ping(receiver.name, &net.UDPAddr{IP: node.Addr, Port: int(node.Port)})
			return err
		})
	})
}

// metadata changes the metadata of member b. All members must receive the
// change.
func (c *testCluster) metadata() error {
	b := c.members[1]
	b.withLock(func() { b.meta = []byte("new metadata") })
	if err := b.UpdateNode(eventTimeout); err != nil {
		return fmt.Errorf("UpdateNode: %w", err)
	}
	return c.waitEvent("update b new metadata")
}

// packetMessages sends a message in a packet from each member to all others.
// Each message is sent again until it arrives.
func (c *testCluster) packetMessages() error {
	return c.eachPair(func(sender, receiver *member, node *memberlist.Node) error {
		msg := "packet from " + sender.name
		return eventually(func() error { // a datagram can be lost
			if err := sender.SendBestEffort(node, []byte(msg)); err != nil {
				return err
			}
			return receiver.checkReceived(receiver.messages, msg)
		})
	})
}

// streamMessages sends a short and a long message in streams from each member
// to all others.
func (c *testCluster) streamMessages() error {
	return c.eachPair(func(sender, receiver *member, node *memberlist.Node) error {
		for _, size := range []int{1, largeMessage} {
			msg := incompressible(sender.name, size)
			if err := sender.SendReliable(node, []byte(msg)); err != nil {
				return err
			}
			if err := eventually(func() error { return receiver.checkReceived(receiver.messages, msg) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// broadcasts checks that a broadcast of each member reaches all others.
func (c *testCluster) broadcasts() error {
	for _, from := range c.members {
		msg := "broadcast of " + from.name
		err := eventually(func() error {
			// One broadcast may reach only some members, so send it again each
			// time.
			from.withLock(func() { from.broadcast = []byte(msg) })
			for _, to := range c.members {
				if err := to.checkReceived(to.messages, msg); err != nil && from != to {
					return fmt.Errorf("%s to %s: %w", from.name, to.name, err)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// states checks push/pulls of the state that Delegate.LocalState returns.
// Member e joins member a. During the join, they must receive each other's
// state, which is large. Then each member must receive a state in a periodic
// push/pull.
func (c *testCluster) states() error {
	for _, m := range c.members {
		m.withLock(func() { m.localState = incompressible(m.name, largeState) })
	}
	stateOfE := incompressible("e", largeState)
	withState := func(conf *memberlist.Config) { conf.Delegate.(*testDelegate).localState = stateOfE }
	if err := c.add("e", withState); err != nil {
		return err
	}
	a, e := c.members[0], c.members[len(c.members)-1]
	err := errors.Join(
		e.checkReceived(e.remoteStates, a.localState),
		eventually(func() error { return a.checkReceived(a.remoteStates, stateOfE) }), // may arrive after Join has returned
	)
	if err != nil {
		return fmt.Errorf("after the join: %w", err)
	}
	for _, m := range c.members {
		m.withLock(func() {
			m.localState = "periodic " + m.name
			clear(m.remoteStates)
		})
	}
	for _, m := range c.members {
		if err := eventually(func() error { return m.checkReceivedPrefix(m.remoteStates, "periodic ") }); err != nil {
			return fmt.Errorf("%s gets no periodic state: %w", m.name, err)
		}
	}
	return nil
}

// refusedJoins checks that nodes with another label or another key cannot join.
func (c *testCluster) refusedJoins() error {
	changes := map[string]func(*memberlist.Config){"another label": func(conf *memberlist.Config) { conf.Label = "other" }}
	if c.encrypted {
		changes["another key"] = func(conf *memberlist.Config) { conf.SecretKey = []byte("another test key") }
	}
	for _, difference := range slices.Sorted(maps.Keys(changes)) {
		m, err := c.create("f", changes[difference])
		if err != nil {
			return err
		}
		_, err = m.Join([]string{c.members[0].address()})
		_ = m.Shutdown()
		if err == nil {
			return fmt.Errorf("a node with %s can join", difference)
		}
	}
	// All members recorded this event long ago. But waitEvent also checks
	// the member lists, which must not contain f.
	return c.waitEvent("join a")
}

// leave makes member e leave. The others must report that it has left, not that
// it has failed.
func (c *testCluster) leave() error {
	m := c.remove("e")
	defer m.Shutdown()
	if err := m.Leave(eventTimeout); err != nil {
		return fmt.Errorf("e leaves: %w", err)
	}
	return c.waitEvent("left e")
}

// failure shuts down member d without Leave. The others must declare it dead.
func (c *testCluster) failure() error {
	if err := c.remove("d").Shutdown(); err != nil {
		return fmt.Errorf("Shutdown: %w", err)
	}
	if err := c.waitEvent("dead d"); err != nil {
		return err
	}
	// The members would also declare d dead if the whole network had failed.
	// Check that they can reach each other.
	return c.pings()
}

// restart starts a new node with the name d, like a restart of the process that
// has failed.
func (c *testCluster) restart() error {
	for _, m := range c.members {
		m.withLock(func() { clear(m.events) }) // they contain the first "join d"
	}
	return c.add("d", nil)
}

// incompressible returns n random bytes. It returns the same bytes for the same
// name.
func incompressible(name string, n int) string {
	var seed [32]byte
	copy(seed[:], name)
	b := make([]byte, n)
	_, _ = rand.NewChaCha8(seed).Read(b)
	return string(b)
}

// testDelegate is the Delegate and EventDelegate of a node. It records the data
// that the node receives, and provides the data that the node sends.
type testDelegate struct {
	mu sync.Mutex

	// Received data. The keys of events have the form "join a", "update a
	// metadata", "left a" or "dead a".
	events, messages, remoteStates map[string]bool

	// Data to send.
	meta, broadcast []byte
	localState      string
}

// withLock calls f with the mutex locked. f may change the fields.
func (d *testDelegate) withLock(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// checkReceived returns an error if set does not contain item. set is a field
// of d.
func (d *testDelegate) checkReceived(set map[string]bool, item string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !set[item] {
		return fmt.Errorf("%.40q has not arrived", item)
	}
	return nil
}

// checkReceivedPrefix returns an error if no item of set begins with prefix.
// set is a field of d.
func (d *testDelegate) checkReceivedPrefix(set map[string]bool, prefix string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for item := range set {
		if strings.HasPrefix(item, prefix) {
			return nil
		}
	}
	return fmt.Errorf("%q has not arrived", prefix)
}

// record adds item to set, which is a field of d.
func (d *testDelegate) record(set map[string]bool, item string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	set[item] = true
}

// NodeMeta implements memberlist.Delegate.
func (d *testDelegate) NodeMeta(int) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meta
}

// NotifyMsg implements memberlist.Delegate.
func (d *testDelegate) NotifyMsg(msg []byte) { d.record(d.messages, string(msg)) }

// GetBroadcasts implements memberlist.Delegate. It returns each broadcast only
// once.
func (d *testDelegate) GetBroadcasts(int, int) (msgs [][]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.broadcast != nil {
		msgs = append(msgs, d.broadcast)
	}
	d.broadcast = nil
	return msgs
}

// LocalState implements memberlist.Delegate.
func (d *testDelegate) LocalState(bool) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return []byte(d.localState)
}

// MergeRemoteState implements memberlist.Delegate.
func (d *testDelegate) MergeRemoteState(state []byte, _ bool) {
	d.record(d.remoteStates, string(state))
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *testDelegate) NotifyJoin(n *memberlist.Node) { d.record(d.events, "join "+n.Name) }

// NotifyLeave implements memberlist.EventDelegate.
func (d *testDelegate) NotifyLeave(n *memberlist.Node) {
	d.record(d.events, n.State.String()+" "+n.Name)
}

// NotifyUpdate implements memberlist.EventDelegate.
func (d *testDelegate) NotifyUpdate(n *memberlist.Node) {
	d.record(d.events, "update "+n.Name+" "+string(n.Meta))
}
