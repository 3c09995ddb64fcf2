package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// runThreeNodes starts the nodes a, b and c, waits 20 seconds and calls f.
func runThreeNodes(t *testing.T, f func(t *testing.T, cluster *virtualCluster), tweaks ...func(*memberlist.Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtualCluster(t)
		for _, name := range []string{"a", "b", "c"} {
			cluster.start(name, tweaks...)
		}
		time.Sleep(20 * time.Second)
		f(t, cluster)
	})
}

// unusedAddr is an address at which there is no node.
const unusedAddr = "10.9.9.9:7946"

// unroutedTransport is a transport that delivers nothing to unusedAddr. The
// embedded Transport would find the node by its name, even at a wrong address.
type unroutedTransport struct {
	*memberlisttest.Transport
	advertisesUnused bool // the node advertises unusedAddr
	refuse           bool // streams to unusedAddr are refused; otherwise dialing times out
}

func (r unroutedTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if r.advertisesUnused {
		return net.IPv4(10, 9, 9, 9).To4(), 7946, nil
	}
	return r.Transport.FinalAdvertiseAddr(ip, port)
}

func (r unroutedTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if to.Addr == unusedAddr {
		return time.Now(), nil
	}
	return r.Transport.WriteToAddress(b, to)
}

func (r unroutedTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	switch {
	case to.Addr != unusedAddr:
		return r.Transport.DialAddressTimeout(to, timeout)
	case r.refuse:
		return nil, syscall.ECONNREFUSED
	}
	time.Sleep(timeout)
	return nil, os.ErrDeadlineExceeded
}

func withKey(b byte) func(*memberlist.Config) {
	return func(c *memberlist.Config) { c.SecretKey = bytes.Repeat([]byte{b}, 32) }
}

// causes are parts of the texts with which Explain names the probable cause of
// a failure. A result of Explain must contain exactly one.
var causes = []string{"process has ended", "process is paused", "cut off", "wrong address", "wrong encryption key"}

// wantCause checks that text, a result of Explain, names only the given cause.
func wantCause(t *testing.T, text, cause string) {
	t.Helper()
	t.Log(text)
	for _, c := range causes {
		if strings.Contains(text, c) != (c == cause) {
			t.Errorf("the explanation must name %q and no other cause:\n%s", cause, text)
		}
	}
}

// TestLogOfFirstDay starts and restarts nodes as an operator would on the first
// day, and mistypes an address. The log of node a must contain all of it, and
// nothing that sounds like a problem.
func TestLogOfFirstDay(t *testing.T) {
	var log strings.Builder
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		cluster.Nodes["b"].Shutdown() // killed, and restarted at once
		cluster.start("b")
		time.Sleep(5 * time.Second)
		cluster.Pause("c")
		go cluster.Nodes["a"].Join([]string{cluster.Addr("c")})
		time.Sleep(3 * time.Second)
		cluster.Resume("c")
		time.Sleep(time.Minute)
		if err := cluster.Nodes["c"].Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(time.Second) // the log is written in the background
		for _, want := range []string{
			"member joined member=b address=" + cluster.Addr("b"), "member restarted member=b address=" + cluster.Addr("b"),
			"an address to join has not answered yet: is it right? address=" + cluster.Addr("c"), "member left member=c",
		} {
			if strings.Count(log.String(), want+"\n")+strings.Count(log.String(), want+" ") != 1 {
				t.Errorf("the log must contain %q once:\n%s", want, log.String())
			}
		}
		if text := log.String(); regexp.MustCompile("member left .*confirmations").MatchString(text) || strings.Contains(text, "[INFO] memberlist: refuting") {
			t.Errorf("the log contains misleading lines:\n%s", text)
		}
	}, func(c *memberlist.Config) {
		c.TCPTimeout = 10 * time.Second
		if c.Name == "a" {
			c.Logger, c.LogOutput = nil, &log
		}
	})
}

// Two nodes have the same name. The others must say so, and not blame the
// address of either one, or log that the first one has restarted.
func TestExplainSameName(t *testing.T) {
	var log strings.Builder
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		conf := cluster.Config("other")
		conf.Name = "b"
		other, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer other.Shutdown()
		if _, err := other.Join([]string{cluster.Addr("a")}); err != nil {
			t.Log(err)
		}
		time.Sleep(20 * time.Second)
		for _, text := range []string{cluster.Nodes["a"].Explain("b"), cluster.Nodes["a"].Explain(cluster.Addr("other")), other.Explain("b")} {
			if wantCause(t, text, ""); !strings.Contains(text, "Config.Name must be unique") {
				t.Errorf("the explanation does not name the cause: %s", text)
			}
		}
		if problems := cluster.Nodes["a"].Problems(); len(problems) != 1 || !strings.Contains(problems[0].Text, cluster.Addr("other")) {
			t.Errorf("the problems are %v", problems)
		}
		synctest.Wait() // the log is written in the background
		if text := log.String(); !strings.Contains(text, "two nodes have the same name") || strings.Contains(text, "restarted") {
			t.Errorf("the log is misleading:\n%s", text)
		}
	}, func(c *memberlist.Config) {
		if c.Name == "a" {
			c.Logger, c.LogOutput = nil, &log
		}
	})
}

