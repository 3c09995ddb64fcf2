package bulk

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/task"
)

// peers returns n members with the names "0", "1" and so on.
func peers(n int) (all []swim.Peer) {
	for i := range n {
		all = append(all, swim.Peer{Name: fmt.Sprint(i)})
	}
	return all
}

// newTestBroadcaster returns the Broadcaster of member "0" in a cluster of
// three members. countSent returns the number of messages that it has sent so
// far.
func newTestBroadcaster() (b *Broadcaster, countSent func() int) {
	messages := make(chan struct{}, 1000)
	b = NewBroadcaster(BroadcasterOptions{
		MaxSize: 1 << 20, Self: "0", Tasks: task.NewGroup(), Rand: emulation.NewRand(1, 0),
		Members: func() []swim.Peer { return peers(3) },
		Drop:    func(string) {},
		Frame:   func(msg []byte) ([]byte, error) { return bytes.Clone(msg), nil },
		Send: func(context.Context, swim.Peer, []byte) error {
			messages <- struct{}{}
			return nil
		},
	})
	return b, func() int { return len(messages) }
}

// largeMessage returns a large broadcast as another member sends it. Its identifier,
// which has 16 bytes, contains the number i.
func largeMessage(i int, body string) []byte {
	return []byte(mark + fmt.Sprintf("identifier %05d", i) + body)
}

// While too many messages are being forwarded, a received broadcast is
// delivered but not forwarded, and a broadcast of this node is not sent.
func TestTooManyTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, sent := newTestBroadcaster()
		for range maxTransfers {
			if !b.reserve(1) {
				t.Fatal("no room below the limit")
			}
		}
		if body, deliver := b.Receive(largeMessage(1, "body")); string(body) != "body" || !deliver || b.transfers.Held() != maxTransfers {
			t.Errorf("delivered %v %q, %d are being forwarded", deliver, body, b.transfers.Held())
		}
		if _, deliver := b.Receive(largeMessage(1, "body")); deliver {
			t.Error("delivered twice")
		}
		b.Broadcast(make([]byte, 2000))
		for range maxTransfers {
			b.release(1)
		}
		if synctest.Wait(); sent() != 0 || b.transfers.Held() != 0 || b.seen.addedAt.Len() != 1 {
			t.Errorf("%d sent, %d are being forwarded, %d identifiers stored: that of a broadcast that was not sent must not be stored, so that it can be sent later", sent(), b.transfers.Held(), b.seen.addedAt.Len())
		}
	})
}

// In this test, the set of seen identifiers is full, so a new identifier
// replaces the oldest one. The message of the oldest one may still be in
// transit, and would then be forwarded again. Messages must therefore be
// delivered but not forwarded until minAge has passed.
func TestNoForwardingWhileSeenIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, sent := newTestBroadcaster()
		for i := range maxSeen {
			b.markSeen(id(fmt.Appendf(nil, "%016d", i)))
		}
		for i, want := range []int{0, 2} { // minAge later, the second message is sent to both other members
			body := fmt.Sprint("body ", i)
			if got, deliver := b.Receive(largeMessage(i, body)); string(got) != body || !deliver {
				t.Errorf("delivered %v %q", deliver, got)
			}
			if synctest.Wait(); sent() != want {
				t.Errorf("message %d was sent %d times, want %d", i, sent(), want)
			}
			time.Sleep(minAge)
		}
	})
}

// User messages that are not large broadcasts must be delivered unchanged.
func TestOtherMessagesPassThrough(t *testing.T) {
	enabled, _ := newTestBroadcaster()
	for _, msg := range []string{"", mark, mark + strings.Repeat("i", len(id{})-1), strings.Repeat("x", 100)} {
		for _, b := range []*Broadcaster{nil, enabled} { // nil: large broadcasts are disabled
			if body, deliver := b.Receive([]byte(msg)); string(body) != msg || !deliver {
				t.Errorf("%q: delivered %v %q", msg, deliver, body)
			}
		}
	}
}

func TestSeenIsBounded(t *testing.T) {
	var s seen
	now := time.Now()
	newID := func(i int) (x id) { binary.BigEndian.PutUint32(x[:], uint32(i)); return x }
	for i := range 3 * maxSeen {
		if !s.add(newID(i), now) || s.add(newID(i), now) {
			t.Fatalf("identifier %d must be new exactly once", i)
		}
	}
	if s.addedAt.Len() != maxSeen {
		t.Errorf("%d identifiers are stored", s.addedAt.Len())
	}
	if !s.full(now.Add(minAge-1)) || s.full(now.Add(minAge)) {
		t.Error("full must hold until the oldest identifier has reached minAge")
	}
	if !s.add(newID(0), now.Add(maxAge+1)) || s.full(now.Add(maxAge+1)) || s.addedAt.Len() != 1 {
		t.Errorf("%d identifiers are stored after maxAge", s.addedAt.Len())
	}
}

func TestRing(t *testing.T) {
	// From any member, following the successors must visit all members.
	all, successor := peers(10), map[string]string{}
	for _, m := range all {
		next, _ := newRing(all, m.Name, id{1}).next(true, longtest.Rand(t))
		successor[m.Name] = next.Name
	}
	at, visited := "0", map[string]bool{}
	for range all {
		visited[at] = true
		at = successor[at]
	}
	if at != "0" || len(visited) != len(all) {
		t.Errorf("following the first successors visits %d of %d members", len(visited), len(all))
	}
	// Select a successor and a random member in turn. Each other member must
	// be selected once.
	r, random := newRing(all, "0", id{1}), longtest.Rand(t)
	selected := map[string]bool{}
	for i := range all[1:] {
		m, _ := r.next(i%2 == 0, random)
		selected[m.Name] = true
	}
	_, moreSuccessors := r.next(true, random)
	_, moreRandom := r.next(false, random)
	if len(selected) != 9 || selected["0"] || moreSuccessors || moreRandom {
		t.Errorf("selected %v", selected)
	}
}

// TestFanOut checks to how many members each member sends a message, by the
// number of other members.
func TestFanOut(t *testing.T) {
	for n, want := range map[int]int{0: 0, 1: 1, 2: 2, 5: 4, 19: 5, 999: 9} {
		if got := fanOut(n); got != want {
			t.Errorf("%d others: %d receivers, want %d", n, got, want)
		}
	}
}

// Member "1" stops reading. After maxSlow messages, it gets no further ones, until
// it continues. Member "2" gets all.
func TestSlowReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newTestBroadcaster()
		var sent [3]atomic.Int32     // by member
		reads := make(chan struct{}) // closed when member "1" continues
		b.Send = func(_ context.Context, to swim.Peer, _ []byte) error {
			if sent[to.Name[0]-'0'].Add(1); to.Name == "1" {
				<-reads
			}
			return nil
		}
		number := 0
		broadcast := func(n int) (first, second int32) {
			for range n {
				number++
				b.Broadcast(fmt.Appendf(nil, "%02000d", number)) // the same message would not be sent again
				time.Sleep(time.Minute)
			}
			return sent[1].Swap(0), sent[2].Swap(0)
		}
		if slow, other := broadcast(10); slow != maxSlow || other != 10 {
			t.Errorf("the slow member got %d messages, the other one %d", slow, other)
		}
		close(reads)
		synctest.Wait() // the slow sends end
		if first, second := broadcast(10); first != 10 || second != 10 {
			t.Errorf("after it has continued, the members got %d and %d messages", first, second)
		}
	})
}
