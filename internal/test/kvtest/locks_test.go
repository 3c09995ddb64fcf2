package kvtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// locking is a member with locks.
type locking struct {
	*cluster.Locks
	node *cluster.Node
}

func (f *fleet) locking(name string, opts cluster.Options) locking {
	node := f.node(name, f.seeded(opts))
	return locking{cluster.OpenLocks(node, "locks", withVoters), node}
}

// startLocking starts the voters and some clients, and returns when they serve their locks.
func (f *fleet) startLocking(opts cluster.Options, clients ...string) map[string]locking {
	members := make(map[string]locking)
	var nodes []*cluster.Node
	for _, name := range append(clients, voters...) {
		members[name] = f.locking(name, opts)
		nodes = append(nodes, members[name].node)
	}
	f.start(nodes...)
	time.Sleep(6 * time.Second)
	return members
}

func (f *fleet) startLockingAlone(opts cluster.Options) locking {
	node := f.node("alone", opts)
	m := locking{cluster.OpenLocks(node, "locks", cluster.KVOptions{}), node}
	f.start(node)
	want(f.t, m.Do(f.t.Context(), "first", nothing), nil)
	return m
}

func nothing(context.Context, uint64) error { return nil }

// holding is a call of Do whose callback waits for its context.
type holding struct {
	token    uint64
	release  context.CancelFunc
	result   chan error
	cause    error // of the callback's context; set before result
	canceled time.Time
}

// hold returns when the member has a lock. The callback takes windDown to return.
func (m locking) hold(t *testing.T, key string, windDown time.Duration) *holding {
	ctx, cancel := context.WithCancel(t.Context())
	h, began := &holding{release: cancel, result: make(chan error, 1)}, make(chan struct{})
	go func() {
		h.result <- m.Do(ctx, key, func(ctx context.Context, token uint64) error {
			h.token = token
			close(began)
			<-ctx.Done()
			h.cause, h.canceled = context.Cause(ctx), time.Now()
			time.Sleep(windDown)
			return nil
		})
	}()
	select {
	case <-began:
	case err := <-h.result:
		t.Fatal(err)
	}
	return h
}

// wantLost waits until Do has returned ErrLockLost for a reason.
func (h *holding) wantLost(t *testing.T, reason string) {
	t.Helper()
	err := <-h.result
	if want(t, err, cluster.ErrLockLost); h.cause != cluster.ErrLockLost || !strings.Contains(fmt.Sprint(err), reason) {
		t.Errorf("Do returns %v, and the context's cause is %v; want the reason %q", err, h.cause, reason)
	}
}

// wantLockIn checks how long it takes to get a lock, and returns the token.
func (m locking) wantLockIn(t *testing.T, key string, least, most time.Duration) (token uint64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	begun, took := time.Now(), time.Duration(0)
	want(t, m.Do(ctx, key, func(_ context.Context, got uint64) error {
		token, took = got, time.Since(begun)
		return nil
	}), nil)
	if took < least || took > most {
		t.Errorf("the lock %q is free after %v, want %v to %v", key, took, least, most)
	}
	return token
}

// wantWait checks that Do gives up after a time, and says why.
func (m locking) wantWait(t *testing.T, key string, timeout time.Duration, reason string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	begun := time.Now()
	err := m.Do(ctx, key, func(context.Context, uint64) error { return errors.New("the callback has run") })
	if want(t, err, context.DeadlineExceeded); !strings.Contains(fmt.Sprint(err), reason) || time.Since(begun) != timeout {
		t.Errorf("after %v, Do returns %v; want the reason %q", time.Since(begun), err, reason)
	}
}

// atOnce is the time of a few round trips.
const atOnce = 30 * time.Millisecond

func TestLockIsFreedHoweverCallbackEnds(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		m, own := f.startLockingAlone(cluster.Options{}), errors.New("own")
		if err := m.Do(t.Context(), "k", func(context.Context, uint64) error { return own }); err != own {
			t.Errorf("Do returns %v, want the callback's error", err)
		}
		token := m.wantLockIn(t, "k", 0, 0)
		for _, end := range []func(){func() { panic("bug") }, runtime.Goexit} {
			var calls sync.WaitGroup
			calls.Go(func() {
				defer func() { _ = recover() }()
				t.Errorf("Do returns %v", m.Do(t.Context(), "k", func(context.Context, uint64) error { end(); return nil }))
			})
			calls.Wait()
			previous := token
			if token = m.wantLockIn(t, "k", 0, 0); token <= previous {
				t.Errorf("the token %d follows %d", token, previous)
			}
		}
		want(t, m.Do(t.Context(), "k", func(context.Context, uint64) error {
			m.wantWait(t, "k", time.Minute, "this member holds it")
			m.wantLockIn(t, "other", 0, 0)
			return nil
		}), nil)
	})
}

