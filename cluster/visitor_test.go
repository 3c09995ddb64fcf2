package cluster

import (
	"testing"
	"time"
)

// The only replica is absent for longer than TombstoneTTL. A visitor that starts
// meanwhile has never seen its keys, so their absence there is no deletion.
func TestReplicaKeepsItsKeysBesideNewVisitor(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 2, Options{TombstoneTTL: 2 * time.Minute}, func(t *testing.T, c *testCluster) {
		maps := append(c.startWithMap("replica"), c.startVisitor("first"))
		c.put(maps[0], "kept", 1)
		c.putAndDelete(maps[0])
		c.waitForValue(0, maps, "kept", 1)
		for _, n := range c.nodes[2:] {
			_ = n.Close() // no other replica confirms the data
		}
		c.putAndDelete(c.startVisitor("second"))
		time.Sleep(3 * c.opts.TombstoneTTL)

		returned := c.startWithMap("replica")[0]
		time.Sleep(time.Minute)
		if _, ok := returned.Get("kept"); !ok {
			t.Error("the only replica has discarded a key that nobody has deleted, because a visitor lacks it")
		}
	})
}

// startVisitor is startWithMap for a visitor without a disk.
func (c *testCluster) startVisitor(name string) *Map[price] {
	opts, dir := c.opts, c.dir
	defer func() { c.opts, c.dir = opts, dir }()
	c.opts.Visitor, c.dir = true, ""
	return c.startWithMap(name)[0]
}

// putAndDelete leaves a tombstone, and waits until the members have compared maps.
func (c *testCluster) putAndDelete(m *Map[price]) {
	c.put(m, "deleted", 1)
	if err := m.Delete("deleted"); err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(time.Minute)
}
