package memberlisttest

// This file has the situation of TestDelegate for short-lived data, such as the counts
// of a rate limiter.
//
// The other situations wait for members to agree, which they also do once a write has
// expired. Here one member, the control, gets nothing. A write has arrived only if its
// receiver reads the same as the writer while the control does not.

import (
	"fmt"
	"slices"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/tap"
)

// shortLife is how long the other situations may wait for a batch, and then for its effect.
const shortLife = 2*patience + tick

// A route is a way from a writer to another member.
type route string

const (
	inMessage      route = "by a message that arrived twice"
	inState        route = "by a push/pull with join = false"
	inJoin         route = "by a push/pull with join = true"
	afterNotifyMsg route = "by what NotifyMsg forwarded"
	afterState     route = "by what MergeRemoteState forwarded with join = false"
	afterJoin      route = "by what MergeRemoteState forwarded with join = true"
)

// evidence is what has become of the short-lived writes.
type evidence struct {
	expired int            // the number of such writes
	arrived map[route]bool // for at least one of them
	used    map[route]bool // a message was sent on it
	lags    bool           // a member has differed from the writer after it had got a write
}

func newEvidence() *evidence {
	return &evidence{arrived: make(map[route]bool), used: make(map[route]bool)}
}

// firstWrites fails if the data is short-lived, and never arrives in time on some route.
func (s *stage) firstWrites() {
	const (
		minExpired = 10
		maxRounds  = 200 // only a few writes may outlast two batches in a row
	)
	if !s.isShortLived() {
		return
	}
	for i := range 4 { // their timers fire at different times
		s.add(fmt.Sprint("new", i+1), s.members[0])
	}
	s.pushPullAll()
	e := newEvidence()
	for round := range maxRounds {
		s.pass(time.Duration(s.rand.Int64N(int64(time.Second)))) // to any point of a window
		s.follow(e, round%2 == 0)
		if e.expired >= minExpired && len(s.unproven(e)) == 0 {
			s.found.comparesAtOnce = !e.lags && !s.lagsWhenBusy()
			return
		}
	}
	if e.expired >= minExpired {
		s.failUnproven(e, s.unproven(e)[0])
	}
}

// isShortLived reports whether at least a quarter of the changes expire within shortLife.
func (s *stage) isShortLived() bool {
	const samples, maxRounds = 16, 200
	writer, control := s.members[0], s.members[1]
	changes, expired := 0, 0
	for round := 0; round < maxRounds && changes < samples; round++ {
		s.pass(moment)
		if !s.writeAlone(writer, control, s.chooser.fresh()) || writer.read() == control.read() {
			continue
		}
		changes++
		s.passHolding(writer, shortLife)
		if writer.read() == control.read() {
			expired++
		}
	}
	return expired > 0 && 4*expired >= changes
}

// lagsWhenBusy reports whether a write arrives late if it directly follows a burst. A
// throttled worker handles an isolated change immediately, but delays further ones. A
// write that never arrives shows a wrong merge instead.
func (s *stage) lagsWhenBusy() bool {
	const rounds = 6
	for round := range rounds {
		s.pass(tick)
		s.keepBusy(round%2 == 1)
		e := newEvidence()
		s.follow(e, false)
		if e.lags && e.arrived[inMessage] && e.arrived[inState] {
			return true
		}
	}
	return false
}

// keepBusy makes a burst of writes. They reach the other members by messages, or first
// by push/pulls, because a program may throttle only one of the two.
func (s *stage) keepBusy(byPushPull bool) {
	const writes = 20
	writer := s.members[0]
	for range writes {
		writer.write(s.chooser.fresh())
		if byPushPull {
			state := writer.localState(false)
			for _, p := range s.members[1:] {
				p.merge(state, false)
			}
		}
		s.pass(moment)
	}
}

// follow makes a write, and carries it on all routes until it has expired.
func (s *stage) follow(e *evidence, join bool) {
	m := s.shuffled()
	writer, receiver, puller, control := m[0], m[1], m[2], m[5]
	if !writer.write(s.chooser.fresh()) {
		return
	}
	pulled, afterPull := inState, afterState
	if join {
		pulled, afterPull = inJoin, afterJoin
	}
	hops := []*hop{
		{route: inMessage, from: writer, to: receiver},
		{route: afterNotifyMsg, from: receiver, to: m[3]},
		{route: afterPull, from: puller, to: m[4]},
		{route: pulled, to: puller},
	}
	sleep(moment) // a TTL that starts on arrival then shows as a lag
	puller.merge(writer.localState(join), join)
	for begun := time.Now(); time.Since(begun) < shortLife; sleep(e.step()) {
		text := writer.read()
		hasExpired := text == control.read()
		for _, h := range hops {
			h.deliver()
			h.hasArrived = h.hasArrived || !hasExpired && h.to.read() == text
		}
		e.lags = e.lags || puller.read() != text || len(hops[0].sent) > 0 && receiver.read() != text
		if hasExpired {
			e.add(hops)
			break
		}
	}
	for _, h := range hops {
		s.spread(h.sent)
	}
}

// A hop is the last part of a route, for one write.
type hop struct {
	route      route
	from, to   *process // from is nil for a push/pull
	sent       []tap.Message
	hasArrived bool
}

// deliver delivers each waiting message twice.
func (h *hop) deliver() {
	if h.from != nil {
		msgs := h.from.take()
		h.to.receive(slices.Repeat(msgs, 2)...)
		h.sent = append(h.sent, msgs...)
	}
}

// add records a write that has expired.
func (e *evidence) add(hops []*hop) {
	e.expired++
	for _, h := range hops {
		e.arrived[h.route] = e.arrived[h.route] || h.hasArrived
		e.used[h.route] = e.used[h.route] || len(h.sent) > 0
	}
}

// step returns the time between two comparisons. For the first writes, it is short
// enough to notice members whose timers remove an entry a millisecond apart.
func (e *evidence) step() time.Duration {
	if e.expired < 3 && !e.lags {
		return moment
	}
	return tick / 4
}

// unproven returns the required routes on which no write has arrived.
func (s *stage) unproven(e *evidence) []route {
	routes := []route{inMessage, inState, inJoin}
	if s.found.forwards(notifyMsg) {
		routes = append(routes, afterNotifyMsg)
	}
	if s.mustForwardState(false) {
		routes = append(routes, afterState)
	}
	if s.mustForwardState(true) {
		routes = append(routes, afterJoin)
	}
	return slices.DeleteFunc(routes, func(r route) bool { return e.arrived[r] })
}

func (s *stage) failUnproven(e *evidence, r route) {
	facts := []string{fmt.Sprintf("%d writes expired within %v, and none had reached another member %s", e.expired, shortLife, r)}
	switch {
	case !e.used[r] && r == afterNotifyMsg:
		s.postpone(notifyMsg, &failure{noForward, facts}, false)
	case !e.used[r] && (r == afterState || r == afterJoin):
		s.postpone(mergeRemoteState, &failure{noForwardInMerge.with(r == afterJoin), facts}, false)
	default:
		s.fail(expiresTooSoon, facts...)
	}
}

// sleep lets time pass without delivering messages.
func sleep(d time.Duration) {
	synctest.Sleep(d)
}
