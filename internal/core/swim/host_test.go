package swim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// knownWithin is the longest time until a verdict, with a HostTimeout of 1 s.
const knownWithin = 1300 * time.Millisecond

func TestSilentHostIsDeadAfterItsTimeout(t *testing.T) {
	for _, size := range []int{2, 3, 10} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			r := newTestRing(t, size, time.Second)
			r.set(vanished, r.names[0])
			r.wait(time.Second)
			r.wantDead()
			r.wait(knownWithin - time.Second)
			r.wantDead(r.names[0])
			if e := r.deaths[0]; !e.Silent || e.Crashed {
				t.Errorf("the event is %+v, want a silent host", e)
			}
		})
	}
}

// Each trouble ends before a suspicion would.
func TestTroublesThatAreNoSilentHost(t *testing.T) {
	const ms = time.Millisecond
	lasting := func(c conduct, d time.Duration) func(*testRing) {
		return func(r *testRing) {
			r.set(c, r.names[0])
			r.wait(d)
		}
	}
	for name, trouble := range map[string]func(*testRing){
		"stall":                    lasting(stalled, 3*time.Second),
		"outage of the timeout":    lasting(vanished, time.Second),
		"no UDP":                   lasting(conduct{dial: Answered}, 3*time.Second),
		"firewall refuses":         lasting(refusing, 1500*ms),
		"firewall reports no host": lasting(conduct{dial: Unreachable}, 1500*ms),
		"proxy closes":             lasting(conduct{dial: Closed}, 1500*ms),
		"no file descriptors":      lasting(conduct{dial: Failed}, 1500*ms),
		"stall that fills the backlog": func(r *testRing) {
			lasting(stalled, 500*ms)(r)
			lasting(vanished, 2*time.Second)(r)
		},
		"goodbye": func(r *testRing) {
			r.endStreams(WatchClosed, r.names[0])
			lasting(vanished, 3*time.Second)(r)
		},
		"it sends, but receives nothing": func(r *testRing) {
			for range 4 {
				lasting(vanished, 500*ms)(r)
				r.receivePing(r.names[0], int(r.names[0][0]-'a')+1)
			}
		},
		"it announces itself": func(r *testRing) {
			lasting(vanished, 700*ms)(r)
			r.announceAgain(r.names[0])
			r.wait(time.Second)
		},
		"this node stalls": func(r *testRing) {
			lasting(vanished, 400*ms)(r)
			r.advance(3 * time.Second)
			r.wait(100 * ms)
		},
		"round trips grow to 200 ms": func(r *testRing) {
			r.rtt = 200 * ms
			lasting(stalled, 3*time.Second)(r)
		},
	} {
		for _, size := range []int{2, 5} {
			t.Run(fmt.Sprintf("%s/%d members", name, size), func(t *testing.T) {
				r := newTestRing(t, size, time.Second)
				trouble(r)
				r.rtt = ms
				r.set(running, r.names...)
				r.wait(3 * time.Second)
				r.wantDead()
				r.set(vanished, r.names[0]) // it is checked again
				r.wait(knownWithin)
				r.wantDead(r.names[0])
			})
		}
	}
}

func TestRestartedMemberIsCheckedAgainSoon(t *testing.T) {
	for down := time.Second; down < 4*time.Second; down += 700 * time.Millisecond {
		r := newTestRing(t, 10, time.Second)
		r.set(refusing, r.names[0])
		r.endStreams(WatchClosed, r.names[0])
		r.wait(down)
		r.set(running, r.names[0])
		r.wait(650 * time.Millisecond) // an offer and the shortest pause
		r.set(vanished, r.names[0])
		r.wait(knownWithin)
		r.wantDead(r.names[0])
	}
}

func TestBrokenLinkIsNoSilentHost(t *testing.T) {
	r := newTestRing(t, 3, time.Second)
	r.params.IndirectChecks = 0
	r.set(brokenLink, r.names[0])
	r.wait(2 * time.Second)
	r.set(vanished, r.names[0]) // as if it stalled: its accepted connections would not show
	r.wait(2 * time.Second)
	r.wantDead()
}

