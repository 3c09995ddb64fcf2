package memberlist_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/statesync"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

func TestJoinWithoutAddresses(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("a")
		for _, list := range [][]string{nil, {}} {
			if n, err := m.Join(list); n != 0 || err != nil {
				t.Errorf("join of %v: %d, %v", list, n, err)
			}
		}
	})
}

// Join returns the number of addresses that it has reached. The address of the
// node itself counts, too.
func TestJoinCountsAddresses(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a, c := env.Create("a"), env.Create("c")
		m := env.Create("m")
		list := []string{a.LocalNode().Address(), "c/" + c.LocalNode().Address(), m.LocalNode().Address()}
		if n, err := m.Join(list); n != 3 || err != nil {
			t.Errorf("join: %d, %v, want 3", n, err)
		}
		if got := Names(m); got != "a c m" {
			t.Errorf("m sees %q", got)
		}
	})
}

// An argument of Join can contain several addresses. Thousands of wrong ones give
// a short text, but errors.As finds the error of each.
func TestJoinManyAddresses(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a, b, m := env.Create("a"), env.Create("b"), env.Create("m")
		if n, err := m.Join([]string{a.LocalNode().Address() + ", " + b.LocalNode().Address() + "\n"}); n != 2 || err != nil {
			t.Errorf("two addresses in one string: %d, %v", n, err)
		}
		_, err := m.Join(slices.Repeat([]string{"10.0.0.7:http"}, 10_000))
		if text := fmt.Sprint(err); len(text) > 2000 || !strings.Contains(text, "10.0.0.7:http") || !strings.HasSuffix(text, "and 9990 more") {
			t.Errorf("the error has %d bytes: %.2000s", len(text), text)
		}
		var invalid *AddressError
		if all, ok := err.(interface{ Unwrap() []error }); !ok || len(all.Unwrap()) != 10_000 || !errors.As(err, &invalid) {
			t.Error("the error does not contain those of all addresses")
		}
	})
}

// Join returns an error only if no address could be joined. The error contains
// the error of each address.
func TestJoinErrors(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a, m := env.Create("a"), env.Create("m")
		wrong := []string{"127.0.0.1:9999", "127.0.0.1:9998", "a b c:d:e"}
		if n, err := m.Join(append(wrong, a.LocalNode().Address())); n != 1 || err != nil {
			t.Errorf("one of several addresses: %d, %v", n, err)
		}
		n, err := m.Join(wrong)
		if n != 0 || err == nil {
			t.Fatalf("only wrong addresses: %d, %v", n, err)
		}
		for _, addr := range wrong {
			if !strings.Contains(err.Error(), addr) {
				t.Errorf("the error does not name %s: %v", addr, err)
			}
		}
		var failed *JoinError
		var network *net.OpError
		if !errors.As(err, &failed) || !errors.As(err, &network) {
			t.Errorf("the error has no *JoinError around a network error: %v", err)
		}
	})
}

// fakeResolver returns a function that replaces the system resolver. It knows
// only the given host name.
func fakeResolver(host string, ips ...string) func(context.Context, string, string) ([]netip.Addr, error) {
	return func(_ context.Context, _, name string) ([]netip.Addr, error) {
		if name != host {
			return nil, fmt.Errorf("no such host %q", name)
		}
		var addrs []netip.Addr
		for _, ip := range ips {
			addrs = append(addrs, netip.MustParseAddr(ip))
		}
		return addrs, nil
	}
}

