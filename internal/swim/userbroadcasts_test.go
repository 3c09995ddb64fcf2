package swim

import (
	"slices"
	"testing"
	"time"
)

// User broadcasts are sent to four members, and to eight if the previous
// packets were full. Each send must go to other members than the sends before.
// While there are no new broadcasts, the time between two sends doubles.
func TestUserBroadcastTargets(t *testing.T) {
	m, _ := newLargeCluster(t, 30)
	sent := make(map[string]int)
	// wantSend runs the machine for the given time. It checks that user
	// broadcasts are sent at the end of this time, not earlier, and to the
	// given number of members.
	wantSend := func(after time.Duration, members int) {
		t.Helper()
		m.run(after-time.Millisecond, func(out *Output) {
			if len(out.User) > 0 {
				t.Errorf("user broadcasts are sent earlier than after %v", after)
			}
		})
		got := 0
		m.run(time.Millisecond, func(out *Output) {
			got += len(out.User)
			for _, to := range out.User {
				sent[to.Name]++
			}
		})
		if got != members {
			t.Errorf("user broadcasts are sent to %d members after %v, want %d", got, after, members)
		}
	}
	m.UserBroadcasts(m.now)
	wantSend(5*time.Millisecond, 4)
	m.UserBroadcastsSent(m.now, 4*100, true) // four short packets
	wantSend(25*time.Millisecond, 4)
	m.UserBroadcastsSent(m.now, 4*1400, true) // four full packets
	wantSend(50*time.Millisecond, 8)
	if len(sent) != 16 {
		t.Errorf("user broadcasts were sent to %d different members, want 16", len(sent))
	}
	m.UserBroadcastsSent(m.now, 400, false) // the queue is empty now
	m.run(time.Minute, func(out *Output) {
		if len(out.User) > 0 {
			t.Error("user broadcasts are sent although there are none")
		}
	})
}

// In a small cluster all members have had a recent send. They then take turns.
func TestUserSendsTakeTurns(t *testing.T) {
	a, b, c, gone := &member{state: Alive}, &member{state: Alive}, &member{state: Alive}, &member{state: Dead}
	u := userSends{count: 2, recent: []*member{gone, a, b, c}}
	for i, want := range [][]*member{{a, b}, {c, a}, {b, c}} {
		if got := u.complete(nil, func(*member) bool { return true }); !slices.Equal(got, want) {
			t.Errorf("send %d goes to %v, want %v", i, got, want)
		}
	}
}

// The application queues user broadcasts all the time. They may use up to
// userRate * extraBytesPerSecond bytes per second.
func TestUserBroadcastBudget(t *testing.T) {
	m, _ := newLargeCluster(t, 30)
	m.run(5*time.Second, func(*Output) {})
	const seconds, packetSize = 10, 1400
	bytes := 0
	for range seconds * 1000 {
		m.UserBroadcasts(m.now)
		m.run(time.Millisecond, func(out *Output) {
			if n := packetSize * len(out.User); n > 0 {
				bytes += n
				m.UserBroadcastsSent(m.now, n, true)
			}
		})
	}
	const rate = userRate * extraBytesPerSecond
	// The unused bytes of half a second are saved, and the last send may exceed
	// the limit.
	if most := seconds*rate + rate/2 + maxUserTargets*packetSize; bytes > most || bytes < seconds*rate*9/10 {
		t.Errorf("%d bytes in %d s, want nearly %d, but not more", bytes, seconds, most)
	}
}
