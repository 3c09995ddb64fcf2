package broadcast

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

// emptyEvery returns nothing in every nth call.
func emptyEvery(n int, get app) app {
	calls := 0
	return func(overhead, limit int) [][]byte {
		if calls++; calls%n == 0 {
			return nil
		}
		return get(overhead, limit)
	}
}

// afterCalls returns nothing in the first calls.
func afterCalls(calls int, get app) app {
	return func(overhead, limit int) [][]byte {
		if calls--; calls >= 0 {
			return nil
		}
		return get(overhead, limit)
	}
}

// hidden calls a queue on another goroutine.
func hidden(q *testQueue) app {
	return func(overhead, limit int) [][]byte {
		result := make(chan [][]byte)
		go func() { result <- q.get(overhead, limit) }()
		return <-result
	}
}

// fillsWhenAsked queues a message in each call.
func fillsWhenAsked() app {
	q := queueOf(4)
	return func(overhead, limit int) [][]byte { return q.add("state").get(overhead, limit) }
}

// Each send causes a message from another member, as among members of one kind.
func TestEndlessSourceKeepsThePaceOfGossipRounds(t *testing.T) {
	for name, get := range map[string]app{
		"its state":                 always("state"),
		"a large state":             always(long),
		"beside an empty queue":     both(queueOf(4).get, always(long)),
		"beside a stuck queue":      both(queueOf(4, long+long).get, always("state")),
		"empty now and then":        emptyEvery(5, always("state")),
		"it fills its queue":        fillsWhenAsked(),
		"a state after a dry start": afterCalls(dryCalls, always("state")),
		"a state of several parts":  afterCalls(dryCalls, both(always(long[:400]), both(always(long[:401]), always(long[:402])))),
		"a large one after that":    afterCalls(dryCalls, always(long)),
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, 5, get)
			n.run(time.Second, true)
			n.spare = 2 // as in a large zone
			if got := n.run(100*interval, true); got != 100*n.GossipNodes {
				t.Errorf("%d packets in 100 gossip intervals", got)
			}
		})
	}
}

// Such a queue gets a new message before its retransmissions have ended.
func TestBusyHiddenQueueIsNeverEndless(t *testing.T) {
	q := queueOf(16)
	n := newTestNode(t, 5, hidden(q))
	for range 5000 {
		q.add("write")
		n.Wake()
		if n.run(20*ms, false); q.queue.Len() > 20 || n.app.kind() != runsDry {
			t.Fatalf("%d messages are queued, and the kind is %d", q.queue.Len(), n.app.kind())
		}
	}
}

// exercise lets a queue run dry often enough to earn the largest allowance.
func exercise(n *testNode, q *testQueue) {
	for range 6 {
		q.add("write")
		n.run(time.Second, true)
	}
}

func TestHiddenBacklogKeepsItsRate(t *testing.T) {
	q := queueOf(1)
	n := newTestNode(t, 5, hidden(q))
	exercise(n, q)
	for range 15_000 { // takes 26 seconds
		q.add(long)
	}
	if n.run(27*time.Second, false); q.queue.Len() > 0 {
		t.Errorf("%d messages are still queued", q.queue.Len())
	}
}

// Writes that go on would keep such a queue throttled for ever.
func TestFirstBurstOfHiddenQueueKeepsItsRate(t *testing.T) {
	q := queueOf(4)
	n := newTestNode(t, 5, hidden(q))
	n.run(time.Second, true)
	for i := range 5000 {
		q.add(strconv.Itoa(i) + long[:100])
	}
	if n.run(10*time.Second, false); q.queue.Len() > 0 {
		t.Errorf("%d messages are still queued", q.queue.Len())
	}
}

func TestSmallStateDoesNotInheritTheAllowance(t *testing.T) {
	q := queueOf(1)
	get := hidden(q)
	n := newTestNode(t, 5, func(overhead, limit int) [][]byte { return get(overhead, limit) })
	exercise(n, q)
	get = always("state")
	if got, rounds := n.run(time.Minute, true), int(time.Minute/interval); got > 2*maxRepeats+rounds*n.GossipNodes {
		t.Errorf("%d packets in %d gossip intervals", got, rounds)
	}
}

