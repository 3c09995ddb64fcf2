package apitest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A bootstrap is nodes with a Delegate on a LAN.
type bootstrap struct {
	*testbed.Bed
	t   *testing.T
	log nodetest.LogRecorder // the warnings of all

	isDNSDown atomic.Bool // see useDNS
}

func inBootstrap(t *testing.T, f func(*bootstrap)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bootstrap{Bed: testbed.New(t), t: t, log: nodetest.LogRecorder{Level: slog.LevelWarn}}
		b.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		f(b)
	})
}

func strictly(c *memberlist.Config) { c.StrictBootstrap = true }

func (b *bootstrap) create(host string, app *nodetest.App, tweaks ...func(*memberlist.Config)) *memberlist.Memberlist {
	conf := b.LANConfig(host)
	conf.Delegate, conf.Merge, conf.LogOutput = app, app, nil
	b.log.Install(conf)
	return b.Create(conf, tweaks...)
}

func (b *bootstrap) discover(m *memberlist.Memberlist, hosts ...string) {
	var seeds []string
	for _, host := range hosts {
		seeds = append(seeds, b.Addr(host))
	}
	go discover.Run(b.t.Context(), m, discover.Static(seeds...))
}

// readyWithin returns the result of WaitReady with a timeout.
func readyWithin(m *memberlist.Memberlist, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return m.WaitReady(ctx)
}

func (b *bootstrap) wantReady(m *memberlist.Memberlist, within time.Duration) {
	b.t.Helper()
	if readyWithin(m, within) != nil {
		b.t.Fatalf("%s is not ready within %v: %v", m.LocalNode(), within, m.CheckReady())
	}
}

// warningOf returns the text of a node's warning with a code, or "".
func warningOf(m *memberlist.Memberlist, code memberlist.Code) string {
	for _, p := range m.Problems() {
		if p.Code == code && p.Severity == memberlist.SeverityWarning {
			return p.Text
		}
	}
	return ""
}

func TestLoneStartNamesSilentSeed(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		b.create("silent", new(nodetest.App))
		b.Transport("free").Shutdown()
		b.Partition([]string{"silent"})
		m := b.create("a", new(nodetest.App), mayStartEmpty)
		b.discover(m, "a", "free", "silent")
		b.wantReady(m, 10*time.Second+time.Millisecond)
		synctest.Wait()
		text, records := warningOf(m, memberlist.CodeStartedAlone), b.log.Matching("this node starts a new cluster, although seeds do not answer: if a cluster runs there, this node lacks its state")
		if !strings.Contains(text, b.Addr("silent")) || strings.Contains(text, b.Addr("free")) || strings.Contains(text, b.Addr("a")) {
			t.Errorf("the problem is %q", text)
		}
		if len(records) != 1 || !strings.Contains(nodetest.Attr(records[0], "seeds"), b.Addr("silent")) {
			t.Errorf("the warnings are %v", records)
		}
		if time.Sleep(time.Hour); warningOf(m, memberlist.CodeStartedAlone) == "" {
			t.Error("the problem has ended while the seed is silent")
		}
		b.Heal()
		if time.Sleep(time.Minute); warningOf(m, memberlist.CodeStartedAlone) != "" {
			t.Error("the problem lasts although the seed has answered")
		}
	})
}

func TestNodeDoesNotWaitForItself(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		m := b.create("a", new(nodetest.App))
		for range 10 {
			b.Join(m, "a")
			time.Sleep(time.Second)
		}
		b.wantReady(m, time.Millisecond)
	})
}

// The only Join of the node fails, so it must find its seed by itself.
func TestStrictNodeSaysWhichSeedItWaitsFor(t *testing.T) {
	longtest.Require(t)
	inBootstrap(t, func(b *bootstrap) {
		b.create("old", &nodetest.App{State: func(bool) []byte { return []byte("data") }})
		b.Partition([]string{"old"})
		var state atomic.Value
		m := b.create("a", &nodetest.App{MergeState: func(got []byte, _ bool) { state.Store(string(got)) }}, strictly)
		m.Join([]string{b.Addr("a"), b.Addr("old")})
		err := readyWithin(m, time.Hour)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), b.Addr("old")) ||
			!strings.Contains(warningOf(m, memberlist.CodeNotReady), b.Addr("old")) {
			t.Errorf("WaitReady returns %v, and the problems are %v", err, m.Problems())
		}
		b.Heal()
		if b.wantReady(m, 15*time.Second); state.Load() != "data" {
			t.Errorf("the node has the state %v", state.Load())
		}
	})
}

