package memberlisttest_test

import (
	"fmt"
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
// words. New words are sent as broadcasts. A member that misses a broadcast
// receives the word in the next push/pull.
type notes struct {
	mu    sync.Mutex
	words map[string]bool
	queue memberlist.TransmitLimitedQueue
}

func newNotes() *notes {
	return &notes{words: make(map[string]bool)}
}

// Write adds a word and broadcasts it.
func (n *notes) Write(word string) {
	n.add(word)
	n.queue.QueueBroadcast(note(word))
}

func (n *notes) add(words ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range words {
		n.words[w] = true
	}
}

// String returns all words, sorted and separated by spaces.
func (n *notes) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var all []string
	for w := range n.words {
		all = append(all, w)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (n *notes) NodeMeta(int) []byte  { return nil }
func (n *notes) NotifyMsg(msg []byte) { n.add(string(msg)) }
func (n *notes) GetBroadcasts(overhead, limit int) [][]byte {
	return n.queue.GetBroadcasts(overhead, limit)
}
func (n *notes) LocalState(bool) []byte                { return []byte(n.String()) }
func (n *notes) MergeRemoteState(state []byte, _ bool) { n.add(strings.Fields(string(state))...) }

type note string

func (n note) Message() []byte                         { return []byte(n) }
func (n note) Invalidates(b memberlist.Broadcast) bool { return false }
func (n note) Finished()                               {}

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
			delegates[name] = newNotes()
			conf := network.Config(name)
			conf.Delegate = delegates[name]
			node, err := memberlist.Create(conf)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { node.Shutdown() })
			if _, err := node.Join([]string{network.Addr("a")}); err != nil {
				t.Fatal(err)
			}
			nodes[name] = node
		}

		network.Partition([]string{"a", "b"}, []string{"c"})
		delegates["a"].Write("hello")
		delegates["c"].Write("world")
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

// This test runs three members through a partition of ten seconds. It takes a
// few milliseconds.
func Example() {
	_ = testNotesAfterPartition // named Test… in a real test file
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
