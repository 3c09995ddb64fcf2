package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// wantIgnored checks the result of Map.Wait, and that Wait takes less than a
// second.
func (c *testCluster) wantIgnored(m *Map[price], want ...string) {
	c.t.Helper()
	begun := time.Now()
	ignored, err := m.Wait(c.t.Context())
	slices.Sort(ignored)
	if err != nil || !slices.Equal(ignored, want) || time.Since(begun) > time.Second {
		c.t.Errorf("after %v, Wait returns %q, %v, want %q", time.Since(begun), ignored, err, want)
	}
}

// increment adds a cent to a price.
func (c *testCluster) increment(m *Map[price], key string) {
	c.t.Helper()
	if err := m.Update(key, func(old price, _ bool) (price, error) { return price{old.Cents + 1}, nil }); err != nil {
		c.t.Fatal(err)
	}
}

// TestPutBeforeStart puts values before Start. They must stay on the first node.
// On other nodes they must fill only the keys without a value, even if the clock
// of the node that joins is ahead.
func TestPutBeforeStart(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		joining := c.new("n1")
		late := openMaps([]*Node{joining})
		c.put(late[0], "both", 1) // earlier than on the first node
		time.Sleep(time.Second)
		maps := c.startWithDefaults("n0", "both", "first", "deleted")
		c.waitForValue(0, maps, "first", 2)
		c.wantIgnored(maps[0])
		time.Sleep(time.Minute)
		if err := maps[0].Delete("deleted"); err != nil {
			t.Fatal(err)
		}
		c.put(late[0], "absent", 1)
		c.put(late[0], "deleted", 1)
		c.put(late[0], "first", 1)
		c.put(late[0], "first", 3) // a change of its own value
		c.mustStart(joining)
		c.wantIgnored(late[0], "both", "first")
		c.wantIgnored(late[0]) // each key is returned once
		all := append(maps, late...)
		c.waitForValue(10*time.Second, all, "absent", 1)
		c.waitForValue(10*time.Second, all, "deleted", 1)
		c.waitForValue(0, all, "both", 2)
		c.waitForValue(0, all, "first", 2)
		c.put(late[0], "both", 4) // now it has seen the value
		c.waitForValue(10*time.Second, all, "both", 4)
	})
}

// startWithDefaults puts the value 2 for each key before it starts a node.
func (c *testCluster) startWithDefaults(name string, keys ...string) []*Map[price] {
	n := c.new(name)
	maps := openMaps([]*Node{n})
	for _, key := range keys {
		c.put(maps[0], key, 2)
	}
	c.add(n)
	return maps
}

// TestMapOpenedLate opens a map on a running node and changes it immediately.
// Each change must take effect, and an Update must see the value of the others.
func TestMapOpenedLate(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Latency: 20 * time.Millisecond})
		maps := openMaps(c.nodes[:1])
		c.put(maps[0], "tea", 250)
		c.put(maps[0], "milk", 100)
		time.Sleep(time.Minute)
		for _, n := range c.nodes[1:] {
			n.mu.Lock()
			n.clock.start = n.clock.start.Add(-time.Second) // the clocks need not agree
			n.mu.Unlock()
			late := openMaps([]*Node{n})[0]
			c.increment(late, "tea")
			c.put(late, "milk", 1)
			c.wantIgnored(late)
			maps = append(maps, late)
		}
		c.waitForValue(10*time.Second, maps, "tea", 252)
		c.waitForValue(10*time.Second, maps, "milk", 1)
	})
}

// TestPutAfterRestart changes a restored value before the member has joined. This
// is a change as in a partition, so the later one wins.
func TestPutAfterRestart(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 3, Options{}, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		time.Sleep(30 * time.Second) // until all members have compared the empty maps
		setClock(c.nodes[1], -5*time.Hour)
		c.put(maps[0], "tea", 1)
		c.waitForValue(10*time.Second, maps, "tea", 1)
		time.Sleep(time.Second)
		c.kill("n2")
		c.put(maps[1], "tea", 2)
		restarted := c.newWith("n2", func(conf *memberlist.Config) { conf.MayStartEmpty = true }) // does not wait to be found
		restarted.opts.Seeds = nil
		maps[2] = openMaps([]*Node{restarted})[0]
		c.mustStart(restarted)
		c.waitForValue(0, maps[2:], "tea", 1)
		c.put(maps[2], "tea", 3)
		c.put(maps[2], "tea", 4)
		if _, err := restarted.Memberlist().Join([]string{c.net.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		c.waitForValue(10*time.Second, maps, "tea", 4)
		c.wantIgnored(maps[2])
	})
}

