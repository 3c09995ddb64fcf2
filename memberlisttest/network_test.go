package memberlisttest_test

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestMain(m *testing.M) {
	longtest.SeedSamples()
	longtest.WaitTogether()
	goleak.VerifyTestMain(m)
}

// TestNotesAfterPartition runs the test in example_test.go. The documentation
// shows that file as an example, so it must not contain a test function itself.
func TestNotesAfterPartition(t *testing.T) { testNotesAfterPartition(t) }

func TestNotes(t *testing.T) { testNotes(t) }

// testNetwork is a network with the nodes a, b and c. It is used in a synctest
// bubble, in which time is simulated.
type testNetwork struct {
	*memberlisttest.Network
	t    *testing.T
	node map[string]*memberlisttest.Transport // the transport of each node, by name
}

// newTestNetwork creates a testNetwork. The seed determines its random faults.
func newTestNetwork(t *testing.T, seed uint64) *testNetwork {
	network := &testNetwork{memberlisttest.NewNetwork(t, memberlisttest.WithSeed(seed)), t, make(map[string]*memberlisttest.Transport)}
	for _, name := range []string{"a", "b", "c"} {
		network.node[name] = network.Transport(name)
	}
	return network
}

// inBubble calls f with a new testNetwork in a synctest bubble.
func inBubble(t *testing.T, f func(t *testing.T, network *testNetwork)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, newTestNetwork(t, 1)) })
}

// write sends a datagram.
func (network *testNetwork) write(from, to, text string) {
	network.t.Helper()
	if _, err := network.node[from].WriteTo([]byte(text), network.Addr(to)); err != nil {
		network.t.Errorf("write from %s to %s: %v", from, to, err)
	}
}

// newDatagrams returns the datagrams that a node has received since the
// previous call, in order and separated by spaces.
func (network *testNetwork) newDatagrams(name string) string {
	synctest.Wait()
	var got []string
	for len(network.node[name].PacketCh()) > 0 {
		got = append(got, string((<-network.node[name].PacketCh()).Buf))
	}
	return strings.Join(got, " ")
}

// expectDatagrams checks which datagrams a node has received since the previous
// call. The expected ones are given in order, separated by spaces.
func (network *testNetwork) expectDatagrams(name, want string) {
	network.t.Helper()
	if got := network.newDatagrams(name); got != want {
		network.t.Errorf("%s received %q, want %q", name, got, want)
	}
}

// openStream opens a stream and returns both ends, which are closed when the
// test ends.
func (network *testNetwork) openStream(from, to string) (dialed, accepted net.Conn) {
	network.t.Helper()
	dialed, err := network.node[from].DialTimeout(network.Addr(to), time.Minute)
	if err != nil {
		network.t.Fatalf("dial from %s to %s: %v", from, to, err)
	}
	accepted = <-network.node[to].StreamCh()
	network.t.Cleanup(func() { dialed.Close(); accepted.Close() })
	return dialed, accepted
}

// openDirections sends a datagram from each node to each other node. It returns
// the directions in which the datagrams arrive. For example, "ab ba" means from
// a to b and from b to a.
func (network *testNetwork) openDirections() string {
	var open []string
	for _, from := range []string{"a", "b", "c"} {
		for _, to := range []string{"a", "b", "c"} {
			network.write(from, to, "x")
			if network.newDatagrams(to) != "" && from != to {
				open = append(open, from+to)
			}
		}
	}
	return strings.Join(open, " ")
}

// TestLatency checks the delay of datagrams and streams on a link that is slow
// in one direction.
func TestLatency(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.Link("a", "b").Set(memberlisttest.Conditions{Latency: 30 * time.Millisecond})
		previous := time.Now()
		checkTime := func(what string, want time.Duration) { // checks the time since the previous call
			t.Helper()
			if got := time.Since(previous); got != want {
				t.Errorf("%s after %v, want %v", what, got, want)
			}
			previous = time.Now()
		}
		network.write("a", "b", "slow")
		p := <-network.node["b"].PacketCh()
		checkTime("a datagram arrives", 30*time.Millisecond)
		if !p.Timestamp.Equal(time.Now()) || p.From.String() != network.Addr("a") {
			t.Errorf("received at %v from %v", p.Timestamp, p.From)
		}
		network.write("b", "a", "fast")
		<-network.node["a"].PacketCh()
		checkTime("the answer arrives", 0)
		dialed, accepted := network.openStream("a", "b")
		checkTime("a stream is open", 30*time.Millisecond) // one round trip
		fmt.Fprint(dialed, "hello")
		dialed.Close()
		if b, err := io.ReadAll(accepted); string(b) != "hello" || err != nil {
			t.Errorf("read %q: %v", b, err)
		}
		checkTime("a stream is read", 30*time.Millisecond)
	})
}

