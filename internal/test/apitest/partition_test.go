package apitest

import (
	"bytes"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// virtualCluster has nodes in a simulated network. The test sets the faults of
// this network.
type virtualCluster struct {
	*testbed.Bed
	t *testing.T
}

func newVirtualCluster(t *testing.T) *virtualCluster {
	return &virtualCluster{testbed.New(t, memberlisttest.WithSeed(1)), t}
}

// create starts a node at the address that belongs to a name. The tweaks may
// change the name of the node.
func (s *virtualCluster) create(name string, tweaks ...func(*memberlist.Config)) *memberlist.Memberlist {
	s.t.Helper()
	return s.Create(s.Config(name), tweaks...)
}

// start creates a node that joins node a.
func (s *virtualCluster) start(name string, tweaks ...func(*memberlist.Config)) *memberlist.Memberlist {
	s.t.Helper()
	m := s.create(name, tweaks...)
	if name != "a" {
		_, _ = m.Join([]string{"a/" + s.Addr("a")}) // some tests expect an error
	}
	return m
}

var lan = testbed.LAN

// runPartitioned starts the nodes a, b, c and d in virtual time. It partitions
// the network, with a and b on one side and c and d on the other. It calls f
// two minutes after each side has detected that the other one has failed. The
// network is then still partitioned.
func runPartitioned(t *testing.T, tweak func(*memberlist.Config), f func(s *virtualCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		for _, name := range []string{"a", "b", "c", "d"} {
			s.start(name, lan, tweak)
		}
		s.waitForMembers("a b c d", "a", "b", "c", "d")
		s.Partition([]string{"a", "b"}, []string{"c", "d"})
		s.waitForMembers("a b", "a", "b")
		s.waitForMembers("c d", "c", "d")
		time.Sleep(2 * time.Minute)
		f(s)
	})
}

// waitForMembers waits until each of the given nodes knows exactly the wanted
// members.
func (s *virtualCluster) waitForMembers(want string, nodes ...string) {
	s.t.Helper()
	for range 60 {
		if !slices.ContainsFunc(nodes, func(name string) bool { return Names(s.Nodes[name]) != want }) {
			return
		}
		time.Sleep(time.Second)
	}
	for _, name := range nodes {
		s.t.Errorf("after a minute %s sees %q, want %q", name, Names(s.Nodes[name]), want)
	}
}

// membersStay checks for three minutes that each of the given nodes knows
// exactly the wanted members.
func (s *virtualCluster) membersStay(want string, nodes ...string) {
	s.t.Helper()
	for range 3 {
		time.Sleep(time.Minute)
		for _, name := range nodes {
			if got := Names(s.Nodes[name]); got != want {
				s.t.Fatalf("%s sees %q, want %q", name, got, want)
			}
		}
	}
}

// mergeRecorder is a Merge delegate that counts its calls. If refuse is set, it
// refuses all merges.
type mergeRecorder struct {
	calls  atomic.Int64
	refuse atomic.Bool
}

func (r *mergeRecorder) NotifyMerge([]*memberlist.Node) error {
	r.calls.Add(1)
	if r.refuse.Load() {
		return errors.New("merge refused")
	}
	return nil
}

func TestPartitionHeals(t *testing.T) {
	for desc, tweak := range map[string]func(*memberlist.Config){
		"plain text":          func(*memberlist.Config) {},
		"node names required": func(c *memberlist.Config) { c.RequireNodeNames = true },
		"probes over streams": func(c *memberlist.Config) { c.ProbeByStream = true },
		"encrypted, with a label": func(c *memberlist.Config) {
			c.SecretKey, c.Label = make([]byte, 32), "blue"
		},
	} {
		t.Run(desc, func(t *testing.T) {
			runPartitioned(t, tweak, func(s *virtualCluster) {
				s.Heal()
				s.waitForMembers("a b c d", "a", "b", "c", "d")
			})
		})
	}
}

