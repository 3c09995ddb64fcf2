package swim

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// conduct is how a member of a testRing reacts to the machine under test.
type conduct struct {
	acks      bool          // it answers direct pings, and helps with indirect ones
	relayed   bool          // it answers indirect pings
	declines  bool          // it does not agree to a watch, like hashicorp/memberlist
	dial      Outcome       // of a stream ping
	dialDelay time.Duration // until that outcome, if it is no timeout
}

var (
	running    = conduct{acks: true, relayed: true, dial: Answered}
	stalled    = conduct{dial: Accepted}
	refusing   = conduct{dial: Refused}
	vanished   = conduct{dial: NoAnswer}
	brokenLink = conduct{relayed: true, dial: NoAnswer}
)

// testRing is a machine whose pings and streams are answered for its members.
type testRing struct {
	*testMachine
	names    []string // of the other members, along the ring
	conducts map[string]conduct
	rtt      time.Duration
	replies  []delayedInput

	dials  map[string]int // number of stream pings, by member
	pings  int            // number of direct pings
	deaths []Event
}

type delayedInput struct {
	at    time.Time
	input func()
}

// newTestRing returns a cluster of that size, whose watches are open.
func newTestRing(t *testing.T, size int, hostTimeout time.Duration, change ...func(*testRing)) *testRing {
	m := newTestMachine(t, func(p *Params) { p.Watches, p.HostTimeout = WatchToDeclare, hostTimeout })
	r := &testRing{testMachine: m, conducts: make(map[string]conduct), dials: make(map[string]int), rtt: time.Millisecond}
	r.names = strings.Split("bcdefghijklmnopqrstuvwxyz"[:size-1], "")
	m.addMembers(r.names...)
	slices.SortFunc(r.names, func(x, y string) int { return cmp.Compare(ringDistance("a", x), ringDistance("a", y)) })
	r.set(running, r.names...)
	for _, f := range change {
		f(r)
	}
	r.wait(2 * time.Second)
	return r
}

func (r *testRing) set(c conduct, names ...string) {
	for _, name := range names {
		r.conducts[name] = c
	}
}

// endStreams ends the watch streams to those of the members that have one.
func (r *testRing) endStreams(how WatchEnd, names ...string) {
	for _, name := range names {
		if n := r.watches.of(r.table.find(name)); n != nil && n.state == watched {
			r.WatchEnded(r.now, n.seq, how)
		}
	}
}

func (r *testRing) crash(names ...string) {
	r.set(refusing, names...)
	r.endStreams(WatchBroken, names...)
}

// wait lets time pass.
func (r *testRing) wait(d time.Duration) {
	for end := r.now.Add(d); r.now.Before(end); {
		r.refuteSuspicions()
		r.react(r.takeOutput())
		r.run(time.Millisecond, r.react)
		for i := 0; i < len(r.replies); i++ {
			if reply := r.replies[i]; !reply.at.After(r.now) {
				r.replies = slices.Delete(r.replies, i, i+1)
				i--
				reply.input()
				r.react(r.takeOutput())
			}
		}
	}
}

// refuteSuspicions lets the suspects that receive packets announce themselves.
func (r *testRing) refuteSuspicions() {
	for _, name := range r.names {
		if x := r.table.find(name); x != nil && x.state == Suspect && r.conducts[name].acks {
			r.announceAgain(name)
		}
	}
}

// announceAgain lets a member announce itself with its next incarnation.
func (r *testRing) announceAgain(name string) {
	r.Alive(r.now, aliveOf(name, int(name[0]-'a')+1, r.table.find(name).incarnation+1))
}

func (r *testRing) after(d time.Duration, input func()) {
	r.replies = append(r.replies, delayedInput{r.now.Add(d), input})
}

// react schedules the replies to an output.
func (r *testRing) react(out *Output) {
	r.deaths = append(r.deaths, eventsOf(out, Departed)...)
	for _, p := range out.Packets {
		r.answerPacket(p.To.Name, p.Body)
	}
	for _, w := range out.Watches {
		r.after(r.rtt, func() { r.WatchOpened(r.now, w.Seq) })
	}
	for _, p := range out.StreamPings {
		r.dials[p.Name]++
		c := r.conducts[p.Name]
		delay := r.rtt + c.dialDelay
		if c.dial == Accepted || c.dial == Answered || c.dial == Closed {
			r.after(r.rtt, func() { r.StreamAccepted(r.now, p.Seq) })
		}
		if c.dial == Accepted || c.dial == NoAnswer {
			delay = p.Until.Sub(r.now)
		}
		r.after(delay, func() { r.StreamPingDone(r.now, p.Seq, c.dial) })
	}
}

func (r *testRing) answerPacket(to string, body []byte) {
	var ping wire.Ping
	var indirect wire.IndirectPing
	switch c := r.conducts[to]; {
	case len(body) == 0:
	case wire.Type(body[0]) == wire.TypePing && ping.Decode(body[1:]) == nil:
		r.pings++
		if c.acks {
			r.after(r.rtt, func() { r.Ack(r.now, &wire.Ack{SeqNo: ping.SeqNo, Watch: ping.Watch && !c.declines}) })
		}
	case wire.Type(body[0]) == wire.TypeIndirectPing && indirect.Decode(body[1:]) == nil:
		if c.acks && r.conducts[indirect.Node].relayed {
			r.after(2*r.rtt, func() { r.Ack(r.now, &wire.Ack{SeqNo: indirect.SeqNo}) })
		}
	}
}

// wantDead checks which members were declared dead so far.
func (r *testRing) wantDead(names ...string) {
	r.Helper()
	var dead []string
	for _, e := range r.deaths {
		dead = append(dead, e.Member.Name)
	}
	slices.Sort(dead)
	if want := slices.Sorted(slices.Values(names)); !slices.Equal(dead, want) {
		r.Fatalf("declared dead: %v, want %v; the ring is %v", dead, want, r.names)
	}
}

// A search visits all members, and in a large cluster some member always changes.
func TestDistantMemberCausesNoSearchForNeighbors(t *testing.T) {
	r := newTestRing(t, numNeighbors+2, 0)
	for _, c := range []struct {
		place int
		want  bool
	}{{numNeighbors, false}, {numNeighbors - 1, true}} {
		name := r.names[c.place]
		r.Dead(r.now, &wire.Dead{Incarnation: 1, Node: name, From: name})
		if r.watches.outdated != c.want {
			t.Errorf("member %d on the ring leaves; a search follows: %v", c.place, r.watches.outdated)
		}
	}
}
