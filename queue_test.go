package memberlist_test

import (
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// fakeBroadcast is a broadcast that is neither a NamedBroadcast nor a
// UniqueBroadcast.
type fakeBroadcast struct {
	text        string
	invalidates func(other *fakeBroadcast) bool // nil: it replaces no broadcast
	onFinished  func()                          // called by Finished, unless nil
	finished    atomic.Int32                    // number of calls of Finished
}

func (r *fakeBroadcast) Invalidates(b Broadcast) bool {
	other, ok := b.(*fakeBroadcast)
	return ok && r.invalidates != nil && r.invalidates(other)
}

func (r *fakeBroadcast) Message() []byte { return []byte(r.text) }

func (r *fakeBroadcast) Finished() {
	r.finished.Add(1)
	if r.onFinished != nil {
		r.onFinished()
	}
}

// fakeNamed is a NamedBroadcast. The queue must not call its Invalidates.
type fakeNamed struct {
	fakeBroadcast
	name string
}

func (r *fakeNamed) Name() string { return r.name }

func (r *fakeNamed) Invalidates(Broadcast) bool { panic("Invalidates of a named broadcast was called") }

// fakeUnique is a UniqueBroadcast. The queue must not call its Invalidates.
type fakeUnique struct{ fakeBroadcast }

func (r *fakeUnique) UniqueBroadcast() {}

func (r *fakeUnique) Invalidates(Broadcast) bool {
	panic("Invalidates of a unique broadcast was called")
}

// clusterOf returns a NumNodes function for a cluster of n nodes.
func clusterOf(n int) func() int { return func() int { return n } }

// queueFor returns a queue for a cluster of n nodes. Each broadcast is sent
// ceil(log10(n+1)) times: once for up to 9 nodes, twice for up to 99.
func queueFor(n int) *TransmitLimitedQueue {
	return &TransmitLimitedQueue{NumNodes: clusterOf(n), RetransmitMult: 1}
}

func joinMessages(msgs [][]byte) string {
	var s []string
	for _, m := range msgs {
		s = append(s, string(m))
	}
	return strings.Join(s, " ")
}

func TestReplacedBroadcastIsRemoved(t *testing.T) {
	q := queueFor(10)
	a := &fakeBroadcast{text: "aaa"}
	b := &fakeBroadcast{text: "bbb", invalidates: func(o *fakeBroadcast) bool { return o == a }}
	c, d := &fakeBroadcast{text: "ccc"}, &fakeBroadcast{text: "ddd"}
	for _, r := range []*fakeBroadcast{a, b, c, d} {
		q.QueueBroadcast(r)
	}
	if q.NumQueued() != 3 {
		t.Errorf("%d queued, want 3", q.NumQueued())
	}
	for r, want := range map[*fakeBroadcast]int32{a: 1, b: 0, c: 0, d: 0} {
		if got := r.finished.Load(); got != want {
			t.Errorf("%s finished %d times, want %d", r.text, got, want)
		}
	}
	if got := joinMessages(q.GetBroadcasts(0, 100)); got != "ddd ccc bbb" {
		t.Errorf("the queue returns %q, want all three", got)
	}
}

func TestFinishedIsCalledOnce(t *testing.T) {
	for name, finish := range map[string]func(*TransmitLimitedQueue, *fakeBroadcast){
		"sent often enough": func(q *TransmitLimitedQueue, _ *fakeBroadcast) { q.GetBroadcasts(0, 10) },
		"replaced": func(q *TransmitLimitedQueue, r *fakeBroadcast) {
			q.QueueBroadcast(&fakeBroadcast{text: "new", invalidates: func(o *fakeBroadcast) bool { return o == r }})
		},
		"pruned": func(q *TransmitLimitedQueue, _ *fakeBroadcast) { q.Prune(0) },
		"reset":  func(q *TransmitLimitedQueue, _ *fakeBroadcast) { q.Reset() },
	} {
		t.Run(name, func(t *testing.T) {
			q := queueFor(9)
			r := &fakeBroadcast{text: "old"}
			r.onFinished = func() { q.NumQueued() } // deadlocks if the lock is held
			q.QueueBroadcast(r)
			finish(q, r)
			if got := r.finished.Load(); got != 1 {
				t.Fatalf("finished %d times, want once", got)
			}
			q.GetBroadcasts(0, 10)
			q.Prune(0)
			q.Reset()
			if got := r.finished.Load(); got != 1 {
				t.Errorf("finished %d times after further calls, want once", got)
			}
		})
	}
}

// reusing is a broadcast that overwrites its message in Finished.
type reusing []byte

func (r reusing) Message() []byte          { return r }
func (reusing) Invalidates(Broadcast) bool { return true }
func (r reusing) Finished()                { clear(r) }

func TestFinishedMayReuseTheMessage(t *testing.T) {
	for name, finish := range map[string]func(*TransmitLimitedQueue){
		"last transmission": func(q *TransmitLimitedQueue) { q.GetBroadcasts(0, 100) },
		"replacement":       func(q *TransmitLimitedQueue) { q.QueueBroadcast(reusing("other")) },
		"Prune":             func(q *TransmitLimitedQueue) { q.Prune(0) },
	} {
		q := &TransmitLimitedQueue{RetransmitMult: 2}
		q.QueueBroadcast(reusing("intact"))
		beingSent := q.GetBroadcasts(0, 100)
		if finish(q); string(beingSent[0]) != "intact" {
			t.Errorf("%s: the node would send %q", name, beingSent[0])
		}
	}
}

func TestZeroQueue(t *testing.T) {
	var q TransmitLimitedQueue
	q.Prune(3)
	q.Reset()
	if q.NumQueued() != 0 || q.GetBroadcasts(1, 100) != nil {
		t.Error("an empty queue is not empty")
	}
	r := &fakeBroadcast{text: "x"}
	q.QueueBroadcast(r)
	if got := joinMessages(q.GetBroadcasts(0, 10)); got != "x" || r.finished.Load() != 1 {
		t.Errorf("the queue returns %q, finished %d times; want one transmission without NumNodes", got, r.finished.Load())
	}
	q.Prune(0)
}

// A queue takes only those settings from its node with which hashicorp/memberlist
// would panic.
func TestQueueTakesMissingSettingsFromItsNode(t *testing.T) {
	const members = 10 // the logarithm is 2
	for name, c := range map[string]struct {
		queue *TransmitLimitedQueue
		want  int
	}{
		"no settings":         {new(TransmitLimitedQueue), 6},
		"only RetransmitMult": {&TransmitLimitedQueue{RetransmitMult: 2}, 4},
		"only NumNodes":       {&TransmitLimitedQueue{NumNodes: clusterOf(members)}, 1},
		"both":                {&TransmitLimitedQueue{RetransmitMult: 2, NumNodes: clusterOf(2)}, 2},
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			var in MessageRecorder
			others := env.Cluster(members-1, in.Install)
			app := &App{Broadcasts: c.queue.GetBroadcasts}
			env.Join(env.Create("sender", app.Install, func(c *Config) { c.RetransmitMult = 3 }), others[0])
			time.Sleep(time.Second)
			c.queue.QueueBroadcast(filler(1))
			time.Sleep(time.Second)
			if got := len(in.Take()); got != c.want {
				t.Errorf("%s: %d transmissions, want %d", name, got, c.want)
			}
		})
	}
}

