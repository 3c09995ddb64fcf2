package broadcast

// This file has the stand-ins for a node and for applications.

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	ms       = time.Millisecond
	interval = 200 * ms
	testRoom = 1400
)

// long is a word of which only one fits into a packet. It is printed as "L".
var long = strings.Repeat("L", 1000)

// app is a GetBroadcasts.
type app func(overhead, limit int) [][]byte

// script returns the words of one result in each call, whatever the limit is.
func script(results ...string) app {
	return func(int, int) (msgs [][]byte) {
		if len(results) > 0 {
			for word := range strings.FieldsSeq(results[0]) {
				msgs = append(msgs, []byte(word))
			}
			results = results[1:]
		}
		return msgs
	}
}

// always returns a message in each call in which it fits.
func always(msg string) app {
	return func(overhead, limit int) [][]byte {
		if overhead+len(msg) > limit {
			return nil
		}
		return [][]byte{[]byte(msg)}
	}
}

// checked fails the test if a call breaks the contract of GetBroadcasts.
func checked(t *testing.T, get app) app {
	return func(overhead, limit int) [][]byte {
		if limit <= overhead {
			t.Errorf("GetBroadcasts(%d, %d): the limit does not exceed the overhead", overhead, limit)
		}
		return get(overhead, limit)
	}
}

// both returns the broadcasts of two applications.
func both(a, b app) app {
	return func(overhead, limit int) [][]byte { return append(a(overhead, limit), b(overhead, limit)...) }
}

// testQueue stands in for a TransmitLimitedQueue. It ignores preferences, but
// records them.
type testQueue struct {
	transmissions int
	links         Links

	mu    sync.Mutex
	queue gossip.Queue[struct{}]
	asked []Preference
}

func (q *testQueue) add(msgs ...string) *testQueue {
	defer q.links.Notify()
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, msg := range msgs {
		q.queue.Add(gossip.Message[struct{}]{Body: []byte(msg)}, nil)
	}
	return q
}

func (q *testQueue) get(overhead, limit int) [][]byte {
	node := q.links.Caller()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.asked = append(q.asked, node.Preference(q.transmissions))
	room, fresh := gossip.ListRoom(overhead, limit), q.queue.Load().Fresh
	msgs, _ := q.queue.Take(nil, nil, &room, q.transmissions)
	node.Report(Report{
		Overhead: overhead, Limit: limit, RetransmitMult: 4, NumNodes: 2, Transmissions: q.transmissions,
		Returned: len(msgs), NewBytes: fresh - q.queue.Load().Fresh,
		Remaining: q.queue.ListSize(overhead), FewestSent: q.queue.FewestSent(), LongestUnsent: q.queue.LongestFresh(),
	})
	return msgs
}

// queueOf returns a queue that sends each of the messages so many times.
func queueOf(transmissions int, msgs ...string) *testQueue {
	return (&testQueue{transmissions: transmissions}).add(msgs...)
}

func member(number int) swim.Target { return swim.Target{Name: fmt.Sprint(number)} }

// network stands in for the members and the packets of a node.
type network struct {
	t *testing.T

	mu     sync.Mutex
	others int           // the members 1 to others are chosen in this order
	ring   []swim.Target // the successors
	spare  int
	slow   string   // the name of a slow member
	sent   []string // "1:a,b" is a packet to member 1 with the messages a and b
	log    strings.Builder
}

func (n *network) Receivers(count int) swim.Receivers {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := swim.Receivers{Ring: slices.Clone(n.ring), Few: n.others <= count, Spare: n.spare}
	for i := range min(count, n.others) {
		r.Members = append(r.Members, member(i+1))
	}
	return r
}

func (n *network) NumAlive() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.others + 1
}

func (n *network) Received([]swim.Target)   {}
func (n *network) UserRoom() int            { return testRoom }
func (n *network) IsSlow(to swim.Peer) bool { return to.Name == n.slow }

func (n *network) SendBroadcasts(to swim.Target, msgs [][]byte) {
	var words []string
	for _, msg := range msgs {
		words = append(words, strings.ReplaceAll(string(msg), long, "L"))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(words) > 0 {
		n.sent = append(n.sent, to.Name+":"+strings.Join(words, ","))
	}
}

// carrier is a ping to a member. In network.sent, its messages follow "ping".
type carrier struct {
	net    *network
	member int
}

func (c carrier) To() swim.Target { return member(c.member) }
func (c carrier) Room() int       { return testRoom - 500 } // too little for a long message
func (c carrier) Send(msgs [][]byte) {
	c.net.SendBroadcasts(c.To(), append([][]byte{[]byte("ping")}, msgs...))
}

// take returns the packets since the last call.
func (n *network) take() (sent []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	sent, n.sent = n.sent, nil
	return sent
}

func (n *network) wantSent(want ...string) {
	n.t.Helper()
	if got := n.take(); !slices.Equal(got, want) {
		n.t.Errorf("sent %q, want %q", got, want)
	}
}

// options are those of a LAN, but a send goes to two members.
func (n *network) options(now func() time.Time, changes []func(*Options)) Options {
	o := Options{
		GossipInterval: interval, GossipNodes: 1, PollsAtProbes: true, Members: n, Packets: n, Now: now,
		Rand: longtest.Rand(n.t),
		Log:  logging.NewLimiter(slog.New(slog.NewTextHandler(&n.log, nil))),
	}
	for _, change := range changes {
		change(&o)
	}
	return o
}

// testNode is a Sender with a clock that the test sets.
type testNode struct {
	*Sender
	*network
	now time.Time
}

// newTestNode returns a node with so many other members. Queues are linked to it
// if the calling goroutine uses it.
func newTestNode(t *testing.T, others int, get app, changes ...func(*Options)) *testNode {
	n := &testNode{network: &network{t: t, others: others}, now: time.Unix(1e9, 0)}
	n.Sender = NewSender(n.options(func() time.Time { return n.now }, changes))
	n.useApp(newPort(), checked(t, get))
	t.Cleanup(n.app.port.attach())
	return n
}

func (n *testNode) wantSend(want ...string) {
	n.t.Helper()
	n.Wake()
	n.Send()
	n.wantSent(want...)
}

// run does the sends that are due in that time, and returns the number of
// packets. With echo, a message arrives after each send.
func (n *testNode) run(d time.Duration, echo bool) (packets int) {
	end := n.now.Add(d)
	for at, ok := n.Due(); ok && !at.After(end); at, ok = n.Due() {
		n.now = latest(n.now, at)
		n.Send()
		sent := len(n.take())
		if packets += sent; echo && sent > 0 && n.app.kind() == runsDry {
			n.demand = max(n.demand, more)
		}
	}
	n.now = end
	return packets
}

// largeSink is a Large that is busy after some broadcasts.
type largeSink struct{ taken, busyAt, pending int }

func (l *largeSink) Broadcast([]byte)    { l.taken++ }
func (l *largeSink) MaxLength() int      { return 1 << 20 }
func (l *largeSink) Busy() bool          { return l.taken >= l.busyAt }
func (l *largeSink) Pending() (int, int) { return l.pending, 0 }

func (l *largeSink) install(o *Options) { o.Large = l }

// shared returns an option for shared data with these messages, each sent once.
func shared(msgs ...string) func(*Options) {
	q := new(gossip.UserQueue)
	for _, msg := range msgs {
		q.Put([]byte(msg))
	}
	return func(o *Options) { o.Shared = q }
}
