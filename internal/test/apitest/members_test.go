package apitest

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// A follower is a loop over WatchMembers, which records what it gets.
type follower struct {
	mu    sync.Mutex
	lists [][]*Node
	ended bool
}

// follow starts a loop whose body takes that long.
func follow(ctx context.Context, m *Memberlist, body time.Duration) *follower {
	f := new(follower)
	go func() {
		for members := range m.WatchMembers(ctx) {
			f.mu.Lock()
			f.lists = append(f.lists, slices.Clone(members))
			f.mu.Unlock()
			clear(members) // the slice belongs to the caller
			time.Sleep(body)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.ended = true
	}()
	synctest.Wait()
	return f
}

// seen describes each list so far.
func (f *follower) seen(describe func([]*Node) string) (lists []string) {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, members := range f.lists {
		lists = append(lists, describe(members))
	}
	return lists
}

func (f *follower) hasEnded() bool {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ended
}

// want checks all lists so far, as briefly describes them.
func (f *follower) want(t *testing.T, lists ...string) {
	t.Helper()
	if got := f.seen(briefly); !slices.Equal(got, lists) {
		t.Errorf("the loop has got %q, want %q", got, lists)
	}
}

// briefly returns the names with their metadata, and with "?" for a suspect.
func briefly(members []*Node) string {
	var names []string
	for _, n := range members {
		names = append(names, n.Name+string(n.Meta)+map[NodeStateType]string{StateSuspect: "?"}[n.State])
	}
	return strings.Join(names, " ")
}

// fully returns all fields of the members.
func fully(members []*Node) (text string) {
	for _, n := range members {
		text += fmt.Sprintln(*n)
	}
	return text
}

// aliveAt returns an alive message for a member on the host with that number.
func aliveAt(name string, host int, incarnation uint32) wire.Alive {
	return wire.Alive{Node: name, Incarnation: incarnation, Addr: []byte{10, 1, byte(host >> 8), byte(host)}, Port: 7946, Vsn: DefaultVsn}
}

func handleSuspect(m *Memberlist, name string, incarnation uint32) {
	Engine(m).Step(func(c *swim.Machine, now time.Time) {
		c.Suspect(now, &wire.Suspect{Node: name, Incarnation: incarnation, From: "x"})
	})
}

func handleDead(m *Memberlist, name string, incarnation uint32) {
	Engine(m).Step(func(c *swim.Machine, now time.Time) {
		c.Dead(now, &wire.Dead{Node: name, Incarnation: incarnation, From: "x"})
	})
}

func TestWatchMembersYieldsEachChange(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		events := new(EventRecorder)
		m := env.Create("m", func(c *Config) { c.Events = events })
		first, second := follow(t.Context(), m, 0), follow(t.Context(), m, 0)
		a := env.Create("a")
		env.Join(a, m)
		_ = a.UpdateMeta(t.Context(), []byte("1"))
		_ = a.Leave(time.Second)
		synctest.Wait()
		_ = m.Leave(time.Second)
		for _, f := range []*follower{first, second} {
			f.want(t, "m", "a m", "a1 m", "m", "")
		}
		if got := events.String(); strings.Count(got, " a") != 3 {
			t.Errorf("the events beside the loops are %q", got)
		}
	})
}

func TestWatchMembersShowsSuspectsOnlyIfReported(t *testing.T) {
	for reported, want := range map[bool][]string{false: {"a m"}, true: {"a m", "a? m", "a m"}} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			m := env.Create("m", NoTimers, func(c *Config) { c.ReportSuspects = reported })
			HandleAlive(m, aliveAt("a", 1, 1))
			f := follow(t.Context(), m, 0)
			handleSuspect(m, "a", 1)
			synctest.Wait()
			HandleAlive(m, aliveAt("a", 1, 2))
			f.want(t, want...)
		})
	}
}

// No event reports this change.
func TestWatchMembersShowsANewProtocolVersion(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m", NoTimers)
		HandleAlive(m, aliveAt("a", 1, 1))
		f := follow(t.Context(), m, 0)
		upgraded := aliveAt("a", 1, 2)
		upgraded.Vsn = []byte{1, 5, 2, 0, 1, 1}
		HandleAlive(m, upgraded)
		if got := f.seen(func(members []*Node) string { return fmt.Sprint(members[0].DCur) }); !slices.Equal(got, []string{"0", "1"}) {
			t.Errorf("the loop has got the versions %q", got)
		}
	})
}

func TestSlowLoopSkipsToTheLatestMembers(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m", NoTimers)
		slow, quick := follow(t.Context(), m, time.Minute), follow(t.Context(), m, 0)
		for i, name := range []string{"a", "b"} {
			HandleAlive(m, aliveAt(name, i, 1))
			synctest.Wait()
		}
		quick.want(t, "m", "a m", "a b m")
		time.Sleep(90 * time.Second)
		slow.want(t, "m", "a b m")

		HandleAlive(m, aliveAt("c", 2, 1))
		handleDead(m, "c", 1)
		time.Sleep(time.Hour)
		slow.want(t, "m", "a b m")
	})
}

func TestWatchMembersEnds(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m")
		ctx, cancel := context.WithCancel(t.Context())
		canceled, other := follow(ctx, m, 0), follow(t.Context(), m, 0)
		cancel()
		if !canceled.hasEnded() || other.hasEnded() {
			t.Error("the end of a context must end its own loop, and no other")
		}
		follow(ctx, m, 0).want(t)
		m.Shutdown()
		if !other.hasEnded() {
			t.Error("Shutdown has not ended the loop")
		}
		for _, m := range []*Memberlist{m, nil, {}} {
			follow(t.Context(), m, 0).want(t)
		}
	})
}