func TestQueueWithoutNodeWarnsOnce(t *testing.T) {
	defer log.SetOutput(log.Writer()) // the default logger of log/slog writes there
	ResetNilQueueWarning()
	for name, c := range map[string]struct {
		queue *TransmitLimitedQueue
		want  string
	}{
		"nil":            {nil, "is discarded"},
		"no settings":    {new(TransmitLimitedQueue), "has found no node"},
		"RetransmitMult": {&TransmitLimitedQueue{RetransmitMult: 1}, ""},
		"NumNodes":       {&TransmitLimitedQueue{NumNodes: clusterOf(3)}, ""},
	} {
		var logged strings.Builder
		log.SetOutput(&logged)
		if c.queue.GetBroadcasts(0, 10); logged.Len() > 0 {
			t.Errorf("%s: an empty queue has logged %q", name, &logged)
		}
		for range 2 {
			c.queue.QueueBroadcast(filler(1))
			c.queue.GetBroadcasts(0, 10)
		}
		if text := logged.String(); strings.Count(text, "WARN") != min(1, len(c.want)) || !strings.Contains(text, c.want) {
			t.Errorf("%s: want one warning with %q, got %q", name, c.want, text)
		}
	}
}

func TestNilQueueIsEmpty(t *testing.T) {
	var q *TransmitLimitedQueue
	q.Prune(3)
	q.Reset()
	if q.NumQueued() != 0 || q.GetBroadcasts(1, 100) != nil {
		t.Error("a nil queue is not empty")
	}
	for _, b := range []Broadcast{&fakeBroadcast{text: "x"}, &fakeNamed{name: "x"}, &fakeUnique{}} {
		q.QueueBroadcast(b)
		if err := q.TryQueueBroadcast(b); err != nil {
			t.Error(err)
		}
	}
	b := &fakeBroadcast{text: "x"}
	q.QueueBroadcast(b)
	if n := b.finished.Load(); n != 1 || q.NumQueued() != 0 {
		t.Errorf("a broadcast that a nil queue cannot keep has finished %d times, want 1", n)
	}
}