// Each text is passed to Join. The value is the list of addresses that the node
// then dials, in the form "address" or "expected node name (address)". It is
// empty if the text is invalid. The host name "some" has two IP addresses.
func TestJoinAddressForms(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.7":               "10.0.0.7:7946",
		"10.0.0.7:9":             "10.0.0.7:9",
		"n/10.0.0.7":             "n (10.0.0.7:7946)",
		"n/10.0.0.7:9":           "n (10.0.0.7:9)",
		"fe80::1":                "[fe80::1]:7946",
		"[fe80::1]":              "[fe80::1]:7946",
		"[fe80::1]:9":            "[fe80::1]:9",
		"n/[fe80::1]:9":          "n ([fe80::1]:9)",
		"some":                   "10.0.0.8:7946, 10.0.0.9:7946",
		"n/some:9":               "n (10.0.0.8:9), n (10.0.0.9:9)",
		"::ffff:10.0.0.7":        "10.0.0.7:7946",
		"10.0.0.7:0":             "",
		"/10.0.0.7:9":            "",
		"10.0.0.7:70000":         "",
		"other":                  "",
		"[fe80::1":               "",
		"10.0.0.7:9:9":           "",
		"n/m/10.0.0.7:9":         "n/m (10.0.0.7:9)",
		"10.0.0.6,n/10.0.0.7:9":  "10.0.0.6:7946, n (10.0.0.7:9)",
		"10.0.0.7:-1":            "",
		strings.Repeat("x", 4e4): "",
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			var dialed StringRecorder
			m := env.Create("m", Intercept(&Interceptor{Dial: func(to Address, _ time.Duration) (net.Conn, bool, error) {
				dialed.Add(to.String())
				return nil, true, errors.New("connection refused")
			}}))
			Parts(m).Resolver.System = fakeResolver("some", "10.0.0.8", "10.0.0.9")
			if n, err := m.Join([]string{text}); n != 0 || err == nil || len(err.Error()) > 1000 {
				t.Errorf("%.40q: %d, %.1000v", text, n, err)
			}
			if got := dialed.Sorted(); got != want {
				t.Errorf("%.40q: dialed %q, want %q", text, got, want)
			}
		})
	}
}

func TestRequireNodeNames(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a")
		m := env.Create("m", func(c *Config) { c.RequireNodeNames = true })
		addr := a.LocalNode().Address()
		if n, err := m.Join([]string{addr}); n != 0 || !errors.Is(err, ErrNameRequired) {
			t.Errorf("without a name: %d, %v", n, err)
		}
		if n, err := m.Join([]string{"a/" + addr}); n != 1 || err != nil {
			t.Errorf("with a name: %d, %v", n, err)
		}
		if err := m.SendToAddress(Address{Addr: addr}, nil); !errors.Is(err, ErrNameRequired) {
			t.Errorf("send: %v", err)
		}
		if _, err := m.Ping("", Addr(addr)); !errors.Is(err, ErrNameRequired) {
			t.Errorf("ping: %v", err)
		}
	})
}

// Join and JoinMissing get 80 addresses and then the address of node a. At half
// of the 80, no connection succeeds. At the others, it succeeds, but there is no
// answer. Node a must be joined within 3 s, without waiting for the other
// addresses. All 80 together must take about as long as one of them.
func TestSilentAddressDelaysNoOther(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a")
		dial := func(to Address, limit time.Duration) (net.Conn, bool, error) {
			if !strings.HasPrefix(to.Addr, "10.") {
				return nil, false, nil // connect as usual
			}
			time.Sleep(limit)
			return nil, true, context.DeadlineExceeded
		}
		var list []string
		for i := range 40 {
			noConnection, noAnswer := fmt.Sprintf("10.0.0.%d:7946", i+1), env.SilentAddr(fmt.Sprint(i))
			list = append(list, noConnection, noAnswer)
		}
		list = append(list, a.LocalNode().Address())
		for name, join := range map[string]func(*Memberlist) (int, error){
			"Join":        func(m *Memberlist) (int, error) { return m.Join(list) },
			"JoinMissing": func(m *Memberlist) (int, error) { return m.JoinMissing(t.Context(), list) },
		} {
			m := env.Create("m", Intercept(&Interceptor{Dial: dial}))
			begun := time.Now()
			joined := Async(func() int { n, _ := join(m); return n })
			env.Eventually(3*time.Second, name+" joins a", func() bool { return Names(m) == "a m" })
			if n, want := <-joined, map[string]int{"Join": 1, "JoinMissing": 80}[name]; n != want {
				t.Errorf("%s returned %d, want %d", name, n, want)
			}
			if took := time.Since(begun); took > Conf(m).TCPTimeout+4*time.Second {
				t.Errorf("%s: 80 addresses without an answer took %v, want about %v as for one", name, took, Conf(m).TCPTimeout)
			}
			if err := m.Leave(time.Second); err != nil {
				t.Error(err)
			}
			m.Shutdown()
		}
	})
}

