package gossip

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

// repeatByte returns a message of n bytes that all have the given value.
func repeatByte(value, n int) []byte { return bytes.Repeat([]byte{byte(value)}, n) }

// takeBytes takes messages of at most maxBytes bytes in all.
func takeBytes[T any](q *Queue[T], maxBytes, transmitLimit int) (got [][]byte, finished []T) {
	return takeList(q, 0, maxBytes, transmitLimit)
}

// takeList is takeBytes for messages that each take additional bytes: overhead.
// It corresponds to TransmitLimitedQueue.GetBroadcasts.
func takeList[T any](q *Queue[T], overhead, maxBytes, transmitLimit int) (got [][]byte, finished []T) {
	room := ListRoom(overhead, maxBytes)
	return q.Take(nil, nil, &room, transmitLimit)
}

func TestQueueOrder(t *testing.T) {
	var q Queue[string]
	add := func(owner string, size int) { // the message starts with the name of its owner
		q.Add(Message[string]{Body: []byte(owner + "........."[:size-1]), Owner: owner}, nil)
	}
	add("a", 5)
	add("b", 5)
	if got, _ := takeBytes(&q, 5, noTransmitLimit); string(got[0][:1]) != "b" {
		t.Fatalf("%q is first of two messages of equal length, want the newer one", got[0])
	}
	add("c", 4)
	add("d", 6)
	add("e", 6)
	// The messages that were sent least often are first (b was sent once),
	// then the longest, then the newest.
	got, _ := takeBytes(&q, 100, noTransmitLimit)
	var order string
	for _, m := range got {
		order += string(m[:1])
	}
	if order != "edacb" {
		t.Errorf("order %s, want edacb", order)
	}
}

func TestMessageFinishesAtLimit(t *testing.T) {
	var q Queue[string]
	q.Add(Message[string]{Body: []byte("x"), Owner: "x"}, nil)
	const transmitLimit = 3
	for i := range transmitLimit {
		got, finished := takeBytes(&q, 10, transmitLimit)
		if len(got) != 1 || (len(finished) == 1) != (i == 2) {
			t.Fatalf("transmission %d: took %q, finished %q, want it to finish after the third", i+1, got, finished)
		}
	}
	if q.Len() != 0 {
		t.Errorf("%d messages left, want none", q.Len())
	}
}

func TestTakeSkipsLongMessages(t *testing.T) {
	var q Queue[int]
	for i := range 100 {
		q.Add(Message[int]{Body: repeatByte(i, 50), Owner: i}, nil)
	}
	q.Add(Message[int]{Body: repeatByte(200, 10), Owner: 200}, nil)
	const overhead = 2 // of each message
	got, _ := takeList(&q, overhead, 70, noTransmitLimit)
	if len(got) != 2 || len(got[0]) != 50 || len(got[1]) != 10 {
		t.Errorf("took %d messages, want one of 50 bytes and one of 10: %v", len(got), got)
	}
	if got, _ := takeList(&q, overhead, 11, noTransmitLimit); got != nil {
		t.Errorf("took %v, but no message fits", got)
	}
}

func TestSameNameReplaces(t *testing.T) {
	const transmitLimit = 5
	var q Queue[int]
	q.Add(Message[int]{Name: "n", Body: repeatByte(1, 3), Owner: 1}, nil)
	q.Add(Message[int]{Name: "m", Body: repeatByte(2, 3), Owner: 2}, nil)
	takeBytes(&q, 100, transmitLimit) // sends both messages once
	finished := q.Add(Message[int]{Name: "n", Body: repeatByte(3, 3), Owner: 3}, nil)
	if !slices.Equal(finished, []int{1}) || q.Len() != 2 {
		t.Errorf("finished %v, %d messages left, want the first one to be replaced", finished, q.Len())
	}
	if got, _ := takeBytes(&q, 3, transmitLimit); got[0][0] != 3 {
		t.Errorf("took %v first, want the replacement, which has not been sent yet", got)
	}
}