// After a partition, the two sides merge only if the Merge delegates allow it.
func TestReconnectAsksMergeDelegates(t *testing.T) {
	delegates := map[string]*mergeRecorder{"a": {}, "b": {}, "c": {}, "d": {}}
	tweak := func(c *memberlist.Config) { c.Merge = delegates[c.Name] }
	runPartitioned(t, tweak, func(s *virtualCluster) {
		for _, r := range delegates {
			r.calls.Store(0)
		}
		delegates["c"].refuse.Store(true)
		delegates["d"].refuse.Store(true)
		s.Heal()
		s.membersStay("a b", "a", "b")
		s.membersStay("c d", "c", "d")
		if delegates["c"].calls.Load()+delegates["d"].calls.Load() == 0 {
			t.Error("no Merge delegate of c or d was called")
		}
		delegates["c"].refuse.Store(false)
		delegates["d"].refuse.Store(false)
		s.waitForMembers("a b c d", "a", "b", "c", "d")
		if delegates["a"].calls.Load()+delegates["b"].calls.Load() == 0 {
			t.Error("no Merge delegate of a or b was called")
		}
	})
}

// Member c crashes, and restarts as a member of another cluster with the same
// label. Its former members still ping it, but the Merge delegates keep the
// clusters apart.
func TestRestartInRefusedCluster(t *testing.T) {
	in := func(cluster string) func(*memberlist.Config) {
		return func(c *memberlist.Config) { c.Label, c.Meta, c.Merge = "label", []byte(cluster), onlyMeta(cluster) }
	}
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		for _, name := range []string{"a", "b", "c"} {
			s.start(name, lan, in("old"))
		}
		s.create("x", lan, in("new"))
		time.Sleep(5 * time.Second)
		s.Stop("c")
		time.Sleep(15 * time.Second)
		s.Join(s.create("c", lan, in("new")), "x")
		s.membersStay("a b", "a", "b")
		s.membersStay("c x", "c", "x")
	})
}

// onlyMeta is a Merge delegate that refuses members with other metadata.
type onlyMeta string

func (want onlyMeta) NotifyMerge(members []*memberlist.Node) error {
	for _, m := range members {
		if string(m.Meta) != string(want) {
			return errors.New("a member of another cluster")
		}
	}
	return nil
}

// During the partition, c and d are replaced by other nodes at the same
// addresses. Nodes a and b must not merge with the new nodes.
func TestReconnectChecksIdentity(t *testing.T) {
	for desc, change := range map[string]func(*memberlist.Config){
		"another name":  func(c *memberlist.Config) { c.Name += "2" },
		"another label": func(c *memberlist.Config) { c.Label = "another" },
		"another key":   func(c *memberlist.Config) { c.SecretKey = make([]byte, 16) },
	} {
		t.Run(desc, func(t *testing.T) {
			runPartitioned(t, func(*memberlist.Config) {}, func(s *virtualCluster) {
				for _, name := range []string{"c", "d"} {
					s.Nodes[name].Shutdown()
					s.create(name, lan, change)
				}
				// The new nodes form a cluster of their own.
				s.Join(s.Nodes["d"], "c")
				before := Names(s.Nodes["d"])
				s.Heal()
				s.membersStay("a b", "a", "b")
				if got := Names(s.Nodes["c"]); got != before {
					t.Errorf("c sees %q, want %q", got, before)
				}
			})
		})
	}
}

// With ReconcileTimeout 0, the nodes do not reconnect after the partition.
func TestNoReconcileTimeout(t *testing.T) {
	runPartitioned(t, func(c *memberlist.Config) { c.ReconcileTimeout = 0 }, func(s *virtualCluster) {
		s.Heal()
		s.membersStay("a b", "a", "b")
	})
}

// The partition lasts longer than ReconcileTimeout, so the nodes no longer try
// to reconnect.
func TestReconcileTimeout(t *testing.T) {
	runPartitioned(t, func(c *memberlist.Config) { c.ReconcileTimeout = time.Minute }, func(s *virtualCluster) {
		s.Heal()
		s.membersStay("c d", "c", "d")
	})
}

// Nodes a and b leave during the partition. They must not reconnect to c and d
// when it ends.
func TestLeftNodeDoesNotReconnect(t *testing.T) {
	tweak := func(c *memberlist.Config) {
		if c.Name > "b" {
			c.ReconcileTimeout = 0 // otherwise c and d would reconnect: they do not know that a and b have left
		}
	}
	runPartitioned(t, tweak, func(s *virtualCluster) {
		for _, name := range []string{"a", "b"} {
			if err := s.Nodes[name].Leave(time.Second); err != nil {
				t.Fatal(err)
			}
		}
		s.Heal()
		s.membersStay("c d", "c", "d")
		for _, name := range []string{"a", "b"} {
			if got := s.Nodes[name].LocalNode().State; got != memberlist.StateLeft {
				t.Errorf("%s is %v", name, got)
			}
		}
	})
}

