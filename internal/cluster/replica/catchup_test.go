package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// Two new members have equal, empty maps. Neither may conclude that the map of
// the cluster is empty, not even when the member with the data leaves after it
// has served only the other one.
func TestNewMembersWaitForData(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.put(0, "key", "value")
	g.run(time.Minute)
	g.create(1)
	g.create(2)
	silent := map[int]bool{1: true, 2: true}
	g.lose = func(from, to int, _ []byte) bool { return from == 0 && silent[to] }
	g.join(1, nil)
	g.join(2, nil)
	g.run(2 * time.Second)
	for i := 1; i <= 2; i++ {
		if _, all := g.members[i].Found(); all {
			t.Fatalf("m%d has finished without the data", i)
		}
	}
	g.lose = func(_, to int, _ []byte) bool { return to == 2 }
	g.settle(1)
	g.stop(0)
	g.lose = nil
	g.settle(2)
	g.want("key", "value")
}

// slowLink delays the long messages for member 1. They arrive one after the
// other.
func (g *group) slowLink(perMessage time.Duration) {
	var link [][]byte
	delay := func(_, to int, msg []byte) bool {
		if len(msg) > 1200 && to == 1 {
			link = append(link, msg)
		}
		return len(msg) > 1200 && to == 1
	}
	for begun := g.now; g.spaces[1].State != format.Complete && g.now-begun < 10*time.Minute; {
		g.lose = delay
		g.run(perMessage)
		g.lose = nil
		if len(link) > 0 {
			g.send(0, 1, link[0])
			link = link[1:]
		}
	}
}

// A new member must not request again what is still on its way.
func TestSlowLink(t *testing.T) {
	for _, test := range []struct {
		keys, size int
		delay      time.Duration
		limit      int // bytes of hashes and entries
	}{
		{2000, 5, 400 * time.Millisecond, 2000 * 64},
		{20, 2 * format.MaxBatch, 3 * time.Second, 3 * 20 * 2 * format.MaxBatch * 11 / 10},
	} {
		g := newGroup(t, 2, Map)
		g.stop(1)
		g.fill(0, test.keys, strings.Repeat("x", test.size))
		g.create(1)
		g.join(1, nil)
		g.slowLink(test.delay)
		if g.wantEqual(); g.bytes[format.Hashes]+g.bytes[format.Requested] > test.limit {
			t.Errorf("for %d keys of %d bytes, these bytes were sent: %v", test.keys, test.size, g.bytes)
		}
	}
}

func TestSenderLeaves(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.put(0, "key", "value")
	g.run(time.Second)
	g.create(2)
	sender := -1
	g.lose = func(_, to int, encoded []byte) bool {
		msg, _ := format.Decode(encoded[len(Prefix):])
		if msg.Kind == format.Want && msg.Space == g.spaces[2].Ref {
			sender = to
		}
		return to == sender
	}
	g.join(2, nil)
	g.run(10 * time.Millisecond)
	g.stop(sender)
	g.lose = nil
	g.run(2 * minRequestPause) // less than the timeout of the request
	g.want("key", "value")
}

// With many maps, the directory does not say who has which.
func TestOpenAmongManyMaps(t *testing.T) {
	g := newGroup(t, 3, Map)
	open := func(i int, name string) {
		g.spaces[i], _ = g.members[i].Open(g.time(i), Map, name)
		g.run(10 * time.Millisecond)
		if !g.members[i].HasData(g.spaces[i]) {
			t.Fatalf("m%d does not get the data of %s", i, name)
		}
	}
	for i := range g.members {
		for k := range format.MaxListed + 1 {
			open(i, fmt.Sprint("map ", k, " of ", i))
		}
	}
	g.put(2, "k", "v")
	ticket := g.members[2].Confirm(g.time(2))
	if g.run(time.Second); ticket.Waiting() != nil {
		t.Error("a handover waits although nobody else has the map")
	}
	open(0, g.spaces[2].Name)
	if g.get(0, "k") != "v" {
		t.Error("the value is missing")
	}
}

// finish runs until a ticket is done, and reports whether that has happened
// within 5 seconds.
func (g *group) finish(ticket *Ticket) bool {
	for begun := g.now; ticket.Waiting() != nil && g.now-begun < 5*time.Second; {
		g.run(time.Millisecond)
	}
	return ticket.Waiting() == nil
}