func TestWatchMembersBodyMayCallEachMethod(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(publicMethods)) {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				m := env.Cluster(2, new(App).Install)[0]
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				returned := false
				time.AfterFunc(time.Minute, func() { m.Shutdown() }) // ends a deadlock
				for members := range m.WatchMembers(ctx) {
					begun := time.Now()
					publicMethods[name](m, members[1])
					returned = time.Since(begun) < time.Minute
					cancel()
				}
				if !returned {
					t.Error("the call has not returned")
				}
			})
		})
	}
}

// The lists must not change when a program assigns to the result of LocalNode.
func TestWatchMembersShowsAssignedMetaWhenItIsAnnounced(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m")
		f := follow(t.Context(), m, 0)
		m.LocalNode().Meta = []byte("1")
		f.want(t, "m")
		_ = m.UpdateNode(time.Second)
		f.want(t, "m", "m1")
		_ = m.UpdateNode(time.Second)
		f.want(t, "m", "m1")
	})
}

func TestWatchMembersAgreesWithMembersAfterRandomFaults(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(3, 50), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			bed, random := testbed.New(t), rand.New(rand.NewPCG(seed, 0))
			followers, reportSuspects := make(map[*Memberlist]*follower), random.IntN(2) == 0
			start := func(host, name string) {
				m := bed.Create(bed.LANConfig(host), func(c *Config) { c.Name, c.ReportSuspects = name, reportSuspects })
				followers[m] = follow(t.Context(), m, 0)
				for other := range bed.Nodes {
					_, _ = m.Join([]string{bed.Addr(other)}) // it may be cut off
				}
			}
			for i := range 4 {
				start(fmt.Sprint("h", i), fmt.Sprint("n", i))
			}
			for step := range 15 {
				host := slices.Sorted(maps.Keys(bed.Nodes))[random.IntN(len(bed.Nodes))]
				m := bed.Nodes[host]
				replace := func(newHost string) {
					bed.Stop(host)
					start(newHost, m.LocalNode().Name)
				}
				faults := []func(){
					func() { go m.UpdateMeta(t.Context(), fmt.Append(nil, step)) },
					func() { bed.Partition([]string{host}) },
					func() { bed.Heal() },
					func() { replace(host) },
					func() { replace(fmt.Sprint("moved", step)) },
					func() { bed.Crash(host); replace(host) },
					func() { _ = m.Leave(time.Second); replace(host) },
				}
				faults[random.IntN(len(faults))]()
				for range random.IntN(60) {
					time.Sleep(250 * time.Millisecond)
					for _, m := range bed.Nodes {
						wantLatestMembers(t, m, followers[m])
					}
				}
			}
		})
	})
}

func wantLatestMembers(t *testing.T, m *Memberlist, f *follower) {
	t.Helper()
	lists := f.seen(fully)
	want := fully(slices.SortedFunc(m.AllMembers(), func(a, b *Node) int { return strings.Compare(a.Name, b.Name) }))
	if got := lists[len(lists)-1]; got != want {
		t.Fatalf("the loop has\n%sbut the members are\n%s", got, want)
	}
	if len(slices.Compact(slices.Clone(lists))) < len(lists) {
		t.Fatalf("the loop has got the same list twice in a row:\n%s", strings.Join(lists, "\n"))
	}
}

// BenchmarkWatchMembers changes one member after the other among 1,000, while no
// loop or one loop waits. The loop may cost one sorted copy for each of its lists,
// and nothing for a suspicion.
func BenchmarkWatchMembers(b *testing.B) {
	const size = 1000
	join := func(m *Memberlist, i int) { HandleAlive(m, aliveAt(fmt.Sprint("n", i), i, 1)) }
	for _, c := range []struct {
		name            string
		members, change int
		apply           func(m *Memberlist, i int)
		isListed        bool
	}{
		{"all start", 0, size, join, true},
		{"a quarter is suspected", size, size / 4, func(m *Memberlist, i int) { handleSuspect(m, fmt.Sprint("n", i), 1) }, false},
		{"a quarter fails", size, size / 4, func(m *Memberlist, i int) { handleDead(m, fmt.Sprint("n", i), 1) }, true},
	} {
		for loops := range 2 {
			b.Run(fmt.Sprintf("%s/loops=%d", c.name, loops), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					b.StopTimer()
					m := createIdle(b)
					for i := range c.members {
						join(m, i)
					}
					awaitList := startLoops(m, loops)
					b.StartTimer()
					for i := range c.change {
						c.apply(m, i)
						awaitList(c.isListed)
					}
					b.StopTimer()
					m.Shutdown()
					b.StartTimer()
				}
			})
		}
	}
}

// createIdle returns a node that does nothing by itself.
func createIdle(b *testing.B) *Memberlist {
	conf := DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = "m", new(MockNetwork).NewTransport("m"), io.Discard
	NoTimers(conf)
	m, err := Create(conf)
	if err != nil {
		b.Fatal(err)
	}
	return m
}

// startLoops starts loops over WatchMembers. The result lets them handle a change,
// and waits for their lists if the change causes one.
func startLoops(m *Memberlist, loops int) (await func(isListed bool)) {
	lists := make(chan struct{})
	for range loops {
		go func() {
			for range m.WatchMembers(context.Background()) {
				lists <- struct{}{}
			}
		}()
		<-lists
	}
	return func(isListed bool) {
		runtime.Gosched()
		for range loops {
			if isListed {
				<-lists
			}
		}
	}
}
