package replica

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/spread"
)

// route is a Direct that keeps all messages for the test to deliver.
type route struct{ msgs [][]byte }

func (r *route) Offer(msg []byte) bool {
	r.msgs = append(r.msgs, msg)
	return true
}

// newDirectGroup returns a group whose members share a route.
func newDirectGroup(t *testing.T, n int, kind Kind) (*group, *route) {
	r := new(route)
	return newGroup(t, n, kind, func(g *group) { g.options.Direct = r }), r
}

// sendDirectly passes messages of the route to members.
func (g *group) sendDirectly(msgs [][]byte, to ...int) {
	g.t.Helper()
	for _, i := range to {
		for _, msg := range msgs {
			g.must(g.members[i].ReceiveDirect(g.time(i), msg[len(Prefix):]))
		}
	}
}

func TestDirectChangeIsNotGossiped(t *testing.T) {
	g, r := newDirectGroup(t, 4, Map)
	g.put(0, "key", "value")
	g.sendDirectly(r.msgs, 1, 2, 3)
	g.want("key", "value")
	if g.run(time.Second); g.broadcasts > 0 {
		t.Errorf("the members have sent %d broadcasts", g.broadcasts)
	}
}

func TestSecondCopyReplacesLostPacket(t *testing.T) {
	for _, c := range []struct {
		name        string
		keys, bytes int
		kind        format.Kind
	}{{"few", 1, 10, format.Broadcast}, {"many", 500, 10, format.Burst}} {
		t.Run(c.name, func(t *testing.T) {
			g, r := newDirectGroup(t, 6, Map)
			value := strings.Repeat("v", c.bytes)
			g.fill(0, c.keys, value)
			g.sendDirectly(r.msgs, 1, 2, 5) // two in a row lack them
			g.run(2*spread.CopyDelay + 10*time.Millisecond)
			g.want("key0", value)
			g.wantEqual()
			if len(r.msgs) != c.keys || g.bytes[c.kind] == 0 {
				t.Errorf("%d changes have taken the route, and the bytes by kind are %v", len(r.msgs), g.bytes)
			}
		})
	}
}

// All packets are lost, those of gossip too.
func TestLostChangesDoNotCrawl(t *testing.T) {
	g, _ := newDirectGroup(t, 12, Map)
	g.lose = func(_, _ int, msg []byte) bool { return format.Kind(msg[len(Prefix)]) != format.Burst }
	g.fill(0, 120, strings.Repeat("v", 300))
	g.run(spread.CopyDelay + 20*time.Millisecond)
	g.wantEqual()
}

// A topic's packet also has the messages just before its own.
func TestLongPacketsAvoidRoute(t *testing.T) {
	for _, size := range []int{600, 1250} {
		g, r := newDirectGroup(t, 3, Topic)
		for range 5 {
			_, err := g.members[0].Publish(g.time(0), g.spaces[0], strings.Repeat("v", size))
			g.must(err)
			g.run(100 * time.Millisecond)
		}
		for _, msg := range r.msgs {
			if len(msg) > 1200 {
				t.Fatalf("with values of %d bytes, the route gets a message of %d", size, len(msg))
			}
		}
	}
}

func TestSecondCopyInPacketMayBeLost(t *testing.T) {
	g, r := newDirectGroup(t, 6, Map)
	g.lose = func(from, to int, _ []byte) bool { return from == 2 && to == 3 }
	g.put(0, "key", "value")
	g.sendDirectly(r.msgs, 1, 2, 4, 5)
	g.run(spread.CopyDelay)
	g.want("key", "value")
}

func TestSecondCopiesDelayNoComparison(t *testing.T) {
	g, r := newDirectGroup(t, 3, Map)
	g.fill(0, 100, "value")
	g.sendDirectly(r.msgs, 1, 2)
	g.run(spread.CopyDelay)
	if m := g.members[1]; g.spaces[1].Burst.Lasts(m.now) {
		t.Error("second copies count as a burst, so comparisons wait for as long as a member writes")
	}
}

func TestClosingMemberSendsSecondCopiesAtOnce(t *testing.T) {
	g, _ := newDirectGroup(t, 3, Map)
	g.put(0, "key", "value")
	g.members[0].Close(g.time(0))
	g.run(5 * time.Millisecond)
	if g.want("key", "value"); g.members[0].IsSending() {
		t.Error("the member still has something to send")
	}
}

func TestFrequentChangesNeedRouteOnAllMembers(t *testing.T) {
	const keys = 100
	t.Run("a member lacks the route", func(t *testing.T) {
		g, r := newDirectGroup(t, 3, Map)
		g.options.Direct = nil
		g.restart(2)
		g.run(time.Second)
		if g.fill(0, keys, "value"); len(r.msgs) == 0 || len(r.msgs) > keys/4 {
			t.Errorf("%d changes have taken the route, want the few that gossip would carry", len(r.msgs))
		}
		g.run(50 * time.Millisecond)
		g.wantEqual()
	})
	t.Run("few have the space", func(t *testing.T) {
		g, r := newDirectGroup(t, 5, Map)
		sp, err := g.members[0].Open(g.time(0), MemberMap, "rare")
		g.must(err)
		g.run(20 * time.Second)
		for i := range keys {
			g.must(g.members[0].Put(g.time(0), sp, name(0), fmt.Sprint(i), 0))
		}
		if len(r.msgs) == 0 || len(r.msgs) > keys/4 {
			t.Errorf("%d changes have taken the route, want the few that gossip would carry", len(r.msgs))
		}
	})
}

// Each packet takes up to 15 ms, and every fifth one is lost.
func TestDirectMessagesKeepOrder(t *testing.T) {
	for _, pause := range []time.Duration{3 * time.Millisecond, 50 * time.Millisecond} {
		const count = 101
		g, r := newDirectGroup(t, 2, Topic)
		type arrival struct {
			at  time.Duration
			msg []byte
		}
		var arrivals []arrival
		jitter := rand.New(rand.NewPCG(1, 2))
		g.lose = func(int, int, []byte) bool { return true }
		for i := range count {
			_, err := g.members[0].Publish(g.time(0), g.spaces[0], "message")
			if g.must(err); len(r.msgs) != i+1 {
				t.Fatalf("with a pause of %v, message %d has not taken the route", pause, i)
			}
			if i%5 != 3 {
				arrivals = append(arrivals, arrival{g.now + time.Duration(jitter.Int64N(int64(15*time.Millisecond))), r.msgs[i]})
			}
			g.run(pause)
		}
		slices.SortFunc(arrivals, func(a, b arrival) int { return cmp.Compare(a.at, b.at) })
		var keys []string
		for _, a := range arrivals {
			g.sendDirectly([][]byte{a.msg}, 1)
			for _, c := range g.members[1].Take().Changes {
				keys = append(keys, c.Key)
			}
		}
		if len(keys) != count || !slices.IsSorted(keys) {
			t.Errorf("with a pause of %v, %d of %d messages have arrived; in order: %t", pause, len(keys), count, slices.IsSorted(keys))
		}
	}
}
