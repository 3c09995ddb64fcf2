//lint:file-ignore SA1019 deprecated methods must keep working

package apitest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// publicMethods has a function for each exported method of Memberlist. It calls
// the method of m with valid arguments. to is another member.
var publicMethods = map[string]func(m *Memberlist, to *Node){
	"Members": func(m *Memberlist, _ *Node) { m.Members() },
	"AllMembers": func(m *Memberlist, _ *Node) {
		for range m.AllMembers() {
			m.NumMembers()
		}
	},
	"WatchMembers": func(m *Memberlist, _ *Node) {
		for range m.WatchMembers(context.Background()) {
			return
		}
	},
	"NumMembers":      func(m *Memberlist, _ *Node) { m.NumMembers() },
	"LocalNode":       func(m *Memberlist, _ *Node) { m.LocalNode() },
	"GetHealthScore":  func(m *Memberlist, _ *Node) { m.GetHealthScore() },
	"ProtocolVersion": func(m *Memberlist, _ *Node) { m.ProtocolVersion() },
	"Departed":        func(m *Memberlist, _ *Node) { m.Departed() },
	"Problems":        func(m *Memberlist, _ *Node) { m.Problems() },
	"MembersOf":       func(m *Memberlist, to *Node) { _, _ = m.MembersOf(context.Background(), to) },
	"PollBroadcasts":  func(m *Memberlist, _ *Node) { m.PollBroadcasts() },
	"ForceRemove":     func(m *Memberlist, to *Node) { _ = m.ForceRemove(to.Name) },
	"Ping":            func(m *Memberlist, to *Node) { _, _ = m.Ping(to.Name, addressIn(to)) },
	"PingContext":     func(m *Memberlist, to *Node) { _, _ = m.PingContext(context.Background(), to.Name, addressIn(to)) },
	"SendBestEffort":  func(m *Memberlist, to *Node) { _ = m.SendBestEffort(to, []byte("x")) },
	"SendToAddress":   func(m *Memberlist, to *Node) { _ = m.SendToAddress(to.FullAddress(), []byte("x")) },
	"SendTo":          func(m *Memberlist, to *Node) { _ = m.SendTo(addressIn(to), []byte("x")) },
	"SendToUDP":       func(m *Memberlist, to *Node) { _ = m.SendToUDP(to, []byte("x")) },
	"SendToTCP":       func(m *Memberlist, to *Node) { _ = m.SendToTCP(to, []byte("x")) },
	"SendReliable":    func(m *Memberlist, to *Node) { _ = m.SendReliable(to, []byte("x")) },
	"SendReliableContext": func(m *Memberlist, to *Node) {
		_ = m.SendReliableContext(context.Background(), to, []byte("x"))
	},
	"Join":        func(m *Memberlist, to *Node) { _, _ = m.Join([]string{to.Address()}) },
	"JoinContext": func(m *Memberlist, to *Node) { _, _ = m.JoinContext(context.Background(), []string{to.Address()}) },
	"JoinMissing": func(m *Memberlist, to *Node) {
		_, _ = m.JoinMissing(context.Background(), []string{to.Address(), "127.0.0.1:9999"})
	},
	"UpdateNode":        func(m *Memberlist, _ *Node) { _ = m.UpdateNode(0) },
	"UpdateNodeContext": func(m *Memberlist, _ *Node) { _ = m.UpdateNodeContext(context.Background()) },
	"UpdateMeta":        func(m *Memberlist, _ *Node) { _ = m.UpdateMeta(context.Background(), []byte("m")) },
	"Leave":             func(m *Memberlist, _ *Node) { _ = m.Leave(0) },
	"LeaveContext":      func(m *Memberlist, _ *Node) { _ = m.LeaveContext(context.Background()) },
	"Stats":             func(m *Memberlist, _ *Node) { m.Stats() },
	"History":           func(m *Memberlist, to *Node) { m.History(to.Name) },
	"MemberTable":       func(m *Memberlist, _ *Node) { m.MemberTable() },
	"Explain":           func(m *Memberlist, to *Node) { m.Explain(to.Name) },
	"WaitReady":         func(m *Memberlist, _ *Node) { _ = m.WaitReady(context.Background()) },
	"WatchHistory":      func(m *Memberlist, _ *Node) { m.WatchHistory(context.Background()) },
	"Shutdown":          func(m *Memberlist, _ *Node) { _ = m.Shutdown() },
}

// addressIn returns the address of a Node as a net.Addr.
func addressIn(n *Node) net.Addr { return &net.UDPAddr{IP: n.Addr, Port: int(n.Port)} }

