package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// parse returns the events in a text. Each word stands for an event: J
// (joined), U (updated), D (departed) or C (conflict), followed by the name of
// the member.
func parse(text string) (events []swim.Event) {
	kinds := map[byte]swim.EventKind{'J': swim.Joined, 'U': swim.Updated, 'D': swim.Departed, 'C': swim.Conflict}
	for word := range strings.FieldsSeq(text) {
		id := &swim.Identity{Name: word[1:]}
		events = append(events, swim.Event{Kind: kinds[word[0]], Member: swim.Member{Identity: id}})
	}
	return events
}

// format is the reverse of parse.
func format(queue []Event) string {
	letters := map[swim.EventKind]string{swim.Joined: "J", swim.Updated: "U", swim.Departed: "D", swim.Conflict: "C"}
	var words []string
	for _, e := range queue {
		words = append(words, letters[e.Kind]+e.Member.Name)
	}
	return strings.Join(words, " ")
}

// newTestInbox returns an Inbox that contains the given events, in the notation
// of parse.
func newTestInbox(events string) *Inbox {
	b := newInbox(1000, func(string, string) {}, func(Backlog) {})
	b.Enable(true, true)
	b.add(parse(events), 0)
	return b
}

// The events in this test are in the notation of parse: "Ja Ua Da" means that
// member a has joined, was updated and has departed.
func TestCoalesce(t *testing.T) {
	for _, c := range []struct{ name, queue, want string }{
		{"joined", "Ja Jb", "Ja Jb"},
		{"joined and left", "Ja Jb Ua Da", "Jb"},
		{"joined, left and joined", "Ja Da Jb Ja", "Jb Ja"},
		{"left again", "Da Ja Da", "Da"},
		{"returned several times", "Da Ja Da Ja Ua Da Ja", "Da Ja"},
		{"updated several times", "Ua Ua Jb Ub Ua Ub", "Jb Ua Ub"},
		{"updated before a join", "Ua Da Ja", "Da Ja"},
		{"conflicts remain", "Ca Ja Da Ca", "Ca Ca"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := format(coalesce(newTestInbox(c.queue).events)); got != c.want {
				t.Errorf("%s becomes %s, want %s", c.queue, got, c.want)
			}
		})
	}
}

// TestCoalesceKeepsOutcome divides random events into delivered and queued
// ones, and coalesces the queued ones. An application that receives the
// remaining events must know the same members as one that receives all events.
func TestCoalesceKeepsOutcome(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		present := make(map[string]bool)
		var words []string
		for range 100 {
			name := fmt.Sprint(r.IntN(6))
			word := "J" + name
			if present[name] {
				word = []string{"U", "D"}[r.IntN(2)] + name
			}
			present[name] = word[0] != 'D'
			words = append(words, word)
		}
		split := r.IntN(len(words))
		delivered, queued := words[:split], words[split:]
		coalesced := strings.Fields(format(coalesce(newTestInbox(strings.Join(queued, " ")).events)))
		if got, want := replay(t, slices.Concat(delivered, coalesced)), replay(t, words); got != want {
			t.Errorf("seed %d: members are %s, want %s; %v became %v", seed, got, want, queued, coalesced)
		}
	}
}

// replay returns the members that an application knows after the given events.
// The test fails if a member joins twice, or departs or changes without having
// joined.
func replay(t *testing.T, words []string) string {
	t.Helper()
	present := make(map[string]bool)
	for _, word := range words {
		name := word[1:]
		if present[name] == (word[0] == 'J') {
			t.Fatalf("%s is impossible in %v", word, words)
		}
		present[name] = true
		if word[0] == 'D' {
			delete(present, name)
		}
	}
	return fmt.Sprint(present)
}

// Two members join and leave again and again while no event is delivered. The
// length of the queue must stay limited.
func TestEventsAreBounded(t *testing.T) {
	b := newTestInbox("Jc")
	flap := parse("Ja Jb Da Db")
	for range maxEvents {
		b.add(flap, 0)
	}
	if got := b.Len(); got > maxEvents+len(flap) {
		t.Errorf("%d events are queued", got)
	}
}

// Peers can cause any number of conflicts, so at most maxMinor are queued.
func TestConflictsAreBounded(t *testing.T) {
	b := newTestInbox("")
	for range 10 * maxMinor {
		b.add(parse("Ca Ua"), 0)
	}
	if got := b.Len(); got != 10*maxMinor+maxMinor {
		t.Errorf("%d events are queued, want every update and %d conflicts", got, maxMinor)
	}
	for range maxMinor { // deliver some events; half of them are conflicts
		b.nextEvent()
	}
	before := b.Len()
	if b.add(parse("Ca"), 0); b.Len() != before+1 {
		t.Error("a conflict is discarded although others have been delivered")
	}
}

