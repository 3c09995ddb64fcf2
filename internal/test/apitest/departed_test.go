package apitest

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// The request of b's periodic push/pull has arrived, and b departs during the slow
// response. Nothing would ever delete its entry a second time.
func TestEntryDeletedInNotifyLeaveStaysDeleted(t *testing.T) {
	for name, depart := range map[string]func(*setCluster){
		"the member leaves": func(c *setCluster) { _ = c.Nodes["b"].Leave(5 * time.Second) },
		"its host is lost":  func(c *setCluster) { c.split("b") },
		"another member takes its place": func(c *setCluster) {
			c.Join(c.create("c"), "a")
			_ = c.Nodes["b"].Leave(5 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSets(t, "a b", func(t *testing.T, c *setCluster) {
				a := c.sets["a"]
				a.padding.Store(1_000_000)
				a.copies.Store(0)
				c.sets["b"].add("b")
				c.limitLines("b", 256*memberlisttest.Kbit)
				if !holdsWithin(time.Minute, func() bool { return a.copies.Load() > 0 }) {
					t.Fatal("b begins no push/pull")
				}
				depart(c)
				c.Stop("b")
				time.Sleep(time.Minute)
				if a.has("b") {
					t.Error("the entry that the program has deleted in NotifyLeave is back for good: the member's state was merged after its departure")
				}
			}, deletingDeparted)
		})
	}
}

// deletingDeparted deletes a member's key in NotifyLeave. Only b begins periodic
// push/pulls, and they outlast the detection of a failure.
func deletingDeparted(s *keySet, c *memberlist.Config) {
	c.Events = &nodetest.App{Leave: func(n *memberlist.Node) { s.keys.Delete(n.Name) }}
	c.TCPTimeout = 30 * time.Second
	if c.Name != "b" {
		rarePushPulls(s, c)
	}
}