// The source had earned the largest allowance, and then has a state that is empty
// now and then.
func TestAllowanceFallsBack(t *testing.T) {
	q := queueOf(1)
	get := hidden(q)
	n := newTestNode(t, 5, func(overhead, limit int) [][]byte { return get(overhead, limit) })
	exercise(n, q)
	const rounds = int(time.Minute / interval)
	for _, allowed := range []int{maxAllowance, minAllowance, minAllowance} {
		get = always(long)
		if got := n.run(time.Minute, true); got < allowed || got > allowed+rounds {
			t.Errorf("%d packets in a minute, want %d and those of gossip rounds", got, allowed)
		}
		get = script()
		n.run(time.Second, true)
	}
}

func TestAnnouncedBacklogIsNotThrottled(t *testing.T) {
	for name, c := range map[string]struct {
		msg           string
		writes, calls int
	}{
		"a call for each write":           {long, 1000, 1000},
		"more than the largest allowance": {long, maxAllowance / 2, maxAllowance / 2},
		"one call for a batch":            {long[:300], 4000, 1},
	} {
		q := queueOf(4, slices.Repeat([]string{c.msg}, c.writes)...)
		n := newTestNode(t, 5, hidden(q), func(o *Options) { o.RetransmitMult = 4 })
		n.app.notified(int64(c.calls))
		if n.run(time.Minute, false); q.queue.Len() > 0 {
			t.Errorf("%s: %d messages are still queued", name, q.queue.Len())
		}
	}
}

// The queue returns its messages in turn, and their number is a multiple of the
// receivers. By chance alone, a member misses one in 16.
func TestCopiesOfAnUnseenBacklogGoToDifferentMembers(t *testing.T) {
	const count, transmissions = 500, 4
	var results []string
	for i := range count * transmissions {
		results = append(results, strconv.Itoa(i%count))
	}
	n := newTestNode(t, 2, script(results...))
	n.app.notified(count * transmissions)
	for range count {
		n.Send()
	}
	sent := n.take()
	if slices.Sort(sent); len(slices.Compact(sent)) < 2*count*9/10 {
		t.Error("the two members lack over a tenth of the messages")
	}
}

// The application calls PollBroadcasts whenever its state has changed.
func TestPollBroadcastsCausesNoFloodOfAState(t *testing.T) {
	for name, c := range map[string]struct {
		app     app
		settles time.Duration
	}{
		"a small state":            {always("state"), time.Second},
		"a large state":            {always(long), time.Second},
		"parts that fill a packet": {both(always(long[:600]), always(long[:600])), time.Minute},
	} {
		n := newTestNode(t, 5, afterCalls(dryCalls, c.app), func(o *Options) { o.RetransmitMult = 4 })
		n.run(interval, true) // it is dry at first
		n.app.notified(1)
		n.run(c.settles, true)
		for range 100 {
			n.app.notified(1)
			n.Wake()
			if got := n.run(5*interval, true); got > 5+8+1 { // rounds, one broadcast, and the rest of its send
				t.Fatalf("%s: %d packets after a call", name, got)
			}
		}
	}
}

func TestEndlessSourceRecoversWhenItRunsDry(t *testing.T) {
	get := always("state")
	n := newTestNode(t, 5, func(overhead, limit int) [][]byte { return get(overhead, limit) })
	n.run(time.Second, true)
	get = script()
	if n.run(interval, true); n.app.kind() != runsDry {
		t.Errorf("the kind is %d", n.app.kind())
	}
}

// Each call asks another queue.
func TestQueuesInTurnAreAllServed(t *testing.T) {
	queues, calls := []*testQueue{queueOf(2), queueOf(2), queueOf(2)}, 0
	n := newTestNode(t, 5, func(overhead, limit int) [][]byte {
		calls++
		return queues[calls%len(queues)].get(overhead, limit)
	})
	for range queues {
		n.wantSend()
	}
	for _, q := range queues {
		q.add("a")
		if n.wantSend("1:a", "2:a"); n.demand != none {
			t.Errorf("the demand is %d", n.demand)
		}
	}
}