// TestJitterReordersOnlyDatagrams checks that random delays change the order of
// datagrams, but not that of data in a stream.
func TestJitterReordersOnlyDatagrams(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Latency: 10 * time.Millisecond, Jitter: 10 * time.Millisecond})
		dialed, accepted := network.openStream("a", "b")
		start := time.Now()
		var sent []string
		for i := range 50 {
			sent = append(sent, fmt.Sprint(i))
			network.write("a", "b", fmt.Sprint(i))
			fmt.Fprintf(dialed, "%d ", i)
		}
		dialed.Close()
		time.Sleep(10*time.Millisecond - 1) // until 1 ns before the minimum delay ends
		network.expectDatagrams("b", "")
		time.Sleep(10*time.Millisecond + 1) // until the maximum delay ends
		got := strings.Fields(network.newDatagrams("b"))
		if len(got) != 50 || strings.Join(got, " ") == strings.Join(sent, " ") {
			t.Errorf("no datagram was reordered: %v", got)
		}
		b, err := io.ReadAll(accepted)
		if strings.Join(strings.Fields(string(b)), " ") != strings.Join(sent, " ") || err != nil {
			t.Errorf("read %q from the stream: %v", b, err)
		}
		if took := time.Since(start); took > 20*time.Millisecond {
			t.Errorf("took %v, want at most 20ms", took)
		}
	})
}

// TestSeedRepeatsLossAndDuplicates checks that with the same seed the same
// datagrams are lost and duplicated, even if there is other traffic.
func TestSeedRepeatsLossAndDuplicates(t *testing.T) {
	run := func(seed uint64, otherTraffic bool) (got string) {
		synctest.Test(t, func(t *testing.T) {
			network := newTestNetwork(t, seed)
			network.SetAll(memberlisttest.Conditions{Loss: 0.3, Duplicate: 0.2})
			for i := range 500 {
				network.write("a", "b", fmt.Sprint(i))
				if otherTraffic {
					network.write("c", "a", "x")
				}
			}
			got = network.newDatagrams("b")
		})
		return got
	}
	first := run(7, false)
	if again := run(7, true); again != first {
		t.Error("the same seed gave different results")
	}
	if other := run(8, false); other == first {
		t.Error("different seeds gave the same result")
	}
	distinct := map[string]bool{}
	all := strings.Fields(first)
	for _, text := range all {
		distinct[text] = true
	}
	if n := len(distinct); n < 300 || n > 400 { // 30 % of 500 are lost
		t.Errorf("%d of 500 arrived, want about 350", n)
	}
	if n := len(all) - len(distinct); n < 40 || n > 100 { // 20 % of about 350 are duplicated
		t.Errorf("%d of %d arrived twice, want about 70", n, len(distinct))
	}
}

// TestSeedRepeatsStreamDelays checks that with the same seed the data of
// streams has the same delays.
func TestSeedRepeatsStreamDelays(t *testing.T) {
	run := func() (took string) {
		inBubble(t, func(t *testing.T, network *testNetwork) {
			var dialed, accepted [8]net.Conn // the ends of eight streams
			for i := range dialed {
				dialed[i], accepted[i] = network.openStream("a", "b")
			}
			network.SetAll(memberlisttest.Conditions{Jitter: time.Second})
			start := time.Now()
			for _, conn := range dialed {
				fmt.Fprint(conn, "x")
			}
			for _, conn := range accepted {
				conn.Read(make([]byte, 1))
				took += fmt.Sprint(time.Since(start), " ")
			}
		})
		return took
	}
	first := run()
	for range 20 { // SetAll changes the streams in a random order, which must not affect the delays
		if again := run(); again != first {
			t.Fatalf("the same seed gave different results:\n%s\n%s", first, again)
		}
	}
}

