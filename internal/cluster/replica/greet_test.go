package replica

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// Two members join, and the later one fails at once. The other one must still
// be asked whether it shares data, later less and less often.
func TestUnannouncedMemberIsGreeted(t *testing.T) {
	m := NewMember(Options{Self: "self", MaxBytes: 1 << 20, MaxBroadcast: 900, Rand: rand.New(rand.NewPCG(1, 2))})
	m.Start(Time{})
	m.Running(Time{})
	m.Joined(Time{}, "stays")
	m.Joined(Time{}, "fails")
	m.Left(Time{}, "fails")
	var early, late int // messages in the first minute, and in the last of four hours
	for now := time.Duration(0); now < 4*time.Hour; now += time.Second {
		m.Tick(Time{Now: now})
		for _, msg := range m.Take().Messages {
			if msg.To == "stays" && now < time.Minute {
				early++
			} else if msg.To == "stays" && now > 3*time.Hour {
				late++
			}
		}
	}
	if early < 4 || late > early {
		t.Errorf("%d messages in the first minute, and %d in the fourth hour", early, late)
	}
}

// Only a member that has stayed silent is also greeted in the older format, and
// a current one does not answer in it.
func TestCurrentMembersUseCurrentFormat(t *testing.T) {
	for _, silence := range []time.Duration{0, 3 * time.Second} {
		g := newGroup(t, 3, Map)
		g.fill(0, 100, "v")
		g.stop(2)
		g.run(3 * GoneTimeout)
		g.create(2)
		silentUntil, older := g.now+silence, 0
		g.lose = func(from, to int, msg []byte) bool {
			if kind := kindOf(msg); kind < format.Broadcast {
				older++
				if kind != olderDigests || silence == 0 {
					t.Errorf("after a silence of %v, m%d sends a message of kind %d", silence, from, kind)
				}
			}
			return g.now < silentUntil
		}
		g.join(2, nil)
		g.settle(2)
		g.run(time.Minute)
		if g.wantEqual(); silence > 0 && older == 0 {
			t.Error("a silent member is not greeted in the older format")
		}
	}
}

// Start must not give up before an older member was asked in its format, but
// must give up on one that shares no data.
func TestSearchIncludesOlderMembers(t *testing.T) {
	m := NewMember(Options{Self: "self", MaxBytes: 1 << 20, MaxBroadcast: 900, Rand: rand.New(rand.NewPCG(1, 2))})
	m.Start(Time{})
	m.Joined(Time{}, "silent")
	m.Searched(Time{})
	wasAsked := false
	for now := time.Duration(0); ; now += 50 * time.Millisecond {
		m.Tick(Time{Now: now})
		if other, _ := m.Found(); !other {
			break
		}
		if now > 5*time.Second {
			t.Fatal("the search does not end")
		}
		wasAsked = wasAsked || slices.ContainsFunc(m.Take().Messages, func(x Message) bool { return kindOf(x.Msg) == olderDigests })
	}
	if !wasAsked {
		t.Error("the search ends without a greeting in the older format")
	}
}