// The queue receives 100 messages of 1 MiB each. It must not hold more than
// maxInboxBytes or depth messages.
func TestMessagesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dropped := 0
		b := newInbox(1000, func(string, string) { dropped++ }, func(Backlog) {})
		// deliver delivers all queued messages and returns their number.
		deliver := func() (n int) {
			closing := make(chan struct{})
			go b.DeliverMessages(closing, func([]byte) { n++ })
			synctest.Wait()
			close(closing)
			synctest.Wait()
			return n
		}
		body := make([]byte, 1<<20)
		for range 100 {
			b.Put(b.Reserve(), [][]byte{body})
		}
		if n := deliver(); n != maxInboxBytes>>20 || dropped != 100-n {
			t.Errorf("%d messages of 1 MiB were delivered and %d dropped", n, dropped)
		}
		b.Put(b.Reserve(), [][]byte{make([]byte, maxInboxBytes+1), body}) // body is queued first
		if n := deliver(); n != 1 {
			t.Errorf("%d messages were delivered, want the one that fits", n)
		}
		b.Put(b.Reserve(), [][]byte{make([]byte, maxInboxBytes+1)})
		if n := deliver(); n != 1 {
			t.Error("a message above the limit was dropped although the queue is empty")
		}
		for range 2000 {
			b.Put(b.Reserve(), [][]byte{nil})
		}
		if stored := len(b.messages); stored != 1000 {
			t.Errorf("%d packets are stored, want those within the depth of the queue", stored)
		}
		if n := deliver(); n != 1000 {
			t.Errorf("%d messages were delivered, want those within the depth of the queue", n)
		}
	})
}

// The application never returns from NotifyMsg for one message from a stream,
// and handles many others. The Inbox must not store the others.
func TestHandledMessagesAreForgotten(t *testing.T) {
	b := newTestInbox("")
	b.Reserve()
	for range 1000 {
		b.Finish(b.Reserve())
	}
	if n := len(b.awaited); n != 1 {
		t.Errorf("%d messages are stored, want 1", n)
	}
}

// delivery runs an Inbox and records what it delivers, in the notation of parse.
// Messages consist of one letter or more.
type delivery struct {
	*Inbox
	mu    sync.Mutex
	words []string
	block map[string]chan struct{} // a callback for this word returns when the channel is closed
}

// newDelivery returns a running delivery. The callbacks for the given words
// block.
func newDelivery(t *testing.T, blocked ...string) *delivery {
	d := &delivery{Inbox: newTestInbox(""), block: make(map[string]chan struct{})}
	for _, word := range blocked {
		d.block[word] = make(chan struct{})
	}
	closing := make(chan struct{})
	t.Cleanup(func() { close(closing) })
	go d.DeliverEvents(closing, func(e *Event) { d.record(format([]Event{*e})) })
	go d.DeliverMessages(closing, func(msg []byte) { d.record(string(msg)) })
	return d
}

func (d *delivery) record(word string) {
	d.mu.Lock()
	d.words = append(d.words, word)
	d.mu.Unlock()
	if c := d.block[word]; c != nil {
		<-c
	}
}

// receive queues events and messages. Each word that begins with a small letter
// is a message.
func (d *delivery) receive(text string) {
	for word := range strings.FieldsSeq(text) {
		if word[0] >= 'a' {
			d.Put(d.Reserve(), [][]byte{[]byte(word)})
		} else {
			d.add(parse(word), 0)
		}
	}
}

// want checks what was delivered so far.
func (d *delivery) want(t *testing.T, why, want string) {
	t.Helper()
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	if got := strings.Join(d.words, " "); got != want {
		t.Errorf("%s: delivered %q, want %q", why, got, want)
	}
}

func TestDeliveryInOrder(t *testing.T) {
	const all = "Ja a b Ua c Da d Jb Jc e"
	words := strings.Fields(all)
	for i, blocked := range words {
		synctest.Test(t, func(t *testing.T) {
			d := newDelivery(t, blocked)
			d.receive(all)
			time.Sleep(maxMessageWait - 1)
			d.want(t, "while "+blocked+" blocks", strings.Join(words[:i+1], " "))
			close(d.block[blocked])
			d.want(t, "after "+blocked, all)
		})
	}
}

// NotifyMsg blocks for message a. The events behind it must wait for
// maxMessageWait only once, and the messages until NotifyMsg has returned.
func TestBlockedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDelivery(t, "a")
		d.receive("a Ja b Jb c Jc")
		d.want(t, "at once", "a")
		time.Sleep(maxMessageWait)
		d.want(t, "after maxMessageWait", "a Ja Jb Jc")
		d.receive("d Da")
		time.Sleep(maxMessageWait)
		d.want(t, "after another maxMessageWait", "a Ja Jb Jc Da")
		close(d.block["a"])
		d.want(t, "after NotifyMsg has returned", "a Ja Jb Jc Da b c d")
		d.receive("e Db")
		d.want(t, "later", "a Ja Jb Jc Da b c d e Db")
	})
}

