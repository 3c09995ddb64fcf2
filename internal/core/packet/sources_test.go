package packet

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// script is an App. Each call of GetBroadcasts returns the words of the next
// result, whatever the limit is.
type script struct {
	silentApp
	mu      sync.Mutex
	results []string
	calls   int
}

// long is a word of which only one fits into a packet. It is printed as "L".
var long = strings.Repeat("L", 1000)

func (s *script) GetBroadcasts(int, int) (msgs [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	if s.calls <= len(s.results) {
		for word := range strings.FieldsSeq(s.results[s.calls-1]) {
			msgs = append(msgs, []byte(word))
		}
	}
	return msgs
}

func (s *script) wantCalls(t *testing.T, want int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls != want {
		t.Errorf("%d calls of GetBroadcasts, want %d", s.calls, want)
	}
}

func targets(numbers ...int) (all []swim.Target) {
	for _, i := range numbers {
		all = append(all, swim.Target{Peer: peer(i)})
	}
	return all
}

// round does a gossip round without membership broadcasts.
func (n *udpNode) round(numbers ...int) {
	var packets []swim.Packet
	for _, to := range targets(numbers...) {
		packets = append(packets, swim.Packet{To: to})
	}
	synctest.Wait()
	n.GossipRound(packets)
}

// wantSent checks the packets since the last call. "1:a,b" is one to peer 1 with
// the user messages a and b.
func (n *udpNode) wantSent(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	var got []string
	for _, d := range n.take() {
		opener := n.Opener
		opened, err := opener.Open(d.buf, nil)
		if err != nil {
			t.Fatal(err)
		}
		var words []string
		for _, msg := range opened.Messages {
			if msg.Type == wire.TypeUser {
				words = append(words, strings.ReplaceAll(string(msg.Body), long, "L"))
			}
		}
		got = append(got, fmt.Sprintf("%s:%s", strings.TrimSuffix(strings.TrimPrefix(d.to, "10.0.0."), ":7946"), strings.Join(words, ",")))
	}
	if !slices.Equal(got, want) {
		t.Errorf("sent %q, want %q", got, want)
	}
}

func TestSendOfUserBroadcasts(t *testing.T) {
	for name, c := range map[string]struct {
		results []string
		spare   int
		want    []string
		calls   int
	}{
		"each target gets one result":              {[]string{"a b", "a", "c"}, 0, []string{"1:a,b", "2:a"}, 2},
		"an empty result ends the send":            {[]string{"", "a"}, 1, nil, 1},
		"what does not fit follows in order":       {[]string{long + " " + long + " a"}, 0, []string{"1:L", "1:L,a"}, 2},
		"spare transmissions are left out":         {[]string{"a", "a", "a", "a", ""}, 2, []string{"1:a", "2:a"}, 5},
		"but not more of them":                     {[]string{"a", "a", "a", "a", "a"}, 1, []string{"1:a", "2:a", "1:a"}, 4},
		"nor those that a target has missed":       {[]string{"a b", "a c", "a b c", ""}, 3, []string{"1:a,b", "2:a,c", "1:b,c"}, 4},
		"nothing is spare if no message is common": {[]string{"a", "b", "c"}, 1, []string{"1:a", "2:b"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, app := newUDPNode(t, nil), &script{results: c.results}
				n.StartApp(app)
				n.SendUserBroadcasts(&swim.Output{User: targets(1, 2), UserSpare: c.spare})
				n.wantSent(t, c.want...)
				app.wantCalls(t, c.calls)
			})
		})
	}
}

func TestNotificationsBeforeStartApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newUDPNode(t, nil)
		n.PollBroadcasts()
		n.NotifyBroadcasts()
		n.MessageHandled()
		n.SendUserBroadcasts(&swim.Output{User: targets(1)})
		n.round(1)
		n.wantSent(t)
	})
}

// blockedApp is an App whose GetBroadcasts returns when the channel is closed.
type blockedApp struct {
	silentApp
	release chan struct{}
}

func (a blockedApp) GetBroadcasts(int, int) [][]byte { <-a.release; return nil }

func TestGossipContinuesWhileGetBroadcastsBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, app := newUDPNode(t, nil), blockedApp{release: make(chan struct{})}
		defer close(app.release)
		n.StartApp(app)
		n.round(1)
		synctest.Wait()
		n.GossipRound([]swim.Packet{{To: targets(2)[0], Broadcasts: [][]byte{aliveMessage("beta")}}})
		n.wantSent(t, "2:")
	})
}

// endless is an App and a gossip.Supplier that always has its message.
type endless struct {
	silentApp
	msg string
}

