package apitest

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

var mergingRuns = flag.Int("merging.runs", 0, "number of random histories of TestRandomClustersStaySeparate and TestRandomPartsMerge; 0: 2, or 150 in long tests")

// histories calls f with the world of each random history, in virtual time.
func histories(t *testing.T, f func(t *testing.T, w *world)) {
	_, _ = net.LookupHost("localhost") // package net then creates its channels outside of the synctest bubbles
	longtest.ForEachSeed(t, cmp.Or(*mergingRuns, longtest.Runs(2, 150)), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			testbed.SleepToPresent()
			w := &world{
				Bed: testbed.New(t, memberlisttest.WithSeed(seed)), t: t,
				Rand: rand.New(rand.NewPCG(seed, 0)), began: time.Now(), running: make(map[string]*process),
			}
			w.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Jitter: time.Millisecond})
			f(t, w)
		})
	})
}

// world is a network with the processes of one or two clusters.
type world struct {
	*testbed.Bed
	*rand.Rand
	t       *testing.T
	began   time.Time
	running map[string]*process // by host
	history []string
}

// process is a running node.
type process struct {
	*memberlist.Memberlist
	name, host, cluster string
}

// note adds an event to the history that is printed if the test fails.
func (w *world) note(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf("%8.1fs ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

// start starts a node on a host. The host determines its address. The node
// joins a random member of its cluster, if there is one.
func (w *world) start(cluster, name, host string) *process {
	m := w.Create(w.LANConfig(host), func(c *memberlist.Config) { c.Name = name })
	p := &process{m, name, host, cluster}
	if members := w.members(cluster); len(members) > 0 {
		seed := w.seed(members[w.IntN(len(members))])
		w.note("%s starts on host %s and joins %s", name, host, seed)
		if _, err := m.Join([]string{seed}); err != nil {
			w.t.Fatal(err)
		}
	} else {
		w.note("%s starts on host %s", name, host)
	}
	w.running[host] = p
	return p
}

// seed returns an argument of Join for a process: its address, its address with
// its node name, or a host name.
func (w *world) seed(p *process) string {
	addr := w.Addr(p.host)
	return []string{addr, p.name + "/" + addr, strings.Replace(addr, "127.0.0.1", "localhost", 1)}[w.IntN(3)]
}

// members returns the running processes of a cluster.
func (w *world) members(cluster string) (found []*process) {
	for _, p := range w.running {
		if p.cluster == cluster {
			found = append(found, p)
		}
	}
	slices.SortFunc(found, func(a, b *process) int { return strings.Compare(a.host, b.host) })
	return found
}

// end ends a process. Every third one leaves first.
func (w *world) end(p *process) {
	delete(w.running, p.host)
	if w.IntN(3) == 0 {
		w.note("%s leaves", p.name)
		_ = p.Leave(5 * time.Second) // an error means that no member has acknowledged it
	} else {
		w.note("%s is killed", p.name)
	}
	p.Shutdown()
}

// between returns a random duration. Each order of magnitude is equally likely.
func (w *world) between(least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), w.Float64()))
}

// wrong returns a process that does not list exactly the members of its
// cluster, with what it lists, or "".
func (w *world) wrong() string {
	for _, cluster := range []string{"a", "b"} {
		members := w.members(cluster)
		var want []string
		for _, p := range members {
			want = append(want, p.name)
		}
		slices.Sort(want)
		for _, p := range members {
			if got := testbed.Listed(p.Memberlist); !slices.Equal(got, want) {
				return fmt.Sprintf("%s lists %v, want %v", p.name, got, want)
			}
		}
	}
	return ""
}

// check fails the test if the lists are still wrong after the given time.
func (w *world) check(limit time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(limit); w.wrong() != "" && time.Now().Before(end); {
		time.Sleep(time.Second)
	}
	if wrong := w.wrong(); wrong != "" {
		w.note("%s", wrong)
		w.t.Errorf("%s\n%s", wrong, strings.Join(w.history, "\n"))
	}
}