func TestInvalidLocks(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		wantText := func(err error, text string) {
			t.Helper()
			if !strings.Contains(fmt.Sprint(err), text) {
				t.Errorf("got the error %v, want %q", err, text)
			}
		}
		never := func(context.Context, uint64) error { return errors.New("the callback has run") }
		for text, open := range map[string]func(*cluster.Node) *cluster.Locks{
			"locks need Voters": func(n *cluster.Node) *cluster.Locks {
				return cluster.OpenLocks(n, "x", cluster.KVOptions{AllowSplitBrain: true})
			},
			"opened with type string": func(n *cluster.Node) *cluster.Locks {
				cluster.OpenKV[string](n, "x", cluster.KVOptions{})
				return cluster.OpenLocks(n, "x", cluster.KVOptions{})
			},
			"a name has 1 to 60 bytes": func(n *cluster.Node) *cluster.Locks { return cluster.OpenLocks(n, "", cluster.KVOptions{}) },
		} {
			node := f.node(strings.Fields(text)[0], cluster.Options{})
			wantText(open(node).Do(t.Context(), "k", never), text)
			wantText(node.Start(t.Context()), text)
		}
		unstarted := f.node("unstarted", cluster.Options{})
		wantText(cluster.OpenLocks(unstarted, "x", cluster.KVOptions{}).Do(t.Context(), "k", never), "Start has not been called")
		wantText(errOf(cluster.OpenKV[string](unstarted, "x", cluster.KVOptions{}).Get(t.Context(), "k")), "opened with OpenLocks")
		wantText(cluster.OpenLocks(nil, "x", cluster.KVOptions{}).Do(t.Context(), "k", never), "New")
		wantText((*cluster.Locks)(nil).Do(t.Context(), "k", never), "OpenLocks")
		wantText(new(cluster.Locks).Do(t.Context(), "k", never), "OpenLocks")

		m := f.startLockingAlone(cluster.Options{})
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		want(t, m.Do(canceled, "k", never), context.Canceled)
		want(t, m.Do(t.Context(), strings.Repeat("k", 256), never), memberlist.ErrMessageTooLarge)
		wantText(m.Do(t.Context(), "k", nil), "nil")
		m.wantLockIn(t, "k", 0, 0)
		defer m.hold(t, "k", 0).release()
		locking{cluster.OpenLocks(m.node, "locks", cluster.KVOptions{}), m.node}.wantWait(t, "k", time.Second, "this member holds it")
		want(t, m.node.Close(), nil)
		want(t, m.Do(t.Context(), "k", never), memberlist.ErrShutdown)
	})
}

// Two single processes that have met would each grant all locks of their shards.
func TestLocksWithoutVotersRefuseSecondMember(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		m, second := f.startLockingAlone(cluster.Options{}), f.node("second", cluster.Options{})
		cluster.OpenLocks(second, "locks", cluster.KVOptions{})
		f.start(second)
		want(t, errOf(second.Memberlist().Join([]string{f.Addr("alone")})), nil)
		time.Sleep(10 * time.Second)
		if err := m.Do(t.Context(), "k", nothing); !strings.Contains(fmt.Sprint(err), "needs KVOptions.Voters") {
			t.Errorf("Do returns %v", err)
		}
	})
}

// Each lock leaves a tombstone, which must not stay for TombstoneTTL.
func TestLocksOfNewKeysDoNotFillStore(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		m := f.startLockingAlone(cluster.Options{MaxBytes: 20_000})
		for i := range 300 {
			want(t, m.Do(t.Context(), fmt.Sprint("key", i), func(context.Context, uint64) error { time.Sleep(2 * time.Second); return nil }), nil)
		}
	})
}