func TestUnreachableHostIsDeadLater(t *testing.T) {
	r := newTestRing(t, 3, time.Second)
	r.set(conduct{dial: Unreachable}, r.names[0])
	r.wait(rejectTime + 300*time.Millisecond)
	r.wantDead(r.names[0])
}

func TestStalledProcessGetsFewConnections(t *testing.T) {
	r := newTestRing(t, 10, MinHostTimeout)
	r.probing.period = time.Hour // probes connect, too
	r.wait(time.Second)
	r.set(stalled, r.names[0])
	r.wait(time.Minute)
	if r.wantDead(); r.dials[r.names[0]] != 1 {
		t.Errorf("%d connections in a minute, want 1", r.dials[r.names[0]])
	}
}

// The process has ended, but no refusal comes: its network is gone, or it ran on
// Windows.
func TestSilenceAfterABrokenStreamIsACrash(t *testing.T) {
	r := newTestRing(t, 3, time.Second)
	r.set(vanished, r.names[0])
	r.endStreams(WatchBroken, r.names[0])
	r.wait(knownWithin)
	if r.wantDead(r.names[0]); !r.deaths[0].Crashed {
		t.Errorf("the event is %+v, want a crash", r.deaths[0])
	}
}

func TestOnlyAMajorityJudgesSilentHosts(t *testing.T) {
	for _, c := range []struct {
		size, lost int
		judges     bool
	}{{3, 2, false}, {4, 2, false}, {5, 2, true}, {5, 3, false}, {10, 4, true}, {10, 5, false}, {10, 9, false}, {25, 12, true}} {
		t.Run(fmt.Sprint(c.lost, " of ", c.size), func(t *testing.T) {
			r := newTestRing(t, c.size, time.Second)
			r.set(vanished, r.names[:c.lost]...)
			r.wait(1700 * time.Millisecond) // orphans are checked side by side
			if c.judges {
				r.wantDead(r.names[:c.lost]...)
			} else {
				r.wantDead()
			}
		})
	}
}

func TestIdlePings(t *testing.T) {
	for timeout, perSecond := range map[time.Duration]int{0: 1, time.Second: 1 + numWatched*hostPings} {
		for _, size := range []int{3, 25} {
			r := newTestRing(t, size, timeout)
			r.pings = 0
			r.wait(10 * time.Second)
			if r.pings < 10*perSecond-2 || r.pings > 10*perSecond+2 || len(r.dials) > 0 {
				t.Errorf("HostTimeout %v, %d members: %d pings in 10 s, want %d; connections: %v", timeout, size, r.pings, 10*perSecond, r.dials)
			}
		}
	}
}

// A late ack after a stall is no round trip. As one, it would stretch the next
// check to several times the stall.
func TestStallsDoNotSlowTheNextCheck(t *testing.T) {
	r := newTestRing(t, 3, time.Second)
	n := r.watches.of(r.table.find(r.names[0]))
	for range len(n.hostRTTs) {
		r.set(stalled, r.names[0])
		r.wait(1500 * time.Millisecond)
		r.Ack(r.now, &wire.Ack{SeqNo: n.hostSeq, Watch: true})
	}
	r.set(vanished, r.names[0])
	r.wait(knownWithin)
	r.wantDead(r.names[0])
}

// The other watcher of the member may fail at the same time.
func TestSecondWatcherJudgesASilentHost(t *testing.T) {
	r := newTestRing(t, 5, time.Second)
	r.set(vanished, r.names[1])
	r.wait(knownWithin)
	r.wantDead(r.names[1])
}

func TestPingBeforeTheSilenceSparesNoHost(t *testing.T) {
	r := newTestRing(t, 5, time.Second)
	r.receivePing(r.names[0], numberOf(r.names[0]))
	r.set(vanished, r.names[0])
	r.wait(knownWithin)
	r.wantDead(r.names[0])
}
