package cluster

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// recorder is a Delegate that records the messages that it receives.
type recorder struct {
	mu       sync.Mutex
	messages []string
	queue    memberlist.TransmitLimitedQueue
}

func newRecorder() *recorder {
	r := new(recorder)
	r.queue.NumNodes = func() int { return 3 }
	r.queue.RetransmitMult = 20 // so often that no member misses a message
	return r
}

func (r *recorder) NodeMeta(int) []byte           { return []byte("meta") }
func (r *recorder) LocalState(bool) []byte        { return nil }
func (r *recorder) MergeRemoteState([]byte, bool) {}
func (r *recorder) GetBroadcasts(overhead, limit int) [][]byte {
	return r.queue.GetBroadcasts(overhead, limit)
}
func (r *recorder) NotifyMsg(msg []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, string(msg))
}

func (r *recorder) received() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.messages
}

// bytesBroadcast is a memberlist.Broadcast of the application.
type bytesBroadcast string

func (b bytesBroadcast) Message() []byte                       { return []byte(b) }
func (b bytesBroadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b bytesBroadcast) Finished()                             {}

// TestOtherMembers runs a cluster in which one member does not use this
// package, as during an upgrade. The delegate of that member must receive the
// messages of the application and no others. The same applies to the
// application's delegate on a member that uses the package.
func TestOtherMembers(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		old := newRecorder()
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput, conf.Delegate = "old", c.net.Transport("old"), io.Discard, old
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer list.Shutdown()
		if _, err := list.Join([]string{c.net.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		app := newRecorder() // the application's delegate on a member that uses the package
		n := c.newWith("n2", func(conf *memberlist.Config) { conf.Delegate = app })
		maps := openMaps(append(c.nodes, n))
		c.mustStart(n)
		if err := maps[2].Put("milk", price{100}); err != nil {
			t.Fatal(err)
		}
		if err := maps[0].Put("tea", price{250}); err != nil {
			t.Fatal(err)
		}
		app.queue.QueueBroadcast(bytesBroadcast("from app"))
		old.queue.QueueBroadcast(bytesBroadcast("from old"))
		if err := n.Memberlist().SendReliable(list.LocalNode(), []byte("direct")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if v, _ := maps[2].Get("tea"); v.Cents != 250 {
			t.Errorf("the members that use the package do not agree: %v", v)
		}
		for _, m := range n.Memberlist().Members() {
			if m.Name == "n2" && string(m.Meta) != "meta" {
				t.Errorf("the metadata of the application is %q", m.Meta)
			}
		}
		for name, check := range map[string]struct {
			got  []string
			want []string
		}{
			"without the package": {old.received(), []string{"from app", "direct"}},
			"with the package":    {app.received(), []string{"from old"}},
		} {
			all := strings.Join(check.got, "\n")
			for _, want := range check.want {
				if !strings.Contains(all, want) {
					t.Errorf("the delegate %s did not receive %q", name, want)
				}
			}
			if strings.Contains(all, string(prefix)) {
				t.Errorf("the delegate %s received a message of this package", name)
			}
		}
	})
}

// upgraded is a member of TestRollingUpgrade, before or after its upgrade.
type upgraded struct {
	app  *recorder
	list *memberlist.Memberlist
	data *Map[price]  // nil before the upgrade, when the member does not use this package
	stop func() error // leaves the cluster and shuts the member down
}

// startOld starts a member that does not use this package.
func (c *testCluster) startOld(name string, events memberlist.EventDelegate) *upgraded {
	c.t.Helper()
	m := &upgraded{app: newRecorder()}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput, conf.Delegate, conf.Events = name, c.net.Transport(name), io.Discard, m.app, events
	list, err := memberlist.Create(conf)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = list.Shutdown() })
	m.list, m.stop = list, func() error { return errors.Join(list.Leave(time.Second), list.Shutdown()) }
	return m
}