// onlyHandovers loses everything except the messages of handovers and
// announcements.
func onlyHandovers(_, _ int, encoded []byte) (lose bool) {
	msg, _ := format.Decode(encoded[len(Prefix):])
	if msg.Kind != format.Broadcast {
		return msg.Token == 0
	}
	_ = msg.Entries.Each(0, func(space entries.Ref, _ *entries.Entry) { lose = lose || space != directoryRef })
	return lose
}

func TestHandover(t *testing.T) {
	g := newGroup(t, 2, Map, withMaxBytes(8<<20))
	g.lose = onlyHandovers
	g.fill(0, 5000, strings.Repeat("x", 1000)) // more than one answer
	g.put(1, "key1", "newer")
	if !g.finish(g.members[0].Confirm(g.time(0))) || g.spaces[1].Len() != 5000 {
		t.Fatalf("the other member has %d keys", g.spaces[1].Len())
	}
	clear(g.bytes)
	g.put(0, "key2", "changed")
	ticket := g.members[0].Confirm(g.time(0))
	if !g.finish(ticket) || g.get(1, "key2") != "changed" || total(g.bytes) > 10_000 {
		t.Errorf("one more change needs these bytes: %v", g.bytes)
	}
}

func TestHandoverNeedsEvidence(t *testing.T) {
	for name, fault := range map[string]func(*group){
		"no answer": func(g *group) { g.lose = func(int, int, []byte) bool { return true } },
		"no receipt": func(g *group) {
			g.lose = func(_, _ int, msg []byte) bool { return kindOf(msg) <= format.Requested }
		},
		"no room": func(g *group) { g.members[1].Store.MaxBytes = 0 },
	} {
		g := newGroup(t, 2, Map)
		fault(g)
		g.put(0, "k", "v")
		ticket := g.members[0].Confirm(g.time(0))
		if g.finish(ticket) {
			t.Errorf("%s: the change is confirmed", name)
		}
		if g.stop(1); !g.finish(ticket) {
			t.Errorf("%s: the handover waits for a member that has failed", name)
		}
	}
}

// A late message of a member that has left must not continue its round.
func TestLateAnswerInHandover(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.lose = func(int, int, []byte) bool { return true }
	g.fill(0, 5000, "v") // too many for a push, so Confirm begins a comparison
	m := g.members[0]
	m.Confirm(g.time(0))
	sent := m.Take().Messages
	i := slices.IndexFunc(sent, func(msg Message) bool { return format.Kind(msg.Msg[len(Prefix)]) == format.Digests })
	request, err := format.Decode(sent[i].Msg[len(Prefix):])
	g.must(err)
	witness := g.members[slices.IndexFunc(g.members, func(w *Member) bool { return w.Self == sent[i].To })]
	witness.sendDigests(format.Route{To: "m0", Token: request.Token}, 0, []format.Digest{{Space: g.spaces[0].Ref, State: format.Complete}})
	m.Left(g.time(0), witness.Self)
	g.must(m.Receive(g.time(0), witness.Take().Messages[0].Msg[len(Prefix):]))
	for _, msg := range m.Take().Messages {
		if next, _ := format.Decode(msg.Msg[len(Prefix):]); msg.To == witness.Self && next.Token != 0 {
			t.Errorf("the round continues with %+v", next)
		}
	}
}

// Members close at the same time, and one after the other. The changes of all
// must be at the last one. If all close, nobody waits.
func TestClosingMembers(t *testing.T) {
	for seed := range uint64(20) {
		g := newGroup(t, 5, Map, withSeed(seed))
		g.lose = onlyHandovers
		for _, together := range [][]int{{0, 1}, {2, 3}} {
			var tickets []*Ticket
			for _, i := range together {
				g.put(i, name(i), "v")
				own, _, all := g.members[i].Close(g.time(i))
				tickets = append(tickets, own, all)
			}
			for _, ticket := range tickets {
				if !g.finish(ticket) {
					t.Fatalf("seed %d: the handover does not end", seed)
				}
			}
			g.stop(together[0])
			g.stop(together[1])
		}
		if n := g.spaces[4].Len(); n != 4 {
			t.Errorf("seed %d: the last member has %d of 4 keys", seed, n)
		}
	}
	g := newGroup(t, 3, Map)
	var tickets []*Ticket
	for i, m := range g.members {
		g.put(i, name(i), "v")
		own, _, _ := m.Close(g.time(i))
		tickets = append(tickets, own)
	}
	for _, ticket := range tickets {
		if !g.finish(ticket) {
			t.Error("members that all close wait for each other")
		}
	}
}