// TestPartition checks which nodes can communicate with different partitions,
// and that Heal ends each of them.
func TestPartition(t *testing.T) {
	type groups = [][]string
	for _, c := range []struct {
		name   string
		groups groups
		open   string // see openDirections
	}{
		{"two groups", groups{{"a", "b"}, {"c"}}, "ab ba"},
		{"one isolated node", groups{{"b"}}, "ac ca"},
		{"node in two groups", groups{{"a", "b"}, {"b", "c"}}, "ab ba bc cb"},
		{"three isolated nodes", groups{{"a"}, {"b"}, {"c"}}, ""},
		{"no groups", nil, "ab ac ba bc ca cb"},
		{"empty group", groups{{}}, "ab ac ba bc ca cb"},
	} {
		inBubble(t, func(t *testing.T, network *testNetwork) {
			network.Partition([]string{"a"}, []string{"b"}, []string{"c"}) // is replaced by the next call
			network.Partition(c.groups...)
			if got := network.openDirections(); got != c.open {
				t.Errorf("%s: open directions %q, want %q", c.name, got, c.open)
			}
			network.Heal()
			if got := network.openDirections(); got != "ab ac ba bc ca cb" {
				t.Errorf("%s, after Heal: open directions %q", c.name, got)
			}
		})
	}
}

// TestCut tests a link that is cut in one direction. A loss of 100 % must have
// the same effect.
func TestCut(t *testing.T) {
	for _, cut := range []memberlisttest.Conditions{{Cut: true}, {Loss: 1}} {
		testCut(t, cut)
	}
}

// testCut runs TestCut with one kind of cut.
func testCut(t *testing.T, cut memberlisttest.Conditions) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.Link("a", "b").Set(cut)
		if got := network.openDirections(); got != "ac ba bc ca cb" {
			t.Errorf("open directions %q", got)
		}
		for _, direction := range []string{"ab", "ba"} { // both fail, because a stream needs both directions
			start := time.Now()
			_, err := network.node[direction[:1]].DialTimeout(network.Addr(direction[1:]), time.Second)
			if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != time.Second {
				t.Errorf("dial %s: %v after %v", direction, err, time.Since(start))
			}
		}
		time.AfterFunc(time.Second, func() { network.Link("a", "b").Set(memberlisttest.Conditions{}) })
		start := time.Now()
		network.openStream("a", "b")
		if took := time.Since(start); took != time.Second {
			t.Errorf("dialing took %v, want 1s, when the cut ends", took)
		}
	})
}

// TestStreamBlocksDuringPartition writes data to a stream during a partition.
// The data must arrive when the partition ends.
func TestStreamBlocksDuringPartition(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		dialed, accepted := network.openStream("a", "b")
		fmt.Fprint(dialed, "left ")
		network.Partition([]string{"a"})
		fmt.Fprint(dialed, "held")
		dialed.Close()
		buf := make([]byte, 100)
		if n, err := accepted.Read(buf); string(buf[:n]) != "left " || err != nil {
			t.Errorf("data sent before the partition: %q, %v", buf[:n], err)
		}
		accepted.SetReadDeadline(time.Now().Add(time.Second))
		if n, err := accepted.Read(buf); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read during the partition: %q, %v", buf[:n], err)
		}
		accepted.SetReadDeadline(time.Time{})
		time.AfterFunc(time.Minute, network.Heal)
		start := time.Now()
		if b, err := io.ReadAll(accepted); string(b) != "held" || err != nil {
			t.Errorf("data sent during the partition: %q, %v", b, err)
		}
		if took := time.Since(start); took != time.Minute+time.Millisecond {
			t.Errorf("the data arrived after %v", took)
		}
	})
}

