package memberlist_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/test/longtest"
	. "github.com/memberlist/memberlist/internal/test/nodetest"
)

// newForwarders starts a cluster of n nodes. The Delegate of each node is a
// forwarder: when it receives a user message for the first time, it broadcasts
// the message again.
func newForwarders(env *Env, n int) (forwarders []*forwarder) {
	env.Cluster(n, func(c *Config) {
		r := newForwarder(n)
		forwarders = append(forwarders, r)
		c.Delegate = r
	})
	time.Sleep(10 * time.Second)
	return forwarders
}

// latencies returns how long after begin each node received a message, in
// ascending order. missed is the number of nodes that did not receive it within
// limit.
func latencies(forwarders []*forwarder, msg string, begin time.Time, limit time.Duration) (all []time.Duration, missed int) {
	for _, r := range forwarders {
		if took := r.receivedAt(msg).Sub(begin); took >= 0 && took <= limit { // negative if it was not received
			all = append(all, took)
		} else {
			missed++
		}
	}
	slices.Sort(all)
	return all, missed
}

// Each receiver forwards a broadcast immediately. So it reaches all nodes
// within milliseconds, although gossip rounds take place only every 200 ms.
func TestUserBroadcastLatency(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const nodes, messages = 30, 20
		forwarders := newForwarders(env, nodes)
		var halfTimes, allTimes []time.Duration // for each message: until half of the nodes, or all of them, have it
		missed := 0
		for i := range messages {
			msg, begin := fmt.Sprint("message ", i), time.Now()
			forwarders[i%nodes].forward(msg) // this node is the first sender
			time.Sleep(2 * time.Second)
			took, missing := latencies(forwarders, msg, begin, 2*time.Second)
			halfTimes, allTimes = append(halfTimes, took[nodes/2]), append(allTimes, took[len(took)-1])
			missed += missing
		}
		slices.Sort(halfTimes)
		slices.Sort(allTimes)
		half, all := halfTimes[messages/2], allTimes[messages/2] // the medians
		t.Logf("half of the nodes after %v, all after %v, %d missed", half, all, missed)
		halfLimit, allLimit := 15*time.Millisecond, 40*time.Millisecond
		if longtest.Race() { // the race detector changes the order in which goroutines run
			halfLimit, allLimit = 2*halfLimit, 2*allLimit
		}
		// Receivers are selected at random, so about 1 of 8,000 deliveries
		// is missed. Here are 580 deliveries.
		if half > halfLimit || all > allLimit || missed > 5 {
			t.Errorf("half of %d nodes have a broadcast after %v, want %v; all after %v, want %v; %d did not receive it",
				nodes, half, halfLimit, all, allLimit, missed)
		}
	})
}

// broadcastCoverage returns the average share of the other members that receive
// a user broadcast of node a. The receivers do not forward it.
func broadcastCoverage(env *Env, nodes int) float64 {
	const broadcasts = 100
	received := make(map[string]struct{}) // each key is the name of a receiver, followed by a message
	var mu sync.Mutex
	queue := &TransmitLimitedQueue{NumNodes: func() int { return nodes }, RetransmitMult: 4}
	env.Cluster(nodes, func(c *Config) {
		app := &App{Msg: func(msg []byte) {
			mu.Lock()
			defer mu.Unlock()
			received[c.Name+string(msg)] = struct{}{}
		}}
		if c.Name == "a" {
			app.Broadcasts = queue.GetBroadcasts
		}
		c.Delegate = app
	})
	for i := range broadcasts {
		time.Sleep(3 * time.Second)
		queue.QueueBroadcast(&uniqueMessage{fmt.Append(nil, i)})
	}
	time.Sleep(3 * time.Second)
	mu.Lock()
	defer mu.Unlock()
	return float64(len(received)) / float64(broadcasts*(nodes-1))
}

// A user broadcast is sent a limited number of times, so it does not reach all
// members unless the receivers forward it. Without forwarding, it must still
// reach a minimum share of them.
func TestUserBroadcastCoverage(t *testing.T) {
	// The keys are cluster sizes. The values are the minimum shares of the
	// other members that must receive a broadcast.
	for nodes, least := range map[int]float64{5: 0.78, 30: 0.22, 100: 0.07} {
		if nodes > longtest.Pick(5, 100) {
			continue
		}
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				got := broadcastCoverage(env, nodes)
				t.Logf("%.3f", got)
				if got < least {
					t.Errorf("a broadcast reaches %.2f of the other members, want %.2f", got, least)
				}
			})
		})
	}
}

