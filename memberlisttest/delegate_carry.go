package memberlisttest

// This file carries the program's data between the members of a stage, and compares
// what they read.
//
// Data may expire. So a member is compared with another one at the same instant, never
// with its own past.

import (
	"fmt"
	"slices"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/tap"
)

// carry delivers what from sends, until to reads the same, and returns it. The advice
// is for the cases that from sends nothing, and that its messages do not suffice.
func (s *stage) carry(from, to *process, ifNothing, ifOther advice) (sent []tap.Message) {
	s.awaitBatch(from)
	var replaced []replacement
	hasArrived := soon(func() bool {
		waiting := from.take()
		kept, lost := applyKeys(waiting)
		to.receive(kept...)
		sent, replaced = append(sent, waiting...), append(replaced, lost...)
		return to.read() == from.read()
	})
	for _, r := range replaced {
		s.wantIncluded(from, to, r)
	}
	switch {
	case hasArrived:
	case len(sent) == 0:
		s.failUnsent(from, ifNothing, from.name+" sent nothing", difference(from, to))
	default:
		s.failUnsent(from, ifOther, from.name+" sent "+bodies(sent...), difference(from, to))
	}
	return sent
}

// publish makes a write on p, and delivers it to all members. The advice is for the
// case that it has another effect there.
func (s *stage) publish(p *process, c choices, adv advice) (sent []tap.Message, hasChanged bool) {
	hasChanged = p.write(c)
	sent = s.carry(p, without(s.members, p)[0], s.notSent(), adv)
	s.spread(sent)
	s.pass(moment)
	return sent, hasChanged
}

// fill publishes some writes of p, and returns their messages.
func (s *stage) fill(p *process, adv advice) (all []tap.Message) {
	for range 8 {
		sent, _ := s.publish(p, s.chooser.next(), adv)
		all = append(all, sent...)
	}
	s.agree(adv)
	return all
}

// awaitBatch waits for the message of p's latest write, unless that was sent at once.
func (s *stage) awaitBatch(p *process) {
	if p.mayBeLate {
		s.passHolding(p, patience)
		p.mayBeLate = false
	}
}

// A replacement is a waiting message, and the next one with its key.
type replacement struct{ old, new tap.Message }

// applyKeys returns the messages that an Outbox sends if all of them have had to wait.
func applyKeys(waiting []tap.Message) (kept []tap.Message, replaced []replacement) {
	for i, msg := range waiting {
		later := waiting[i+1:]
		if next := slices.IndexFunc(later, func(m tap.Message) bool { return m.Key == msg.Key }); next >= 0 && msg.Key != "" {
			replaced = append(replaced, replacement{msg, later[next]})
		} else {
			kept = append(kept, msg)
		}
	}
	return kept, replaced
}

// wantIncluded fails if a replaced message is still new to a member that has got its
// replacement. A change that Read does not show, such as a tombstone, is new if it
// alters the state's size and is forwarded.
func (s *stage) wantIncluded(from, to *process, r replacement) {
	before, size := to.read(), len(to.localState(false))
	collect(to)
	to.receive(r.old)
	after := to.read()
	if after == before && (!collect(to) || len(to.localState(false)) == size) {
		return
	}
	facts := []string{fmt.Sprintf("%s sent under the key %s: %s", from.name, quote(r.old.Key), bodies(r.old, r.new))}
	if after != before {
		facts = append(facts, contrast("with only the second, "+to.name+" reads", before, "and with both", after))
	}
	to.receive(r.new)
	switch {
	case after != before && to.read() == before: // the last arrival wins
		s.fail(lateMessage, facts...)
	case r.old.IsPut && r.new.IsPut:
		s.fail(putReplaced, facts...)
	default:
		s.fail(forwardReplaced, facts...)
	}
}

// pull gives to the state of from, which knows all that to does.
func (s *stage) pull(to, from *process, join bool) {
	direct := s.numDirect()
	isSame := func() bool { return to.read() == from.read() }
	to.merge(from.localState(join), join)
	if soon(isSame) {
		return
	}
	if s.numDirect() > direct {
		s.fail(sentDirectly)
	}
	facts := []string{to.name + " merged the state of " + from.name, difference(from, to)}
	isCuredBy := func(join bool) bool {
		for range 10 { // the entries of a map come in a random order
			to.merge(from.localState(join), join)
		}
		return isSame()
	}
	if !isCuredBy(join) && isCuredBy(!join) {
		s.fail(dependsOnJoin.with(join), facts...)
	}
	s.fail(incompleteState, facts...)
}

// numDirect returns how many messages the members have got without the test.
func (s *stage) numDirect() (n int64) {
	for _, p := range s.members {
		n += p.node.Tap.Received()
	}
	return n
}