// waitingMethods are the methods that wait until their events are delivered.
var waitingMethods = []string{
	"Join", "JoinContext", "JoinMissing", "Leave", "LeaveContext", "UpdateNode", "UpdateNodeContext", "UpdateMeta", "Shutdown",
}

// eventCallbacks are the delegate methods that are called for events. They must
// not wait for one of the waitingMethods: that would be a deadlock.
var eventCallbacks = []string{
	"NotifyJoin", "NotifyLeave", "NotifyUpdate", "NotifyConflict", "NotifyPingComplete",
}

// delegateMethods are all methods of the delegates, except NodeMeta and
// SelectNodes.
var delegateMethods = append([]string{
	"NotifyMsg", "GetBroadcasts", "LocalState", "MergeRemoteState", "NotifyAlive", "NotifyMerge", "AckPayload",
}, eventCallbacks...)

// callbacks are the functions of the application that a node calls, except
// SelectNodes.
var callbacks = append([]string{"NodeMeta", "DisableTcpPingsForNode"}, delegateMethods...)

// Every callback may call every method of Memberlist. There is one exception:
// an event callback must call waitingMethods in a new goroutine. An eighth of the
// pairs is tested, except in long tests.
func TestMethodsInsideCallbacks(t *testing.T) {
	seed := longtest.Seed(t)
	for i, callback := range callbacks {
		t.Run(callback, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, uint64(i)))
			for _, method := range slices.Sorted(maps.Keys(publicMethods)) {
				if random.IntN(8) > 0 && !longtest.Enabled() {
					continue
				}
				t.Run(method, func(t *testing.T) {
					InVirtualTime(t, func(t *testing.T, env *Env) { callMethodInCallback(t, env, callback, method) })
				})
			}
		})
	}
}

// callMethodInCallback makes a callback of a node call a method of that node,
// and checks that the method returns.
func callMethodInCallback(t *testing.T, env *Env, callback, method string) {
	var armed, called, ended atomic.Bool // the next call of the callback calls action; action was called; action has returned
	var action func()
	enter := func(name string) {
		if name == callback && armed.CompareAndSwap(true, false) {
			called.Store(true)
			action()
			ended.Store(true)
		}
	}
	m := env.Create("m", (&App{Entered: enter}).Install, func(c *Config) {
		c.DisableTcpPingsForNode = func(string) bool { enter("DisableTcpPingsForNode"); return false }
	})
	z, gone := env.Create("z", func(c *Config) { c.Delegate = &App{State: func(bool) []byte { return []byte("state") }} }), env.FakeNode("gone")
	env.Join(z, m)
	env.Eventually(time.Minute, "m is ready, so that callbacks may call WaitReady", func() bool { return m.CheckReady() == nil })
	HandleAlive(m, *gone.Alive(1)) // gone answers no pings; m calls DisableTcpPingsForNode before it pings gone by stream
	time.Sleep(time.Second)
	returned := make(chan struct{})
	call := func() {
		publicMethods[method](m, z.LocalNode())
		close(returned)
	}
	action = call
	if slices.Contains(eventCallbacks, callback) && slices.Contains(waitingMethods, method) {
		action = func() { go call() } // the callback must not wait
	}
	armed.Store(true)
	triggerEvents(m, z, env.FakeNode("new"))
	env.Eventually(2*time.Minute, "the callback is called", called.Load)
	env.Eventually(2*time.Minute, "the method returns", func() bool {
		select {
		case <-returned:
			return true
		default:
			return false
		}
	})
	env.Eventually(time.Minute, "the callback returns", ended.Load)
	_ = m.Shutdown()
}

// triggerEvents causes calls of all callbacks of m that are not called
// periodically. z is another member. s is a node that joins, changes its
// metadata, causes a name conflict and leaves.
func triggerEvents(m, z *Memberlist, s *FakeNode) {
	go m.UpdateNode(time.Second)
	go z.Join([]string{m.LocalNode().Address()})
	go z.SendReliable(m.LocalNode(), []byte("by stream"))
	go m.Join([]string{z.LocalNode().Address()})
	HandleAlive(m, *s.Alive(1))
	changed := s.Alive(2)
	changed.Meta = []byte("changed")
	HandleAlive(m, *changed)
	conflicting := s.Alive(3) // the same name at another port
	conflicting.Port++
	HandleAlive(m, *conflicting)
	leave := &wire.Dead{Incarnation: 4, Node: s.Name, From: s.Name}
	to := m.LocalNode().Address()
	time.AfterFunc(5*time.Second, func() { // by then m has checked the conflicting address
		for _, msg := range []Message{s.Alive(4), leave} {
			_, _ = s.WriteTo(msg.Append(nil), to) // m may be shut down
		}
	})
}

