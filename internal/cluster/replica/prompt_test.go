package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

func TestGossipReplacesLostBurst(t *testing.T) {
	g := newGroup(t, 6, Map)
	g.lose = func(_, _ int, msg []byte) bool { return kindOf(msg) == format.Burst }
	g.put(0, "key", "value")
	g.run(10 * time.Millisecond)
	g.want("key", "value")
}

// farLink is the Link of a member in one of several regions.
type farLink struct{ idealLink }

func (farLink) IsFar() bool { return true }

func TestGossipAloneWhereTreeIsLate(t *testing.T) {
	for name, prepare := range map[string]func(*group){
		"between regions":  func(g *group) { g.members[0].Link = farLink{} },
		"with a selection": func(g *group) { g.members[0].HasSelection = true },
		"after a join":     func(g *group) { g.members[0].Joined(g.time(0), "new") },
	} {
		g := newGroup(t, 3, Map)
		prepare(g)
		g.put(0, "key", "value")
		g.run(100 * time.Millisecond)
		if g.want("key", "value"); g.bytes[format.Burst] > 0 {
			t.Errorf("%s, a small change takes the tree", name)
		}
	}
}

func TestHotKeySendsOnlyLatestValue(t *testing.T) {
	for _, kind := range []Kind{Map, MemberMap} {
		for _, size := range []int{50, 5000} {
			const changes = 1000 // in a second
			g, r := newDirectGroup(t, 2, kind)
			var value string
			for i := range changes {
				value = fmt.Sprint(i, strings.Repeat("v", size))
				g.put(0, name(0), value)
				g.run(time.Second / changes)
			}
			g.run(20 * time.Millisecond)
			g.want(name(0), value)
			if sent := len(r.msgs) + g.bytes[format.Burst]/size; sent > changes/6 {
				t.Errorf("of %d values of %d bytes, about %d are sent", changes, size, sent)
			}
		}
	}
}

func TestKeyThatIsWrittenTwiceIsNotHot(t *testing.T) {
	g, r := newDirectGroup(t, 2, Map)
	for range 20 {
		g.put(0, "key", "value")
		g.delete(0, "key")
		g.run(50 * time.Millisecond)
	}
	if len(r.msgs) != 40 {
		t.Errorf("%d of 40 changes have taken the direct route", len(r.msgs))
	}
}

func TestSmallChangesOnTreeDelayNoComparison(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.unnoticed(time.Millisecond, func() { g.put(0, "lost", "v") })
	for i := range 40 {
		g.put(0, fmt.Sprint(i), "value")
		g.run(100 * time.Millisecond)
	}
	g.want("lost", "v")
}