// Members of cluster a end, and their addresses go to new members of cluster b,
// with other names, or with the old ones after cluster a has stopped trusting
// them. The clusters must not merge.
func TestRandomClustersStaySeparate(t *testing.T) {
	histories(t, func(t *testing.T, w *world) {
		for i := range 3 + w.IntN(4) { // a pair that loses a member follows its seed
			w.start("a", fmt.Sprint("a", i), fmt.Sprint("a", i))
		}
		for i := range w.IntN(4) {
			w.start("b", fmt.Sprint("b", i), fmt.Sprint("b", i))
		}
		time.Sleep(w.between(5*time.Second, 5*time.Minute))
		w.check(0)
		members := w.members("a")
		victim := members[w.IntN(len(members))]
		w.end(victim)
		time.Sleep(w.between(time.Second, 10*time.Minute))
		name := victim.name
		if w.IntN(2) == 0 {
			name = "b9"
		} else {
			w.check(time.Minute)
			time.Sleep(trustTime)
		}
		w.start("b", name, victim.host)
		if len(w.members("b")) == 1 {
			w.start("b", "b8", "b8")
		}
		for i := range w.IntN(4) { // new members cause alive messages
			time.Sleep(w.between(10*time.Millisecond, 30*time.Second))
			cluster := []string{"a", "b"}[w.IntN(2)]
			w.start(cluster, fmt.Sprint(cluster, 10+i), fmt.Sprint(cluster, 10+i))
		}
		time.Sleep(5 * time.Minute)
		w.check(time.Minute)
	})
}

// A network partition splits a cluster. On both sides members end and restart,
// and new ones join. When the partition ends, all must find each other.
func TestRandomPartsMerge(t *testing.T) {
	histories(t, func(t *testing.T, w *world) {
		n := 2 + w.IntN(7)
		for i := range n {
			w.start("a", fmt.Sprint("a", i), fmt.Sprint("a", i))
		}
		time.Sleep(w.between(5*time.Second, 5*time.Minute))
		w.check(0)
		sides := [2][]string{{"a0"}, {"a1"}} // the hosts of each side; these two run all the time
		for i := 2; i < n; i++ {
			side := w.IntN(2)
			sides[side] = append(sides[side], fmt.Sprint("a", i))
		}
		for i := range 4 { // hosts for new members
			sides[i%2] = append(sides[i%2], fmt.Sprint("a1", i))
		}
		w.note("partition between %v and %v", sides[0], sides[1])
		w.Partition(sides[0], sides[1])
		for _, p := range w.members("a") {
			if slices.Contains(sides[1], p.host) {
				p.cluster = "b"
			}
		}
		end := time.Now().Add(w.between(time.Second, time.Hour))
		for range w.IntN(8) {
			if time.Sleep(w.between(time.Second, 5*time.Minute)); time.Now().After(end) {
				break
			}
			side := w.IntN(2)
			host := sides[side][1:][w.IntN(len(sides[side])-1)]
			if p := w.running[host]; p != nil {
				w.end(p)
			} else {
				w.start([]string{"a", "b"}[side], host, host)
			}
		}
		time.Sleep(time.Until(end))
		w.note("the partition ends")
		w.Heal()
		for _, p := range w.running {
			p.cluster = "a"
		}
		w.check(2 * time.Minute)
	})
}

// Member b ends, and its name and address go to a member of another cluster.
// Node a tries to reconnect to it again and again, and must log only once why it does
// not merge the clusters.
func TestOtherClusterIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := newVirtualCluster(t), new(SafeBuffer)
		a := s.start("a", lan, func(c *memberlist.Config) { c.Logger, c.LogOutput = nil, log })
		b := s.start("b", lan)
		time.Sleep(10 * time.Second)
		b.Shutdown()
		time.Sleep(time.Minute)
		s.create("x", lan)
		s.Join(s.create("b", lan), "x")
		time.Sleep(30 * time.Minute)
		if n := strings.Count(log.String(), "belongs to another cluster"); n != 1 || a.NumMembers() != 1 {
			t.Errorf("logged %d times, want once; a has %d members\n%s", n, a.NumMembers(), log)
		}
	})
}