func (e endless) GetBroadcasts(overhead, limit int) [][]byte {
	if overhead+len(e.msg) > limit {
		return nil
	}
	return [][]byte{[]byte(e.msg)}
}

func (endless) Waiting() bool { return true }

func (e endless) Take(dst [][]byte, room *gossip.Room) [][]byte {
	if len(e.msg) > room.Longest() {
		return dst
	}
	room.Add(len(e.msg))
	return append(dst, []byte(e.msg))
}

func TestSharedDataAndApplicationTakeTurns(t *testing.T) {
	for _, c := range []struct {
		app  App
		want []string
	}{
		{endless{msg: long + "app"}, []string{"1:Lshared", "2:Lapp", "3:Lshared"}},
		{endless{msg: "app"}, []string{"1:Lshared,app", "2:app,Lshared", "3:Lshared,app"}},
		{silentApp{}, []string{"1:Lshared", "2:Lshared", "3:Lshared"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newUDPNode(t, nil)
			n.Shared = endless{msg: long + "shared"}
			n.StartApp(c.app)
			n.round(1, 2, 3)
			n.wantSent(t, c.want...)
		})
	}
}

func TestPingsCarryUserBroadcastsOnlyWithPiggyback(t *testing.T) {
	for piggyback, want := range map[bool][]string{true: {"1:", "2:", "3:a", "4:b"}, false: {"1:", "2:", "3:", "4:"}} {
		synctest.Test(t, func(t *testing.T) {
			n := newUDPNode(t, func(s *nodeSettings) { s.Piggyback = piggyback })
			n.StartApp(&script{results: []string{"a", "b", "c"}})
			for i, to := range targets(1, 2, 3, 4) {
				n.Send(&swim.Packet{To: to, Body: encoded(&wire.Ping{}), NoPiggyback: i == 1})
				synctest.Wait()
			}
			n.wantSent(t, want...)
		})
	}
}

// The ping is so long that no user message fits beside it.
func TestPrefetchedBroadcastsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, app := newUDPNode(t, func(s *nodeSettings) { s.Piggyback = true }), &script{results: []string{long, long}}
		n.StartApp(app)
		for range 3 {
			n.Send(&swim.Packet{To: targets(1)[0], Body: encoded(&wire.Ping{Node: long})})
			synctest.Wait()
		}
		app.wantCalls(t, 1)
	})
}

func TestOnlyANodeWithAZoneRepeats(t *testing.T) {
	for hasZone, want := range map[bool][]string{true: {"1:a", "2:a"}, false: {"1:a"}} {
		synctest.Test(t, func(t *testing.T) {
			n := newUDPNode(t, func(s *nodeSettings) { s.HasZone = hasZone })
			n.StartApp(&script{results: []string{"a"}})
			n.round(1)
			synctest.Wait()
			n.Repeat(swim.Repeat{To: targets(2)[0], MaxAge: time.Minute})
			n.wantSent(t, want...)
		})
	}
}

// largeSink is a LargeBroadcasts that is busy after some broadcasts.
type largeSink struct{ taken, busyAt int }

func (l *largeSink) Broadcast([]byte)    { l.taken++ }
func (l *largeSink) MaxLength() int      { return 1 << 20 }
func (l *largeSink) Busy() bool          { return l.taken >= l.busyAt }
func (l *largeSink) Pending() (int, int) { return 0, 0 }

func TestLargeBroadcastsOfARoundAreLimited(t *testing.T) {
	for busyAt, want := range map[int]int{3: 3, 1000: largePerRound} {
		synctest.Test(t, func(t *testing.T) {
			sink := &largeSink{busyAt: busyAt}
			n := newUDPNode(t, func(s *nodeSettings) { s.Large = sink })
			n.StartApp(endless{msg: long + long})
			n.round(1)
			if n.wantSent(t); sink.taken != want {
				t.Errorf("%d broadcasts are taken, want %d", sink.taken, want)
			}
		})
	}
}

// GetBroadcasts returns a short message when it is asked for a large one.
func TestShortBroadcastEndsTheSearchForLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, app := newUDPNode(t, func(s *nodeSettings) { s.Large = &largeSink{busyAt: 1} }), &script{results: []string{"a", "b", "c"}}
		n.StartApp(app)
		n.round(1)
		n.wantSent(t, "1:a", "1:b")
		app.wantCalls(t, 2)
	})
}

func TestApplicationIsNotAskedForAFullPacket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, app := newUDPNode(t, nil), new(script)
		n.StartApp(app)
		synctest.Wait()
		n.GossipRound([]swim.Packet{{To: targets(1)[0], Broadcasts: [][]byte{make([]byte, n.Size)}}})
		synctest.Wait()
		app.wantCalls(t, 0)
	})
}