// panicMethodEnv is the environment variable with the name of the delegate
// method in which the child process panics.
const panicMethodEnv = "MEMBERLIST_TEST_PANICS_IN"

// A panic in a delegate method must end the process: the node must not recover
// it. For each method, the test runs itself in a child process.
func TestPanicInCallbackEndsProcess(t *testing.T) {
	if method := os.Getenv(panicMethodEnv); method != "" {
		InVirtualTime(t, func(t *testing.T, env *Env) { runUntilPanic(env, method) })
		return
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for _, i := range random.Perm(len(delegateMethods))[:longtest.Pick(3, len(delegateMethods))] {
		method := delegateMethods[i]
		t.Run(method, func(t *testing.T) {
			var out bytes.Buffer
			cmd := exec.CommandContext(t.Context(), self, "-test.run", "^TestPanicInCallbackEndsProcess$")
			cmd.Env = append(os.Environ(), panicMethodEnv+"="+method)
			cmd.Stdout, cmd.Stderr = &out, &out
			var exit *exec.ExitError
			if err := cmd.Run(); !errors.As(err, &exit) {
				t.Fatalf("the process ended with %v", err)
			}
			for _, want := range []string{"panic in a delegate", "(*App)." + method} {
				if !strings.Contains(out.String(), want) {
					t.Errorf("no %q in the output of the process:\n%s", want, out.String())
				}
			}
		})
	}
}

// runUntilPanic runs a node until the given delegate method is called, which
// panics.
func runUntilPanic(env *Env, method string) {
	inCallback(env, method, func(*Memberlist) { panic("panic in a delegate") })
	time.Sleep(time.Hour)
}

// A delegate method of a program's test may call testing.T.FailNow, which ends
// its goroutine. The test must then fail at once, and not wait forever in Create
// or Join.
func TestDelegateEndsItsGoroutine(t *testing.T) {
	for _, method := range delegateMethods {
		t.Run(method, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				app := &App{Entered: func(entered string) {
					if entered == method {
						runtime.Goexit()
					}
				}}
				other := env.Create("other")
				done := Async(func() error {
					return ErrorOf(env.Create("m", app.Install).Join([]string{other.LocalNode().Address()}))
				})
				select {
				case err := <-done:
					if err != nil {
						t.Error(err)
					}
				case <-time.After(time.Minute):
					t.Error("Create or Join does not return")
				}
			})
		})
	}
}

func TestLogAddress(t *testing.T) {
	addr := &net.TCPAddr{IP: net.IP{10, 0, 0, 7}, Port: 7946}
	here, there := net.Pipe()
	defer here.Close()
	defer there.Close()
	for _, tc := range []struct{ got, want string }{
		{LogAddress(addr), "from=10.0.0.7:7946"},
		{LogAddress(nil), "from=<unknown address>"},
		{LogStringAddress("10.0.0.7:7946"), "from=10.0.0.7:7946"},
		{LogStringAddress(""), "from=<unknown address>"},
		{LogConn(here), "from=pipe"},
		{LogConn(nil), "from=<unknown address>"},
	} {
		if tc.got != tc.want {
			t.Errorf("got %q, want %q", tc.got, tc.want)
		}
	}
}

func TestOwnNameConflictIsLogged(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a")
		var out bytes.Buffer
		twin := env.Create("a", func(c *Config) { c.Logger = log.New(&out, "", 0) })
		env.Join(twin, a)
		time.Sleep(time.Second) // a answers the ping of twin
		twin.Shutdown()         // completes the log
		if s := out.String(); !strings.Contains(s, "another node has the name of this one") {
			t.Errorf("the log does not explain the conflict:\n%s", s)
		}
	})
}

// Nodes with different labels ignore each other. The error of Join must mention
// that possible cause.
func TestUnansweredJoinExplains(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", func(c *Config) { c.Label = "blue" })
		z := env.Create("z", func(c *Config) { c.Label = "green" })
		_, err := z.Join([]string{a.LocalNode().Address()})
		if !errors.Is(err, io.EOF) || !strings.Contains(err.Error(), "do label, keys and transport match?") {
			t.Errorf("join: %v", err)
		}
	})
}

// quietLog logs nothing.
func quietLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

