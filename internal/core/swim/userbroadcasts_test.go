package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// nextUserSend runs the machine until it sends user broadcasts, for a minute at
// most. It returns the receivers, and the time until then.
func (m *testMachine) nextUserSend() (to []Target, after time.Duration) {
	for begun := m.now; len(to) == 0 && after < time.Minute; after = m.now.Sub(begun) {
		m.now, _ = m.Deadline()
		m.Tick(m.now)
		to = slices.Clone(m.takeOutput().User)
	}
	return to, after
}

func TestTimeOfNextUserSend(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		first, then UserSend // the results of the first send, and of the others
		want        []time.Duration
	}{
		"retransmissions back off":     {UserSend{More: true}, UserSend{More: true}, []time.Duration{25 * ms, 50 * ms, 100 * ms, 200 * ms, 200 * ms}},
		"they wait after the ring":     {UserSend{More: true, OnRing: 100}, UserSend{More: true}, []time.Duration{100 * ms, 200 * ms}},
		"unless they crowd out others": {UserSend{More: true, OnRing: 100, OtherSource: true}, UserSend{More: true}, []time.Duration{25 * ms}},
		"full packets follow in a row": {UserSend{More: true, Full: true}, UserSend{More: true, Full: true}, []time.Duration{6250 * time.Microsecond, 6250 * time.Microsecond}},
	} {
		m, _ := newLargeCluster(t, 30)
		m.UserBroadcasts(m.now)
		to, after := m.nextUserSend()
		if after != 5*ms || len(to) != 4 {
			t.Fatalf("new broadcasts go to %d members after %v, want 4 after 5 ms", len(to), after)
		}
		result := test.first
		for i, want := range test.want {
			result.To = to
			m.UserBroadcastsSent(m.now, result)
			if to, after = m.nextUserSend(); after != want {
				t.Errorf("%s: send %d follows after %v, want %v", name, i+2, after, want)
			}
			result = test.then
		}
		m.UserBroadcastsSent(m.now, UserSend{Full: true})
		if to, _ := m.nextUserSend(); len(to) > 0 {
			t.Errorf("%s: there is a send although the queue is empty", name)
		}
	}
}

func TestNewUserBroadcastsShareASend(t *testing.T) {
	m, _ := newLargeCluster(t, 30)
	m.UserBroadcasts(m.now)
	m.nextUserSend()
	m.UserBroadcasts(m.now)
	m.UserBroadcasts(m.now)
	if _, after := m.nextUserSend(); after != 25*time.Millisecond {
		t.Errorf("two sends of new broadcasts are %v apart, want 25 ms", after)
	}
}

// No member gets a second packet before all have had one.
func TestUserSendsTakeTurns(t *testing.T) {
	for _, others := range []int{6, 16} {
		m, _ := newLargeCluster(t, others+1)
		var got []Target
		for len(got) < others {
			m.UserBroadcasts(m.now)
			to, _ := m.nextUserSend()
			m.UserBroadcastsSent(m.now, UserSend{To: to})
			got = append(got, to...)
		}
		for i, to := range got {
			if first := slices.Index(got, to); first != i%others {
				t.Errorf("among %d others, %s gets packets %d and %d", others, to.Name, first, i)
			}
		}
	}
}

// Recent receivers complete a send in a small cluster, but only while they may
// get gossip.
func TestUserSendsSkipFormerReceivers(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	send := func() (names []string) {
		m.SendUserNow(m.now)
		to := slices.Clone(m.takeOutput().User)
		m.UserBroadcastsSent(m.now, UserSend{To: to})
		for _, x := range to {
			names = append(names, x.Name)
		}
		return slices.Sorted(slices.Values(names))
	}
	send()
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
	m.Select(m.now, Selection{Members: []string{"b", "c", "d"}})
	if got, want := send(), []string{"c", "d"}; !slices.Equal(got, want) {
		t.Errorf("the receivers are %q, want %q", got, want)
	}
}

func TestFewMembersLeaveNoChoiceOfReceivers(t *testing.T) {
	for members, want := range map[int]bool{3: true, 5: true, 6: false} {
		m, _ := newLargeCluster(t, members)
		m.SendUserNow(m.now)
		if got := m.takeOutput().UserFew; got != want {
			t.Errorf("UserFew is %v among %d members", got, members)
		}
	}
}

func TestNewUserBroadcastDoesNotWaitForRetransmissions(t *testing.T) {
	m, _ := newLargeCluster(t, 30)
	m.UserBroadcasts(m.now)
	to, _ := m.nextUserSend()
	m.UserBroadcastsSent(m.now, UserSend{To: to, OnRing: 100, More: true})
	m.UserBroadcasts(m.now)
	if _, after := m.nextUserSend(); after != 25*time.Millisecond {
		t.Errorf("the new broadcast is sent after %v, want 25 ms", after)
	}
}

// The application always has broadcasts. Even a pair uses the whole allowance.
func TestUserBroadcastBudget(t *testing.T) {
	const seconds, packetSize, rate = 10, 1400, userRate * extraBytesPerSecond
	for _, test := range []struct {
		members int
		allNew  bool
		rate    int
	}{{2, false, rate}, {30, false, rate}, {30, true, rate}, {3, true, rate / ringParts}} {
		m, _ := newLargeCluster(t, test.members)
		m.timers.clear(&m.probing.timer) // nobody answers
		m.UserBroadcasts(m.now)
		bytes := 0
		for end := m.now.Add(seconds * time.Second); m.now.Before(end); {
			to, _ := m.nextUserSend()
			result := UserSend{To: to, Bytes: packetSize * len(to), Full: true, More: true}
			if test.allNew {
				result.OnRing = result.Bytes
			}
			m.UserBroadcastsSent(m.now, result)
			bytes += result.Bytes
		}
		// The unused bytes of half a second are saved, and the last sends may
		// exceed the limit.
		if most := seconds*test.rate + test.rate/2 + 8*packetSize; bytes > most || bytes < seconds*test.rate {
			t.Errorf("%+v: %d bytes in %d s, want nearly %d, but not more", test, bytes, seconds, most)
		}
	}
}

func TestPollsAtProbes(t *testing.T) {
	for probeInterval, want := range map[time.Duration]int{time.Second: 10, 0: 50, 100 * time.Millisecond: 50, time.Hour: 50} {
		m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.ProbeTimeout = probeInterval, probeInterval/2 })
		m.addMembers("b")
		m.PollUser(PollAtProbes)
		m.takeOutput()
		polls := 0
		m.run(10*time.Second, func(out *Output) {
			polls += min(1, len(out.User)+len(out.Gossip))
			for seq := range m.asks.bySeq {
				m.Ack(m.now, &wire.Ack{SeqNo: seq})
			}
		})
		if polls != want {
			t.Errorf("%d polls in 10 s with a probe interval of %v, want %d", polls, probeInterval, want)
		}
	}
}
