package swim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func TestCrashVerdictWaitsForItsFacts(t *testing.T) {
	const never, ms = time.Hour, time.Millisecond
	for name, test := range map[string]struct {
		refusal, witness time.Duration // when they arrive after the end of the stream
		dead             time.Duration // when the member is dead, up to one gap later
	}{
		"both at once": {ms, ms, 62 * ms},
		"late refusal": {200 * ms, ms, 200 * ms},
		"slow witness": {ms, 50 * ms, checkRoundTrips * 50 * ms},
		"no refusal":   {never, ms, never},
		"no witness":   {ms, never, never},
	} {
		t.Run(name, func(t *testing.T) {
			m := newTestMachine(t, func(p *Params) { p.Watches = WatchToDeclare })
			m.addMembers("b", "c")
			m.run(100*ms, nil)
			offer := m.watches.of(m.table.find("b")).seq
			m.Ack(m.now, &wire.Ack{SeqNo: offer, Watch: true})
			m.WatchOpened(m.now, offer)
			m.WatchEnded(m.now, offer, WatchBroken)
			check, firstWitness := m.seq-1, m.seq
			dead := never
			for age := ms; age < 2*time.Second && dead == never; age += ms {
				m.run(ms, nil)
				if age == test.refusal {
					m.StreamPingDone(m.now, check, Refused)
				}
				if age == test.witness {
					m.Ack(m.now, &wire.Ack{SeqNo: firstWitness})
				}
				if m.state("b") == "dead" {
					dead = age
				}
			}
			if dead < test.dead || dead > test.dead+8*ms {
				t.Errorf("b is dead after %v, want %v", dead, test.dead)
			}
		})
	}
}

// crashTime is the time until the verdict of a usual check.
const crashTime = 70 * time.Millisecond

func TestClosedConnections(t *testing.T) {
	const ms = time.Millisecond
	t.Run("a proxy closes them at once", func(t *testing.T) {
		r := newTestRing(t, 5, 0)
		r.set(conduct{dial: Closed}, r.names[0])
		r.endStreams(WatchBroken, r.names[0])
		r.wait(closedTime - ms)
		r.wantDead()
		r.wait(10 * ms)
		r.wantDead(r.names[0])
	})
	for name, afterwards := range map[string]conduct{"runs": running, "stalls": stalled} {
		t.Run("a proxy restarts, and then the process "+name, func(t *testing.T) {
			for _, size := range []int{2, 3, 10} {
				r := newTestRing(t, size, 0)
				r.set(conduct{dial: Closed}, r.names[0])
				r.endStreams(WatchBroken, r.names[0])
				r.wait(closedTime - 100*ms)
				r.set(afterwards, r.names[0])
				r.wait(2 * time.Second)
				r.wantDead()
			}
		})
	}
	t.Run("the proxy of this node restarts", func(t *testing.T) {
		for _, size := range []int{2, 3, 10} {
			r := newTestRing(t, size, 0)
			r.set(conduct{dial: Closed}, r.names...)
			r.endStreams(WatchBroken, r.names...)
			r.wait(2 * time.Second)
			r.set(running, r.names...)
			r.wait(3 * time.Second)
			r.wantDead()
		}
	})
	t.Run("the last survivor judges only those that it has watched", func(t *testing.T) {
		r := newTestRing(t, 4, 0)
		r.set(conduct{dial: Closed}, r.names...)
		r.endStreams(WatchBroken, r.names...)
		r.wait(aloneTime + 300*ms)
		r.wantDead(r.names[:numWatched]...)
	})
	t.Run("a process resets one when it has ended", func(t *testing.T) {
		r := newTestRing(t, 5, 0)
		r.set(conduct{dial: Closed, dialDelay: 300 * ms}, r.names[0])
		r.endStreams(WatchBroken, r.names[0])
		r.wait(200 * ms)
		r.set(refusing, r.names[0])
		r.wait(120 * ms)
		r.wantDead(r.names[0])
	})
	t.Run("a proxy gives up on a stalled process", func(t *testing.T) {
		r := newTestRing(t, 5, 0)
		r.set(conduct{dial: Closed, dialDelay: 100 * ms}, r.names[0])
		r.endStreams(WatchBroken, r.names[0])
		r.wait(4 * time.Second)
		r.wantDead()
	})
	t.Run("a proxy closes one when it restarts", func(t *testing.T) {
		r := newTestRing(t, 5, 0)
		r.set(conduct{dial: Closed, dialDelay: 5 * ms}, r.names[0])
		r.endStreams(WatchBroken, r.names[0])
		r.wait(ms)
		r.set(stalled, r.names[0])
		r.wait(4 * time.Second)
		r.wantDead()
	})
}

// The facts are about the process that has ended, not about its successor.
func TestNewIncarnationRestartsTheCheck(t *testing.T) {
	r := newTestRing(t, 5, 0)
	name := r.names[0]
	r.crash(name)
	r.wait(crashTime - 15*time.Millisecond)
	r.set(stalled, name)
	r.announceAgain(name)
	r.wait(time.Second)
	r.wantDead()
}

func TestCheckIsCarefulAfterSignsOfTrouble(t *testing.T) {
	for name, sign := range map[string]func(*testRing){
		"a probe has missed its ack": func(r *testRing) {
			r.set(conduct{dial: Answered}, r.names...)
			r.wait(1500 * time.Millisecond)
			r.set(running, r.names...)
		},
		"the member has refuted a suspicion": func(r *testRing) {
			r.Suspect(r.now, &wire.Suspect{Incarnation: 1, Node: r.names[0], From: r.names[1]})
			r.announceAgain(r.names[0])
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestRing(t, 5, 0)
			sign(r)
			r.crash(r.names[0])
			r.wait(2 * crashTime)
			r.wantDead()
			r.wait(crashTime)
			r.wantDead(r.names[0])
		})
	}
}