func TestPruneOrder(t *testing.T) {
	var q Queue[int]
	for i := range 4 {
		q.Add(Message[int]{Body: repeatByte(i, 10+i), Owner: i}, nil)
	}
	takeBytes(&q, 13, noTransmitLimit) // sends message 3 once: it is the longest, with 13 bytes
	if finished := q.Prune(2, nil); !slices.Equal(finished, []int{3, 0}) {
		t.Errorf("pruned %v, want the sent message, then the shortest", finished)
	}
	if finished := q.Prune(-1, nil); !slices.Equal(finished, []int{1, 2}) || q.Len() != 0 {
		t.Errorf("pruned %v, %d messages left, want none", finished, q.Len())
	}
}

func TestEmptyQueue(t *testing.T) {
	var q Queue[int]
	if got, finished := takeBytes(&q, 10, 1); got != nil || finished != nil {
		t.Errorf("took %v from an empty queue and finished %v", got, finished)
	}
	if q.Prune(0, nil) != nil || q.Reset(nil) != nil || q.Len() != 0 {
		t.Error("an empty queue finished a message")
	}
}

// Each case removes a message from the queue in another way. The message is
// then finished, so Remove must not finish it again.
func TestRemoveFinishedMessage(t *testing.T) {
	for name, finish := range map[string]func(*Queue[int], Ref) []int{
		"reset":  func(q *Queue[int], _ Ref) []int { return q.Reset(nil) },
		"pruned": func(q *Queue[int], _ Ref) []int { return q.Prune(0, nil) },
		"sent": func(q *Queue[int], _ Ref) []int {
			const transmitLimit = 1
			_, finished := takeBytes(q, 10, transmitLimit)
			return finished
		},
		"removed": func(q *Queue[int], r Ref) []int { return q.Remove(r, nil) },
	} {
		var q Queue[int]
		q.Add(Message[int]{Owner: 7}, nil)
		ref := q.Newest()
		if finished := finish(&q, ref); !slices.Equal(finished, []int{7}) {
			t.Errorf("%s: finished %v, want 7", name, finished)
		}
		if finished := q.Remove(ref, nil); finished != nil {
			t.Errorf("%s: %v finished twice", name, finished)
		}
	}
}

func TestTransmitLimit(t *testing.T) {
	for n := -1; n < 200_000; n++ {
		want := 0
		if n > 0 {
			want = 4 * int(math.Ceil(math.Log10(float64(n+1))))
		}
		if got := TransmitLimit(4, n); got != want {
			t.Fatalf("limit of %d members is %d, want %d", n, got, want)
		}
	}
	if got := TransmitLimit(math.MaxInt, 1000); got != math.MaxInt {
		t.Errorf("limit with the highest multiplier is %d, want no limit", got)
	}
}

// simpleQueue is a simple, slow queue with the behavior that Queue must have.
type simpleQueue struct{ all []*simpleItem }

type simpleItem struct {
	Message[int]
	sent int // number of transmissions
}

func (s *simpleQueue) add(m Message[int]) (finished []int) {
	if m.Name != "" {
		finished = s.remove(func(it *simpleItem) bool { return it.Name == m.Name })
	}
	s.all = append(s.all, &simpleItem{Message: m})
	return finished
}

// remove removes the messages for which match returns true.
func (s *simpleQueue) remove(match func(*simpleItem) bool) (finished []int) {
	var kept []*simpleItem
	for _, it := range s.all {
		if match(it) {
			finished = append(finished, it.Owner)
		} else {
			kept = append(kept, it)
		}
	}
	s.all = kept
	return finished
}

// ordered returns the queued messages in the order in which they are sent. The
// owner of a message is its number, so newer messages have higher owners.
func (s *simpleQueue) ordered() []*simpleItem {
	all := slices.Clone(s.all)
	slices.SortFunc(all, func(a, b *simpleItem) int {
		if a.sent != b.sent {
			return a.sent - b.sent
		}
		if a.Priority != b.Priority {
			return int(b.Priority) - int(a.Priority)
		}
		if len(a.Body) != len(b.Body) {
			return len(b.Body) - len(a.Body)
		}
		return b.Owner - a.Owner
	})
	return all
}