func TestHeldLockOutlastsFullStore(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		node := f.node("alone", cluster.Options{MaxBytes: 20_000})
		m, values := locking{cluster.OpenLocks(node, "locks", cluster.KVOptions{}), node}, cluster.OpenMap[int](node, "values")
		f.start(node)
		h := m.hold(t, "k", 0)
		for i := 0; values.Put(fmt.Sprint(i), i) == nil; i++ {
		}
		for i := 0; values.Delete(fmt.Sprint("absent", i)) == nil; i++ { // beyond the limit
		}
		want(t, m.Do(t.Context(), "other", nothing), cluster.ErrFull)
		time.Sleep(30 * time.Second)
		h.release()
		want(t, <-h.result, nil)
	})
}

func TestContendedLockPassesOn(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x", "y")
		h := members["x"].hold(t, "k", 0)
		members["y"].wantWait(t, "k", time.Second, `"x" holds it`)
		sent := func() uint64 { return members["y"].node.Memberlist().Stats().Packets.Out }
		before := sent()
		time.Sleep(10 * time.Second)
		idle := sent() - before

		const goroutines, work = 100, 5 * time.Millisecond
		var calls sync.WaitGroup
		var holders atomic.Int32
		var order []string
		for _, name := range []string{"y", "x", "a"} {
			for range goroutines {
				calls.Go(func() {
					want(t, members[name].Do(t.Context(), "k", func(context.Context, uint64) error {
						if holders.Add(1) > 1 {
							t.Error("the lock has two holders")
						}
						time.Sleep(work)
						order = append(order, name)
						holders.Add(-1)
						return nil
					}), nil)
				})
			}
		}
		before = sent()
		time.Sleep(10 * time.Second)
		extra := int(sent()-before) - int(idle)
		if t.Logf("the waiting goroutines send %d packets in 10 seconds", extra); extra > 50 {
			t.Error("the waiting goroutines flood the owner")
		}
		if problems := members["y"].node.Memberlist().Problems(); len(problems) > 0 {
			t.Errorf("a waiting member has the problems %v", problems)
		}
		h.release()
		begun := time.Now()
		calls.Wait()
		each := time.Since(begun)/(3*goroutines) - work
		if t.Logf("the lock passes on in %v", each); each > 10*time.Millisecond {
			t.Error("that is longer than five round trips")
		}
		if first := strings.Join(order[:goroutines], ""); len(strings.Trim(first, first[:1])) == 0 {
			t.Errorf("%s keeps the lock from the other members", first[:1])
		}

		h = members["x"].hold(t, "k", 0)
		time.AfterFunc(20*time.Second, h.release)
		members["y"].wantLockIn(t, "k", 20*time.Second, 20*time.Second+atOnce)
	})
}

// The voters are nearer to the key's owner, and take the lock again as soon as they can.
func TestDistantMemberGetsBusyLock(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x")
		for _, voter := range voters {
			f.Link("x", voter).Set(memberlisttest.Conditions{Latency: 40 * time.Millisecond})
		}
		ctx, cancel := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		for _, voter := range voters {
			calls.Go(func() {
				for ctx.Err() == nil {
					_ = members[voter].Do(ctx, "k", func(context.Context, uint64) error { time.Sleep(30 * time.Millisecond); return nil })
				}
			})
		}
		for range 3 {
			time.Sleep(100 * time.Millisecond)
			members["x"].wantLockIn(t, "k", 0, 600*time.Millisecond)
		}
		cancel()
		calls.Wait()

		h := members["a"].hold(t, "k", 0)
		members["x"].wantWait(t, "k", 4*time.Second, `"a" holds it`) // its request stays at the owner
		h.release()
		members["b"].wantLockIn(t, "k", 0, 400*time.Millisecond)
	})
}

func TestAbandonedCallLeavesNoLock(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x", "y")
		x, y := members["x"], members["y"]
		x.wantWait(t, "on its way", time.Millisecond, "not answered")
		y.wantLockIn(t, "on its way", 0, atOnce)

		// The responses are lost until the requests have timed out.
		for _, voter := range voters {
			f.Link(voter, "x").Set(memberlisttest.Conditions{Cut: true})
		}
		var calls sync.WaitGroup
		calls.Go(func() { x.wantLockIn(t, "wanted", 3*time.Second, 7*time.Second) })
		x.wantWait(t, "uncertain", time.Second, "not answered")
		y.wantWait(t, "uncertain", 2100*time.Millisecond, `"x" holds it`)
		for _, voter := range voters {
			f.Link(voter, "x").Set(memberlisttest.Conditions{Latency: time.Millisecond})
		}
		y.wantLockIn(t, "uncertain", 0, 4*time.Second)
		calls.Wait()
	})
}