func TestExplainKilled(t *testing.T) {
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		cluster.Nodes["b"].Shutdown() // without Leave, as if the process was killed
		time.Sleep(20 * time.Second)
		for _, observer := range []string{"a", "c"} {
			m := cluster.Nodes[observer]
			wantCause(t, m.Explain("b"), "process has ended")
			if text := m.Explain(" "); !strings.Contains(text, "is missing") {
				t.Errorf("without a name: %s", text)
			}
			m.Shutdown()
			wantCause(t, m.Explain("b"), "process has ended") // the last known cause
		}
	})
}

// In a larger cluster, most members have not probed a failed member themselves.
// They must name the cause nevertheless.
func TestExplainWithoutProbe(t *testing.T) {
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		for i := range 12 {
			cluster.start(fmt.Sprint("x", i))
		}
		time.Sleep(5 * time.Second)
		cluster.Nodes["b"].Shutdown()
		cluster.Pause("c")
		time.Sleep(5 * time.Second)
		for name, m := range cluster.Nodes {
			if name != "b" && name != "c" {
				wantCause(t, m.Explain("b"), "process has ended")
				wantCause(t, m.Explain("c"), "process is paused")
			}
		}
	})
}

func TestExplainCutOff(t *testing.T) {
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		cluster.Partition([]string{"b"}) // isolates b from a and c
		time.Sleep(20 * time.Second)
		for _, observer := range []string{"a", "c"} {
			wantCause(t, cluster.Nodes[observer].Explain("b"), "cut off")
		}
		// Node b considers nodes a and c failed.
		text := cluster.Nodes["b"].Explain("a")
		wantCause(t, text, "cut off")
		if !strings.Contains(text, "this node itself is cut off") {
			t.Errorf("the node that is cut off must not say that the others are:\n%s", text)
		}
		wantCause(t, cluster.Nodes["b"].Explain("b"), "cut off")
	})
}

// lossyTransport is a transport that fails to open the next streams.
type lossyTransport struct {
	*memberlisttest.Transport
	lost *atomic.Int32 // number of these streams
}

func (l lossyTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if l.lost.Add(-1) < 0 {
		return l.Transport.DialAddressTimeout(to, timeout)
	}
	time.Sleep(timeout)
	return nil, os.ErrDeadlineExceeded
}

// A host that accepts no connection looks like one that is down. A single lost
// packet must not have this effect.
func TestExplainPaused(t *testing.T) {
	var lost atomic.Int32
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		cluster.Pause("b")
		time.Sleep(20 * time.Second)
		for _, observer := range []string{"a", "c"} {
			lost.Store(1)
			wantCause(t, cluster.Nodes[observer].Explain("b"), "process is paused")
		}
	}, func(c *memberlist.Config) {
		c.Transport = lossyTransport{c.Transport.(*memberlisttest.Transport), &lost}
	})
}

// Node d advertises an address at which there is no node. Connections to this
// address time out or are refused.
func TestExplainWrongAddress(t *testing.T) {
	longtest.Require(t)
	for _, refuse := range []bool{false, true} {
		setTransport := func(c *memberlist.Config) {
			c.Transport = unroutedTransport{c.Transport.(*memberlisttest.Transport), c.Name == "d", refuse}
		}
		runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
			d := cluster.start("d", setTransport)
			for range 5 { // d may fail and return repeatedly, because it still reaches the others
				time.Sleep(5 * time.Second)
				for _, observer := range []string{"a", "b", "c"} {
					wantCause(t, cluster.Nodes[observer].Explain("d"), "wrong address")
				}
			}
			wantCause(t, d.Explain("d"), "wrong address")
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if err := d.WaitReady(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("WaitReady of a node that cannot be reached: %v", err)
			}
		}, setTransport)
	}
}

func TestExplainWrongKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtualCluster(t)
		a := cluster.start("a", withKey(1))
		d := cluster.start("d", withKey(2))
		synctest.Wait() // node a records the failure after d has received the error
		wantCause(t, a.Explain(cluster.Addr("d")), "wrong encryption key")
		wantCause(t, a.Explain("d"), "wrong encryption key") // node a cannot decrypt the messages, so it does not know the name of their sender
		if text := d.Explain(cluster.Addr("a")); !strings.Contains(text, "could not join") || !strings.Contains(text, "key") {
			t.Errorf("on the node whose join failed: %s", text)
		}
	})
}