// TestPauseHoldsTrafficBack pauses one of two nodes. All data between them must
// arrive after the pause, and none before.
func TestPauseHoldsTrafficBack(t *testing.T) {
	for _, paused := range []string{"a", "b"} {
		inBubble(t, func(t *testing.T, network *testNetwork) {
			dialed, accepted := network.openStream("a", "b")
			network.Pause(paused)
			for _, text := range []string{"1", "2", "3"} {
				network.write("a", "b", text)
				network.write("b", "a", text)
			}
			fmt.Fprint(dialed, "there")
			fmt.Fprint(accepted, "back")
			for _, end := range []net.Conn{dialed, accepted} {
				end.SetReadDeadline(time.Now().Add(time.Minute))
				if _, err := end.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("read while %s is paused: %v", paused, err)
				}
				end.SetReadDeadline(time.Time{})
			}
			network.expectDatagrams("a", "")
			network.expectDatagrams("b", "")
			network.Resume(paused)
			network.expectDatagrams("a", "1 2 3")
			network.expectDatagrams("b", "1 2 3")
			for end, want := range map[net.Conn]string{dialed: "back", accepted: "there"} {
				buf := make([]byte, 10)
				if n, err := end.Read(buf); string(buf[:n]) != want || err != nil {
					t.Errorf("after the pause of %s: read %q, %v", paused, buf[:n], err)
				}
			}
		})
	}
}

// TestDialWhilePaused checks that a paused node cannot open a stream. Other
// nodes can open a stream to it, but it reads the data only after the pause.
func TestDialWhilePaused(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.Pause("b")
		if _, err := network.node["b"].DialTimeout(network.Addr("a"), time.Minute); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("dial from the paused node: %v", err)
		}
		if _, err := network.node["b"].DialTimeout(network.Addr("a"), 5); err == nil || !strings.Contains(err.Error(), "5*time.Second") {
			t.Errorf("a timeout without a unit: %v", err)
		}
		dialed, accepted := network.openStream("a", "b")
		fmt.Fprint(dialed, "hello")
		time.AfterFunc(time.Minute, func() { network.Resume("b") })
		start, buf := time.Now(), make([]byte, 10)
		n, err := accepted.Read(buf)
		if took := time.Since(start); string(buf[:n]) != "hello" || err != nil || took != time.Minute {
			t.Errorf("the paused node read %q after %v: %v", buf[:n], took, err)
		}
	})
}

// TestPauseBuffersAreLimited checks that at most 1,024 datagrams are held back
// during a pause.
func TestPauseBuffersAreLimited(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		for _, paused := range []string{"a", "b"} {
			network.Pause(paused)
			for range 5000 {
				network.write("a", "b", "x")
			}
			network.Resume(paused)
			if n := len(strings.Fields(network.newDatagrams("b"))); n == 0 || n > 1024 {
				t.Errorf("%d datagrams were held back while %s was paused", n, paused)
			}
		}
	})
}

// TestRefuseAndBreakAfter tests links that refuse streams, and links that reset
// a stream after five bytes.
func TestRefuseAndBreakAfter(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.Link("a", "b").Set(memberlisttest.Conditions{Refuse: 1})
		if _, err := network.node["a"].DialTimeout(network.Addr("b"), time.Minute); err == nil {
			t.Error("a stream was opened despite Refuse")
		}
		network.openStream("b", "a") // the opposite link refuses nothing

		network.Link("a", "b").Set(memberlisttest.Conditions{BreakAfter: 5, Latency: time.Millisecond})
		dialed, accepted := network.openStream("a", "b")
		fmt.Fprint(accepted, "longer than five") // has no limit, but is lost when the stream is reset
		if n, err := fmt.Fprint(dialed, "broken off"); n != 5 || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
		if b, err := io.ReadAll(accepted); string(b) != "broke" || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read %q: %v", b, err)
		}
		if _, err := dialed.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read from the broken stream: %v", err)
		}
		if _, err := accepted.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("write to the broken stream: %v", err)
		}
	})
}

// TestBreakResetsOpenStreams checks that Break resets the streams between two
// nodes, and no others.
func TestBreakResetsOpenStreams(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		dialed, accepted := network.openStream("a", "b")
		other, _ := network.openStream("a", "c")
		fmt.Fprint(dialed, "never read")
		network.Partition([]string{"a"}) // Break must work during a partition, too
		time.AfterFunc(time.Second, func() { network.Break("b", "a") })
		if _, err := dialed.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("blocked Read: %v", err)
		}
		if _, err := accepted.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("later Read: %v", err)
		}
		if _, err := other.Write([]byte("x")); err != nil {
			t.Errorf("stream to another node: %v", err)
		}
	})
}

