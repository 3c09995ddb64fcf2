package memberlisttest_test

import (
	"errors"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// embedded is the transport of an application that wraps a Transport.
type embedded struct{ *memberlisttest.Transport }

// startMembers starts a cluster, and waits until its members watch each other.
func startMembers(t *testing.T, network *memberlisttest.Network, names ...string) map[string]*memberlist.Memberlist {
	lists := map[string]*memberlist.Memberlist{}
	for _, name := range names {
		conf := network.Config(name)
		conf.Transport = embedded{conf.Transport.(*memberlisttest.Transport)}
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { list.Shutdown() })
		if _, err := list.Join([]string{network.Addr(names[0])}); err != nil {
			t.Fatal(err)
		}
		lists[name] = list
	}
	time.Sleep(5 * time.Second)
	return lists
}

func wantMembers(t *testing.T, when string, lists map[string]*memberlist.Memberlist, want map[string]int) {
	t.Helper()
	for name, n := range want {
		if got := lists[name].NumMembers(); got != n {
			t.Errorf("%s, %s has %d members, want %d", when, name, got, n)
		}
	}
}

func TestPausedNodeJudgesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		lists := startMembers(t, network, "a", "b", "c")
		network.Pause("c")
		time.Sleep(time.Minute)
		wantMembers(t, "in the pause", lists, map[string]int{"a": 2, "b": 2, "c": 3})
		network.Resume("c")
		time.Sleep(10 * time.Second)
		wantMembers(t, "after the pause", lists, map[string]int{"a": 3, "b": 3, "c": 3})

		network.Partition([]string{"c"})
		time.Sleep(time.Minute)
		wantMembers(t, "without a cable", lists, map[string]int{"a": 2, "b": 2, "c": 1})
	})
}

// A stopped process finds the request in its host's backlog when it continues.
func TestPausedNodeServesAJoinThatHasTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		lists := startMembers(t, network, "a")
		lists["b"] = startMembers(t, network, "b")["b"]
		network.Pause("a")
		if _, err := lists["b"].Join([]string{network.Addr("a")}); err == nil {
			t.Fatal("the paused node has answered")
		}
		time.Sleep(time.Minute)
		network.Resume("a")
		time.Sleep(5 * time.Second)
		wantMembers(t, "after the pause", lists, map[string]int{"a": 2, "b": 2})
	})
}

func TestPausedNodeShutsDownAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		lists := startMembers(t, network, "a", "b")
		network.Pause("b")
		time.Sleep(time.Second)
		begun := time.Now()
		lists["b"].Shutdown()
		if took := time.Since(begun); took > 0 {
			t.Errorf("Shutdown took %v", took)
		}
	})
}

func TestHostOfPausedNodeAcceptsABacklog(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		for range 2 { // each pause begins with an empty backlog
			network.Pause("b")
			for range 128 {
				dialed, _ := network.openStream("a", "b")
				dialed.Close() // as with TCP, this frees no place
			}
			if _, err := network.node["a"].DialTimeout(network.Addr("b"), time.Minute); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("dial with a full backlog: %v", err)
			}
			time.AfterFunc(time.Second, func() { network.Resume("b") })
			network.openStream("a", "b")
		}
	})
}

func TestCrashInAPauseEndsStreams(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		dialed, _ := network.openStream("a", "b")
		network.Pause("b")
		network.Crash("b")
		dialed.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := dialed.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("read from a process that has ended: %v", err)
		}
	})
}