func pushPull(a, b *process) {
	state := a.localState(false)
	a.merge(b.localState(false), false)
	b.merge(state, false)
}

// pushPullAll does what periodic push/pulls do in the long run.
func (s *stage) pushPullAll() {
	for _, p := range slices.Concat(s.members[1:], s.members[1:]) {
		pushPull(s.members[0], p)
	}
}

// mustForwardState reports whether MergeRemoteState must forward what is new to it. A
// program with a queue may leave that to periodic push/pulls for joins, and for
// broadcasts that go to all members over TCP.
func (s *stage) mustForwardState(join bool) bool {
	sendsLarge := slices.ContainsFunc(s.running, func(p *process) bool { return len(p.relayed) > 0 })
	return s.hasOutbox() || !join && !sendsLarge
}

// spread delivers messages to all members.
func (s *stage) spread(msgs []tap.Message) {
	for _, p := range s.members {
		p.receive(msgs...)
	}
}

// flood spreads all waiting messages, except those of one member, and what is forwarded
// then. Like an Outbox, it ends a message that circulates. except may be nil.
func (s *stage) flood(except *process) {
	const maxHops = 5
	synctest.Wait()
	senders, seen := without(s.members, except), make(bodySet)
	for range maxHops {
		var msgs []tap.Message
		collect(senders...)
		for _, p := range senders {
			msgs, p.waiting = append(msgs, seen.add(p.waiting)...), nil
		}
		if len(msgs) == 0 {
			return
		}
		s.spread(msgs)
	}
}

// A bodySet has the bodies of messages.
type bodySet map[string]bool

// add adds messages, and returns those that were new.
func (b bodySet) add(msgs []tap.Message) (added []tap.Message) {
	for _, msg := range msgs {
		if !b[string(msg.Body)] {
			b[string(msg.Body)] = true
			added = append(added, msg)
		}
	}
	return added
}

// pass lets time pass. Messages arrive meanwhile, because a program may write by itself.
func (s *stage) pass(d time.Duration) { s.passHolding(nil, d) }

// passHolding is like pass, but the messages of p keep waiting.
func (s *stage) passHolding(p *process, d time.Duration) {
	for ; d > 0; d -= tick {
		time.Sleep(min(d, tick))
		s.flood(p)
	}
}

// soon reports whether a condition holds, now or within patience.
func soon(holds func() bool) bool {
	for begun := time.Now(); !holds(); synctest.Wait() {
		if time.Since(begun) >= patience {
			return false
		}
		time.Sleep(tick)
	}
	return true
}

// same fails unless two members read the same without further messages.
func (s *stage) same(a, b *process, adv advice, facts ...string) {
	if !soon(func() bool { return a.read() == b.read() }) {
		s.fail(adv, append(facts, difference(a, b))...)
	}
}

// agree fails unless all members read the same when all messages have arrived.
func (s *stage) agree(adv advice, facts ...string) {
	if p := s.lastingDissenter(); p != nil {
		s.fail(adv, append(facts, difference(s.members[0], p))...)
	}
}

// lastingDissenter returns a member that still differs when all messages have arrived,
// or nil.
func (s *stage) lastingDissenter() (p *process) {
	soon(func() bool {
		s.flood(nil)
		p = s.dissenter()
		return p == nil
	})
	return p
}

// dissenter returns a member that differs from the first one, or nil.
func (s *stage) dissenter() *process {
	want := s.members[0].read()
	for _, p := range s.members[1:] {
		if p.read() != want {
			return p
		}
	}
	return nil
}

func difference(a, b *process) string {
	return contrast(a.name+" reads", a.read(), b.name+" reads", b.read())
}

// failUnsent fails because a change has not arrived. If p's node cannot send one of its
// broadcasts, that is the cause.
func (s *stage) failUnsent(p *process, adv advice, facts ...string) {
	time.Sleep(diagnose.SampleInterval + tick)
	for _, problem := range p.List.Problems() {
		if problem.Code == memberlist.CodeBroadcastTooLarge {
			s.fail(tooLarge, p.name+" reports: "+problem.Text)
		}
	}
	s.fail(adv, facts...)
}

// fail ends the situation because of what members read. If Read itself is random, that
// is the cause.
func (s *stage) fail(adv advice, facts ...string) {
	const tries = 100
	for _, p := range s.members {
		text := p.read()
		for range tries {
			if again := p.read(); again != text {
				s.watchdog.fail(unstableRead, contrast(p.name+" reads", text, "and then", again))
			}
		}
	}
	if !s.hasOutbox() && adv.speaksOfOutbox() {
		facts = append(facts, queueTerms)
	}
	s.watchdog.fail(adv, facts...)
}