// take corresponds to Queue.Take or, if there are several receivers, to
// Queue.TakeFresh. It takes messages of at most maxBytes bytes in all,
// including the overhead of each message.
func (s *simpleQueue) take(overhead, maxBytes, receivers, transmitLimit int) (got, finished []int) {
	var taken []*simpleItem
	for _, it := range s.ordered() {
		if receivers > 1 && it.sent > 0 {
			break // TakeFresh takes only messages that were never sent
		}
		if len(it.Body)+overhead <= maxBytes {
			maxBytes -= len(it.Body) + overhead
			got = append(got, it.Owner)
			taken = append(taken, it)
		}
	}
	for _, it := range taken {
		it.sent += receivers
	}
	finished = s.remove(func(it *simpleItem) bool {
		return slices.Contains(taken, it) && it.sent >= transmitLimit
	})
	return got, finished
}

func (s *simpleQueue) prune(retain int) (finished []int) {
	all := s.ordered()
	for len(all) > retain {
		last := all[len(all)-1]
		all = all[:len(all)-1]
		s.remove(func(it *simpleItem) bool { return it == last })
		finished = append(finished, last.Owner)
	}
	return finished
}

// comparison makes the same calls to a Queue and to a simpleQueue.
type comparison struct {
	t        *rapid.T
	q        Queue[int]
	simple   simpleQueue
	next     int         // owner of the next message
	refs     []Ref       // by owner
	finished map[int]int // number of times that each owner was finished
}

// compare checks that both queues have finished the same messages in a call,
// and that the remaining messages have the same number and size. The first
// slice contains the owners of the messages that Queue has finished, and the
// second one those of simpleQueue.
func (c *comparison) compare(call string, got, want []int) {
	for _, o := range got {
		c.finished[o]++
	}
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		c.t.Fatalf("%s finished %v, want %v", call, got, want)
	}
	var load Load
	for _, it := range c.simple.all {
		load.Bytes += len(it.Body) + 2 // with the overhead in a packet
		if it.sent == 0 {
			load.Fresh += len(it.Body) + 2
		}
	}
	if c.q.Len() != len(c.simple.all) || c.q.Load() != load {
		c.t.Fatalf("after %s: %d messages, load %+v, want %d, %+v", call, c.q.Len(), c.q.Load(), len(c.simple.all), load)
	}
}

// add adds the same message to both queues. size is the length of its body
// without the number of the message.
func (c *comparison) add(name string, size int) {
	body := append(fmt.Appendf(nil, "%d:", c.next), make([]byte, size)...)
	m := Message[int]{Name: name, Priority: uint8(c.next % 3), Body: body, Owner: c.next}
	c.next++
	c.compare("add", c.q.Add(m, nil), c.simple.add(m))
	c.refs = append(c.refs, c.q.Newest())
}

// take takes messages of at most maxBytes bytes from both queues, and compares
// them. It calls TakeFresh if there are several receivers, and Take otherwise.
func (c *comparison) take(overhead, maxBytes, receivers, transmitLimit int) {
	room := ListRoom(overhead, maxBytes)
	var bodies [][]byte
	var finished []int
	if receivers > 1 {
		bodies, finished = c.q.TakeFresh(nil, nil, &room, receivers, transmitLimit)
	} else {
		bodies, finished = c.q.Take(nil, nil, &room, transmitLimit)
	}
	var got []int
	for _, b := range bodies {
		owner := -1
		fmt.Sscanf(string(b), "%d:", &owner)
		got = append(got, owner)
	}
	want, wantFinished := c.simple.take(overhead, maxBytes, receivers, transmitLimit)
	if !slices.Equal(got, want) {
		c.t.Fatalf("took %v, want %v", got, want)
	}
	c.compare("take", finished, wantFinished)
}

// removeSome removes up to three messages from an owner on. They may be finished.
func (c *comparison) removeSome(first int) {
	for owner := first; owner < min(first+3, c.next); owner++ {
		c.compare("remove", c.q.Remove(c.refs[owner], nil), c.simple.remove(func(it *simpleItem) bool { return it.Owner == owner }))
	}
}