// JoinContext must return when its context ends, here after a second. The test
// runs it in three situations in which it waits for longer.
func TestJoinContextEnds(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		defer close(stuck)
		app := &App{}
		for what, dial := range map[string]func(to Address, limit time.Duration) (net.Conn, bool, error){
			"while it dials": func(_ Address, limit time.Duration) (net.Conn, bool, error) {
				time.Sleep(limit)
				return nil, true, context.DeadlineExceeded
			},
			"while the other node does not answer": nil, // the connection succeeds
			"while a delegate blocks":              nil, // LocalState, see below
		} {
			m := env.Create("m", Intercept(&Interceptor{Dial: dial}), app.Install)
			app.Set(func() { app.State = nil })
			if what == "while a delegate blocks" {
				app.Set(func() { app.State = func(bool) []byte { <-stuck; return nil } })
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			begun := time.Now()
			n, err := m.JoinContext(ctx, []string{env.SilentAddr("q")})
			if took := time.Since(begun); n != 0 || !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
				t.Errorf("%s: %d, %v after %v", what, n, err, took)
			}
			cancel()
		}
	})
}

func TestJoinWithCanceledContext(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a, m := env.Create("a"), env.Create("m")
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if n, err := m.JoinContext(ctx, []string{a.LocalNode().Address()}); n != 0 || !errors.Is(err, context.Canceled) {
			t.Errorf("%d, %v", n, err)
		}
		time.Sleep(time.Second)
		if got := Names(m); got != "m" {
			t.Errorf("m sees %q", got)
		}
	})
}

// The Merge delegate of node a refuses the join of m. Neither node may see the
// other one, and the error of Join must contain the reason.
func TestRefusedJoinAddsNoMember(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{Merge: func([]*Node) error { return errors.New("refused") }}
		a, m := env.Create("a", app.Install), env.Create("m")
		n, err := m.Join([]string{a.LocalNode().Address()})
		var remote *RemoteError
		if n != 0 || !errors.As(err, &remote) || !strings.Contains(remote.Text, "refused") {
			t.Errorf("%d, %v", n, err)
		}
		time.Sleep(10 * time.Second)
		if Names(a) != "a" || Names(m) != "m" {
			t.Errorf("a sees %q, m sees %q", Names(a), Names(m))
		}
	})
}

// The Merge delegate of m refuses the cluster that m tries to join.
func TestJoinRefusedByMergeDelegate(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		why := errors.New("refused")
		app := &App{Merge: func([]*Node) error { return why }}
		a, m := env.Create("a"), env.Create("m", app.Install)
		n, err := m.Join([]string{a.LocalNode().Address()})
		var veto *VetoError
		if n != 0 || !errors.As(err, &veto) || veto.Delegate != "merge" || !errors.Is(err, why) {
			t.Errorf("%d, %v", n, err)
		}
		if Names(m) != "m" {
			t.Errorf("m sees %q", Names(m))
		}
	})
}

// A node that has left becomes a member again when it joins.
func TestJoinAfterLeave(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		nodes := env.Cluster(3, func(c *Config) {
			if c.Name == "c" {
				app.Install(c)
			}
		})
		c := nodes[2]
		if err := c.Leave(time.Minute); err != nil {
			t.Fatal(err)
		}
		atLeave := Incarnation(c, "c")
		env.Eventually(5*time.Second, "c is gone", func() bool { return Names(nodes[0]) == "a b" && Names(nodes[1]) == "a b" })
		if got := Names(c); got != "a b" {
			t.Errorf("c sees %q after Leave", got)
		}
		app.Reset()
		env.Join(c, nodes[0])
		if got := app.RecordedCalls("NotifyJoin"); got != "NotifyJoin c" {
			t.Errorf("c got %q", got)
		}
		if inc := Incarnation(c, "c"); inc <= atLeave {
			t.Errorf("incarnation %d, want more than %d, which it had at Leave", inc, atLeave)
		}
		if c.LocalNode().State != StateAlive {
			t.Errorf("local state %v", c.LocalNode().State)
		}
		for _, m := range nodes {
			env.Eventually(5*time.Second, "all are back", func() bool { return Names(m) == "a b c" })
		}
		if err := c.UpdateNode(time.Minute); err != nil {
			t.Errorf("update after the second join: %v", err)
		}
		time.Sleep(time.Minute)
		if Names(nodes[0]) != "a b c" || nodes[0].GetHealthScore() != 0 {
			t.Errorf("a minute later a sees %q", Names(nodes[0]))
		}
	})
}