// Node c is disconnected four times, for 20 seconds each. Each time it is a
// member again within 5 seconds.
func TestRejoinAfterCuts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		a := s.start("a", lan)
		s.start("b", lan)
		s.start("c", lan)
		for cut := range 4 {
			s.Partition([]string{"a", "b"}, []string{"c"})
			time.Sleep(20 * time.Second)
			if got := a.NumMembers(); got != 2 {
				t.Fatalf("cut %d: %d members, want c to be dead", cut, got)
			}
			s.Heal()
			time.Sleep(5 * time.Second)
			if got := a.NumMembers(); got != 3 {
				t.Errorf("cut %d: %d members after 5 s, want 3", cut, got)
			}
		}
	})
}

// Node c is killed and restarted five times. Each time it must be a member
// again within a second. It must not be suppressed like a node that was
// disconnected.
func TestRestartsAreSeenAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		a, b := s.start("a", lan), s.start("b", lan)
		for run := range 5 {
			c := s.start("c", lan)
			time.Sleep(time.Second)
			if a.NumMembers() != 3 || b.NumMembers() != 3 {
				t.Errorf("run %d: a sees %d members, b %d", run+1, a.NumMembers(), b.NumMembers())
			}
			time.Sleep(10 * time.Second)
			c.Shutdown()
			time.Sleep(20 * time.Second)
			if a.NumMembers() != 2 || b.NumMembers() != 2 {
				t.Errorf("after run %d: a sees %d members, b %d", run+1, a.NumMembers(), b.NumMembers())
			}
		}
	})
}

// warningCounter is a log that counts its warnings.
type warningCounter struct{ atomic.Int64 }

func (w *warningCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("[WARN]")) {
		w.Add(1)
	}
	return len(line), nil
}

// A node of another cluster gets the address of the only other member. So half
// of the members are missing, as in a partition.
func TestNodeAtOldAddressIsLeftAlone(t *testing.T) {
	for desc, change := range map[string]func(*memberlist.Config){
		"another name":  func(c *memberlist.Config) { c.Name = "neighbor" },
		"another label": func(c *memberlist.Config) { c.Label = "another" },
		"another key":   func(c *memberlist.Config) { c.SecretKey = make([]byte, 16) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newVirtualCluster(t)
			s.start("a", lan)
			b := s.start("b", lan)
			time.Sleep(10 * time.Second)
			b.Shutdown()
			time.Sleep(time.Minute)
			warnings := new(warningCounter)
			s.create("b", lan, change, func(c *memberlist.Config) { c.Logger, c.LogOutput = nil, warnings })
			time.Sleep(10 * time.Minute)
			warnings.Store(0)
			time.Sleep(10 * time.Minute)
			if got := warnings.Load(); got > 8 { // 0.35 are expected
				t.Errorf("%s: %d warnings in ten minutes", desc, got)
			}
		})
	}
}

// Node c uses a new key before the others have it, so it looks like a node of
// another cluster. They must find it as soon as they get the key.
func TestMissingKeyHealsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		oldKey, newKey := make([]byte, 16), make([]byte, 32)
		rings := make(map[string]*memberlist.Keyring)
		for _, name := range []string{"a", "b", "c"} {
			rings[name], _ = memberlist.NewKeyring(nil, oldKey)
			s.start(name, lan, func(c *memberlist.Config) { c.Keyring = rings[name] })
		}
		time.Sleep(10 * time.Second)
		if err := errors.Join(rings["c"].AddKey(newKey), rings["c"].UseKey(newKey)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Minute)
		s.waitForMembers("a b", "a", "b")
		if err := errors.Join(rings["a"].AddKey(newKey), rings["b"].AddKey(newKey)); err != nil {
			t.Fatal(err)
		}
		s.waitForMembers("a b c", "a", "b", "c")
	})
}