// Most programs never ask whether they are ready, and must notice nothing.
func TestFirstStartMakesNoFurtherJoins(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		const size = 9
		var merges atomic.Int64
		var all []*memberlist.Memberlist
		for i := range size {
			m := b.create(fmt.Sprint("n", i), &nodetest.App{Merge: func([]*memberlist.Node) error { merges.Add(1); return nil }})
			all = append(all, m)
			if i > 0 {
				b.Join(m, "n0")
			}
		}
		for _, m := range all {
			b.wantReady(m, 5*time.Second)
		}
		if time.Sleep(time.Minute); merges.Load() != 2*(size-1) {
			t.Errorf("%d calls of NotifyMerge for %d joins", merges.Load(), size-1)
		}
	})
}

// The members find a restarted node, which never calls Join.
func TestRefusedLoadIsReported(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		var isClosed atomic.Bool
		b.wantReady(b.create("a", &nodetest.App{Merge: func([]*memberlist.Node) error {
			if isClosed.Load() {
				return errors.New("closed for maintenance")
			}
			return nil
		}}), time.Minute)
		b.Join(b.create("b", new(nodetest.App)), "a")
		time.Sleep(time.Minute)
		b.Stop("b")
		isClosed.Store(true)
		m := b.create("b", new(nodetest.App))
		if err := readyWithin(m, 10*time.Minute); err == nil || !strings.Contains(warningOf(m, memberlist.CodeNotReady), "maintenance") {
			t.Errorf("WaitReady returns %v, and the problems are %v", err, m.Problems())
		}
		isClosed.Store(false)
		b.wantReady(m, time.Minute)
	})
}

// Members without a Delegate are ready, but have no state to give.
func TestMemberWithoutDelegateIsNoHolder(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		b.wantReady(b.create("old", &nodetest.App{State: func(bool) []byte { return []byte("data") }}), time.Minute)
		for i := range 20 {
			b.Join(b.Create(b.LANConfig(fmt.Sprint("plain", i))), "old")
		}
		time.Sleep(10 * time.Second)
		var hasState atomic.Bool
		m := b.create("new", &nodetest.App{MergeState: func(_ []byte, join bool) { hasState.CompareAndSwap(false, join) }})
		b.Join(m, "plain0")
		if b.wantReady(m, 10*time.Second); !hasState.Load() {
			t.Error("the node is ready without the state")
		}
	})
}

func TestTooLargeStateIsAProblem(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		var isLarge atomic.Bool
		large := make([]byte, wire.MaxStreamBytes+1)
		m := b.create("a", &nodetest.App{State: func(bool) []byte {
			if isLarge.Load() {
				return large
			}
			return nil
		}})
		b.Join(b.create("b", new(nodetest.App)), "a")
		for _, want := range []bool{true, false} {
			isLarge.Store(want)
			if time.Sleep(time.Minute); (warningOf(m, memberlist.CodeStateTooLarge) != "") != want {
				t.Errorf("too large: %v, but the problems are %v", want, m.Problems())
			}
		}
	})
}

// Together, the two calls of LocalState take longer than TCPTimeout.
func TestReadyNodesWithSlowStatesJoin(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		slow := func(bool) []byte { pauseInTest(b.t, 6*time.Second); return []byte("data") }
		m, other := b.create("a", &nodetest.App{State: slow}), b.create("b", &nodetest.App{State: slow})
		b.wantReady(m, time.Minute)
		b.wantReady(other, time.Minute)
		if _, err := m.JoinMissing(b.t.Context(), []string{b.Addr("b")}); err != nil {
			t.Error(err)
		}
	})
}

// A member dials a seed, whose process starts only after a write.
func TestJoinBringsNoStateFromBeforeTheStart(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		var state, got atomic.Value
		state.Store("old")
		member := b.create("a", &nodetest.App{State: func(bool) []byte { return []byte(state.Load().(string)) }})
		b.wantReady(member, time.Minute)
		b.Partition([]string{"a"})
		m := b.create("b", &nodetest.App{MergeState: func(state []byte, _ bool) { got.CompareAndSwap(nil, string(state)) }})
		go member.Join([]string{b.Addr("b")})
		time.Sleep(time.Second)
		state.Store("new")
		b.Heal()
		if b.wantReady(m, 5*time.Second); got.Load() != "new" {
			t.Errorf("the node has got the state %v", got.Load())
		}
	})
}