func TestGetBroadcastsLimit(t *testing.T) {
	q := queueFor(9)
	q.QueueBroadcast(&fakeBroadcast{text: "four"})
	for _, limit := range []int{-1, 0, 5} {
		if got := q.GetBroadcasts(2, limit); got != nil {
			t.Errorf("limit %d: the queue returns %q, want nil", limit, got)
		}
	}
	if got := joinMessages(q.GetBroadcasts(2, 6)); got != "four" { // 2 bytes of overhead and 4 of the message
		t.Errorf("the queue returns %q, want the message that exactly fits", got)
	}
}

func TestTransmissionsPerBroadcast(t *testing.T) {
	q := &TransmitLimitedQueue{NumNodes: clusterOf(10), RetransmitMult: 2}
	q.QueueBroadcast(&fakeBroadcast{text: "x"})
	sent := 0
	for q.NumQueued() > 0 {
		sent += len(q.GetBroadcasts(0, 10))
	}
	if sent != 4 {
		t.Errorf("sent %d times, want 2 * ceil(log10(11)) = 4", sent)
	}
}

func TestBroadcastReplacement(t *testing.T) {
	all := func(*fakeBroadcast) bool { return true }
	plain := func(text string) Broadcast { return &fakeBroadcast{text: text, invalidates: all} }
	named := func(name, text string) Broadcast { return &fakeNamed{fakeBroadcast{text: text}, name} }
	unique := func(text string) Broadcast { return &fakeUnique{fakeBroadcast{text: text}} }
	for name, c := range map[string]struct {
		queue []Broadcast
		want  string // the remaining messages, newest first
	}{
		"named replaces the same name":       {[]Broadcast{named("n", "1"), named("m", "2"), named("n", "3")}, "3 2"},
		"plain replaces what it invalidates": {[]Broadcast{plain("1"), plain("2"), plain("3")}, "3"},
		"plain keeps named and unique":       {[]Broadcast{named("n", "1"), unique("2"), plain("3")}, "3 2 1"},
		"named and unique keep plain":        {[]Broadcast{plain("1"), named("n", "2"), unique("3")}, "3 2 1"},
		"unique keeps unique":                {[]Broadcast{unique("1"), unique("1")}, "1 1"},
		"plain that invalidates nothing":     {[]Broadcast{&fakeBroadcast{text: "1"}, &fakeBroadcast{text: "1"}}, "1 1"},
		"plain after replaced named":         {[]Broadcast{named("n", "1"), named("n", "2"), plain("3")}, "3 2"},
	} {
		q := queueFor(9)
		for _, b := range c.queue {
			q.QueueBroadcast(b)
		}
		if got := joinMessages(q.GetBroadcasts(0, 100)); got != c.want {
			t.Errorf("%s: the queue returns %q, want %q", name, got, c.want)
		}
	}
}

// emptyName is a NamedBroadcast without a name.
type emptyName struct{ fakeBroadcast }

func (r *emptyName) Name() string { return "" }

func TestNamedBroadcastWithEmptyName(t *testing.T) {
	q := queueFor(9)
	q.QueueBroadcast(&emptyName{fakeBroadcast{text: "1"}})
	q.QueueBroadcast(&emptyName{fakeBroadcast{text: "2"}})
	if q.NumQueued() != 2 {
		t.Errorf("%d queued, want both: the empty name replaces nothing", q.NumQueued())
	}
}

// The first call of Invalidates changes the queue: it removes 50 broadcasts and
// adds one.
func TestInvalidatesMayUseTheQueue(t *testing.T) {
	q := queueFor(9)
	for i := range 200 {
		q.QueueBroadcast(&fakeBroadcast{text: fmt.Sprint("old", i)})
	}
	calls := 0
	late := &fakeBroadcast{text: "late"}
	q.QueueBroadcast(&fakeBroadcast{text: "new", invalidates: func(o *fakeBroadcast) bool {
		if calls++; calls == 1 {
			q.Prune(150)
			q.QueueBroadcast(late)
		}
		return true
	}})
	if q.NumQueued() != 1 || late.finished.Load() != 1 {
		t.Errorf("%d queued, the broadcast queued by Invalidates finished %d times; want only the new one",
			q.NumQueued(), late.finished.Load())
	}
}