func TestCutOffHolderGivesUpFirst(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x")
		renewed := members["x"].hold(t, "renewed", 0)
		time.Sleep(20 * time.Second)
		fresh := members["x"].hold(t, "fresh", 0)
		f.Partition([]string{"x"})
		var calls sync.WaitGroup
		for key, h := range map[string]*holding{"renewed": renewed, "fresh": fresh} {
			calls.Go(func() {
				token := members["a"].wantLockIn(t, key, 13*time.Second, 17*time.Second)
				h.wantLost(t, "not renewed in time")
				if left := time.Since(h.canceled); left < 3*time.Second || token <= h.token {
					t.Errorf("%s: the token %d follows %d, only %v after the cancellation", key, token, h.token, left)
				}
			})
		}
		calls.Wait()
		members["x"].wantWait(t, "k", 30*time.Second, "no majority")
		members["x"].wantWait(t, "other", time.Second, `have not opened the locks: "a", "b", "c"`)
		time.AfterFunc(15*time.Second, f.Heal)
		members["x"].wantLockIn(t, "k", 15*time.Second, time.Minute)
	})
}

func TestCanceledCallbackKeepsLockUntilItReturns(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x")
		h := members["x"].hold(t, "k", 20*time.Second)
		h.release() // only cancels the context
		members["a"].wantLockIn(t, "k", 20*time.Second, 20*time.Second+atOnce)
		want(t, <-h.result, nil)
	})
}

func TestLocksOutlastFailovers(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x")
		var held []*holding
		for i := range 12 { // some on each voter, at all phases of the renewal
			held = append(held, members["x"].hold(t, fmt.Sprint(i), 0))
			time.Sleep(170 * time.Millisecond)
		}
		want(t, members["a"].node.Close(), nil)
		f.start(f.locking("a", cluster.Options{}).node)
		time.Sleep(10 * time.Second)
		f.Partition([]string{"b"})
		time.Sleep(20 * time.Second)
		for i, h := range held {
			members["c"].wantWait(t, fmt.Sprint(i), atOnce, `"x" holds it`)
			h.release()
			want(t, <-h.result, nil)
		}
	})
}

func TestReleaseOutlastsFailover(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x")
		var held []*holding
		for i := range 12 {
			held = append(held, members["x"].hold(t, fmt.Sprint(i), 0))
		}
		f.Partition([]string{"b"})
		begun := time.Now()
		var calls sync.WaitGroup
		for i, h := range held {
			calls.Go(func() {
				h.release()
				if want(t, <-h.result, nil); time.Since(begun) > 3*time.Second {
					t.Errorf("Do returns after %v", time.Since(begun))
				}
				members["c"].wantLockIn(t, fmt.Sprint(i), 0, 9*time.Second)
			})
		}
		calls.Wait()
	})
}

// The voters' wall clocks say that the restart has taken an hour.
func TestLockOutlastsRestartOfAllVoters(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(onDisk, "x")
		h := members["x"].hold(t, "k", 0)
		var closing sync.WaitGroup
		for _, name := range voters {
			closing.Go(func() { want(t, members[name].node.Close(), nil) })
		}
		closing.Wait()
		var nodes []*cluster.Node
		for _, name := range voters {
			conf, transport := memberlist.DefaultLANConfig(), f.Transport(name)
			conf.Name, conf.Transport, conf.LogOutput = name, transport, io.Discard
			emulation.SetComputer(transport, emulation.Computer{Files: f.disks[name], ClockAhead: time.Hour})
			node := cluster.New(conf, f.seeded(onDisk))
			t.Cleanup(func() { node.Close() })
			members[name], nodes = locking{cluster.OpenLocks(node, "locks", withVoters), node}, append(nodes, node)
		}
		f.start(nodes...)
		time.AfterFunc(20*time.Second, h.release)
		if token := members["a"].wantLockIn(t, "k", 20*time.Second, 20*time.Second+atOnce); token <= h.token {
			t.Errorf("the token %d follows %d", token, h.token)
		}
		want(t, <-h.result, nil)
	})
}