// Log lines begin with the level and "memberlist: ", as in
// hashicorp/memberlist. This applies to both Logger and LogOutput.
func TestLogLines(t *testing.T) {
	for _, useLogger := range []bool{false, true} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			out := &SafeBuffer{}
			nodes := env.Cluster(3, func(c *Config) {
				if c.Name != "a" {
					return
				}
				c.Logger = nil
				if useLogger {
					c.Logger = log.New(out, "", 0)
				} else {
					c.LogOutput = out
				}
			})
			nodes[2].Shutdown()
			env.Eventually(time.Minute, "c is gone", func() bool { return Names(nodes[0]) == "a b" })
			text := out.String()
			for line := range strings.Lines(text) {
				level, rest, _ := strings.Cut(line[strings.Index(line, "["):], " ")
				if !strings.Contains("[DEBUG] [INFO] [WARN] [ERR]", level) || !strings.HasPrefix(rest, "memberlist: ") {
					t.Errorf("line %q", line)
				}
			}
			for _, want := range []string{"[INFO] memberlist: member suspected member=c", "[WARN] memberlist: member failed member=c address="} {
				if !strings.Contains(text, want) {
					t.Errorf("no %q in %s", want, text)
				}
			}
		})
	}
}

// A node receives 300 invalid packets and 300 pings for another node within a
// minute. Each kind must be logged only every 10 s, with the number of records
// that were suppressed since the last one.
func TestInvalidPacketsAreLoggedRarely(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		log := &LogRecorder{}
		m := env.Create("m", log.Install)
		outsider := env.Net.NewTransport("outsider")
		ping := wire.Ping{SeqNo: 1, Node: "another node"}
		for range 300 { // 5 per second
			for _, packet := range [][]byte{{99, 1, 2, 3}, ping.Append(nil)} {
				if _, err := outsider.WriteTo(packet, m.LocalNode().Address()); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(200 * time.Millisecond)
		}
		for message, keys := range map[string][]string{
			"dropped a packet":                 {"from", "error"},
			"received a ping for another node": {"for"},
		} {
			all := log.Matching(message)
			if len(all) != 6 {
				t.Errorf("%q was logged %d times in a minute, want 6", message, len(all))
			}
			for i, rec := range all {
				for _, key := range keys {
					if Attr(rec, key) == "" {
						t.Errorf("%q has no %s", message, key)
					}
				}
				if i > 0 && Attr(rec, "suppressed") != "49" { // of 50 in 10 s, one is logged
					t.Errorf("%q reports %s suppressed records, want 49", message, Attr(rec, "suppressed"))
				}
			}
		}
	})
}

// Nodes with different labels form a cluster only if both skip the label check.
func TestSkipInboundLabelCheck(t *testing.T) {
	key := bytes.Repeat([]byte{3}, 32)
	for name, tc := range map[string]struct {
		a, b   string // labels
		skips  string // the nodes that skip the check
		key    []byte
		united bool // a and b form a cluster
	}{
		"equal labels, both skip":                {"blue", "blue", "ab", nil, true},
		"equal labels, both skip, encrypted":     {"blue", "blue", "ab", key, true},
		"equal labels, one skips":                {"blue", "blue", "a", nil, true},
		"equal labels, one skips, encrypted":     {"blue", "blue", "b", key, true},
		"equal labels, none skips, encrypted":    {"blue", "blue", "", key, true},
		"different labels, both skip":            {"blue", "red", "ab", nil, true},
		"different labels, both skip, encrypted": {"blue", "red", "ab", key, true},
		"one label missing, both skip":           {"", "red", "ab", nil, true},
		"different labels, none skips":           {"blue", "red", "", nil, false},
		"one label missing, none skips":          {"", "red", "", key, false},
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				log := &LogRecorder{}
				tweak := func(c *Config) {
					c.Label = map[string]string{"a": tc.a, "b": tc.b}[c.Name]
					c.SkipInboundLabelCheck, c.SecretKey = strings.Contains(tc.skips, c.Name), tc.key
					log.Install(c)
				}
				a, b := env.Create("a", tweak), env.Create("b", tweak)
				n, err := b.Join([]string{a.LocalNode().Address()})
				time.Sleep(time.Minute)
				if united := n == 1 && Names(a) == "a b" && Names(b) == "a b"; united != tc.united {
					t.Errorf("united %v: joined %d, %v; a sees %q, b sees %q", united, n, err, Names(a), Names(b))
				}
				if tc.united && len(log.Matching("member suspected"))+a.GetHealthScore()+b.GetHealthScore() != 0 {
					t.Error("a member was suspected, so packets are dropped")
				}
			})
		})
	}
}
