package packet

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// sendOnce does one send to the peers 1 and 2, and describes what the protocol
// learns of it: the receivers, and the fields of swim.UserSend that are set.
func (n *udpNode) sendOnce(app App, notifies bool) string {
	u := &userBroadcasts{Endpoint: n.Endpoint, app: app, sender: &Sender{checker: queueChecker{endpoint: n.Endpoint}}}
	u.appNotifies.Store(notifies)
	u.sender.run(func() { u.send(userSend{targets: targets(1, 2)}) })
	var words []string
	for _, to := range u.result.To {
		words = append(words, fmt.Sprint(to.Addr.Addr().As4()[3]))
	}
	for i, is := range []bool{u.result.OnRing > 0, u.result.Full, u.result.More} {
		if is {
			words = append(words, []string{"ring", "full", "more"}[i])
		}
	}
	return strings.Join(words, " ")
}

// supplierOf returns shared data with these messages.
func supplierOf(msgs ...string) gossip.Supplier {
	q := new(gossip.UserQueue)
	for _, msg := range msgs {
		q.Put([]byte(msg))
	}
	return q
}

// The protocol chooses the time and the receivers of the next send by this
// report.
func TestReportOfASend(t *testing.T) {
	results := func(r ...string) App { return &script{results: r} }
	for name, c := range map[string]struct {
		app      App
		notifies bool
		shared   gossip.Supplier
		large    LargeBroadcasts
		want     string
	}{
		"nothing":                       {app: silentApp{}, notifies: true},
		"the last message":              {app: results("a"), notifies: true, want: "1"},
		"messages for all":              {app: results("a", "b"), notifies: true, want: "1 2 more"},
		"but without notifications":     {app: results("a", "b"), want: "1 2"},
		"the first packet is full":      {app: results(long, "b"), notifies: true, want: "1 2 full more"},
		"a new message of a queue":      {app: queueOf("a", 4), want: "9 1 ring more"},
		"no shared data":                {app: silentApp{}, shared: supplierOf()},
		"the last shared data":          {app: silentApp{}, shared: supplierOf("a"), want: "1"},
		"shared data for all":           {app: silentApp{}, shared: endless{msg: "a"}, want: "1 2 more"},
		"shared data that do not fit":   {app: silentApp{}, shared: supplierOf(long + long), want: "more"},
		"no large broadcasts":           {app: silentApp{}, notifies: true, large: &largeSink{busyAt: 1}},
		"large broadcasts have to wait": {app: silentApp{}, notifies: true, large: new(largeSink), want: "more"},
		"a new large broadcast":         {app: queueOf(long+long, 2), large: &largeSink{busyAt: 9}},
		"a new short one instead":       {app: afterCalls(1, queueOf("a", 4)), large: &largeSink{busyAt: 9}, want: "9 ring"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := withMembers(t, 9)
			n.Shared, n.Large = c.shared, c.large
			if got := n.sendOnce(c.app, c.notifies); got != c.want {
				t.Errorf("%s: the report is %q, want %q", name, got, c.want)
			}
		})
	}
}

// afterCalls returns an App that has no broadcasts in so many calls, and then
// those of app.
func afterCalls(calls int, app App) App {
	return appFunc(func(overhead, limit int) [][]byte {
		if calls--; calls >= 0 {
			return nil
		}
		return app.GetBroadcasts(overhead, limit)
	})
}

func TestNewBroadcastsAvoidASlowSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := withMembers(t, 9)
		successor, _ := n.engine.Successor()
		n.Direct = false
		n.sendQueue.writer = writeFunc(func([]byte, swim.Peer) error { <-t.Context().Done(); return nil })
		for range 3 {
			n.sendQueue.put([]byte("x"), successor.Peer)
		}
		time.Sleep(2 * slowAfter)
		if got, want := n.sendOnce(queueOf("a", 2), false), "1 2 more"; got != want {
			t.Errorf("the report is %q, want %q", got, want)
		}
	})
}

func TestSuccessorAmongTheTargetsGetsOnePacket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := withMembers(t, 9)
		successor, _ := n.engine.Successor()
		n.StartApp(queueOf("a", 4))
		n.SendUserBroadcasts(&swim.Output{User: append([]swim.Target{successor}, targets(1)...)})
		n.wantSent(t, "9:a", "1:a")
	})
}

func TestWhatASendAsksOfAQueue(t *testing.T) {
	for name, c := range map[string]struct {
		few           bool
		transmissions int
		want          [2]Preference
	}{
		"usually":          {false, 4, [2]Preference{PreferNew, PreferLatest}},
		"few members":      {true, 4, [2]Preference{0, PreferLatest}},
		"one transmission": {false, 1, [2]Preference{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var queue Senders
			n, call, asked := withMembers(t, 1, 2), &QueueCall{Transmissions: c.transmissions}, make(chan Preference, 2)
			n.StartApp(appFunc(func(int, int) [][]byte {
				asked <- queue.Caller().Preference(call)
				return [][]byte{[]byte("a")}
			}))
			n.SendUserBroadcasts(&swim.Output{User: targets(1, 2), UserFew: c.few})
			if got := [2]Preference{<-asked, <-asked}; got != c.want {
				t.Errorf("%s: the preferences are %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestApplicationMayEmptyItsQueueItself(t *testing.T) {
	var queue Senders
	call := &QueueCall{Transmissions: 4, Returned: 1}
	if queue.Caller().Report(call); queue.Caller().Preference(call) != 0 {
		t.Error("a caller that is no node has a preference")
	}
}

func TestQueueListsItsNodeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue Senders
		startCall(t, func() { queue.Caller(); queue.Caller() })
		if len(queue.nodes) != 1 {
			t.Errorf("%d nodes after two calls of the same", len(queue.nodes))
		}
	})
}

// A queue that returns a message without a notification is filled in a way that
// the node does not see, for example by GetBroadcasts itself.
func TestRoundsResumeAfterAnUnannouncedBroadcast(t *testing.T) {
	for _, announced := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n := withMembers(t, 1)
			u := &userBroadcasts{Endpoint: n.Endpoint, sender: &Sender{newMessages: make(chan struct{}, 1), checker: queueChecker{endpoint: n.Endpoint}}}
			round := func(app App) {
				u.app = app
				u.round([]swim.Packet{{To: targets(1)[0]}, {To: targets(2)[0]}})
			}
			u.sender.run(func() {
				round(queueOf("a", 0))
				if announced {
					u.sender.newMessages <- struct{}{}
				}
				round(queueOf("a", 1))
			})
			if u.idle != announced {
				t.Errorf("announced: %v, and the rounds stop asking: %v", announced, u.idle)
			}
		})
	}
}

// GetBroadcasts may have had no room for the next message.
func TestEmptyResultForAPartOfAPacketEndsNoRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newUDPNode(t, nil)
		n.StartApp(endless{msg: long})
		synctest.Wait()
		n.GossipRound([]swim.Packet{{To: targets(1)[0], Broadcasts: [][]byte{aliveMessage(long)}}, {To: targets(2)[0]}})
		n.wantSent(t, "1:", "2:L")
	})
}