// A record is logged if all addresses that Join has reached belong to the node
// itself, so that it stays alone.
func TestJoinOfItselfIsLogged(t *testing.T) {
	const text = "this node has joined no other one, and is alone until another node joins it"
	InVirtualTime(t, func(t *testing.T, env *Env) {
		log := &LogRecorder{Level: slog.LevelInfo}
		m, peer := env.Create("m", log.Install), env.Create("peer")
		for _, c := range []struct {
			name string
			join []string
			want int // number of records
		}{
			{"its own address", []string{m.LocalNode().Address()}, 1},
			{"its own name and address", []string{"m/" + m.LocalNode().Address()}, 1},
			{"itself and a peer", []string{m.LocalNode().Address(), peer.LocalNode().Address()}, 0},
			{"its own address, as a member of a cluster", []string{m.LocalNode().Address()}, 0},
			{"an unreachable address", []string{"10.9.9.9:1"}, 0},
			{"itself and an unreachable address", []string{m.LocalNode().Address(), "10.9.9.9:1"}, 0},
		} {
			log.Reset()
			m.Join(c.join)
			synctest.Wait()
			if got := len(log.Matching(text)); got != c.want {
				t.Errorf("%s: %d records, want %d", c.name, got, c.want)
			}
		}
	})
}

// Serf joins failed members in the background, and continues to do so for some
// seconds after Leave. In the first 10 s (statesync.LeaveGrace), such a Join must
// not make the node a member again. Later it does.
func TestReconnectAfterLeave(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a, c := env.Create("a", NoTimers), env.Create("c", NoTimers, advertiseIn16Bytes)
		env.Join(a, c)
		// Leave times out, because gossip is disabled and the leave message is
		// not sent. So c still sees a as a member.
		if err := a.Leave(time.Second); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		for _, want := range []struct {
			state   NodeStateType // of a
			members string        // that c sees
		}{
			{StateLeft, "c"},    // in the first 10 s
			{StateAlive, "a c"}, // later
		} {
			// Node c becomes a failed member in the table of node a.
			dead := &wire.Dead{Incarnation: Incarnation(a, "c"), Node: "c", From: "x"}
			Engine(a).Step(func(m *swim.Machine, now time.Time) { m.Dead(now, dead) })
			env.Join(a, c)
			if got := Names(c); a.LocalNode().State != want.state || got != want.members {
				t.Errorf("a is %v, c sees %q; want %v and %q", a.LocalNode().State, got, want.state, want.members)
			}
			time.Sleep(statesync.LeaveGrace)
		}
	})
}

// replacedSeed simulates a host name that gets another IP address:
//
//  1. Node m joins the node "first", whose host name is "some". The argument
//     of Join is seed, in which %d stands for the port.
//  2. The node "first" fails, so m is alone.
//  3. The host name "some" now resolves to the addresses of 20 failed hosts, and
//     to 10.0.0.2, the address of the node "next".
func replacedSeed(t *testing.T, env *Env, seed string) (m *Memberlist) {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // until all dials have returned
	first := env.Create("first")
	port := Self(first).Addr.Port()
	next := env.Create("next")
	dialer := env.FakeNode("dialer")
	var replaced atomic.Bool // whether step 3 has begun
	var failed []string
	for i := range 20 {
		failed = append(failed, fmt.Sprint("10.0.1.", i))
	}
	m = env.Create("m", Intercept(&Interceptor{Dial: func(to Address, limit time.Duration) (net.Conn, bool, error) {
		switch {
		case strings.HasPrefix(to.Addr, "10.0.1."): // a failed host
			time.Sleep(limit)
			return nil, true, os.ErrDeadlineExceeded
		case to.Addr != fmt.Sprintf("10.0.0.2:%d", port):
			return nil, false, nil
		}
		// The in-memory network has no such address: connect to next instead.
		conn, err := dialer.DialTimeout(next.LocalNode().Address(), limit)
		return conn, true, err
	}}))
	Parts(m).Resolver.System = func(ctx context.Context, _, host string) ([]netip.Addr, error) {
		if replaced.Load() {
			return fakeResolver("some", append(failed, "10.0.0.2")...)(ctx, "", host)
		}
		return fakeResolver("some", "127.0.0.1")(ctx, "", host)
	}
	if n, err := m.Join([]string{fmt.Sprintf(seed, port)}); n != 1 || err != nil {
		t.Fatalf("join: %d, %v", n, err)
	}
	env.Eventually(time.Minute, "m sees first", func() bool { return Names(m) == "first m" })
	replaced.Store(true)
	first.Shutdown()
	env.Eventually(time.Minute, "first is gone", func() bool { return Names(m) == "m" })
	return m
}