func (c *comparison) reset() {
	c.compare("reset", c.q.Reset(nil), c.simple.remove(func(*simpleItem) bool { return true }))
}

// Random calls are made to a Queue and to a simpleQueue, a slow implementation
// of the same behavior. Both must take the same messages in the same order, and
// finish the same ones. In the end each message must be finished exactly once.
func TestQueueMatchesSimpleQueue(t *testing.T) {
	draw := func(t *rapid.T, from, to int) int { return rapid.IntRange(from, to).Draw(t, "n") }
	rapid.Check(t, func(t *rapid.T) {
		c := comparison{t: t, finished: map[int]int{}}
		t.Repeat(map[string]func(*rapid.T){
			"named":   func(t *rapid.T) { c.add(rapid.StringMatching("[abc]").Draw(t, "name"), draw(t, 0, 12)) },
			"unnamed": func(t *rapid.T) { c.add("", draw(t, 0, 12)) },
			"short":   func(*rapid.T) { c.add("", 0) },
			"take": func(t *rapid.T) {
				overhead, maxBytes, receivers, transmitLimit := draw(t, 0, 3), draw(t, -1, 60), draw(t, 1, 3), draw(t, 0, 8)
				c.take(overhead, maxBytes, receivers, transmitLimit)
			},
			"remove": func(t *rapid.T) { c.removeSome(draw(t, 0, c.next)) },
			"prune": func(t *rapid.T) {
				n := draw(t, 0, 8)
				c.compare("prune", c.q.Prune(n, nil), c.simple.prune(n))
			},
			"reset": func(t *rapid.T) {
				if draw(t, 0, 9) == 0 { // a higher probability would keep the queue short
					c.reset()
				}
			},
		})
		c.reset()
		for o := range c.next {
			if c.finished[o] != 1 {
				t.Fatalf("message %d of %d was finished %d times", o, c.next, c.finished[o])
			}
		}
		if len(c.q.named) != 0 {
			t.Fatalf("the empty queue still has %d names", len(c.q.named))
		}
	})
}

// TestMembershipLimit checks the number of transmissions of a membership
// broadcast in a cluster of n members. It is mult * ceil(log10(n+1)), but at
// least min(11, 3*(n-1)).
func TestMembershipLimit(t *testing.T) {
	for _, test := range []struct{ mult, n, want int }{
		{4, 1, 4}, {4, 2, 4}, {4, 3, 6}, {4, 4, 9}, {4, 5, 11}, {4, 9, 11}, {4, 10, 11}, {4, 100, 12}, {2, 2, 3}, {2, 5, 11}, {4, 0, 0},
	} {
		if got := MembershipLimit(test.mult, test.n); got != test.want {
			t.Errorf("MembershipLimit(%d, %d) = %d, want %d", test.mult, test.n, got, test.want)
		}
	}
}

// A new message is stored at the position of a removed one. A reference to the
// removed message must not remove the new one.
func TestRefToReusedPosition(t *testing.T) {
	var q Queue[string]
	q.Add(Message[string]{Name: "stays", Body: repeatByte(0, 10), Owner: "stays"}, nil)
	q.Add(Message[string]{Body: repeatByte(1, 10), Owner: "old"}, nil)
	ref := q.Newest()
	if finished := q.Remove(ref, nil); len(finished) != 1 || finished[0] != "old" {
		t.Fatalf("finished %q, want the old message", finished)
	}
	q.Add(Message[string]{Body: repeatByte(2, 10), Owner: "new"}, nil)
	if finished := q.Remove(ref, nil); len(finished) != 0 || q.Len() != 2 {
		t.Errorf("finished %q, %d messages left, want the new message to stay", finished, q.Len())
	}
	q.Reset(nil)
	if finished := q.Remove(ref, nil); len(finished) != 0 {
		t.Errorf("finished %q of an empty queue", finished)
	}
}