// startNew starts a member that uses this package.
func (c *testCluster) startNew(name string, events memberlist.EventDelegate) *upgraded {
	c.t.Helper()
	m := &upgraded{app: newRecorder()}
	n := c.newWith(name, func(conf *memberlist.Config) { conf.Delegate, conf.Events = m.app, events })
	n.opts.Seeds = fixedSeeds(c.net.Addr("n0"), c.net.Addr("n1"))
	m.data = OpenMap[price](n, "prices")
	c.mustStart(n)
	m.list, m.stop = n.Memberlist(), n.Close
	return m
}

// deathCounter counts how often members were declared dead.
type deathCounter struct{ count atomic.Int32 }

func (d *deathCounter) NotifyJoin(*memberlist.Node)   {}
func (d *deathCounter) NotifyUpdate(*memberlist.Node) {}
func (d *deathCounter) NotifyLeave(m *memberlist.Node) {
	if m.State == memberlist.StateDead {
		d.count.Add(1)
	}
}

// TestRollingUpgrade replaces the members of a cluster one by one by members
// that use this package. No member may fail, and each delegate receives the
// messages of the application and no others.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		const size = 4
		deaths := new(deathCounter)
		var members []*upgraded
		for i := range size {
			members = append(members, c.startOld(fmt.Sprint("n", i), deaths))
			if _, err := members[i].list.Join([]string{c.net.Addr("n0")}); err != nil {
				t.Fatal(err)
			}
		}
		for i := range size {
			if err := members[i].stop(); err != nil {
				t.Fatal(err)
			}
			members[i] = c.startNew(fmt.Sprint("n", i), deaths)
			c.put(members[i].data, fmt.Sprint("key", i), i+1)
			members[i].app.queue.QueueBroadcast(bytesBroadcast(fmt.Sprint("message ", i)))
			time.Sleep(30 * time.Second)
			for j, m := range members {
				text := strings.Join(m.app.received(), "\n")
				if strings.Contains(text, string(prefix)) {
					t.Errorf("the delegate of member %d received a message of this package; the member uses the package: %v", j, m.data != nil)
				}
				if j != i && !strings.Contains(text, fmt.Sprint("message ", i)) {
					t.Errorf("member %d did not receive the application's message %d", j, i)
				}
				if n := m.list.NumMembers(); n != size {
					t.Errorf("member %d knows %d members, want %d", j, n, size)
				}
				for key := range i + 1 {
					if m.data != nil {
						c.waitForValue(0, []*Map[price]{m.data}, fmt.Sprint("key", key), key+1)
					}
				}
			}
		}
		if n := deaths.count.Load(); n > 0 {
			t.Errorf("members were declared dead %d times", n)
		}
	})
}

// TestRolledBackMember replaces a member by a process that does not use this package.
// Then another member opens a map that only the previous process had. Wait must not
// wait for it forever.
func TestRolledBackMember(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		openMaps(c.nodes[2:])
		time.Sleep(time.Minute)
		if err := c.nodes[2].Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := c.startOld("n2", nil).list.Join([]string{c.net.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		begun := time.Now()
		if _, err := openMaps(c.nodes[:1])[0].Wait(t.Context()); err != nil || time.Since(begun) > 15*time.Second {
			t.Errorf("after %v, Wait returns %v", time.Since(begun), err)
		}
	})
}

// TestRestartWithoutPackage closes two members, and starts them again at once. Only
// the one that still uses this package may remain listed and have a value.
func TestRestartWithoutPackage(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		set := func(n *Node) *MemberMap[int] {
			loads := OpenMemberMap[int](n, "load")
			if err := loads.Set(1); err != nil {
				t.Fatal(err)
			}
			return loads
		}
		loads := set(c.nodes[0])
		for _, n := range c.nodes[1:] {
			set(n)
			time.Sleep(5 * time.Second)
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
		set(c.start("n1"))
		if _, err := c.startOld("n2", nil).list.Join([]string{c.net.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(90 * time.Second)
		for name, want := range map[string]bool{"n1": true, "n2": false} {
			_, listed := c.nodes[0].Member(name)
			if _, hasValue := loads.Get(name); listed != want || hasValue != want {
				t.Errorf("%s is listed: %v, has a value: %v; want %v", name, listed, hasValue, want)
			}
		}
	})
}