// TestShutdownClosesStreams shuts down node b. All streams of b must then be
// closed, but not the streams between other nodes. A new node b is attached. A
// second Shutdown of the old node must not close the streams of the new one.
func TestShutdownClosesStreams(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		_, endAtA := network.openStream("b", "a")
		endAtC, _ := network.openStream("c", "b")
		other, _ := network.openStream("a", "c")
		old := network.node["b"]
		time.AfterFunc(time.Second, func() { old.Shutdown() })
		for _, end := range []net.Conn{endAtA, endAtC} {
			end.SetReadDeadline(time.Now().Add(time.Minute))
			if _, err := end.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("blocked Read returned %v, want io.EOF after the other node's Shutdown", err)
			}
		}
		if _, err := other.Write([]byte("x")); err != nil {
			t.Errorf("stream between other nodes: %v", err)
		}
		synctest.Wait() // until Shutdown has returned, which frees the name
		network.node["b"] = network.Transport("b")
		_, endAtA = network.openStream("b", "a")
		old.Shutdown()
		endAtA.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := endAtA.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a repeated Shutdown of the old transport closed a stream of the new one: %v", err)
		}
	})
}

// TestCrashedNodeSendsNothing lets a node write to all its streams as soon as
// it notices the end of one. A goodbye that got through would hide the crash.
func TestCrashedNodeSendsNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		var own, others []net.Conn
		for range 500 {
			dialed, accepted := network.openStream("a", "b")
			own, others = append(own, accepted), append(others, dialed)
		}
		for i, conn := range own {
			go func() {
				conn.Read(make([]byte, 1))
				own[(i+1)%len(own)].Write([]byte("goodbye"))
			}()
		}
		synctest.Wait()
		network.Crash("b")
		for _, conn := range others {
			if got, _ := io.ReadAll(conn); len(got) > 0 {
				t.Fatalf("a received %q from b after its crash", got)
			}
		}
	})
}

// TestRestartedNodeKeepsAddress shuts down a node and attaches another one with
// the same name. It must have the same address, and must not receive datagrams
// that were sent before.
func TestRestartedNodeKeepsAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Latency: time.Second})
		before := network.Addr("b")
		network.write("a", "b", "to the first")
		network.node["b"].Shutdown()
		network.write("a", "b", "to no node")
		start := time.Now()
		const roundTrip = 2 * time.Second
		if _, err := network.node["a"].DialTimeout(network.Addr("b"), time.Minute); err == nil || time.Since(start) != roundTrip {
			t.Errorf("dial to a node that has shut down: %v after %v", err, time.Since(start))
		}
		old := network.node["b"]
		network.node["b"] = network.Transport("b")
		if got := network.Addr("b"); got != before {
			t.Errorf("address %s after a restart, want %s", got, before)
		}
		time.Sleep(time.Minute)
		network.expectDatagrams("b", "")
		if n := len(old.PacketCh()); n != 0 {
			t.Errorf("%d datagrams arrived after Shutdown", n)
		}
		network.write("a", "b", "to the second")
		time.Sleep(time.Second)
		network.expectDatagrams("b", "to the second")
		defer func() {
			if recover() == nil {
				t.Error("Transport did not panic for a name in use")
			}
		}()
		network.Transport("b")
	})
}

// TestSettingsApplyToFutureNodes checks that a pause and the conditions of a
// link can be set before the nodes are attached.
func TestSettingsApplyToFutureNodes(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.Pause("d")
		slow := memberlisttest.Conditions{Latency: time.Second}
		network.Link("a", "e").Set(slow)
		if got := network.Link("a", "e").Conditions(); got != slow {
			t.Errorf("set %+v, got %+v", slow, got)
		}
		for _, name := range []string{"d", "e"} {
			network.node[name] = network.Transport(name)
			network.write("a", name, "x")
			network.expectDatagrams(name, "")
		}
		network.Resume("d")
		network.expectDatagrams("d", "x")
		time.Sleep(time.Second)
		network.expectDatagrams("e", "x")
	})
}

// TestDatagramSizeLimit checks that a datagram may have at most 65,507 bytes,
// like a UDP datagram over IPv4.
func TestDatagramSizeLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		if _, err := network.node["a"].WriteTo(make([]byte, 65508), network.Addr("b")); !errors.Is(err, memberlist.ErrMessageTooLarge) {
			t.Errorf("datagram over the limit: %v", err)
		}
		network.write("a", "b", strings.Repeat("x", 65507))
		network.expectDatagrams("b", strings.Repeat("x", 65507))
		if _, err := network.node["a"].WriteTo([]byte("x"), "10.0.0.1:1"); err != nil {
			t.Errorf("datagram to an unknown address: %v", err)
		}
	})
}