// A queue stores its messages in chunks. When it becomes empty, it frees them
// if there are more than spareChunks, or else keeps them for new messages.
func TestEmptyQueueFreesMemory(t *testing.T) {
	q := filledQueue(spareChunks*chunk + 1)
	if finished := q.Prune(0, nil); len(finished) != spareChunks*chunk+1 || len(q.items) != 0 || cap(q.free) != 0 {
		t.Errorf("finished %d messages, kept %d chunks and capacity for %d free positions", len(finished), len(q.items), cap(q.free))
	}
	q = filledQueue(2 * chunk)
	q.Prune(0, nil)
	if len(q.items) != 2 {
		t.Errorf("kept %d chunks, want 2", len(q.items))
	}
	q.Add(Message[int]{Name: "again", Body: repeatByte(1, 10)}, nil)
	if q.Len() != 1 || q.used != 1 {
		t.Errorf("%d messages queued, %d positions used, want 1 and 1", q.Len(), q.used)
	}
}

func TestEmptyQueueFreesNames(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	q, before := new(Queue[int]), heap()
	for i := range 100_000 {
		q.Add(Message[int]{Name: strconv.Itoa(i)}, nil)
	}
	q.Prune(0, nil)
	if kept := heap() - before; kept > 1<<20 {
		t.Errorf("an empty queue keeps %d bytes after 100,000 messages", kept)
	}
	runtime.KeepAlive(q)
}

func TestUrgentMessagesAreFirst(t *testing.T) {
	var q Queue[string]
	for i, owner := range []string{"alive", "suspect", "dead", "refutation"} {
		q.Add(Message[string]{Body: repeatByte(i, 20-i), Owner: owner, Priority: uint8(i)}, nil)
	}
	var order []byte
	for range 8 {
		got, _ := takeBytes(&q, 20, noTransmitLimit) // 20 bytes allow only one message
		order = append(order, got[0][0])             // the first byte of a message is its priority
	}
	if want := []byte{3, 2, 1, 0, 3, 2, 1, 0}; !slices.Equal(order, want) {
		t.Errorf("sent in the order %v, want %v", order, want)
	}
}

// A message is sent six times (transmitLimit) and two more times (Piggybacks).
// NeedsPacket must require a packet only for the first transmissions, as many as Eager
// states. All others are piggybacked on packets that are sent anyway.
//
// The message needs 12 bytes of a packet. If a packet has less space, Eager and
// Piggybacks must have no effect.
func TestEagerMessage(t *testing.T) {
	const transmitLimit = 6
	for _, test := range []struct {
		desc       string
		eager      int // Message.Eager; 0 means all transmissions up to transmitLimit
		packetSize int
		due        int // number of transmissions for which NeedsPacket must return true
		sent       int // number of all transmissions
	}{
		{"all transmissions are eager", 0, 100, 6, 8},
		{"two transmissions are eager", 2, 100, 2, 8},
		{"the queue does not fit into one packet", 2, 10, 6, 6},
	} {
		var q Queue[string]
		q.Add(Message[string]{Body: repeatByte(0, 10), Owner: "a", Eager: uint8(test.eager), Piggybacks: 2}, nil)
		due, sent := 0, 0
		for q.Len() > 0 {
			if q.NeedsPacket(transmitLimit) {
				due++
			}
			takeBytes(&q, test.packetSize, transmitLimit)
			sent++
		}
		if due != test.due || sent != test.sent {
			t.Errorf("%s: needed %d packets and was sent %d times, want %d and %d", test.desc, due, sent, test.due, test.sent)
		}
	}
}

// A message is first sent in packets of 100 bytes, which have room for the
// whole queue. After the two eager transmissions NeedsPacket must return false. Then
// the packets have only 10 bytes, which is too short for the whole queue. So
// Eager and Piggybacks no longer apply: the message must be sent six times in
// all.
func TestEagerMessageInLongQueue(t *testing.T) {
	const transmitLimit = 6
	var q Queue[string]
	q.Add(Message[string]{Body: repeatByte(0, 10), Owner: "a", Eager: 2, Piggybacks: 2}, nil)
	sent := 0
	for ; sent < 3; sent++ {
		takeBytes(&q, 100, transmitLimit)
	}
	if q.NeedsPacket(transmitLimit) {
		t.Error("a packet is due although the eager transmissions have been made")
	}
	for ; q.Len() > 0; sent++ {
		takeBytes(&q, 10, transmitLimit)
	}
	if sent != transmitLimit {
		t.Errorf("sent %d times, want %d", sent, transmitLimit)
	}
}

