package broadcast

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// needsRoom does not ask its source unless a long message fits.
func needsRoom(get app) app {
	return func(overhead, limit int) [][]byte {
		if limit < overhead+len(long) {
			return nil
		}
		return get(overhead, limit)
	}
}

func TestWhatRemainsAfterTheLastSends(t *testing.T) {
	const often = 1 << 20
	for name, c := range map[string]struct {
		app    app
		others int
		option func(*Options)
		want   Remainder
		takes  time.Duration
	}{
		"no broadcasts":                 {app: script(), others: 5},
		"no broadcasts and no members":  {app: script()},
		"no large broadcasts":           {app: script(), others: 5, option: (&largeSink{busyAt: 1}).install},
		"one broadcast":                 {app: script("a"), others: 5, takes: interval},
		"a backlog":                     {app: always(long), others: 5, want: AtRisk, takes: time.Second},
		"one message in each call":      {app: script(slices.Repeat([]string{"a"}, 5000)...), others: 5, want: AtRisk, takes: time.Second},
		"a queue that needs room":       {app: needsRoom(queueOf(4, slices.Repeat([]string{long}, 5000)...).get), others: 5, want: AtRisk, takes: time.Second},
		"a large broadcast in progress": {app: script(), others: 5, option: (&largeSink{pending: 1}).install, want: AtRisk, takes: time.Second},
		"an empty queue":                {app: queueOf(4).get, others: 5},
		"a queue that gets empty":       {app: queueOf(16, "a").get, others: 5, takes: interval},
		"only retransmissions remain":   {app: queueOf(often, "a").get, others: 5, takes: time.Second},
		"a backlog beside them":         {app: both(queueOf(often, "a").get, always("b")), others: 5, want: AtRisk, takes: time.Second},
		"a message that fits no packet": {app: queueOf(4, long+long).get, others: 5, want: AtRisk},
		"a queue and no members":        {app: queueOf(4, "a").get, want: AtRisk, takes: interval},
		"a queue and no gossip":         {app: queueOf(4, "ab").get, others: 5, option: noGossip, want: AtRisk},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if c.option == nil {
					c.option = func(*Options) {}
				}
				l := newTestLoop(t, c.others, c.app, c.option)
				if c.want == AtRisk {
					l.asksAfter(func() { l.Piggyback(carrier{l.net, 1}) }) // the node meets the queue
				}
				got, took := l.flush()
				if got.Remainder != c.want || took != c.takes {
					t.Errorf("remainder %d after %v, want %d after %v", got.Remainder, took, c.want, c.takes)
				}
			})
		})
	}
}

// The node cannot tell these from a busy queue of the application's own.
func TestStateIsAtRiskAfterOneLastSend(t *testing.T) {
	for name, get := range map[string]app{"state": always("a"), "large state": always(long), "queued state": fillsWhenAsked()} {
		synctest.Test(t, func(t *testing.T) {
			l := newTestLoop(t, 5, get)
			time.Sleep(6*time.Second + interval/2)
			l.net.take()
			if got, took := l.flush(); got.Remainder != AtRisk || took != 0 || len(l.net.take()) != 2 {
				t.Errorf("%s: remainder %d after %v, or there was not one last send", name, got.Remainder, took)
			}
		})
	}
}

// The backlog is beyond the allowance, but too young to be taken for a state.
func TestThrottledBacklogIsSentInLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = minAllowance + 150
		l := newTestLoop(t, 5, afterCalls(dryCalls, script(slices.Repeat([]string{long}, count)...)))
		time.Sleep(20 * time.Second)
		if got, _ := l.flush(); got.Remainder != Safe || len(l.net.take()) != count {
			t.Errorf("the remainder is %d, or messages were not sent", got.Remainder)
		}
	})
}

// The source was dry in its latest call, and has got a message since then.
func TestUnseenMessageIsAtRiskIfNoSendIsPossible(t *testing.T) {
	for name, prevent := range map[string]func(*testNode){
		"no gossip":  func(n *testNode) { n.GossipInterval = 0 },
		"no members": func(n *testNode) { n.others = 0 },
		"no bytes":   func(n *testNode) { n.pacer.spendBytes(n.now, 2*defaultRate) },
	} {
		n := newTestNode(t, 5, afterCalls(dryCalls+1, script("a")))
		n.wantSend()
		prevent(n)
		for range 2 {
			if got := n.lastSend(time.Time{}); got.Remainder != AtRisk {
				t.Errorf("%s: the remainder is %d", name, got.Remainder)
			}
		}
	}
}

func TestWritesOfOthersDelayNoLeave(t *testing.T) {
	for _, others := range []int{1, 5} {
		synctest.Test(t, func(t *testing.T) {
			q := queueOf(8)
			l := newTestLoop(t, others, q.get)
			go func() {
				for ; t.Context().Err() == nil; time.Sleep(7 * ms) {
					q.add("write")
				}
			}()
			time.Sleep(time.Second)
			if got, took := l.flush(); got.Remainder != Safe || took != interval {
				t.Errorf("%d others: remainder %d after %v", others, got.Remainder, took)
			}
			t.Cleanup(func() { time.Sleep(time.Second) })
		})
	}
}

// A message that has gone to one member is at risk, unless that is the only one.
func TestOneTransmissionIsEnoughForAPair(t *testing.T) {
	for others, want := range map[int]Remainder{1: Safe, 2: AtRisk} {
		n := newTestNode(t, others, queueOf(4, "ab").get)
		if n.piggyback(carrier{n.network, 1}); n.remainder() != want {
			t.Errorf("%d others: the remainder is not %d", others, want)
		}
	}
}

func TestLastSendsKeepTheRateOfBytes(t *testing.T) {
	q := queueOf(4)
	n := newTestNode(t, 5, q.get)
	n.Send()
	q.add("ab")
	n.pacer.spend(n.now, volume{packets: 1, bytes: 2 * defaultRate}, false)
	if got := n.lastSend(time.Time{}); got.Done || got.Remainder != AtRisk {
		t.Errorf("the progress is %+v", got)
	}
	n.wantSent()
}

func TestFlushEndsWhileGetBroadcastsBlocks(t *testing.T) {
	for _, end := range []time.Duration{interval, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := newTestLoop(t, 1, func(int, int) [][]byte { <-t.Context().Done(); return nil })
			if end < time.Second {
				time.AfterFunc(end, func() { l.host.Calls.Close() })
			}
			if got, took := l.flush(); got.Remainder != NotKnown || took != end {
				t.Errorf("remainder %d after %v, want NotKnown after %v", got.Remainder, took, end)
			}
		})
	}
}

func TestFlushFromGetBroadcastsReturnsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		self, took := make(chan *testLoop, 1), make(chan time.Duration, 1)
		self <- newTestLoop(t, 1, func(int, int) [][]byte {
			if len(self) > 0 {
				_, d := (<-self).flush()
				took <- d
			}
			return nil
		})
		if d := <-took; d != 0 {
			t.Errorf("GetBroadcasts has waited %v for itself", d)
		}
	})
}