// A callback blocks for longer than maxMessageWait. This time must not count
// for the events behind it: they still wait for the messages before them.
func TestBlockedEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDelivery(t, "Ja")
		d.receive("Ja a Da")
		time.Sleep(time.Minute)
		d.want(t, "while the callback blocks", "Ja")
		close(d.block["Ja"])
		d.want(t, "afterwards", "Ja a Da")
	})
}

// Events wait for the messages from streams that were received before them.
func TestEventsWaitForStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDelivery(t)
		first, second := d.Reserve(), d.Reserve()
		d.receive("Ja Ca")
		d.want(t, "before the messages are handled", "")
		d.Finish(second)
		d.want(t, "after one of them", "")
		d.Finish(first)
		d.want(t, "after both", "Ja Ca")
	})
}

// A packet contains an alive message and message a. It waits for the Alive
// delegate while later packets arrive.
func TestPacketWaitsForAdmission(t *testing.T) {
	for _, c := range []struct{ later, events, want string }{
		{"b Dx", "Ja", "b Ja a Dx"},
		{"Dx b", "Ja", "Ja a Dx b"},
		{"Da b", "Ja", "a Da Ja b"}, // the events about a member keep their order
		{"Dx b", "", "a Dx b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDelivery(t)
			place := d.Reserve()
			d.receive(c.later)
			synctest.Wait()
			d.add(parse(c.events), place)
			d.Put(place, [][]byte{[]byte("a")})
			d.want(t, c.later, c.want)
		})
	}
}

// A Join delays the messages that are received during it, but no others, and no
// events.
func TestJoinDelaysMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDelivery(t, "a")
		d.receive("a b")
		d.Hold(true)
		d.receive("c Ja")
		close(d.block["a"])
		d.want(t, "during a Join", "a b Ja")
		d.Hold(false)
		d.want(t, "after it", "a b Ja c")
		d.Hold(true)
		d.receive("d")
		time.Sleep(maxHold - 1)
		d.want(t, "during a long Join", "a b Ja c")
		time.Sleep(time.Nanosecond)
		d.want(t, "after maxHold", "a b Ja c d")
	})
}

// Flush must return when the events before it are delivered, even if the last of
// them were removed because they are outdated.
func TestFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDelivery(t, "Jc")
		d.Flush(t.Context(), nil) // there are no events
		d.receive("Jc")
		synctest.Wait()
		for range maxEvents / 2 {
			d.receive("Ja Da") // member a joins and departs
		}
		flushed := false
		go func() { d.Flush(t.Context(), nil); flushed = true }()
		synctest.Wait()
		d.add(parse("Ja Da"), 0) // exceeds maxEvents, so that events are removed
		if synctest.Wait(); flushed || d.Len() != 0 {
			t.Errorf("%d events are queued, and Flush has returned: %v", d.Len(), flushed)
		}
		close(d.block["Jc"])
		if synctest.Wait(); !flushed {
			t.Error("Flush does not return after the delivery")
		}
	})
}

// NotifyMsg is blocked, and a message arrives at each interval.
func TestOverloadIsReportedBeforeDrops(t *testing.T) {
	for name, test := range map[string]struct {
		size     int
		interval time.Duration
		harmless int // number of messages before the first report
	}{
		"many":  {1, time.Millisecond, 750},
		"large": {1 << 20, time.Millisecond, 48},
		"old":   {1, time.Second, 61},
	} {
		synctest.Test(t, func(t *testing.T) {
			dropped, reported, taken := false, false, 0
			b := newInbox(1000, func(string, string) { dropped = true }, func(Backlog) { reported = true })
			for ; !reported && !dropped; taken++ {
				b.Put(b.Reserve(), [][]byte{make([]byte, test.size)})
				time.Sleep(test.interval)
			}
			if dropped || taken != test.harmless+1 {
				t.Errorf("%s: after %d messages, reported: %v, dropped: %v; want a report after %d", name, taken, reported, dropped, test.harmless+1)
			}
		})
	}
}

func TestPingResultsAreQueuedOnlyForADelegate(t *testing.T) {
	for _, pings := range []bool{false, true} {
		b := newInbox(1, func(string, string) {}, func(Backlog) {})
		b.Enable(true, pings)
		if b.add([]swim.Event{{Kind: swim.Pinged}}, 0); (b.Len() > 0) != pings {
			t.Errorf("with a delegate: %v, %d events are queued", pings, b.Len())
		}
	}
}

func TestDropReplacesWarningOfBacklog(t *testing.T) {
	var drops, warnings int
	b := newInbox(4, func(string, string) { drops++ }, func(Backlog) { warnings++ })
	b.Put(b.Reserve(), [][]byte{{1}, {2}, {3}, {4}})
	b.Put(b.Reserve(), [][]byte{{5}})
	if drops != 1 || warnings != 1 {
		t.Errorf("%d drops and %d warnings, want a warning for the first packet and a drop for the second", drops, warnings)
	}
}