// The application holds its queue back for a while, for example during its start.
func TestQueueIsPolledUntilItIsEmpty(t *testing.T) {
	q, open := queueOf(2), true
	n := newTestNode(t, 5, func(overhead, limit int) [][]byte {
		if !open {
			return nil
		}
		return q.get(overhead, limit)
	})
	n.wantSend()
	open = false
	q.add("a")
	n.wantSend()
	open = true
	if got := n.run(interval, false); got != 2 || n.demand != none {
		t.Errorf("%d packets after a gossip interval, and the demand is %d", got, n.demand)
	}
}

func TestWhenPollsStop(t *testing.T) {
	for name, c := range map[string]struct {
		app                app
		notifies, noProbes bool
		want               demand
	}{
		"a queue":                    {app: queueOf(2, "a").get, want: none},
		"a queue and no probes":      {app: queueOf(2, "a").get, noProbes: true, want: poll},
		"a queue and another source": {app: both(queueOf(2).get, script("a")), want: poll},
		"no queue":                   {app: script("a"), want: poll},
		"after PollBroadcasts":       {app: script("a", "b", "c"), notifies: true, noProbes: true, want: none},
		"unless it is endless":       {app: always("state"), notifies: true, want: poll},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, 5, c.app, func(o *Options) { o.PollsAtProbes = !c.noProbes })
			if c.notifies {
				n.app.notified(1)
			}
			if n.run(10*time.Second, false); n.demand != c.want {
				t.Errorf("the demand is %d, want %d", n.demand, c.want)
			}
		})
	}
}

func TestPollBroadcastsSendsUntilNothingIsLeft(t *testing.T) {
	for msg, want := range map[string]demand{"a": more, long: backlog} {
		n := newTestNode(t, 5, always(msg))
		n.app.notified(1)
		if n.Send(); len(n.take()) != 2 || n.demand != want {
			t.Errorf("%d bytes: the demand is %d, want %d", len(msg), n.demand, want)
		}
	}
}

// A new member queues what it has received during its join.
func TestHiddenBacklogFromTheStartIsSent(t *testing.T) {
	const rounds = 100
	q := queueOf(1, slices.Repeat([]string{long}, minAllowance+rounds)...)
	n := newTestNode(t, 5, hidden(q))
	if n.run(time.Second, false); q.queue.Len() > rounds {
		t.Errorf("%d messages are still queued after a second", q.queue.Len())
	}
	if n.run(rounds*interval, false); q.queue.Len() > 0 {
		t.Errorf("%d messages are still queued", q.queue.Len())
	}
}

func TestPollBroadcastsAsksEachOwnQueue(t *testing.T) {
	n := newTestNode(t, 5, afterCalls(dryCalls+2, script("a")))
	n.wantSend()
	n.app.notified(1)
	n.wantSend("1:a")
}

// Such a queue cannot wake the node for its first message.
func TestApplicationThatCreatesQueuesIsPolled(t *testing.T) {
	get := app(queueOf(1).get)
	n := newTestNode(t, 5, func(overhead, limit int) [][]byte { return get(overhead, limit) })
	n.wantSend()
	get = both(get, queueOf(1, "a").get)
	n.wantSend("1:a")
	if n.run(time.Second, false); n.demand != poll {
		t.Errorf("the demand is %d", n.demand)
	}
}

// A GetBroadcasts may ignore its limit. The time per message must not grow with
// their number.
func BenchmarkLongResult(b *testing.B) {
	for _, count := range []int{500, 50_000} {
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			var msgs [][]byte
			for i := range count {
				msgs = append(msgs, strconv.AppendInt(nil, int64(i), 10))
			}
			d := dryness{wasDry: true}
			for b.Loop() {
				d.sawUnannounced(epoch, msgs, true)
				intersect(intersect(nil, msgs, true), msgs, false)
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*count), "ns/message")
		})
	}
}

// The application calls its second queue only when the first one is empty. Both
// have existed from the start, so they wake the node.
func TestQueueBehindAnotherOneNeedsNoPolls(t *testing.T) {
	first, second := queueOf(1, "a"), queueOf(1, "b")
	n := newTestNode(t, 5, func(overhead, limit int) [][]byte {
		if msgs := first.get(overhead, limit); len(msgs) > 0 {
			return msgs
		}
		return second.get(overhead, limit)
	})
	if packets := n.run(time.Second, false); packets != 2 || n.app.kind() != queued {
		t.Errorf("%d packets, and the kind is %d", packets, n.app.kind())
	}
}