// polledDelegate is a Delegate whose broadcasts are not in a
// TransmitLimitedQueue. So the node does not know when there are new ones, and
// must call GetBroadcasts periodically.
type polledDelegate struct {
	App
	mu    sync.Mutex
	calls int      // of GetBroadcasts
	next  [][]byte // the messages that the next call returns
}

func newPolledDelegate() *polledDelegate {
	o := new(polledDelegate)
	o.Broadcasts = func(int, int) (msgs [][]byte) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.calls++
		msgs, o.next = o.next, nil
		return msgs
	}
	return o
}

// put adds a message that the next call of GetBroadcasts returns.
func (o *polledDelegate) put(msg []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.next = append(o.next, msg)
}

// countCalls returns the number of calls of GetBroadcasts in the next 100 s.
func (o *polledDelegate) countCalls() int {
	o.mu.Lock()
	before := o.calls
	o.mu.Unlock()
	time.Sleep(100 * time.Second)
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.calls - before
}

// noProbes disables probes, because GetBroadcasts is also called for each ping
// and ack.
func noProbes(c *Config) { c.ProbeInterval = 0 }

// After the first call of PollBroadcasts, the node no longer calls
// GetBroadcasts periodically. Each further call of PollBroadcasts must send new
// broadcasts within 10 ms. (The pauses of 777 ms are no multiple of the gossip
// interval of 200 ms. So gossip rounds cannot send all messages in time.)
func TestPollBroadcasts(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		o := newPolledDelegate()
		var in MessageRecorder
		a := env.Create("a", noProbes, func(c *Config) { c.Delegate = o })
		env.Join(env.Create("b", noProbes, in.Install), a)
		if n := o.countCalls(); n < 500 {
			t.Errorf("%d calls of GetBroadcasts in 100 s, want one per gossip interval", n)
		}
		a.PollBroadcasts()
		time.Sleep(time.Second)
		if n := o.countCalls(); n != 0 {
			t.Errorf("%d calls of GetBroadcasts in 100 s after PollBroadcasts, want 0", n)
		}
		for range 10 {
			in.Take()
			o.put([]byte("new"))
			a.PollBroadcasts()
			time.Sleep(10 * time.Millisecond)
			if got := in.Take(); len(got) != 1 {
				t.Errorf("%d messages arrived within 10 ms of PollBroadcasts, want 1", len(got))
			}
			time.Sleep(777 * time.Millisecond)
		}
		for _, m := range []*Memberlist{nil, {}, env.Create("c")} {
			m.PollBroadcasts() // must not panic
		}
	})
}

// A TransmitLimitedQueue notifies the node of new broadcasts. The node also
// sends messages that do not come from such a queue.
func TestQueueNotifiesNode(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		o, queue := newPolledDelegate(), &TransmitLimitedQueue{RetransmitMult: 1}
		notQueued := o.Broadcasts // returns the messages of o.put
		o.Broadcasts = func(overhead, limit int) [][]byte {
			return append(queue.GetBroadcasts(overhead, limit), notQueued(overhead, limit)...)
		}
		var in MessageRecorder
		a := env.Create("a", func(c *Config) { c.Delegate = o })
		env.Join(env.Create("b", in.Install), a)
		time.Sleep(5 * time.Second)
		early := 0 // messages that arrive within 10 ms
		for range 10 {
			time.Sleep(777 * time.Millisecond)
			queue.QueueBroadcast(&uniqueMessage{[]byte("queued")})
			time.Sleep(10 * time.Millisecond)
			early += len(in.Take())
		}
		if early < 8 { // some messages are prefetched for the next ping, and wait for it
			t.Errorf("%d of 10 messages arrived within 10 ms of QueueBroadcast", early)
		}
		time.Sleep(2 * time.Second)
		in.Take()
		o.put([]byte("from elsewhere"))
		time.Sleep(2 * time.Second)
		if n := len(in.Take()); n != 1 {
			t.Errorf("%d messages arrived, want the one from elsewhere", n)
		}
	})
}