// An address stands for the member that had it last, also after the removal of
// that member from the table.
func TestExplainAddressOfRemovedMember(t *testing.T) {
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		a := cluster.Nodes["a"]
		if err := cluster.Nodes["c"].Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		cluster.Nodes["b"].Shutdown()
		cluster.Nodes["c"].Shutdown()
		time.Sleep(10 * time.Minute)
		for name, want := range map[string]string{"b": "b failed", "c": "c left"} {
			if state, _ := nodetest.MemberState(a, name); state != "" {
				t.Fatalf("%s is still in the table: %s", name, state)
			}
			if text := a.Explain(cluster.Addr(name)); !strings.HasPrefix(text, want) {
				t.Errorf("the address of %s: %s", name, text)
			}
		}
		cluster.start("c", withKey(2))
		synctest.Wait() // node a records the failure after c has received the error
		if text := a.Explain(cluster.Addr("c")); !strings.Contains(text, "no encryption key") {
			t.Errorf("the former member hides the refused node: %s", text)
		}
	})
}

// Node b fails and node c leaves. WatchHistory must return the same entries as
// History, although the loop over them begins only afterwards.
func TestHistoryOfFailure(t *testing.T) {
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		a := cluster.Nodes["a"]
		var watched []memberlist.HistoryEntry
		ctx, cancel := context.WithCancel(t.Context())
		events := a.WatchHistory(ctx)
		cluster.Nodes["b"].Shutdown()
		time.Sleep(20 * time.Second)
		cluster.Nodes["c"].Leave(time.Second)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for e := range events {
				watched = append(watched, e)
			}
		}()
		synctest.Wait()
		cancel()
		<-done
		all := a.History("")
		if len(watched) == 0 || !slices.Equal(all[len(all)-len(watched):], watched) {
			t.Errorf("WatchHistory has returned\n%v\ninstead of the end of\n%v", watched, all)
		}
		var kinds []memberlist.HistoryKind
		for _, e := range a.History("b") {
			t.Log(e.String())
			kinds = append(kinds, e.Kind)
		}
		for _, kind := range []memberlist.HistoryKind{memberlist.HistoryJoined, memberlist.HistorySuspected, memberlist.HistoryDied} {
			if !slices.Contains(kinds, kind) {
				t.Errorf("the history of b has no entry %q", kind)
			}
		}
		if left := a.History("c"); left[len(left)-1].Kind != memberlist.HistoryLeft {
			t.Errorf("the history of c ends with %v", left[len(left)-1])
		}
	})
}

func TestStatsOfCluster(t *testing.T) {
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		a := cluster.Nodes["a"]
		a.MemberTable() // begins to record the round-trip time of each member
		cluster.Nodes["b"].Shutdown()
		time.Sleep(5 * time.Second)
		s := a.Stats()
		if s.Members[memberlist.StateAlive] != 2 || s.Members[memberlist.StateDead] != 1 || !s.Ready {
			t.Errorf("members %v, ready %v", s.Members, s.Ready)
		}
		// Node a probes every 100 ms, and the test has lasted 25 s. The
		// simulated network has no delay, so all round-trip times are in the
		// first bucket, from 0 to 50 µs. Quantile returns the middle of this
		// bucket.
		if s.Probes < 100 || s.FailedProbes == 0 || s.Suspicions == 0 || s.RTT.Count < 100 || s.RTT.Quantile(0.5) != 25*time.Microsecond {
			t.Errorf("probes %d, failed %d, suspicions %d, RTT %v", s.Probes, s.FailedProbes, s.Suspicions, s.RTT)
		}
		for name, n := range map[string]uint64{
			"packets in": s.Packets.In, "packets out": s.Packets.Out, "bytes in": s.Packets.InBytes, "bytes out": s.Packets.OutBytes,
			"streams in": s.Streams.In, "streams out": s.Streams.Out, "stream bytes in": s.Streams.InBytes, "stream bytes out": s.Streams.OutBytes,
		} {
			if n == 0 {
				t.Errorf("%s: 0", name)
			}
		}
		var rows []string
		for _, r := range a.MemberTable() {
			rows = append(rows, fmt.Sprint(r.Node.Name, " ", r.Node.State, " ", time.Since(r.Since).Round(5*time.Second)))
		}
		slices.Sort(rows)
		if got := strings.Join(rows, ", "); got != "a alive 25s, b dead 5s, c alive 25s" {
			t.Errorf("member table: %s", got)
		}
	})
}