// Broadcasts come and go in all ways while a new one is compared with them.
func TestInvalidatesSeesEachQueuedBroadcastOnce(t *testing.T) {
	r := longtest.Rand(t)
	for range 500 {
		q, all := queueFor(9), []*fakeBroadcast{}
		change := func() {
			for range min(r.IntN(6), 30-len(all)) {
				b := &fakeBroadcast{text: strings.Repeat("x", 1+r.IntN(9))}
				b.invalidates = func(other *fakeBroadcast) bool {
					if other.finished.Load() > 0 {
						t.Fatal("Invalidates got a broadcast that was finished before QueueBroadcast")
					}
					return r.IntN(20) == 0
				}
				all = append(all, b)
				q.QueueBroadcast(b)
			}
			q.GetBroadcasts(0, r.IntN(5))
			q.Prune(r.IntN(12))
		}
		change()
		seen := map[*fakeBroadcast]int{}
		q.QueueBroadcast(&fakeBroadcast{invalidates: func(other *fakeBroadcast) bool {
			seen[other]++
			change()
			return false
		}})
		for i, b := range all {
			if seen[b] > 1 || seen[b] == 0 && b.finished.Load() == 0 {
				t.Fatalf("broadcast %d of %d was compared %d times", i, len(all), seen[b])
			}
		}
	}
}

func TestTryQueueBroadcast(t *testing.T) {
	q := queueFor(9)
	long := &fakeBroadcast{text: "long"}
	if err := q.TryQueueBroadcast(long); err != nil {
		t.Errorf("without MaxMessageSize: %v", err)
	}
	q.Reset()
	q.MaxMessageSize = 3
	err := q.TryQueueBroadcast(long)
	if !errors.Is(err, ErrMessageTooLarge) {
		t.Errorf("the error is %v, want ErrMessageTooLarge", err)
	}
	if q.NumQueued() != 0 || long.finished.Load() != 1 { // Reset has called Finished
		t.Errorf("%d queued, finished %d times; want the refused message not to be queued", q.NumQueued(), long.finished.Load())
	}
	if err := q.TryQueueBroadcast(&fakeBroadcast{text: "fit"}); err != nil || q.NumQueued() != 1 {
		t.Errorf("a message within the limit: %v", err)
	}
	q.QueueBroadcast(long)
	if q.NumQueued() != 2 {
		t.Error("QueueBroadcast has dropped a long message")
	}
}

// Many goroutines call all methods, so that the race detector finds unprotected
// accesses. Finished must be called exactly once for each broadcast.
func TestQueueConcurrentUse(t *testing.T) {
	q := &TransmitLimitedQueue{NumNodes: clusterOf(50), RetransmitMult: 1}
	var (
		mu  sync.Mutex
		all []*fakeBroadcast
		wg  sync.WaitGroup
	)
	for worker := range 8 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(1, uint64(worker)))
			for i := range 400 {
				b := &fakeNamed{fakeBroadcast{text: fmt.Sprint(worker, ":", i%7)}, fmt.Sprint(r.IntN(20))}
				b.onFinished = func() { q.NumQueued() }
				b.invalidates = func(o *fakeBroadcast) bool { return o.text == b.text }
				mu.Lock()
				all = append(all, &b.fakeBroadcast)
				mu.Unlock()
				switch i % 3 {
				case 0:
					q.QueueBroadcast(b)
				case 1:
					q.QueueBroadcast(&b.fakeBroadcast) // without the name
				case 2:
					q.QueueBroadcast(&fakeUniqueOf{&b.fakeBroadcast})
				}
				switch r.IntN(20) {
				case 0:
					q.Prune(10)
				case 1:
					q.Reset()
				case 2, 3, 4:
					q.GetBroadcasts(1, 40)
				default:
					q.GetBroadcasts(2, 30)
				}
			}
		})
	}
	wg.Wait()
	q.Reset()
	for _, b := range all {
		if got := b.finished.Load(); got != 1 {
			t.Fatalf("%q finished %d times, want once", b.text, got)
		}
	}
}

// fakeUniqueOf makes a broadcast unique.
type fakeUniqueOf struct{ *fakeBroadcast }

func (r *fakeUniqueOf) UniqueBroadcast() {}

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
		halfLimit, allLimit := 2*time.Millisecond, 4*time.Millisecond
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

