package memberlisttest_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// notes is the code under test: a memberlist.Delegate that replicates a set of
// words.
type notes struct {
	mu     sync.Mutex
	words  map[string]bool
	outbox memberlist.Outbox
}

// startNotes starts one process of the program.
func startNotes(t *testing.T, conf *memberlist.Config) (*notes, *memberlist.Memberlist) {
	n := &notes{words: make(map[string]bool)}
	conf.Delegate, conf.Outbox = n, &n.outbox
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { list.Shutdown() })
	return n, list
}

// Write adds a word and sends it.
func (n *notes) Write(word string) error {
	n.add(word)
	return n.outbox.Put(word, []byte(word))
}

// add reports whether the word is new.
func (n *notes) add(word string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	isNew := !n.words[word]
	n.words[word] = true
	return isNew
}

// String returns all words, sorted and separated by spaces.
func (n *notes) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Keys(n.words)), " ")
}

func (n *notes) NotifyMsg(word []byte) {
	if n.add(string(word)) {
		n.outbox.Forward(string(word), word)
	}
}

func (n *notes) MergeRemoteState(state []byte, _ bool) {
	for word := range bytes.FieldsSeq(state) {
		n.NotifyMsg(word)
	}
}

func (n *notes) LocalState(bool) []byte          { return []byte(n.String()) }
func (n *notes) NodeMeta(int) []byte             { return nil }
func (n *notes) GetBroadcasts(int, int) [][]byte { return nil }

// testNotes looks for the likely mistakes in the delegate.
func testNotes(t *testing.T) {
	memberlisttest.TestDelegate(t, func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		n, list := startNotes(t, conf)
		write := func(r *rand.Rand) error { return n.Write(fmt.Sprint(r.IntN(1000))) }
		return memberlisttest.Replica{List: list, Write: write, Read: n.String}
	})
}

// testNotesAfterPartition writes one word on each side of a partition. After
// the partition, all members must have both words. In a real test file, the
// name of this function would begin with "Test".
func testNotesAfterPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t)
		network.SetAll(memberlisttest.Conditions{Latency: 5 * time.Millisecond, Loss: 0.05})

		nodes := make(map[string]*memberlist.Memberlist)
		delegates := make(map[string]*notes)
		for _, name := range []string{"a", "b", "c"} {
			delegates[name], nodes[name] = startNotes(t, network.Config(name))
			if _, err := nodes[name].Join([]string{network.Addr("a")}); err != nil {
				t.Fatal(err)
			}
		}

		network.Partition([]string{"a", "b"}, []string{"c"})
		if err := errors.Join(delegates["a"].Write("hello"), delegates["c"].Write("world")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // uses the fake clock
		if got := delegates["b"].String(); got != "hello" {
			t.Errorf("b has %q, want only the word from a", got)
		}
		if got := nodes["a"].NumMembers(); got != 2 {
			t.Errorf("a has %d members, want 2", got)
		}

		network.Heal()
		if _, err := nodes["c"].Join([]string{network.Addr("a")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		for name, n := range delegates {
			if got := n.String(); got != "hello world" {
				t.Errorf("%s has %q after the partition, want all words", name, got)
			}
		}
	})
}

// One call tests a Delegate. A second test runs three members through a
// partition of ten seconds, which takes a few milliseconds.
func Example() {
	_, _ = testNotes, testNotesAfterPartition // named Test… in a real test file
}

// The other members know of a crash at once. After Shutdown alone, they would
// need some probe intervals.
func ExampleNetwork_Crash() {
	network := memberlisttest.NewNetwork(nil) // in a test, pass t
	defer network.Close()
	events := make(chan memberlist.NodeEvent, 10)
	conf := network.Config("a")
	conf.Events = &memberlist.ChannelEventDelegate{Ch: events}
	a, err := memberlist.Create(conf)
	if err != nil {
		panic(err)
	}
	defer a.Shutdown()
	b, err := memberlist.Create(network.Config("b"))
	if err != nil {
		panic(err)
	}
	defer b.Shutdown() // also after a crash, to end its goroutines
	if _, err := b.Join([]string{network.Addr("a")}); err != nil {
		panic(err)
	}
	time.Sleep(100 * time.Millisecond) // until a watches b

	network.Crash("b")
	for e := range events {
		if e.Event == memberlist.NodeLeave {
			fmt.Println(e.Node.Name, "is", e.Node.State)
			break
		}
	}
	// Output: b is dead
}