// A ping carries broadcasts. If it goes to a node of another cluster, they must
// not merge the clusters.
func TestPingDoesNotMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		a, x := s.start("a", lan), s.create("x", lan)
		s.start("b", lan)
		addr := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(s.Addr("x")))
		for range 10 {
			go a.UpdateNode(time.Second) // queues a broadcast
			synctest.Wait()
			if _, err := a.Ping("x", addr); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		}
		if a.NumMembers() != 2 || x.NumMembers() != 1 {
			t.Errorf("a has %d members, x has %d, want 2 and 1", a.NumMembers(), x.NumMembers())
		}
	})
}

// The seed restarts and joins nobody. A new member joins it before the old
// members have noticed anything.
func TestRestartedSeedIsJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		seed, b, c := s.start("a", lan), s.start("b", lan), s.start("c", lan)
		time.Sleep(20 * time.Second)
		seed.Shutdown()
		seed, worker := s.create("a", lan), s.create("worker", lan)
		s.Join(worker, "a")
		time.Sleep(15 * time.Second) // less than PushPullInterval
		for _, m := range []*memberlist.Memberlist{seed, b, c, worker} {
			if m.NumMembers() != 4 {
				t.Errorf("%s lists %v", m.LocalNode().Name, testbed.Listed(m))
			}
		}
	})
}

// The seed leaves, restarts a minute later and joins nobody. With a label, its IP
// address cannot lead to another cluster, so the members try it again.
func TestLeftSeedIsFoundWithLabel(t *testing.T) {
	for label, want := range map[string]int{"shop": 4, "": 1} {
		synctest.Test(t, func(t *testing.T) {
			s := newVirtualCluster(t)
			labeled := func(c *memberlist.Config) { lan(c); c.Label = label }
			seed := s.start("a", labeled)
			for _, name := range []string{"b", "c", "d"} {
				s.Join(s.create(name, labeled), "a")
			}
			time.Sleep(20 * time.Second)
			if err := errors.Join(seed.Leave(time.Second), seed.Shutdown()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			seed = s.create("a", labeled)
			time.Sleep(time.Minute)
			if seed.NumMembers() != want {
				t.Errorf("label %q: the seed lists %v, want %d members", label, testbed.Listed(seed), want)
			}
		})
	}
}

// The seed fails, and then many others, which get nearly all pings to failed
// members. When the seed is back, the next attempt to join it must find it.
func TestRestartedSeedAmongManyFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		seed, b := s.start("a", lan), s.create("b", lan)
		join := func(m *memberlist.Memberlist, seed string) {
			s.Join(m, seed)
		}
		join(b, "a")
		seed.Shutdown()
		time.Sleep(5 * time.Minute)
		for i := range 20 {
			worker := s.create(fmt.Sprint("worker", i), lan)
			join(worker, "b")
			worker.Shutdown()
		}
		time.Sleep(time.Minute)
		s.create("a", lan)
		time.Sleep(50 * time.Second) // the longest pause between two attempts is 45 s
		if got := testbed.Listed(b); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("b lists %v", got)
		}
	})
}

// An operator moves the seed to another cluster: it leaves, and restarts at once
// with the same name and address. Its former members must not follow it.
func TestSeedMovesToOtherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		join := func(name, seed string) *memberlist.Memberlist {
			m := s.create(name, lan)
			s.Join(m, seed)
			return m
		}
		a, x := s.create("a", lan), s.create("x", lan)
		b := join("b", "a")
		join("c", "a")
		time.Sleep(20 * time.Second)
		if err := errors.Join(a.Leave(time.Second), a.Shutdown()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		join("a", "x")
		time.Sleep(5 * time.Minute)
		if got := fmt.Sprint(testbed.Listed(b), testbed.Listed(x)); got != "[b c] [a x]" {
			t.Errorf("the clusters are %s", got)
		}
	})
}

