package swim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// orphanTime is the time until the verdicts about crashed orphans.
const orphanTime = 200 * time.Millisecond

func TestOrphansThatCrashAreFound(t *testing.T) {
	for crashed := 3; crashed <= 7; crashed++ {
		r := newTestRing(t, 10, 0)
		r.crash(r.names[:crashed]...)
		r.wait(orphanTime + 100*time.Millisecond) // the first witnesses may have crashed
		r.wantDead(r.names[:crashed]...)
	}
}

// Both watchers of the third neighbor fail, and it looks as if it had, too.
func TestOrphansThatAreSpared(t *testing.T) {
	declining := func(r *testRing) { r.set(conduct{acks: true, declines: true}, r.names[2]) }
	goodbye := func(r *testRing) {
		ping := pingFrom(r.names[2], r.table.find(r.names[2]).Addr)
		ping.Watch, ping.SeqNo = true, wire.GoodbyeSeq
		r.Ping(r.now, Arrival{}, &ping, nil)
	}
	nothing := func(*testRing) {}
	for name, c := range map[string]struct {
		setUp, before func(*testRing)
		orphan        conduct
	}{
		"hashicorp/memberlist ends":    {declining, nothing, refusing},
		"hashicorp/memberlist is lost": {declining, nothing, vanished},
		"Shutdown":                     {nothing, goodbye, refusing},
		"Shutdown without a refusal":   {nothing, goodbye, vanished},
		"stall":                        {nothing, nothing, stalled},
		"proxy closes":                 {nothing, nothing, conduct{dial: Closed}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestRing(t, 10, time.Second, c.setUp)
			c.before(r)
			r.set(c.orphan, r.names[2])
			r.crash(r.names[:2]...)
			r.wait(2500 * time.Millisecond)
			r.wantDead(r.names[:2]...)
		})
	}
}

// Its other watcher knows that its stream has not ended.
func TestNeighborWithAWatcherIsNoOrphan(t *testing.T) {
	for _, c := range []struct{ crashed, behindFirewall int }{{1, 1}, {1, 2}, {2, 3}} {
		r := newTestRing(t, 10, 0)
		r.set(refusing, r.names[c.behindFirewall])
		r.crash(r.names[:c.crashed]...)
		r.wait(1500 * time.Millisecond)
		r.wantDead(r.names[:c.crashed]...)
	}
}

func TestLastSurvivor(t *testing.T) {
	r := newTestRing(t, 10, 0)
	r.crash(r.names...)
	r.wait(aloneTime)
	r.wantDead()
	r.wait(300 * time.Millisecond)
	r.wantDead(r.names...)
	for _, e := range r.deaths {
		if !e.LocalOnly {
			t.Errorf("the death of %s is broadcast, although the fault may be that of this node", e.Member.Name)
		}
	}
}

// The firewall of this node resets its streams, and rejects everything.
func TestOwnFirewallIsNoCrash(t *testing.T) {
	for _, lasts := range []time.Duration{30, 100, 300, 450, 700, 1000, 2500} {
		r := newTestRing(t, 10, time.Second)
		r.crash(r.names...)
		r.wait(lasts * time.Millisecond)
		r.set(running, r.names...)
		r.wait(4*time.Second - lasts*time.Millisecond)
		r.wantDead()
	}
}

func TestGoodbyeGoesToAllWhoMightCheck(t *testing.T) {
	r := newTestRing(t, 25, 0)
	r.SayGoodbye(r.now)
	told := make(map[string]bool)
	for _, p := range r.takeOutput().Packets {
		told[p.To.Name] = true
	}
	for i, name := range r.names {
		if want := i >= len(r.names)-numNeighbors; told[name] != want {
			t.Errorf("member %d on the ring gets a goodbye: %v, want %v", i, told[name], want)
		}
	}
}

// A packet shows that some member runs, so there are no last pings.
func TestSurvivorThatHearsAnythingJudgesNobody(t *testing.T) {
	r := newTestRing(t, 5, 0)
	r.crash(r.names...)
	r.wait(aloneTime - 100*time.Millisecond)
	r.endSilence()
	asked := r.pings
	r.wait(101 * time.Millisecond)
	if r.pings-asked >= len(r.names) {
		t.Errorf("%d pings, although this node is not alone", r.pings-asked)
	}
	r.wait(time.Second)
	r.wantDead()
}

// A node knows only of its neighbors whether they would have said goodbye.
func TestWhomTheLastSurvivorSpares(t *testing.T) {
	t.Run("all in a large cluster", func(t *testing.T) {
		r := newTestRing(t, numNeighbors+2, 0)
		r.crash(r.names...)
		r.wait(aloneTime + time.Second)
		r.wantDead()
	})
	t.Run("a member whose host is silent", func(t *testing.T) {
		r := newTestRing(t, 5, 0)
		r.crash(r.names...)
		r.set(vanished, r.names[3])
		r.wait(aloneTime + time.Second)
		r.wantDead(r.names[:3]...)
	})
	t.Run("a watched member whose host is unreachable", func(t *testing.T) {
		r := newTestRing(t, 4, 0)
		r.crash(r.names...)
		r.set(conduct{dial: Unreachable}, r.names[0])
		r.wait(aloneTime + time.Second)
		r.wantDead(r.names[1:]...)
	})
	t.Run("all if a message arrives during the last pings", func(t *testing.T) {
		r := newTestRing(t, 5, 0)
		r.crash(r.names...)
		r.wait(aloneTime + 100*time.Millisecond)
		r.endSilence()
		r.wait(time.Second)
		r.wantDead()
	})
}

func TestOrphansWithSilentHostsAreFound(t *testing.T) {
	r := newTestRing(t, 12, 500*time.Millisecond)
	r.set(vanished, r.names[:4]...)
	r.wait(time.Second)
	r.wantDead(r.names[:4]...)
}

// The third neighbor only stalls, so it still watches the fourth.
func TestSilentHostWithAWatcherIsNoOrphan(t *testing.T) {
	r := newTestRing(t, 12, 500*time.Millisecond)
	r.set(vanished, r.names[:4]...)
	r.set(stalled, r.names[2])
	r.wait(3 * time.Second)
	r.wantDead(r.names[:2]...)
}

// The next neighbors stall, so they agree to no watch.
func TestSparedOrphanIsLeftToProbes(t *testing.T) {
	r := newTestRing(t, 12, 500*time.Millisecond)
	r.set(vanished, r.names[:2]...)
	r.set(stalled, r.names[2:5]...)
	r.wait(1500 * time.Millisecond)
	r.wantDead(r.names[:2]...)
	if checks := r.asks.count(pingHost); checks > 0 {
		t.Errorf("%d hosts are still checked, although none is watched", checks)
	}
}
