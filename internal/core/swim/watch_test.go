package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// wantWatched checks to which members a stream is open.
func (r *testRing) wantWatched(names ...string) {
	r.Helper()
	var got []string
	for _, n := range r.watches.neighbors {
		if n.state == watched {
			got = append(got, n.member.Name)
		}
	}
	if !slices.Equal(got, names) {
		r.Fatalf("watched: %v, want %v; the ring is %v", got, names, r.names)
	}
}

func TestWatchesFollowTheRing(t *testing.T) {
	r := newTestRing(t, 6, 0)
	r.wantWatched(r.names[:2]...)
	first := r.names[0]
	r.Dead(r.now, &wire.Dead{Incarnation: 1, Node: first, From: first})
	r.wait(110 * time.Millisecond)
	r.wantWatched(r.names[1:3]...)
	r.announceAgain(first)
	r.wait(110 * time.Millisecond)
	r.wantWatched(r.names[:2]...)
}

// The only member that has agreed is no neighbor any more.
func TestStreamToDisplacedNeighborIsClosed(t *testing.T) {
	r := newTestRing(t, numNeighbors+2, 0, func(r *testRing) {
		r.set(conduct{acks: true, declines: true}, r.names[:numNeighbors]...)
		r.Dead(r.now, &wire.Dead{Incarnation: 1, Node: r.names[0], From: r.names[0]})
	})
	r.wantWatched(r.names[numNeighbors])
	r.announceAgain(r.names[0])
	if closed := r.tickAfter(100 * time.Millisecond).Unwatches; len(closed) != 1 {
		t.Errorf("%d streams are closed, want 1", len(closed))
	}
}

// The offer was answered at once, but the probes show that the member is far away.
func TestCheckLastsForSomeRoundTrips(t *testing.T) {
	const rtt = 100 * time.Millisecond
	r := newTestRing(t, 5, 0)
	r.table.find(r.names[0]).located().rtts.add(rtt)
	r.crash(r.names[0])
	r.wait(checkRoundTrips*rtt - 10*time.Millisecond)
	r.wantDead()
	r.wait(20 * time.Millisecond)
	r.wantDead(r.names[0])
}

// The connections have no outcome yet.
func TestNoVerdictWithoutASilentConnection(t *testing.T) {
	r := newTestRing(t, 5, 500*time.Millisecond)
	r.set(conduct{dial: Unreachable, dialDelay: time.Hour}, r.names[0])
	r.wait(1500 * time.Millisecond)
	r.wantDead()
}

func TestOneLostPingOpensNoConnection(t *testing.T) {
	const timeout = 1600 * time.Millisecond
	r := newTestRing(t, 2, timeout)
	r.timers.clear(&r.probing.timer)
	r.set(vanished, r.names[0])
	for before := r.pings; r.pings == before; {
		r.wait(time.Millisecond)
	}
	r.set(running, r.names[0])
	r.wait(timeout / 2)
	if n := r.dials[r.names[0]]; n > 0 {
		t.Errorf("%d connections", n)
	}
}