// The operator's command deletes the key.
func TestFreedLockIsLost(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members, node := f.startLocking(cluster.Options{}), f.node("operator", f.seeded(cluster.Options{}))
		keys := cluster.OpenKV[string](node, "locks", withVoters)
		f.start(node)
		h := members["a"].hold(t, "k", time.Second)
		if item, err := keys.Get(t.Context(), "k"); !strings.HasPrefix(item.Value, `"a `) {
			t.Errorf("the key has the value %q, %v", item.Value, err)
		}
		want(t, keys.Delete(t.Context(), "k"), nil)
		freed, next := time.Now(), members["b"].hold(t, "k", 0)
		if h.wantLost(t, "deleted"); h.canceled.Sub(freed) > 2*time.Second || next.token <= h.token {
			t.Errorf("the holder is canceled after %v, and the token %d follows %d", h.canceled.Sub(freed), next.token, h.token)
		}
		members["c"].wantWait(t, "k", time.Second, `"b" holds it`)

		want(t, members["a"].Do(t.Context(), "brief", func(ctx context.Context, _ uint64) error { return keys.Delete(ctx, "brief") }), cluster.ErrLockLost)

		want(t, errOf(keys.Put(t.Context(), "foreign", "value", 0)), nil)
		members["a"].wantWait(t, "foreign", time.Minute, "no lock")
	})
}

func TestCloseFreesLocks(t *testing.T) {
	for name, c := range map[string]struct {
		holder string
		drains bool
	}{"client": {"x", false}, "voter": {"a", false}, "drained voter": {"a", true}} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				members := f.startLocking(cluster.Options{}, "x")
				m, other := members[c.holder], members["b"]
				if c.drains {
					kept := m.hold(t, "kept", 0)
					want(t, m.node.Drain(t.Context()), nil)
					time.Sleep(20 * time.Second)
					kept.release()
					want(t, <-kept.result, nil)
				}
				defer other.hold(t, "taken", 0).release()
				var calls sync.WaitGroup
				for i := range 12 {
					h := m.hold(t, fmt.Sprint(i), 2*time.Second)
					calls.Go(func() { h.wantLost(t, memberlist.ErrShutdown.Error()) })
				}
				for _, key := range []string{"0", "taken", "taken"} {
					calls.Go(func() { want(t, m.Do(t.Context(), key, nothing), memberlist.ErrShutdown) })
				}
				synctest.Wait()
				for i := range 12 {
					calls.Go(func() { other.wantLockIn(t, fmt.Sprint(i), 2*time.Second, 2500*time.Millisecond) })
				}
				calls.Go(func() { want(t, m.node.Close(), nil) })
				want(t, m.node.Close(), nil)
				calls.Wait()
			})
		})
	}
}

func TestCloseLeavesLockOfRunningCallback(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x")
		x, begun := members["x"], time.Now()
		want(t, x.Do(t.Context(), "k", func(context.Context, uint64) error {
			err := x.node.Close()
			if !strings.Contains(fmt.Sprint(err), `have not returned within 5s`) || time.Since(begun) > 6*time.Second {
				t.Errorf("after %v, Close returns %v", time.Since(begun), err)
			}
			if again := x.node.Close(); fmt.Sprint(again) != fmt.Sprint(err) {
				t.Errorf("the second Close returns %v", again)
			}
			members["a"].wantLockIn(t, "k", 12*time.Second, 17*time.Second)
			return nil
		}), cluster.ErrLockLost)
	})
}

func TestCloseWithoutVotersIsBrief(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		members := f.startLocking(cluster.Options{}, "x")
		h := members["x"].hold(t, "k", 0)
		for _, name := range voters {
			_ = members[name].node.Close()
		}
		begun := time.Now()
		if want(t, members["x"].node.Close(), nil); time.Since(begun) > 3500*time.Millisecond {
			t.Errorf("Close takes %v", time.Since(begun))
		}
		want(t, <-h.result, cluster.ErrLockLost)
	})
}

// After Drain, a single process could not release its locks, and would find them in its Dir.
func TestSingleProcessRestartsWithoutLocks(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		m := f.startLockingAlone(onDisk)
		h := m.hold(t, "k", time.Second)
		want(t, errors.Join(m.node.Drain(t.Context()), m.node.Close()), nil)
		want(t, <-h.result, cluster.ErrLockLost)
		if token := f.startLockingAlone(onDisk).wantLockIn(t, "k", 0, 0); token <= h.token {
			t.Errorf("the token %d follows %d", token, h.token)
		}
	})
}
