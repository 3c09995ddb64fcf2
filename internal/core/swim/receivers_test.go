package swim

import (
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func namesOfTargets(targets []Target) (names []string) {
	for _, to := range targets {
		names = append(names, to.Name)
	}
	return names
}

// sendUser returns the receivers of a send to four members.
func (m *testMachine) sendUser() []string {
	to := m.Receivers(m.now, 4).Members
	m.Received(to)
	return namesOfTargets(to)
}

// No member gets a second packet before all have had one.
func TestReceiversTakeTurns(t *testing.T) {
	for _, others := range []int{6, 16} {
		m, _ := newLargeCluster(t, others+1)
		var got []string
		for len(got) < others {
			got = append(got, m.sendUser()...)
		}
		for i, to := range got {
			if first := slices.Index(got, to); first != i%others {
				t.Errorf("among %d others, %s gets packets %d and %d", others, to, first, i)
			}
		}
	}
}

// Recent receivers complete a send in a small cluster, but only while they may
// get gossip.
func TestFormerReceiversAreSkipped(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	m.sendUser()
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
	m.Select(m.now, Selection{Members: []string{"b", "c", "d"}})
	if got, want := slices.Sorted(slices.Values(m.sendUser())), []string{"c", "d"}; !slices.Equal(got, want) {
		t.Errorf("the receivers are %q, want %q", got, want)
	}
	if m.Select(m.now, Selection{}); len(m.sendUser()) > 0 {
		t.Error("there are receivers, although none is selected")
	}
}

// It may be the only way to another zone.
func TestPreferredMemberIsInEachSendOnce(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e", "f", "g", "h")
	m.Select(m.now, Selection{Members: []string{"b", "c", "d", "e", "f", "g"}, Preferred: "h"})
	for range 5 {
		if to := m.sendUser(); len(to) != 4 || to[0] != "h" || slices.Contains(to[1:], "h") {
			t.Errorf("the receivers are %q, want h and three others", to)
		}
	}
}

func TestFewMembersLeaveNoChoiceOfReceivers(t *testing.T) {
	for members, want := range map[int]bool{3: true, 5: true, 6: false} {
		if m, _ := newLargeCluster(t, members); m.Receivers(m.now, 4).Few != want {
			t.Errorf("Few is %v among %d members", !want, members)
		}
	}
}

func TestMembershipNewsPrecedeUserBroadcasts(t *testing.T) {
	m := newMachineAfter(t, "start no-probes; know b c")
	m.run(m.params.GossipInterval, func(*Output) {})
	for i, want := range []bool{true, false} { // the second forward would follow too soon
		m.Alive(m.now, aliveOf(string(rune('x'+i)), 20+i, 1))
		m.takeOutput()
		m.Receivers(m.now, 4)
		if forwarded := len(m.takeOutput().Packets) > 0; forwarded != want {
			t.Errorf("join %d is forwarded at once: %v", i+1, forwarded)
		}
	}
}
