package replica

import (
	"fmt"
	"testing"
	"time"
)

// Members 1 and 2 are restarted in turn, without their data.
func TestGoneValueEndsOnTime(t *testing.T) {
	const tolerance = 2 * time.Second
	for name, depart := range map[string]func(*group){
		"fails":  func(g *group) { g.stop(0) },
		"leaves": func(g *group) { g.leave(0) },
		"restarts without the map": func(g *group) {
			g.kind = Map
			g.start(0, nil)
			g.kind = MemberMap
		},
	} {
		for _, pause := range []time.Duration{time.Second, 20 * time.Second, time.Hour} {
			t.Run(fmt.Sprint(name, ", a restart every ", pause), func(t *testing.T) {
				g := newGroup(t, 3, MemberMap, withoutDisks)
				g.put(0, "m0", "v")
				g.run(time.Second)
				depart(g)
				for since, next := time.Duration(0), 1; since < GoneTimeout+tolerance; {
					g.run(time.Second)
					if since += time.Second; since%pause == 0 {
						g.start(next, nil)
						next = 3 - next
					}
					if since == GoneTimeout-tolerance && (g.get(1, "m0") != "v" || g.get(2, "m0") != "v") {
						t.Errorf("the value is gone after %v", since)
					}
				}
				if g.get(1, "m0") != "" || g.get(2, "m0") != "" {
					t.Error("the value stays")
				}
			})
		}
	}
}

// The time of a short absence does not count for the next one, on no member.
func TestReturnedMemberKeepsValue(t *testing.T) {
	g := newGroup(t, 3, MemberMap, withoutDisks)
	g.put(0, "m0", "v")
	g.run(time.Second)
	version := g.spaces[0].Find("m0").Version
	for range 3 {
		g.partition(1)
		g.run(GoneTimeout / 2)
		g.start(1, nil)
		g.run(GoneTimeout / 3)
		g.partition()
		g.run(time.Second)
	}
	g.run(2 * GoneTimeout)
	g.want("m0", "v")
	if g.spaces[0].Find("m0").Version != version {
		t.Error("the value was removed, and its member has set it again")
	}
}
