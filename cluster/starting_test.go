package cluster

import (
	"errors"
	"testing"
	"time"
)

// A node takes calls while its Start waits for a seed that it cannot reach.
func TestCallsWhileStarting(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		c.put(openMaps(c.nodes)[0], "tea", 250)
		c.net.Partition([]string{"n0"}, []string{"n1"})
		n := c.new("n1")
		m, load := openMaps([]*Node{n})[0], OpenMemberMap[int](n, "load")
		c.put(m, "tea", 1)
		c.put(m, "milk", 1)
		started := make(chan error)
		go func() { started <- n.Start(t.Context()) }()
		time.Sleep(5 * time.Second)

		_, _, lookupErr := m.Lookup("absent")
		_, _, memberErr := load.Lookup("n0")
		for call, err := range map[string]error{
			"Lookup": lookupErr, "MemberMap.Lookup": memberErr,
			"Put": m.Put("tea", price{2}), "PutTTL": m.PutTTL("tea", price{2}, time.Hour), "Delete": m.Delete("tea"),
			"Update": m.Update("tea", func(old price, _ bool) (price, error) {
				t.Error("Update calls its function without the cluster's value")
				return old, nil
			}),
			"Put into a new map": OpenMap[int](n, "new").Put("k", 1),
		} {
			if !errors.Is(err, ErrNotLoaded) {
				t.Errorf("%s returns %v, want ErrNotLoaded", call, err)
			}
		}
		if err := load.Set(1); err != nil {
			t.Errorf("Set returns %v, although its value depends on no other", err)
		}

		c.net.Heal()
		if err := <-started; err != nil {
			t.Fatal(err)
		}
		all := append(openMaps(c.nodes), m)
		c.waitForValue(0, all, "tea", 250)
		c.waitForValue(10*time.Second, all, "milk", 1)
		c.increment(m, "tea")
		c.waitForValue(10*time.Second, all, "tea", 251)
	})
}

// Start waits only for a further member, so the map is usable.
func TestLoadedMapWhileStarting(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		c.put(maps[0], "tea", 250)
		c.start("n1")
		maps = append(maps, openMaps(c.nodes[1:])...)
		time.Sleep(time.Minute)
		n := c.new("n2")
		n.opts.MinMembers, n.opts.BootstrapTimeout = 4, time.Minute
		m := openMaps([]*Node{n})[0]
		started := make(chan error)
		go func() { started <- n.Start(t.Context()) }()
		time.Sleep(5 * time.Second)
		c.increment(m, "tea")
		c.waitForValue(10*time.Second, maps, "tea", 251)
		if err := <-started; !errors.Is(err, ErrTooFewMembers) {
			t.Errorf("Start returns %v", err)
		}
	})
}