func TestJoinAfterLeaveJoinsOnce(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		var merges atomic.Int64
		slow := func(bool) []byte { pauseInTest(b.t, 50*time.Millisecond); return []byte("data") }
		b.wantReady(b.create("a", &nodetest.App{State: slow}), time.Minute)
		m := b.create("b", &nodetest.App{State: slow, Merge: func([]*memberlist.Node) error { merges.Add(1); return nil }})
		for joins := range int64(2) {
			b.Join(m, "a")
			b.wantReady(m, 5*time.Second)
			if time.Sleep(time.Minute); merges.Load() != joins+1 {
				t.Errorf("%d calls of NotifyMerge for %d joins", merges.Load(), joins+1)
			}
			m.Leave(time.Second)
		}
	})
}

func TestLoneStartNamesFailedSource(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		m := b.create("a", new(nodetest.App), mayStartEmpty)
		go discover.Run(b.t.Context(), m, func(context.Context) ([]string, error) { return nil, errors.New("registry is down") })
		b.wantReady(m, time.Minute)
		if time.Sleep(time.Hour); !strings.Contains(warningOf(m, memberlist.CodeStartedAlone), "registry is down") {
			t.Errorf("the problems are %v", m.Problems())
		}
	})
}

func TestStrictLoneStartNamesEmptySource(t *testing.T) {
	const warning = "this node starts a new cluster, because the source of its seeds returns no address: if a cluster runs, this node lacks its state"
	for _, test := range []struct{ isStrict, isEmpty, warns bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		inBootstrap(t, func(b *bootstrap) {
			m := b.create("a", new(nodetest.App), func(c *memberlist.Config) { c.StrictBootstrap = test.isStrict })
			correctedAt := time.Now().Add(10 * time.Minute)
			go discover.Run(b.t.Context(), m, func(context.Context) ([]string, error) {
				if test.isEmpty && time.Now().Before(correctedAt) {
					return []string{""}, nil
				}
				return []string{b.Addr("a")}, nil
			})
			b.wantReady(m, 11*time.Second)
			time.Sleep(time.Until(correctedAt))
			text, records := warningOf(m, memberlist.CodeStartedAlone), b.log.Matching(warning)
			if strings.Contains(text, "returns no address") != test.warns || (len(records) == 1) != test.warns {
				t.Errorf("%+v: the problem is %q, and the warnings are %v", test, text, records)
			}
			if time.Sleep(time.Minute); warningOf(m, memberlist.CodeStartedAlone) != "" {
				t.Errorf("%+v: the problem lasts although the source has an address", test)
			}
		})
	}
}

// The seed is a gateway, so nobody may start the cluster.
func TestStrictNodeSaysWhatToAddToTheSeeds(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		gateway := b.create("gateway", new(nodetest.App), strictly, func(c *memberlist.Config) { c.Stateless = true })
		m := b.create("a", new(nodetest.App), strictly)
		seeds := []string{"gateway"}
		for i := range 12 {
			seeds = append(seeds, fmt.Sprint("free", i))
			b.Transport(seeds[i+1]).Shutdown()
		}
		b.discover(gateway, seeds...)
		b.discover(m, seeds...)
		b.wantReady(gateway, 5*time.Second)
		if readyWithin(m, time.Minute) == nil || !strings.Contains(warningOf(m, memberlist.CodeNotReady), "add "+b.Addr("a")+" to the seeds") {
			t.Errorf("the problems are %v", m.Problems())
		}
	})
}

// A program may build its own list of members in NotifyJoin.
func TestReadinessFollowsQuickEvents(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		const size = 6
		b.wantReady(b.create("n0", new(nodetest.App)), time.Minute)
		for i := 1; i < size; i++ {
			b.Join(b.create(fmt.Sprint("n", i), new(nodetest.App)), "n0")
		}
		var joined atomic.Int64
		app := &nodetest.App{Join: func(*memberlist.Node) { time.Sleep(10 * time.Millisecond); joined.Add(1) }}
		m := b.create("late", app, func(c *memberlist.Config) { c.Events = app })
		b.discover(m, "n0")
		if b.wantReady(m, time.Second); joined.Load() != size+1 {
			t.Errorf("the node is ready after %d of %d calls of NotifyJoin", joined.Load(), size+1)
		}
	})
}

