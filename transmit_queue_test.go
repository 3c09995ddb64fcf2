package memberlist_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	. "github.com/memberlist/memberlist"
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
	for i := range 200 { // more than the 64 broadcasts that QueueBroadcast checks at a time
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