// TestMapOpenedDuringMerge opens a map on a member when another cluster, which has
// the map, has just joined. An Update must see the value of that cluster.
func TestMapOpenedDuringMerge(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		other := c.new("other")
		other.opts.Seeds = nil
		maps := openMaps([]*Node{other})
		c.mustStart(other)
		c.put(maps[0], "tea", 250)
		time.Sleep(time.Minute)
		c.net.SetAll(memberlisttest.Conditions{Latency: 20 * time.Millisecond})
		if _, err := other.Memberlist().Join([]string{c.net.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		maps = append(maps, openMaps(c.nodes[:1])...)
		c.increment(maps[1], "tea")
		c.waitForValue(10*time.Second, maps, "tea", 251)
	})
}

// Values of a map that no other member has opened are not early: a member that
// opens the map later must not replace them, although its clock is behind.
func TestOnlyMemberWithMap(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		time.Sleep(time.Minute)
		first := openMaps(c.nodes[:1])
		c.wantIgnored(first[0])
		c.put(first[0], "tea", 250)
		if v := c.nodes[0].Inspect(1)[0].Entries[0]; v.Version < uint64(time.Now().Add(-time.Hour).UnixMicro()) {
			t.Errorf("the version %d is lower than the clock", v.Version)
		}
	})
}

// TestWaitEnds checks that Wait returns if there is nothing to wait for.
func TestWaitEnds(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		c.wantIgnored(openMaps(c.nodes)[0])
		if err := OpenMemberMap[int](c.nodes[0], "load").Wait(t.Context()); err != nil {
			t.Error(err)
		}
		waiting := openMaps([]*Node{c.new("n1")})[0]
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := waiting.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("before Start: %v", err)
		}
		waiting.node.Close()
		if _, err := waiting.Wait(t.Context()); !errors.Is(err, memberlist.ErrShutdown) {
			t.Errorf("after Close: %v", err)
		}
		if _, err := OpenMap[int](c.nodes[0], "").Wait(t.Context()); !errors.Is(err, ErrInvalidName) {
			t.Errorf("an invalid name: %v", err)
		}
	})
}

// TestMemberMapOfRestartedMember restarts a member that does not open its member
// map again. The others must remove the value of the previous process, but keep
// the values of members that are alive.
func TestMemberMapOfRestartedMember(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		var roles []*MemberMap[string]
		for _, n := range c.nodes {
			role := OpenMemberMap[string](n, "role")
			if err := role.Set("role of " + n.conf.Name); err != nil {
				t.Fatal(err)
			}
			roles = append(roles, role)
		}
		time.Sleep(10 * time.Second)
		c.kill("n2")
		time.Sleep(time.Second)
		restarted := c.start("n2")
		time.Sleep(10 * time.Minute)
		for i, role := range roles[:2] {
			if v, ok := role.Get("n2"); ok {
				t.Errorf("n%d has the value %q of the previous process", i, v)
			}
			if v, _ := role.Get("n0"); v != "role of n0" {
				t.Errorf("n%d has the value %q of n0", i, v)
			}
		}
		if err := OpenMemberMap[string](restarted, "role").Set("new"); err != nil {
			t.Fatal(err)
		}
		c.eventually(10*time.Second, "the new value arrives", func() bool { v, _ := roles[0].Get("n2"); return v == "new" })
	})
}

// startMany starts new members at the same time, with a pause between them. Start must
// not return on any of them before it has all keys of the others.
func (c *testCluster) startMany(count int, pause time.Duration, keys int) {
	var starts sync.WaitGroup
	for i := range count {
		n := c.new(fmt.Sprint("new", i))
		n.opts.BootstrapTimeout = 10 * time.Second
		m := openMaps([]*Node{n})[0]
		starts.Go(func() {
			time.Sleep(time.Duration(i) * pause)
			begun := time.Now()
			err := n.Start(c.t.Context())
			if got := len(maps.Collect(m.All())); err != nil || got != keys {
				c.t.Errorf("after %v, Start returns %v with %d of %d keys", time.Since(begun), err, got, keys)
			}
		})
	}
	starts.Wait()
}

