package manualtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

const numKeys = 1000

// A routedCluster runs the router of docs/events.md on each host.
type routedCluster struct {
	*testing.T
	*testbed.Bed
	routers map[*memberlist.Memberlist]*router
}

// withRouters calls f with the members a to d, which serve HTTP on port 8080.
func withRouters(t *testing.T, f func(*routedCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &routedCluster{t, testbed.New(t), make(map[*memberlist.Memberlist]*router)}
		for _, name := range []string{"a", "b", "c", "d"} {
			c.start(name, name, withPort(8080))
		}
		time.Sleep(2 * time.Second)
		f(c)
	})
}

func withPort(port int) []byte {
	encoded, _ := json.Marshal(meta{HTTPPort: port}) // it cannot fail
	return encoded
}

func (c *routedCluster) start(host, name string, metadata []byte) {
	list := c.Create(c.LANConfig(host), func(conf *memberlist.Config) { conf.Name, conf.Meta = name, metadata })
	c.routers[list] = new(router)
	go c.routers[list].follow(c.Context(), list)
	c.Join(list, "a")
}

// owners returns the owner of each key after a delay. All members must agree on it.
func (c *routedCluster) owners(after time.Duration) map[string]string {
	c.Helper()
	synctest.Sleep(after)
	want := c.ownersAt("a")
	for host := range c.Nodes {
		if !maps.Equal(c.ownersAt(host), want) {
			c.Fatalf("%s and a route differently", host)
		}
	}
	return want
}

func (c *routedCluster) ownersAt(host string) map[string]string {
	owners := make(map[string]string)
	for i := range numKeys {
		key := fmt.Sprint("key", i)
		owners[key], _ = c.routers[c.Nodes[host]].owner(key)
	}
	return owners
}

// wantAddress checks where the router of a sends a member's keys.
func (c *routedCluster) wantAddress(name, host string, port uint16) {
	c.Helper()
	want := netip.AddrPortFrom(netip.MustParseAddrPort(c.Addr(host)).Addr(), port).String()
	for key, owner := range c.ownersAt("a") {
		if _, addr := c.routers[c.Nodes["a"]].owner(key); owner == name && addr != want {
			c.Fatalf("%s is sent to %s, want %s", key, addr, want)
		}
	}
}

func shares(owners map[string]string) map[string]int {
	counts := make(map[string]int)
	for _, name := range owners {
		counts[name]++
	}
	return counts
}

func TestRouterSpreadsKeysEvenly(t *testing.T) {
	withRouters(t, func(c *routedCluster) {
		counts := shares(c.owners(0))
		for name := range c.Nodes {
			if counts[name] < numKeys/5 {
				c.Errorf("the members have %v of the keys", counts)
			}
			c.wantAddress(name, name, 8080)
		}
	})
}

func TestRouterMovesOnlyTheKeysOfOneMember(t *testing.T) {
	withRouters(t, func(c *routedCluster) {
		before := c.owners(0)
		for _, step := range []struct {
			member   string
			hasKeys  bool // afterwards
			change   func()
			settling time.Duration
		}{
			{"b", false, func() { c.Crash("b"); c.Stop("b") }, 200 * time.Millisecond},
			{"e", true, func() { c.start("e", "e", withPort(8080)) }, 200 * time.Millisecond},
			{"c", false, func() { check(c.T, c.Nodes["c"].Leave(time.Second)); c.Stop("c") }, 0},
			{"d", false, func() { c.Partition([]string{"d"}); c.Stop("d") }, 10 * time.Second},
		} {
			step.change()
			after := c.owners(step.settling)
			for key := range after {
				if before[key] != after[key] && before[key] != step.member && after[key] != step.member {
					c.Fatalf("%s has moved from %s to %s because of %s", key, before[key], after[key], step.member)
				}
			}
			if count := shares(after)[step.member]; count > 0 != step.hasKeys {
				c.Errorf("%s has %d keys", step.member, count)
			}
			before = after
		}
	})
}

func TestRouterKeepsTheKeysOfAMemberThatMoves(t *testing.T) {
	withRouters(t, func(c *routedCluster) {
		before := c.owners(0)
		c.Stop("b")
		c.start("elsewhere", "b", withPort(8081))
		check(c.T, c.Nodes["c"].UpdateMeta(c.Context(), withPort(8082)))
		if !maps.Equal(c.owners(10*time.Second), before) {
			c.Error("keys have moved")
		}
		c.wantAddress("b", "elsewhere", 8081)
		c.wantAddress("c", "c", 8082)
	})
}

func TestRouterFollowsAfterLeave(t *testing.T) {
	withRouters(t, func(c *routedCluster) {
		for _, host := range []string{"a", "b", "c", "d"} {
			check(c.T, c.Nodes[host].Leave(time.Second))
			time.Sleep(time.Second)
			counts := shares(c.ownersAt(host))
			if isLast := host == "d"; counts[host] > 0 || isLast != (counts[""] == numKeys) {
				c.Errorf("%s has left, and routes to %v", host, counts)
			}
		}
	})
}

func TestRouterSkipsMembersWithoutAPort(t *testing.T) {
	withRouters(t, func(c *routedCluster) {
		before := c.owners(0)
		for i, metadata := range []string{"", "role=cache", `{"Role":"cache"}`, `{"HTTPPort":"80"}`} {
			c.start(fmt.Sprint("other", i), fmt.Sprint("other", i), []byte(metadata))
		}
		if !maps.Equal(c.owners(time.Second), before) {
			c.Error("keys have moved")
		}
	})
	if name, addr := new(router).owner("key"); name != "" || addr != "" {
		t.Errorf("a router without members returns %q and %q", name, addr)
	}
}

func TestRouterHasAnOwnerOnEachSideOfAPartition(t *testing.T) {
	withRouters(t, func(c *routedCluster) {
		before := c.owners(0)
		c.Partition([]string{"a", "b"})
		time.Sleep(time.Minute)
		if left, right := shares(c.ownersAt("a")), shares(c.ownersAt("c")); left["a"]+left["b"] != numKeys || right["c"]+right["d"] != numKeys {
			c.Errorf("the sides route to %v and %v", left, right)
		}
		c.Heal()
		if !maps.Equal(c.owners(time.Minute), before) {
			c.Error("the keys have not returned")
		}
	})
}