// A silent seed delays the end of the search by more than answerTimeout.
// Members that were never asked in that time must not count as silent.
func TestSlowSearch(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.put(0, "k", "v")
	m, asked := g.create(1), false
	g.lose = func(from, _ int, msg []byte) bool { // m0 only answers
		asked = asked || from == 1 && kindOf(msg) == format.Summary
		return !asked
	}
	m.Start(g.time(1))
	g.updateMembers()
	m.schedule.summaryAt = never
	g.run(answerTimeout + time.Second)
	m.Running(g.time(1))
	if m.HasData(g.spaces[1]) != (g.get(1, "k") == "v") {
		t.Errorf("the member has the value %q, but HasData is %v", g.get(1, "k"), m.HasData(g.spaces[1]))
	}
}

// Hashes cover only the buckets that differed in the process that asked for
// them. They can reach the next one, because a stream is tried again after a
// reset.
func TestHashesForPreviousProcess(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.fill(0, 1000, "value")
	g.run(time.Minute)
	g.unnoticed(0, func() { g.put(0, "lost", "v") })
	var late []byte
	g.lose = func(from, _ int, msg []byte) bool {
		if from == 0 && kindOf(msg) == format.Hashes {
			late = msg
		}
		return late != nil
	}
	g.compare(1, "m0")
	g.run(0)
	g.lose = func(_, _ int, msg []byte) bool {
		return kindOf(msg) != format.Want && kindOf(msg) != format.Requested
	}
	m := g.create(1)
	g.join(1, nil)
	g.must(m.Receive(g.time(1), late[len(Prefix):]))
	g.run(0)
	if m.HasData(g.spaces[1]) {
		t.Errorf("the member counts as complete with %d of 1001 keys", g.spaces[1].Len())
	}
	g.lose = nil
	g.settle(1)
	g.wantEqual()
}

// Digests can reach the next process, too. They show what their sender had before
// that process began, and it may have more by now.
func TestDigestsForPreviousProcess(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.members[0].sendDigests(format.Route{To: "m1"}, 0, digestsOf(g.spaces[:1]))
	late := g.members[0].Take().Messages[0].Msg
	g.unnoticed(0, func() { g.put(0, "k", "v") })
	m := g.create(1)
	g.join(1, nil)
	g.must(m.Receive(g.time(1), late[len(Prefix):]))
	if m.HasData(g.spaces[1]) {
		t.Error("the member counts as complete without the key")
	}
	g.settle(1)
	g.want("k", "v")
}

func TestPartialAnswerIsContinuedAtOnce(t *testing.T) {
	const keys, size = 30, 100_000
	g := newGroup(t, 2, Map, withMaxBytes(4<<20)) // an answer ends after 1 MiB
	g.stop(1)
	g.fill(0, keys, strings.Repeat("x", size))
	g.create(1)
	g.join(1, nil)
	g.run(2 * minRequestPause)
	if g.wantEqual(); g.bytes[format.Requested] > (keys+1)*size {
		t.Errorf("these bytes were sent: %v", g.bytes)
	}
}

// While the value is on its way, all members compare their data with the one
// that lacks it, in both directions.
func TestLargeValueIsRepairedByOneMember(t *testing.T) {
	const size = 2 * format.MaxBatch
	g := newGroup(t, 4, Map)
	g.lose = func(_, to int, msg []byte) bool { return to == 3 && len(msg) > size }
	g.put(0, "large", strings.Repeat("x", size))
	g.run(100 * time.Millisecond)
	g.unnoticed(10*time.Second, func() {})
	clear(g.bytes)
	g.lose = func(_, _ int, msg []byte) bool { return len(msg) > size }
	for i := range 3 {
		g.compare(i, "m3")
		g.compare(3, name(i))
	}
	g.run(0)
	if copies := g.bytes[format.Requested] / size; copies != 1 {
		t.Errorf("the value was sent %d times", copies)
	}
}