// m has joined a node by its host name. After this node has failed, m must
// resolve the host name again and join the new node there: see replacedSeed.
func TestLoneNodeResolvesSeedsAgain(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := replacedSeed(t, env, "some:%d")
		env.Eventually(time.Minute, "m sees the new node", func() bool { return Names(m) == "m next" })
	})
}

// The argument of Join contains a node name, "first" or "next". After the node
// "first" has failed, its host name belongs to the node "next". m must join
// that node only if the argument contains its name. Join itself does not check
// the name.
func TestSeedWithNodeName(t *testing.T) {
	for seed, want := range map[string]string{"first/some:%d": "m", "next/some:%d": "m next"} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			m := replacedSeed(t, env, seed)
			time.Sleep(3 * time.Minute)
			if got := Names(m); got != want {
				t.Errorf("with the seed %s, m sees %q, want %q", seed, got, want)
			}
		})
	}
}

// Each node joins the same host name and resolves it once. While no member
// fails, it must not resolve the name again.
func TestHealthyClusterRetriesNoSeeds(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(3)
		for _, m := range nodes {
			var lookups atomic.Int64
			Parts(m).Resolver.System = func(ctx context.Context, _, host string) ([]netip.Addr, error) {
				lookups.Add(1)
				return fakeResolver("some", "127.0.0.1")(ctx, "", host)
			}
			if _, err := m.Join([]string{fmt.Sprintf("some:%d", Self(nodes[0]).Addr.Port())}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Minute)
			if n := lookups.Load(); n != 1 {
				t.Errorf("%s resolved the seed %d times, want 1", Conf(m).Name, n)
			}
		}
	})
}

// Nodes a and b have joined a seed by its host name. Then the container of the
// seed is recreated twice. Each time it keeps its host name, but its node gets
// another name. The new node does not know a and b, so they must join it.
func TestRecreatedSeedIsFound(t *testing.T) {
	for desc, stop := range map[string]func(*Memberlist){
		"killed": func(m *Memberlist) { m.Shutdown() },
		"stopped": func(m *Memberlist) {
			if err := m.Leave(time.Second); err != nil {
				t.Error(err)
			}
			m.Shutdown()
		},
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			network := testbed.Network(t)
			create := func(name, host string) *Memberlist { // all nodes of a host have the same address
				return env.Create(name, func(c *Config) { c.Transport = network.Transport(host) })
			}
			seed, lookups := create("seed1", "some"), new(atomic.Int64)
			var others []*Memberlist
			for _, name := range []string{"a", "b"} {
				m := create(name, name)
				Parts(m).Resolver.System = func(ctx context.Context, _, host string) ([]netip.Addr, error) {
					lookups.Add(1)
					return fakeResolver("some", "127.0.0.1")(ctx, "", host)
				}
				if _, err := m.Join([]string{fmt.Sprintf("some:%d", Self(seed).Addr.Port())}); err != nil {
					t.Fatal(err)
				}
				others = append(others, m)
			}
			for _, name := range []string{"seed2", "seed3"} {
				time.Sleep(time.Minute)
				stop(seed)
				time.Sleep(2 * time.Second)
				seed = create(name, "some")
				env.Eventually(time.Minute, desc+": "+name+" is found", func() bool {
					return Names(seed) == "a b "+name && Names(others[0]) == Names(seed)
				})
			}
			time.Sleep(5 * time.Minute)
			before := lookups.Load()
			time.Sleep(5 * time.Minute)
			if n := lookups.Load() - before; n > 0 {
				t.Errorf("%s: %d lookups while all seeds are members", desc, n)
			}
		})
	}
}

