package packet

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// The gossip interval of withMembers, and the timeout of a Leave.
const lastInterval, lastTimeout = 200 * time.Millisecond, time.Second

// sendLast calls SendLastBroadcasts, and returns how long it took.
func (n *udpNode) sendLast(interval time.Duration) (Remainder, time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), lastTimeout)
	defer cancel()
	begun := time.Now()
	remainder, _ := n.SendLastBroadcasts(ctx, interval)
	return remainder, time.Since(begun)
}

// meetQueues does a gossip round with room for one byte. So the node learns of
// the queues, which keep any longer message.
func (n *udpNode) meetQueues() {
	synctest.Wait()
	const headers = 4 + userOverhead // of a compound message with two parts
	n.GossipRound([]swim.Packet{{To: targets(1)[0], Broadcasts: [][]byte{make([]byte, n.Room(false)-headers-1)}}})
	synctest.Wait()
}

// appFunc is an App whose GetBroadcasts is the function.
type appFunc func(overhead, limit int) [][]byte

func (f appFunc) GetBroadcasts(overhead, limit int) [][]byte { return f(overhead, limit) }
func (appFunc) NotifyMsg([]byte)                             {}

// both returns an App with the broadcasts of two.
func both(a, b App) App {
	return appFunc(func(overhead, limit int) [][]byte {
		return append(a.GetBroadcasts(overhead, limit), b.GetBroadcasts(overhead, limit)...)
	})
}

// queueOf returns an App with a queue that returns one message so many times.
func queueOf(msg string, transmissions int) App {
	var senders Senders
	sent := 0
	return appFunc(func(overhead, limit int) [][]byte {
		sender := senders.Caller()
		if sent == transmissions {
			return nil
		}
		msgs := endless{msg: msg}.GetBroadcasts(overhead, limit)
		call := QueueCall{Overhead: overhead, Limit: limit, RetransmitMult: 4, NumNodes: 2, Transmissions: transmissions, Returned: len(msgs)}
		if sent == 0 {
			call.NewBytes, call.LongestUnsent = len(msgs)*len(msg), (1-len(msgs))*len(msg)
		}
		sent += len(msgs)
		call.AtRisk = sent <= 1 && sent < transmissions
		sender.Report(&call)
		return msgs
	})
}

// slowSink is a LargeBroadcasts whose transfer never ends.
type slowSink struct{ largeSink }

func (*slowSink) Pending() (int, int) { return 1, 1 << 20 }

func TestWhatRemainsAfterTheLastSends(t *testing.T) {
	const often = 1 << 20
	for name, c := range map[string]struct {
		app             App
		large           LargeBroadcasts
		alone, noGossip bool
		want            Remainder
		takes           time.Duration
	}{
		"no application":                {},
		"no broadcasts":                 {app: silentApp{}},
		"no broadcasts and no members":  {app: silentApp{}, alone: true},
		"no large broadcasts":           {app: silentApp{}, large: &largeSink{busyAt: 1}},
		"one broadcast":                 {app: &script{results: []string{"a"}}, takes: lastInterval},
		"always broadcasts":             {app: endless{msg: "a"}, want: AtRiskRemain, takes: lastTimeout},
		"a large broadcast in progress": {app: silentApp{}, large: new(slowSink), want: AtRiskRemain, takes: lastTimeout},
		"an empty queue":                {app: queueOf("msg", 0)},
		"a queue that gets empty":       {app: queueOf("msg", 1), takes: lastInterval},
		"a queue with retransmissions":  {app: queueOf("msg", often), want: SentRemain, takes: lastTimeout},
		"a queue and no members":        {app: queueOf("msg", 4), alone: true, want: AtRiskRemain},
		"a queue and no gossip":         {app: queueOf("msg", 4), noGossip: true, want: AtRiskRemain},
		"a message that fits no packet": {app: both(queueOf(long+long, 4), queueOf("msg", often)), want: AtRiskRemain, takes: lastTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				members, interval := []int{1}, lastInterval
				if c.alone {
					members = nil
				}
				if c.noGossip {
					interval = 0
				}
				n := withMembers(t, members...)
				n.Large = c.large
				if c.app != nil {
					n.StartApp(c.app)
				}
				n.meetQueues()
				got, took := n.sendLast(interval)
				if got != c.want || took != c.takes {
					t.Errorf("remainder %d after %v, want %d after %v", got, took, c.want, c.takes)
				}
			})
		})
	}
}

func TestLastSendsEndWhileGetBroadcastsBlocks(t *testing.T) {
	for _, end := range []time.Duration{lastInterval, lastTimeout} {
		synctest.Test(t, func(t *testing.T) {
			n, app := withMembers(t, 1), blockedApp{release: make(chan struct{})}
			defer close(app.release)
			n.StartApp(app)
			if end < lastTimeout {
				time.AfterFunc(end, func() { n.Calls.Close() })
			}
			if got, took := n.sendLast(lastInterval); got != NotKnown || took != end {
				t.Errorf("remainder %d after %v, want NotKnown after %v", got, took, end)
			}
		})
	}
}

func TestLastSendsFromGetBroadcastsReturnAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, took := withMembers(t, 1), make(chan time.Duration, 1)
		n.StartApp(appFunc(func(int, int) [][]byte {
			_, d := n.sendLast(lastInterval)
			took <- d
			return nil
		}))
		n.round(1)
		if d := <-took; d != 0 {
			t.Errorf("GetBroadcasts has waited %v for itself", d)
		}
	})
}

// The application has returned the message long ago, but no ping has followed.
func TestLastSendsIncludePrefetchedBroadcasts(t *testing.T) {
	for _, c := range []struct {
		members []int
		want    Remainder
		takes   time.Duration
		sent    []string
	}{
		{[]int{1}, NoneRemain, lastInterval, []string{"2:", "1:a"}},
		{nil, AtRiskRemain, 0, []string{"2:"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := withMembers(t, c.members...)
			n.Piggyback = true
			n.StartApp(&script{results: []string{"a"}})
			n.Send(&swim.Packet{To: targets(2)[0], Body: encoded(&wire.Ping{})})
			time.Sleep(time.Minute)
			if got, took := n.sendLast(lastInterval); got != c.want || took != c.takes {
				t.Errorf("%+v: remainder %d after %v", c, got, took)
			}
			n.wantSent(t, c.sent...)
		})
	}
}