// queueApp is a script whose results come from a queue. The first is new.
type queueApp struct {
	script
	senders       Senders
	transmissions int
}

func (q *queueApp) GetBroadcasts(overhead, limit int) [][]byte {
	sender, msgs := q.senders.Caller(), q.script.GetBroadcasts(overhead, limit)
	call := QueueCall{RetransmitMult: 4, NumNodes: 2, Transmissions: q.transmissions, Returned: len(msgs)}
	if q.calls == 1 {
		call.NewBytes = 1
	}
	sender.Report(&call)
	return msgs
}

// withMembers returns a node with gossip rounds and the members at these peers.
// Their join is not broadcast.
func withMembers(t *testing.T, numbers ...int) *udpNode {
	n := newUDPNode(t, func(s *nodeSettings) { s.GossipInterval = 200 * time.Millisecond })
	for _, i := range numbers {
		n.alive(wire.Alive{Incarnation: 1, Node: fmt.Sprint("m", i), Addr: peer(i).Addr.Addr().AsSlice(), Vsn: defaultVsn})
	}
	n.engine.DropBroadcasts()
	return n
}

func TestNewBroadcastsGoToTheSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		members       []int
		transmissions int
		want          []string
	}{
		"it replaces the last target": {[]int{9}, 4, []string{"9:a", "1:a"}},
		"not the only transmission":   {[]int{9}, 1, []string{"1:a", "2:a"}},
		"there is no successor":       {nil, 4, []string{"1:a", "2:a"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := withMembers(t, c.members...)
				n.StartApp(&queueApp{script: script{results: []string{"a", "a"}}, transmissions: c.transmissions})
				n.SendUserBroadcasts(&swim.Output{User: targets(1, 2)})
				n.wantSent(t, c.want...)
			})
		})
	}
}

func TestOnlyAnApplicationThatNotifiesIsLeftAlone(t *testing.T) {
	for _, notifies := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n, app := withMembers(t, 1), &script{results: []string{"a", "b", "c"}}
			n.StartApp(app)
			n.engine.PollUser(swim.PollInRounds)
			if notifies {
				n.PollBroadcasts()
			}
			time.Sleep(2 * time.Second)
			n.wantSent(t, "1:a", "1:b", "1:c")
			app.mu.Lock()
			defer app.mu.Unlock()
			if polled := app.calls > 4; polled == notifies {
				t.Errorf("%d calls in ten gossip rounds; the application notifies: %v", app.calls, notifies)
			}
		})
	}
}

func TestQueueMistakesAreLoggedOnce(t *testing.T) {
	const few, long = "too few times", "does not fit"
	for name, c := range map[string]struct {
		call  QueueCall
		large bool
		want  string
	}{
		"no RetransmitMult":       {QueueCall{NumNodes: 7}, false, few},
		"no NumNodes":             {QueueCall{RetransmitMult: 4}, false, few},
		"no NumNodes, but enough": {QueueCall{RetransmitMult: 2, Transmissions: 2}, false, ""},
		"low settings":            {QueueCall{RetransmitMult: 4, NumNodes: 1, Transmissions: 1}, false, ""},
		"too long":                {QueueCall{Transmissions: 9, LongestUnsent: 2000}, false, long},
		"too long for this call":  {QueueCall{Transmissions: 9, LongestUnsent: 1000}, false, ""},
		"a large broadcast":       {QueueCall{Transmissions: 9, LongestUnsent: 2000}, true, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			n := withMembers(t, 1, 2, 3, 4, 5, 6)
			n.Log = logging.NewLimiter(slog.New(slog.NewTextHandler(&log, nil)))
			if c.large {
				n.Large = new(largeSink)
			}
			checker := queueChecker{endpoint: n.Endpoint}
			checker.check(&c.call)
			checker.check(&c.call)
			if got := log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(1, len(c.want)) {
				t.Errorf("%s: the log is %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestWhenGossipRoundsStopAsking(t *testing.T) {
	for name, c := range map[string]struct {
		queue, otherSource, shared, drained bool
		idle                                bool
	}{
		"an empty queue":           {queue: true, drained: true, idle: true},
		"a queue with messages":    {queue: true},
		"no queue":                 {drained: true},
		"a queue and other source": {queue: true, otherSource: true, drained: true},
		"a queue and shared data":  {queue: true, shared: true, drained: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			u := &userBroadcasts{Endpoint: withMembers(t).Endpoint, sender: new(Sender)}
			u.sender.hasQueue.Store(c.queue)
			u.otherSource.Store(c.otherSource)
			if c.shared {
				u.Shared = endless{}
			}
			if u.adjustPolling(c.drained); u.idle != c.idle {
				t.Errorf("%s: they stop: %v", name, u.idle)
			}
		})
	}
}
