package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// The network loses long packets, and the digests of many spaces are long. A
// change that was lost must arrive nevertheless, without a further one.
func TestRepairWithoutLongPackets(t *testing.T) {
	g := newGroup(t, 2, Map)
	for i, m := range g.members {
		for n := range 40 {
			_, err := m.Open(g.time(i), Map, fmt.Sprint("other-map-", n))
			g.must(err)
		}
	}
	g.run(time.Minute)
	g.lose = func(int, int, []byte) bool { return true }
	g.must(g.members[0].Put(g.time(0), g.spaces[0], "key", "value", 0))
	g.run(2 * afterChange * changedInterval)
	g.lose = func(_, _ int, msg []byte) bool {
		decoded, err := format.Decode(msg[len(Prefix):])
		g.must(err)
		return len(msg) > 600 && !decoded.NeedsStream()
	}
	g.run(time.Minute)
	if _, ok := g.spaces[1].Get("key"); !ok {
		t.Error("the change has not arrived")
	}
}