func TestHistogramQuantile(t *testing.T) {
	// Two durations from 50 to 100 µs, and two from 200 to 400 µs.
	h := memberlist.Histogram{Buckets: [16]uint64{0, 2, 0, 2}, Count: 4}
	for q, want := range map[float64]time.Duration{0.25: 75, 0.5: 100, 0.75: 300, 1: 400} { // in µs
		if got := h.Quantile(q); got != want*time.Microsecond {
			t.Errorf("quantile %v is %v instead of %d µs", q, got, want)
		}
	}
	if h.Quantile(95) != h.Quantile(0.95) || h.Quantile(1000) != h.Quantile(1) {
		t.Error("a q above 1 is not a percentage")
	}
	if got := new(memberlist.Histogram).Quantile(0.5); got != 0 {
		t.Errorf("without durations: %v", got)
	}
	for bucket, want := range map[int]time.Duration{-1: 0, 0: 50, 1: 100, 15: 50 << 15, 16: 50 << 15, 1000: 50 << 15} { // in µs
		if got := h.Bound(bucket); got != want*time.Microsecond {
			t.Errorf("the bound of bucket %d is %v instead of %d µs", bucket, got, want)
		}
	}
}

func TestWaitReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtualCluster(t)
		begun := time.Now()
		a := cluster.start("a")
		if err := a.WaitReady(t.Context()); err != nil || time.Since(begun) != 10*time.Second {
			t.Errorf("the first node: %v after %v, want nil after 10s without other nodes", err, time.Since(begun))
		}
		begun = time.Now()
		b := cluster.start("b")
		if err := b.WaitReady(t.Context()); err != nil || time.Since(begun) > time.Second {
			t.Errorf("the second node: %v after %v, want nil within 1s", err, time.Since(begun))
		}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		b.Leave(time.Second) // node b is no longer ready
		if err := b.WaitReady(canceled); !errors.Is(err, context.Canceled) {
			t.Errorf("after Leave: %v", err)
		}
		if err := a.WaitReady(canceled); err != nil {
			t.Errorf("a ready node with a canceled context: %v", err)
		}
		a.Shutdown()
		if err := a.WaitReady(t.Context()); !errors.Is(err, memberlist.ErrShutdown) {
			t.Errorf("after Shutdown: %v", err)
		}
	})
}

func TestFetchMembers(t *testing.T) {
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		cluster.Nodes["b"].Shutdown()
		time.Sleep(5 * time.Second)
		conf := cluster.Config("client")
		nodes, err := memberlist.FetchMembers(t.Context(), conf, cluster.Addr("a"))
		var got []string
		for _, n := range nodes {
			got = append(got, n.Name+" "+n.State.String())
		}
		slices.Sort(got)
		if text := strings.Join(got, ", "); err != nil || text != "a alive, b dead, c alive" {
			t.Errorf("got %s, %v", text, err)
		}
		time.Sleep(5 * time.Second)
		if n := cluster.Nodes["a"].NumMembers(); n != 2 {
			t.Errorf("a has %d members after FetchMembers, want 2: the client is no member", n)
		}
		if _, err := memberlist.FetchMembers(t.Context(), conf, cluster.Addr("unknown")); err == nil {
			t.Error("no error for an address without a node")
		}
	})
}

// failedHost is a transport that gets no answer from 127.0.0.9.
type failedHost struct{ *memberlisttest.Transport }

func (f failedHost) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if strings.HasPrefix(to.Addr, "127.0.0.9:") {
		time.Sleep(timeout)
		return nil, os.ErrDeadlineExceeded
	}
	return f.Transport.DialAddressTimeout(to, timeout)
}

// A host name has two addresses, and the first one does not answer. FetchMembers
// must leave time for the second one.
func TestFetchMembersFromSecondAddress(t *testing.T) {
	_, _ = net.LookupHost("localhost") // package net then creates its channels outside of the synctest bubble
	defer func(old *net.Resolver) { net.DefaultResolver = old }(net.DefaultResolver)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			conn := &dns.Conn{Conn: server}
			query, err := conn.ReadMsg()
			if err != nil {
				return
			}
			reply := new(dns.Msg).SetReply(query)
			for _, addr := range []string{"127.0.0.9", "127.0.0.1"} {
				if query.Question[0].Qtype == dns.TypeA {
					head := dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}
					reply.Answer = append(reply.Answer, &dns.A{Hdr: head, A: net.ParseIP(addr)})
				}
			}
			_ = conn.WriteMsg(reply)
		}()
		return client, nil
	}}
	runThreeNodes(t, func(t *testing.T, cluster *virtualCluster) {
		conf := cluster.Config("client")
		conf.DNSConfigPath, conf.Transport = "", failedHost{conf.Transport.(*memberlisttest.Transport)}
		_, port, _ := net.SplitHostPort(cluster.Addr("a"))
		if nodes, err := memberlist.FetchMembers(t.Context(), conf, "members.test.:"+port); len(nodes) != 3 {
			t.Errorf("%d members, %v", len(nodes), err)
		}
	})
}