// TestManyNewMembers starts several members at the same moment. Most of those that
// they ask are new as well. In some cases, the network loses packets, or the only
// member that has the data is paused.
func TestManyNewMembers(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, test := range map[string]struct {
		members int // that have the data
		pause   time.Duration
		loss    float64
		silent  time.Duration // how long these members are paused
		limit   time.Duration
	}{
		"at once":              {3, 0, 0, 0, time.Second},
		"one after another":    {3, 3 * time.Millisecond, 0, 0, time.Second},
		"slowly":               {3, 30 * time.Millisecond, 0, 0, time.Second},
		"with packet loss":     {1, 0, 0.2, 0, 20 * time.Second},
		"with a paused member": {1, 0, 0, 2 * time.Second, 10 * time.Second},
		"paused for 4 seconds": {1, 10 * time.Millisecond, 0, 4 * time.Second, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			if test.pause > 0 {
				longtest.Require(t)
			}
			run(t, test.members, func(t *testing.T, c *testCluster) {
				known := openMaps(c.nodes[:1])[0]
				const keys = 300
				for i := range keys {
					c.put(known, fmt.Sprint("key", i), 1)
				}
				time.Sleep(30 * time.Second)
				c.net.SetAll(memberlisttest.Conditions{Latency: 20 * time.Millisecond, Loss: test.loss})
				if test.silent > 0 {
					go func() {
						for c.nodes[0].Memberlist().NumMembers() < 3 {
							time.Sleep(time.Millisecond)
						}
						c.net.Pause("n0")
						time.Sleep(test.silent)
						c.net.Resume("n0")
					}()
				}
				begun := time.Now()
				c.startMany(10, test.pause, keys)
				if took := time.Since(begun); took > test.limit {
					t.Errorf("the start took %v", took)
				}
			})
		})
	}
}

// slowTransport limits the rate at which a node sends over streams.
type slowTransport struct{ *memberlisttest.Transport }

func (s slowTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := s.Transport.DialAddressTimeout(to, timeout)
	return slowConn{c}, err
}

type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (int, error) {
	const rate = 300_000 // bytes per second
	time.Sleep(time.Duration(len(b)) * time.Second / rate)
	return c.Conn.Write(b)
}

// TestStartOverSlowLink starts a member that receives the data within half a minute. Start
// must wait for all of it.
func TestStartOverSlowLink(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		first := c.newWith("n0", func(conf *memberlist.Config) {
			conf.Transport = slowTransport{conf.Transport.(*memberlisttest.Transport)}
		})
		data := OpenMap[[]byte](first, "data")
		c.add(first)
		const keys = 200
		random := rand.NewChaCha8([32]byte{}) // its output cannot be compressed
		for i := range keys {
			value := make([]byte, 30_000)
			_, _ = random.Read(value)
			if err := data.Put(fmt.Sprint("key", i), value); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		late := c.new("late")
		received := OpenMap[[]byte](late, "data")
		begun := time.Now()
		c.mustStart(late)
		if got := len(maps.Collect(received.All())); got != keys || time.Since(begun) < 15*time.Second {
			t.Errorf("after %v, Start returns with %d of %d keys", time.Since(begun), got, keys)
		}
	})
}

// TestAllMembersAreNew starts members at the same moment that find no other ones. They
// must not wait for each other.
func TestAllMembersAreNew(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		const nodes = 15
		var addresses []string
		for i := range nodes {
			addresses = append(addresses, c.net.Addr(fmt.Sprint("n", i)))
		}
		var starts sync.WaitGroup
		for i := range nodes {
			n := c.new(fmt.Sprint("n", i))
			m := openMaps([]*Node{n})[0]
			c.put(m, "tea", i)
			starts.Go(func() {
				if took, err := c.startTime(n, addresses...); err != nil || took > 11*time.Second { // each first start takes 10 s
					t.Errorf("after %v, Start returns %v", took, err)
				}
				if _, ok := m.Get("tea"); !ok {
					t.Error("the value that all have put is missing")
				}
			})
		}
		starts.Wait()
	})
}

// TestOpenOnIdleMember opens maps on a member that has been idle for 15 seconds, and
// changes them immediately. The changes must see the values of the other member.
func TestOpenOnIdleMember(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		const maps = 10
		open := func(i, member int) *Map[price] { return OpenMap[price](c.nodes[member], fmt.Sprint("map", i)) }
		for i := range maps {
			c.put(open(i, 0), "tea", 250)
		}
		time.Sleep(time.Minute)
		c.net.SetAll(memberlisttest.Conditions{Latency: 20 * time.Millisecond})
		for i := range maps {
			time.Sleep(time.Second)
			n := c.nodes[1]
			n.mu.Lock()
			n.clock.start = n.clock.start.Add(-15 * time.Second) // as if it had received nothing meanwhile
			n.mu.Unlock()
			late := open(i, 1)
			c.increment(late, "tea")
			c.waitForValue(0, []*Map[price]{late}, "tea", 251)
		}
	})
}
