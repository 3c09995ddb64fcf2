package replica

import (
	"testing"
	"time"
)

// A space is opened when the start has found all data, but has not ended yet. The
// application must wait for its entries.
func TestSpaceOpenedAsStartEnds(t *testing.T) {
	for _, kind := range []Kind{Map, MemberMap} {
		g := newGroup(t, 2, Map)
		g.stop(1)
		theirs, _ := g.create(0).Open(g.time(0), kind, "other")
		g.join(0, nil)
		g.settle(0)
		g.must(g.members[0].Put(g.time(0), theirs, "m0", "v", 0))
		m := g.create(1)
		g.join(1, nil)
		g.run(time.Second)
		sp, _ := m.Open(g.time(1), kind, "other")
		if m.Running(g.time(1)); !sp.IsLoading() {
			t.Errorf("kind %d: the space is in use without its entries", kind)
		}
		g.run(time.Second)
		if v, _ := sp.Get("m0"); sp.IsLoading() || v.Data != "v" {
			t.Errorf("kind %d: the space has %q, and is loading: %v", kind, v.Data, sp.IsLoading())
		}
	}
}