// TestCloseUnblocksAll checks that closing the network ends all blocked reads
// and dials, and that it can be closed twice.
func TestCloseUnblocksAll(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Latency: time.Second})
		dialed, accepted := network.openStream("a", "b")
		network.write("a", "b", "on its way")
		network.Partition([]string{"c"}) // blocks the dial to c
		var waiting sync.WaitGroup
		for _, end := range []net.Conn{dialed, accepted} {
			waiting.Go(func() { end.Read(make([]byte, 1)) })
		}
		waiting.Go(func() { network.node["a"].DialTimeout(network.Addr("c"), 0) }) // without a timeout
		synctest.Wait()
		network.Close()
		network.Close()
		waiting.Wait()
		time.Sleep(time.Minute)
		network.expectDatagrams("b", "")
		late := network.Transport("late")
		if _, err := late.WriteTo([]byte("x"), network.Addr("a")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("write from a node attached after Close: %v", err)
		}
	})
}

// TestConcurrentChanges changes the faults while nodes send data. It is a test
// for the race detector. It runs in real time.
func TestConcurrentChanges(t *testing.T) {
	n := testbed.Network(t)
	allFaults := memberlisttest.Conditions{Latency: 50 * time.Microsecond, Jitter: 100 * time.Microsecond, Loss: 0.1, Duplicate: 0.1, Refuse: 0.1, BreakAfter: 3000}
	names := []string{"a", "b", "c"}
	var work sync.WaitGroup
	for i, name := range names {
		tr := n.Transport(name)
		to := memberlist.Address{Addr: n.Addr(names[(i+1)%3]), Name: names[(i+1)%3]}
		work.Go(func() {
			for range 100 {
				tr.WriteToAddress([]byte("datagram"), to)
				if conn, err := tr.DialAddressTimeout(to, 5*time.Millisecond); err == nil {
					conn.SetDeadline(time.Now().Add(5 * time.Millisecond))
					conn.Write(make([]byte, 4000))
					conn.Close()
				}
				select {
				case <-tr.PacketCh():
				case conn := <-tr.StreamCh():
					conn.SetDeadline(time.Now().Add(5 * time.Millisecond))
					io.Copy(io.Discard, conn)
					conn.Close()
				default:
				}
			}
		})
	}
	for i := range 100 {
		n.SetAll(allFaults)
		n.Link("a", "b").Set(memberlisttest.Conditions{Cut: i%2 == 0})
		n.Partition([]string{names[i%3]})
		n.Pause(names[i%3])
		n.Break("a", "b")
		time.Sleep(100 * time.Microsecond)
		n.Resume(names[i%3])
		n.Heal()
		n.SetAll(memberlisttest.Conditions{})
	}
	work.Wait()
}

// Set and SetAll refuse numbers without a unit, and percentages.
func TestInvalidConditions(t *testing.T) {
	for want, c := range map[string]memberlisttest.Conditions{
		"":                      {Latency: 50 * time.Microsecond, Jitter: time.Second, Loss: 1, Duplicate: 0.5},
		"Latency is 20ns":       {Latency: 20},
		"Jitter is -1s":         {Jitter: -time.Second},
		"Loss is 5,":            {Loss: 5},
		"Duplicate is NaN":      {Duplicate: math.NaN()},
		"Refuse is -0.1":        {Refuse: -0.1},
		"BreakAfter is negat":   {BreakAfter: -1},
		"Bandwidth is 10 bit/s": {Bandwidth: 10},
		"Queue is 64ns":         {Queue: 64},
	} {
		network := testbed.Network(t)
		for _, set := range []func(memberlisttest.Conditions){network.SetAll, network.Link("a", "b").Set} {
			got := func() (text string) {
				defer func() {
					if r := recover(); r != nil {
						text = r.(string)
					}
				}()
				set(c)
				return ""
			}()
			if (got == "") != (want == "") || !strings.Contains(got, want) {
				t.Errorf("%+v: got %q, want %q", c, got, want)
			}
		}
	}
}