// TakeFresh takes only messages that were never sent. Here they are sent to
// three members at once, which counts as three transmissions.
func TestTakeFresh(t *testing.T) {
	const receivers, transmitLimit = 3, 4
	var q Queue[string]
	q.Add(Message[string]{Body: repeatByte(0, 10), Owner: "old"}, nil)
	takeBytes(&q, 10, transmitLimit)
	q.Add(Message[string]{Body: repeatByte(1, 10), Owner: "new"}, nil)
	// In a packet each message takes 10 + 2 bytes.
	if load := q.Load(); load != (Load{Bytes: 24, Fresh: 12}) {
		t.Errorf("load is %+v, want 12 of 24 bytes fresh", load)
	}
	room := ListRoom(0, 100)
	got, finished := q.TakeFresh(nil, nil, &room, receivers, transmitLimit)
	if len(got) != 1 || got[0][0] != 1 || len(finished) != 0 || q.Load().Fresh != 0 {
		t.Fatalf("took %v, finished %v, load %+v, want only the new message, which is no longer fresh", got, finished, q.Load())
	}
	if got, _ = q.TakeFresh(nil, nil, &room, receivers, transmitLimit); len(got) != 0 {
		t.Errorf("%v was taken as fresh a second time", got)
	}
	if _, finished = takeBytes(&q, 100, transmitLimit); !slices.Equal(finished, []string{"new"}) {
		t.Errorf("finished %v, want the message that was sent four times", finished)
	}
}

func TestTakeAgainSkipsMessagesThatWait(t *testing.T) {
	const size, transmitLimit = 10, 3
	var q Queue[string]
	q.Add(Message[string]{Body: repeatByte('a', size)}, nil)
	q.Add(Message[string]{Body: repeatByte('b', size)}, nil)
	var got []byte
	for _, take := range []func([][]byte, []string, *Room, int) ([][]byte, []string){q.Take, q.TakeAgain, q.TakeAgain, q.TakeAgain, q.Take} {
		room := ListRoom(0, size)
		msgs, _ := take(nil, nil, &room, transmitLimit)
		got = append(got, append(slices.Concat(msgs...), '-')[0])
	}
	if want := "bbb-a"; string(got) != want {
		t.Errorf("the packets have %s, want %s", got, want)
	}
}

func TestWhatIsQueued(t *testing.T) {
	var q Queue[int]
	check := func(step string, longestFresh int, needsPacket bool) {
		t.Helper()
		if q.LongestFresh() != longestFresh || q.NeedsPacket(2) != needsPacket {
			t.Errorf("%s: the longest fresh message has %d bytes; a packet is needed: %v", step, q.LongestFresh(), q.NeedsPacket(2))
		}
	}
	check("empty", 0, false)
	q.Add(Message[int]{Body: make([]byte, 5)}, nil)
	q.Add(Message[int]{Body: make([]byte, 50)}, nil)
	check("new", 50, true)
	takeBytes(&q, 100, 2)
	check("sent once", 0, true)
	takeBytes(&q, 100, 2)
	check("finished", 0, false)
}

// One message stays, so the queue is never empty.
func TestPositionsAreReused(t *testing.T) {
	var q Queue[int]
	q.Add(Message[int]{Name: "stays"}, nil)
	for range 10 * chunk {
		q.Add(Message[int]{Name: "replaced"}, nil)
	}
	if len(q.items) != 1 {
		t.Errorf("%d chunks for two messages", len(q.items))
	}
}

// The queue has freed the memory to which the reference points.
func TestRemoveAfterLongQueueWasEmptied(t *testing.T) {
	var q Queue[int]
	for range (spareChunks + 1) * chunk {
		q.Add(Message[int]{}, nil)
	}
	ref := q.Newest()
	q.Reset(nil)
	if finished := q.Remove(ref, nil); len(finished) != 0 {
		t.Errorf("%d messages are finished twice", len(finished))
	}
}