// JoinMissing joins only addresses without a member. m calls it as a new node,
// then as a member, and then with two addresses that cannot be joined.
func TestJoinMissing(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(5)
		var dialed, lookups atomic.Int32
		m := env.Create("m", Intercept(&Interceptor{Dial: func(Address, time.Duration) (net.Conn, bool, error) {
			dialed.Add(1)
			return nil, false, nil
		}}))
		Parts(m).Resolver.System = func(ctx context.Context, _, host string) ([]netip.Addr, error) {
			lookups.Add(1)
			return fakeResolver("some", "127.0.0.1")(ctx, "", host)
		}
		addrs := []string{"", m.LocalNode().Address()}
		for _, other := range nodes {
			addrs = append(addrs, fmt.Sprintf("some:%d", Self(other).Addr.Port()))
		}
		missing, err := m.JoinMissing(t.Context(), addrs)
		if missing != 0 || err != nil || m.NumMembers() != 6 {
			t.Fatalf("missing %d, %v; %d members, want 6", missing, err, m.NumMembers())
		}
		const atOnce = 3 // JoinMissing joins three addresses at a time
		if n := dialed.Load(); n > atOnce {
			t.Errorf("%d nodes were dialed, want at most %d, because the first push/pull contains all members", n, atOnce)
		}

		time.Sleep(time.Minute)
		dialed.Store(0)
		lookups.Store(0)
		if missing, err := m.JoinMissing(t.Context(), addrs[:3]); missing != 0 || err != nil {
			t.Errorf("as a member: missing %d, %v", missing, err)
		}
		if dialed.Load() != 0 || lookups.Load() != 1 { // addrs[:3] has one host name
			t.Errorf("as a member: %d connections and %d lookups, want 0 and 1", dialed.Load(), lookups.Load())
		}

		missing, err = m.JoinMissing(t.Context(), []string{"unknown", "127.0.0.1:9999", addrs[2]})
		var failed *JoinError
		if missing != 2 || !errors.As(err, &failed) {
			t.Errorf("with two wrong addresses: missing %d, %v", missing, err)
		}
	})
}

// The name server does not answer questions about 30 hosts. JoinMissing must join
// the node at the other address within a second. A node without other members
// must not be ready before the lookups have ended, because it may not be the
// first one. When ctx ends, the error must contain those of the other addresses.
func TestJoinMissingWithSlowLookup(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		other := env.Create("other")
		hosts := strings.Fields(strings.Repeat("slow:1 ", 30))
		for name, seed := range map[string]string{"joins": other.LocalNode().Address(), "alone": "127.0.0.1:9999"} {
			m := env.Create(name)
			Parts(m).Resolver.System = func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			time.AfterFunc(time.Second, func() {
				if joined := m.NumMembers() == 2; joined != (name == "joins") {
					t.Errorf("%s: %s after 1 s", name, Names(m))
				}
			})
			time.AfterFunc(29*time.Second, func() {
				if ready := m.Stats().Ready; ready != (name == "joins") {
					t.Errorf("%s: ready is %v during the lookup", name, ready)
				}
			})
			missing, err := m.JoinMissing(ctx, append(hosts, seed))
			if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), seed) != (name == "alone") {
				t.Errorf("%s: %d missing, %v", name, missing, err)
			}
		}
	})
}

// A Join tries to look up a host name for half a minute, or to reach an address
// after another name was not found. Meanwhile, the node must not be ready: it may
// not be the first one of its cluster.
func TestNotReadyDuringJoin(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		for _, addrs := range [][]string{{"slow:1"}, {"unknown:1", env.SilentAddr("silent")}} {
			m := env.Create(addrs[0], func(c *Config) { c.TCPTimeout = time.Minute })
			Parts(m).Resolver.System = func(ctx context.Context, _, host string) ([]netip.Addr, error) {
				if host == "slow" {
					<-ctx.Done()
				}
				return nil, &net.DNSError{Name: host, IsNotFound: true}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			joined := Async(func() error { return ErrorOf(m.JoinContext(ctx, addrs)) })
			time.Sleep(11 * time.Second)
			if m.Stats().Ready {
				t.Errorf("%v: the node is ready during the Join", addrs)
			}
			if err := <-joined; err == nil {
				t.Errorf("%v: no error", addrs)
			}
		}
	})
}

// While a node is alone, Problems contains the addresses that could not be
// joined. Later, the host name exists and belongs to the node itself, which is
// thus the first one of its cluster. This is no problem.
func TestProblemsOfFirstNode(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		for name, joinWith := range map[string]func(*Memberlist, string) error{
			"Join":        func(m *Memberlist, addr string) error { return ErrorOf(m.Join([]string{addr})) },
			"JoinMissing": func(m *Memberlist, addr string) error { return ErrorOf(m.JoinMissing(t.Context(), []string{addr})) },
		} {
			m := env.Create(name)
			seed := fmt.Sprintf("peers:%d", Self(m).Addr.Port())
			setHost := func(host string) { Parts(m).Resolver.System = fakeResolver(host, "127.0.0.1") }
			setHost("other")
			if err, problems := joinWith(m, seed), fmt.Sprint(m.Problems()); err == nil || !strings.Contains(problems, "could not join "+seed) {
				t.Errorf("%s: an unknown host: %v, %s", name, err, problems)
			}
			setHost("peers")
			err := errors.Join(joinWith(m, seed), m.WaitReady(t.Context()))
			if problems := m.Problems(); err != nil || len(problems) > 0 {
				t.Errorf("%s: the address of the node itself: %v, %v", name, err, problems)
			}
		}
	})
}