// A queue finds its node in the first call of GetBroadcasts. A node that is ready
// must not leave that call to its first gossip round.
func TestFirstBroadcastAfterWaitReady(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var in MessageRecorder
		seed := env.Create("a", in.Install)
		time.Sleep(time.Minute)
		queue := new(TransmitLimitedQueue)
		b := env.Create("b", func(c *Config) { c.Delegate = &App{Broadcasts: queue.GetBroadcasts} })
		env.Join(b, seed)
		if err := b.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		queue.QueueBroadcast(&uniqueMessage{[]byte("first")})
		time.Sleep(10 * time.Millisecond)
		if len(in.Take()) == 0 {
			t.Error("the first broadcast has not arrived within 10 ms")
		}
	})
}

// Nodes that start in a row, as in a program's tests, get each other's first
// broadcasts, although each is queued before the later nodes join. So Join must not
// cause the first call of GetBroadcasts.
func TestFirstBroadcastsAfterJoinReachLaterNodes(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var nodes []*Memberlist
		received := make([]MessageRecorder, 5)
		for i := range received {
			queue := new(TransmitLimitedQueue)
			nodes = append(nodes, env.Create(fmt.Sprint(i), received[i].Install, func(c *Config) {
				c.Delegate.(*App).Broadcasts = queue.GetBroadcasts
			}))
			if i > 0 {
				env.Join(nodes[i], nodes[0])
			}
			queue.QueueBroadcast(&uniqueMessage{fmt.Append(nil, i)})
			time.Sleep(40 * time.Millisecond)
		}
		time.Sleep(time.Second)
		for i := range received {
			got := string(slices.Concat(received[i].Take()...))
			for sender := range nodes {
				if sender != i && !strings.Contains(got, fmt.Sprint(sender)) {
					t.Errorf("node %d lacks the broadcast of node %d", i, sender)
				}
			}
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

// noProbes disables probes, because GetBroadcasts may be called after each.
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
		if early < 10 {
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

// filler is a broadcast of that many bytes.
type filler int

func (f filler) Message() []byte          { return make([]byte, f) }
func (filler) Invalidates(Broadcast) bool { return false }
func (filler) Finished()                  {}

func TestNodeWarnsOnceOfMistakesWithQueue(t *testing.T) {
	const tooFew, tooLong = "TransmitLimitedQueue.RetransmitMult", "Config.LargeBroadcastSize"
	three := func() int { return 3 }
	for name, c := range map[string]struct {
		members, mult       int
		numNodes            func() int
		size, header, large int
		want                string
	}{
		"no RetransmitMult":       {members: 3, numNodes: three, size: 1, want: tooFew},
		"no NumNodes":             {members: 10, mult: 4, size: 1},
		"no settings":             {members: 3, size: 1},
		"NumNodes of a nil list":  {members: 3, mult: 4, numNodes: (*Memberlist)(nil).NumMembers, size: 1, want: tooFew},
		"one transmission serves": {members: 2, numNodes: three, size: 1},
		"low RetransmitMult":      {members: 3, mult: 1, numNodes: three, size: 1},
		"longest that fits":       {members: 2, size: 1394},
		"one byte more":           {members: 2, size: 1395, want: tooLong},
		"header of the Delegate":  {members: 2, size: 1394, header: 1, want: tooLong},
		"large broadcast":         {members: 2, size: 5000, large: 5000},
		"too large for that":      {members: 2, size: 5001, large: 5000, want: tooLong},
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			var logged strings.Builder
			queue := &TransmitLimitedQueue{RetransmitMult: c.mult, NumNodes: c.numNodes}
			m := env.Create("m", func(conf *Config) {
				conf.Slog, conf.LogOutput, conf.Logger = nil, nil, log.New(&logged, "", 0)
				conf.LargeBroadcastSize = c.large
				conf.Delegate = &App{Broadcasts: func(overhead, limit int) [][]byte { return queue.GetBroadcasts(overhead+c.header, limit) }}
			})
			env.Join(m, env.Cluster(c.members - 1)[0])
			for range 2 {
				queue.QueueBroadcast(filler(c.size))
				queue.QueueBroadcast(filler(c.size))
				time.Sleep(11 * time.Second) // longer than the log suppresses repeats
			}
			m.Shutdown()
			text := logged.String()
			if strings.Count(text, "[WARN]") != min(1, len(c.want)) || !strings.Contains(text, c.want) {
				t.Errorf("%s: want a warning only about %q, got:\n%s", name, c.want, text)
			}
		})
	}
}