// An operator must see in the log which process has begun with an empty state.
func TestOnlyTheFounderLogsTheStart(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		b.log.Level = slog.LevelInfo
		for _, host := range []string{"a", "b"} {
			m := b.create(host, new(nodetest.App), strictly)
			b.discover(m, "a")
			b.wantReady(m, time.Minute)
		}
		synctest.Wait()
		records := b.log.Matching("this node has found no other node with the state, and starts a cluster")
		if len(records) != 1 || !strings.Contains(nodetest.Attr(records[0], "seeds"), b.Addr("a")) {
			t.Errorf("the records are %v", records)
		}
	})
}

// The first node is not ready yet, so either of the two may found the cluster.
func TestJoinerDoesNotLogThatItStartsACluster(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		b.log.Level = slog.LevelInfo
		b.create("a", new(nodetest.App))
		time.Sleep(3 * time.Second)
		m := b.create("b", new(nodetest.App))
		b.discover(m, "a")
		b.wantReady(m, time.Minute)
		synctest.Wait()
		alone := b.log.Matching("this node has found no other node with the state, and starts a cluster")
		together := b.log.Matching("this node is one of the first members of a new cluster")
		if len(alone) > 0 || len(together) == 0 {
			t.Errorf("the records are %v and %v", alone, together)
		}
	})
}

// countedDials counts the connections that a node opens.
type countedDials struct {
	*memberlisttest.Transport
	dials *atomic.Int64
}

func (c countedDials) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c.dials.Add(1)
	return c.Transport.DialAddressTimeout(to, timeout)
}

// startStrictly starts members at once, and returns them and their connections.
func (b *bootstrap) startStrictly(size int, seeds ...string) (all []*memberlist.Memberlist, dials *atomic.Int64) {
	dials = new(atomic.Int64)
	count := func(c *memberlist.Config) { c.Transport = countedDials{c.Transport.(*memberlisttest.Transport), dials} }
	for i := range size {
		all = append(all, b.create(fmt.Sprint("n", i), new(nodetest.App), strictly, count))
	}
	for _, m := range all {
		b.discover(m, seeds...)
	}
	return all, dials
}

func TestStrictFirstStartIsCheap(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		const size = 12
		all, dials := b.startStrictly(size, "n0", "n1")
		for _, m := range all {
			b.wantReady(m, 11*time.Second)
		}
		if each := dials.Load() / size; each < size || each > size+80 {
			t.Errorf("each member opens %d connections", each)
		}
	})
}

func TestWaitingIsCheap(t *testing.T) {
	longtest.Require(t)
	inBootstrap(t, func(b *bootstrap) {
		const size = 6
		b.Transport("silent")
		b.Partition([]string{"silent"})
		_, dials := b.startStrictly(size, "n0", "silent")
		time.Sleep(time.Minute)
		dials.Store(0)
		if time.Sleep(time.Minute); dials.Load() == 0 || dials.Load() > 2*60*size {
			t.Errorf("each member opens %d connections in its second minute", dials.Load()/size)
		}
	})
}

// The two good seeds keep retrying the third, so each often says that it still searches.
func TestStuckNodeNamesOnlyTheSilentSeed(t *testing.T) {
	inBootstrap(t, func(b *bootstrap) {
		silent := b.Transport("silent") // nobody reads from it
		defer silent.Shutdown()
		m := b.create("a", new(nodetest.App), strictly)
		b.discover(m, "a", "b", "silent")
		b.discover(b.create("b", new(nodetest.App), strictly), "a", "b", "silent")
		time.Sleep(15 * time.Second)
		for range 600 {
			if text := warningOf(m, memberlist.CodeNotReady); !strings.Contains(text, "the seeds "+b.Addr("silent")+":") {
				t.Fatalf("the problem is %q", text)
			}
			time.Sleep(time.Second / 2)
		}
	})
}

func TestRefusalLastsWhileItBlocksTheStart(t *testing.T) {
	longtest.Require(t)
	inBootstrap(t, func(b *bootstrap) {
		stranger := b.create("stranger", new(nodetest.App), func(c *memberlist.Config) { c.Label = "other" })
		m := b.create("a", new(nodetest.App), strictly)
		b.discover(m, "a", "b", "stranger")
		time.Sleep(time.Second)
		b.discover(b.create("b", new(nodetest.App), strictly), "a", "b", "stranger")
		if readyWithin(m, 10*time.Minute) == nil || warningOf(m, memberlist.CodeJoinRefused) == "" {
			t.Errorf("while the stranger runs, the problems are %v", m.Problems())
		}
		_ = stranger.Shutdown()
		if b.wantReady(m, time.Minute); warningOf(m, memberlist.CodeJoinRefused) != "" {
			t.Errorf("after the start, the problems are %v", m.Problems())
		}
	})
}