// Unlike Join, JoinMissing never makes a node a member again after Leave.
func TestJoinMissingAfterLeave(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(2)
		other := env.Create("other")
		m := nodes[0]
		// JoinMissing checks first that the node has not left, and then resolves
		// the addresses. Leave may be called in between.
		Parts(m).Resolver.System = func(ctx context.Context, _, host string) ([]netip.Addr, error) {
			if err := m.Leave(time.Minute); err != nil {
				t.Error(err)
			}
			return fakeResolver("some", "127.0.0.1")(ctx, "", host)
		}
		for _, addr := range []string{fmt.Sprintf("some:%d", Self(other).Addr.Port()), other.LocalNode().Address()} {
			if _, err := m.JoinMissing(t.Context(), []string{addr}); !errors.Is(err, ErrLeft) {
				t.Errorf("%s: got %v, want %v", addr, err, ErrLeft)
			}
			if got := Names(other); got != "other" || m.LocalNode().State != StateLeft {
				t.Errorf("%s: a node that has left is a member again: %s", addr, got)
			}
		}
		m.Shutdown()
		if _, err := m.JoinMissing(t.Context(), nil); !errors.Is(err, ErrShutdown) {
			t.Errorf("after Shutdown: got %v, want %v", err, ErrShutdown)
		}
	})
}

// JoinMissing waits until MergeRemoteState has returned, which blocks in this
// test. JoinMissing must return when its context ends.
func TestJoinMissingEndsWithContext(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		release := make(chan struct{})
		defer close(release)
		state := &App{State: func(bool) []byte { return []byte("state") }}
		other := env.Create("other", func(c *Config) { c.Delegate = state })
		blocked := &App{MergeState: func([]byte, bool) { <-release }}
		m := env.Create("m", func(c *Config) { c.Delegate = blocked })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		begun := time.Now()
		_, err := m.JoinMissing(ctx, []string{other.LocalNode().Address()})
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != time.Minute {
			t.Errorf("while a delegate blocks: got %v after %v, want the error of the context after 1m", err, time.Since(begun))
		}
	})
}

// delegateVersion makes a node support only version v of the delegate protocol.
func delegateVersion(v uint8) func(*Config) {
	return func(c *Config) {
		c.DelegateProtocolMin, c.DelegateProtocolMax, c.DelegateProtocolVersion = v, v, v
	}
}

// A node with an incompatible delegate protocol version cannot join. If it is
// in the member table nevertheless, it must not prevent other nodes from
// joining.
func TestIncompatibleMemberAllowsJoins(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(5, delegateVersion(1))
		other := env.Create("other", delegateVersion(2))
		wantRefused := func(when string) {
			t.Helper()
			_, err := other.Join([]string{nodes[0].LocalNode().Address()})
			var remote *RemoteError
			if !errors.As(err, &remote) || !strings.Contains(remote.Text, `node "other" speaks delegate protocol version 2`) {
				t.Errorf("join with another version %s: %v", when, err)
			}
		}
		wantRefused("at once")
		// Add the node to the member tables by gossip, which does not check the
		// version. This can happen when a member restarts with another version.
		self := Self(other)
		alive := wire.Alive{
			Incarnation: 5, Node: "other", Addr: self.Addr.Addr().AsSlice(), Port: self.Addr.Port(), Vsn: self.Versions.Append(nil),
		}
		env.FakeNode("s").Send(nodes[0], &alive)
		time.Sleep(10 * time.Second)
		if Names(nodes[1]) != "a b c d e other" {
			t.Fatalf("members are %q", Names(nodes[1]))
		}
		for i := range 5 {
			app := new(App)
			joining := env.Create("new "+string(rune('0'+i)), delegateVersion(1), app.Install)
			env.Join(joining, nodes[i%3])
			time.Sleep(3 * time.Second)
			if n := joining.NumMembers(); n < 5+i {
				t.Errorf("new node %d sees %q", i, Names(joining))
			}
		}
		wantRefused("later")
	})
}