// A pair loses its seed a, and a member of another cluster gets that address. The
// survivor must not even send it a request with its state, which a node of
// hashicorp/memberlist would merge.
func TestStrangerAtLostSeedGetsNoState(t *testing.T) {
	for what, names := range map[string][]string{ // the last one gets the address
		"other names":    {"x", "y"},
		"the same names": {"b", "x", "a"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, log := newVirtualCluster(t), new(SafeBuffer)
			var requests atomic.Int64
			app := &App{State: func(bool) []byte { requests.Add(1); return []byte("secret") }}
			seed := s.start("a", lan)
			b := s.create("b", lan, func(c *memberlist.Config) { c.Delegate, c.Logger, c.LogOutput = app, nil, log })
			s.Join(b, "a")
			time.Sleep(20 * time.Second)
			seed.Shutdown()
			time.Sleep(time.Minute)
			requests.Store(0)
			var stranger *memberlist.Memberlist
			for i, name := range names {
				host := fmt.Sprint("other", i)
				if i == len(names)-1 {
					host = "a"
				}
				stranger = s.create(host, lan, func(c *memberlist.Config) { c.Name = name })
				s.Join(stranger, "other0")
			}
			time.Sleep(30 * time.Minute)
			if b.NumMembers() != 1 || stranger.NumMembers() != len(names) {
				t.Errorf("%s: the survivor lists %q, and the stranger %q", what, Names(b), Names(stranger))
			}
			if n := requests.Load(); n > 0 && stranger.LocalNode().Name != "a" { // a failed member that answers by its name gets one
				t.Errorf("%s: the survivor has sent its state %d times", what, n)
			}
			if n := strings.Count(log.String(), "belongs to another cluster now"); n != 1 {
				t.Errorf("%s: the other cluster is logged %d times, want once:\n%s", what, n, log)
			}
		})
	}
}

// The seed of a pair restarts after a minute, and a new member joins it first.
func TestSurvivorFindsRestartedSeedWithNewcomer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		seed := s.start("a", lan)
		s.start("b", lan)
		time.Sleep(20 * time.Second)
		seed.Shutdown()
		time.Sleep(time.Minute)
		s.start("a", lan)
		s.start("c", lan)
		s.waitForMembers("a b c", "a", "b", "c")
	})
}

// Two members crash and are replaced, and then the cluster shrinks to two members.
// The address of its seed goes to another cluster.
func TestScaleDownMergesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		join := func(name, seed string) *memberlist.Memberlist {
			m := s.create(name, lan)
			s.Join(m, seed)
			return m
		}
		a, x := s.create("a", lan), s.create("x", lan)
		b, _ := join("b", "a"), join("c", "a")
		leavers := []*memberlist.Memberlist{a}
		for i := range 2 {
			crashed := join(fmt.Sprint("crashed", i), "a")
			time.Sleep(20 * time.Second)
			crashed.Shutdown()
			time.Sleep(20 * time.Second)
			leavers = append(leavers, join(fmt.Sprint("successor", i), "a"))
		}
		for _, m := range leavers {
			time.Sleep(5 * time.Second)
			if err := errors.Join(m.Leave(time.Second), m.Shutdown()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		join("a", "x")
		time.Sleep(5 * time.Minute)
		if got := fmt.Sprint(testbed.Listed(b), testbed.Listed(x)); got != "[b c] [a x]" {
			t.Errorf("the clusters are %s", got)
		}
	})
}

// Both requests list only the visitor, and it leaves before its first anti-entropy.
// So only its gossip can tell the clusters of each other.
func TestShortVisitMergesTwoClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		s.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		s.start("a", lan)
		s.start("b", lan)
		s.create("x", lan)
		time.Sleep(time.Minute)
		visitor := s.create("visitor", lan)
		if n, err := visitor.Join([]string{s.Addr("a"), s.Addr("x")}); n != 2 {
			t.Fatalf("joined %d of 2: %v", n, err)
		}
		time.Sleep(100 * time.Millisecond)
		if err := errors.Join(visitor.Leave(time.Second), visitor.Shutdown()); err != nil {
			t.Fatal(err)
		}
		s.waitForMembers("a b x", "a", "b", "x")
	})
}