// Member a advertises another address than the one at which m has joined it, as
// behind a gateway. JoinMissing must not join it again while it is a member.
func TestJoinMissingBehindGateway(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const gateway = "10.0.0.2:7946"
		a, dialer := env.Create("a"), env.FakeNode("dialer")
		var dials atomic.Int32
		m := env.Create("m", Intercept(&Interceptor{Dial: func(to Address, limit time.Duration) (net.Conn, bool, error) {
			if to.Addr != gateway {
				return nil, false, nil
			}
			dials.Add(1)
			conn, err := dialer.DialTimeout(a.LocalNode().Address(), limit)
			return conn, true, err
		}}))
		for range 3 {
			if missing, err := m.JoinMissing(t.Context(), []string{gateway}); missing != 0 || err != nil || Names(m) != "a m" {
				t.Errorf("%d missing, %v; m sees %q", missing, err, Names(m))
			}
			time.Sleep(5 * time.Minute)
		}
		if n := dials.Load(); n != 1 {
			t.Errorf("%d connections to the gateway, want 1", n)
		}
		a.Shutdown()
		env.Eventually(time.Minute, "a is gone", func() bool { return Names(m) == "m" })
		if missing, _ := m.JoinMissing(t.Context(), []string{gateway}); missing != 1 {
			t.Errorf("%d missing after the member has failed, want 1", missing)
		}
	})
}

// All nodes know only the address of a load balancer, which forwards each
// connection to one of them. At first it leads a node to itself, then it leads
// the nodes to each other in pairs, and later it forwards to any node.
func TestJoinMissingThroughLoadBalancer(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const balancer = "10.0.0.2:7946"
		forward := make(map[string]*Memberlist) // by the name of the node that connects
		dialer := env.FakeNode("dialer")
		nodes := make(map[string]*Memberlist)
		for _, name := range []string{"a", "b", "c", "d"} {
			nodes[name] = env.Create(name, Intercept(&Interceptor{Dial: func(to Address, limit time.Duration) (net.Conn, bool, error) {
				if to.Addr != balancer {
					return nil, false, nil
				}
				conn, err := dialer.DialTimeout(forward[name].LocalNode().Address(), limit)
				return conn, true, err
			}}), func(c *Config) { c.ProbeInterval, c.GossipInterval = time.Minute, 10*time.Second }) // three hours take less computation
		}
		for i, targets := range []map[string]string{
			{"a": "a", "b": "b", "c": "c", "d": "d"}, {"a": "b", "b": "a", "c": "d", "d": "c"}, {"a": "c", "b": "b", "c": "c", "d": "d"},
		} {
			for name, m := range nodes {
				forward[name] = nodes[targets[name]]
				if missing, err := m.JoinMissing(t.Context(), []string{balancer}); missing != 0 || err != nil {
					t.Errorf("%s, call %d: %d missing, %v", name, i, missing, err)
				}
			}
			time.Sleep(time.Hour)
		}
		for name, m := range nodes {
			if Names(m) != "a b c d" {
				t.Errorf("%s sees %q", name, Names(m))
			}
		}
	})
}

// The other members stop while m is cut off. It finds their successors through its
// seed, even if that is only an IP address. But without a label, nodes that all have
// new names may be another cluster.
func TestCutOffNodeFollowsSeed(t *testing.T) {
	for _, test := range []struct{ label, nameOfA, nameOfB, want string }{
		{"shop", "new-a", "new-b", "m new-a new-b"},
		{"", "a", "new-b", "a m new-b"},
		{"", "new-a", "b", "b m new-a"},
		{"", "new-a", "new-b", "m"},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := testbed.Network(t)
			start := func(name, host string) *Memberlist {
				conf := DefaultLANConfig()
				conf.Name, conf.Label, conf.Transport, conf.Slog = name, test.label, network.Transport(host), slog.New(slog.DiscardHandler)
				m, err := Create(conf)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { m.Shutdown() })
				if _, err := m.Join([]string{network.Addr("a")}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait() // the seed merges after it has answered
				return m
			}
			a, b, m := start("a", "a"), start("b", "b"), start("m", "m")
			if got := Names(m); got != "a b m" {
				t.Fatalf("before the partition, m lists %q", got)
			}
			network.Partition([]string{"m"})
			a.Shutdown()
			b.Shutdown()
			start(test.nameOfA, "a")
			start(test.nameOfB, "b")
			time.Sleep(3 * time.Minute)
			network.Heal()
			time.Sleep(time.Minute)
			if got := Names(m); got != test.want {
				t.Errorf("%+v: m lists %q", test, got)
			}
		})
	}
}
