package memberlisttest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// narrow is a bandwidth at which 1,000 bytes take 10 ms.
const narrow = 800 * memberlisttest.Kbit

// transfer begins to send size bytes over a new stream. The returned function
// checks that they arrive unchanged, and take the given time within 5 %.
func (network *testNetwork) transfer(from, to string, size int) (expect func(time.Duration)) {
	sent := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(sent)
	dialed, accepted := network.openStream(from, to)
	// The delay lets the test dial its other streams first. They would wait in
	// the queue that this one fills, which would give this one a head start.
	const delay = 20 * time.Millisecond
	begun, took := time.Now().Add(delay), make(chan time.Duration, 1)
	time.AfterFunc(delay, func() {
		dialed.Write(sent)
		dialed.Close()
	})
	go func() {
		if got, err := io.ReadAll(accepted); err != nil || !bytes.Equal(got, sent) {
			network.t.Errorf("%s has read %d bytes, not the %d of %s: %v", to, len(got), size, from, err)
		}
		took <- time.Since(begun)
	}()
	return func(want time.Duration) {
		network.t.Helper()
		if got := <-took; (got - want).Abs() > want/20 {
			network.t.Errorf("%d bytes from %s to %s take %v, want %v", size, from, to, got, want)
		}
	}
}

func TestFullQueueDropsDatagrams(t *testing.T) {
	for queue, want := range map[time.Duration]int{0: 10, 30 * time.Millisecond: 3, time.Microsecond: 1} {
		inBubble(t, func(t *testing.T, network *testNetwork) {
			network.SetAll(memberlisttest.Conditions{Latency: time.Second, Bandwidth: narrow, Queue: queue})
			for range 2 { // an idle link saves up nothing
				due := time.Now().Add(time.Second)
				for range 50 {
					network.write("a", "b", strings.Repeat("x", 1000))
				}
				time.Sleep(time.Minute)
				packets := network.node["b"].PacketCh()
				if len(packets) != want {
					t.Fatalf("a queue of %v passes %d datagrams, want %d", queue, len(packets), want)
				}
				for i := range want {
					due = due.Add(10 * time.Millisecond)
					if late := (<-packets).Timestamp.Sub(due); late != 0 {
						t.Errorf("datagram %d is %v late", i, late)
					}
				}
			}
		})
	}
}

func TestStreamsShareBandwidth(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Jitter: time.Millisecond, Bandwidth: narrow})
		long, short := network.transfer("a", "b", 800_000), network.transfer("a", "b", 200_000)
		back, beside := network.transfer("b", "a", 300_000), network.transfer("a", "c", 300_000)
		short(4 * time.Second)
		long(10 * time.Second)
		back(3 * time.Second)
		beside(3 * time.Second)
	})
}

func TestBandwidthBlocksWriter(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Bandwidth: narrow})
		dialed, accepted := network.openStream("a", "b")
		go io.Copy(io.Discard, accepted)
		dialed.SetDeadline(time.Now().Add(time.Second))
		n, err := dialed.Write(make([]byte, 1<<20))
		if passed := n - 256<<10; passed < 98_000 || passed > 100_000 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%d bytes beyond the buffer are written in a second: %v", passed, err)
		}
		accepted.Close() // the rest takes no bandwidth
		network.transfer("a", "b", 200_000)(2 * time.Second)
	})
}

func TestStreamsAndDatagramsShareQueue(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Bandwidth: narrow})
		stream := network.transfer("a", "b", 200_000)
		for range 100 { // half of the bandwidth
			time.Sleep(20 * time.Millisecond)
			network.write("a", "b", strings.Repeat("x", 1000))
		}
		begun := time.Now()
		network.openStream("b", "a")
		if took := time.Since(begun); took < 50*time.Millisecond || took > 100*time.Millisecond {
			t.Errorf("a dial takes %v, want the wait in a half-full queue", took)
		}
		stream(3 * time.Second)
		if got := len(network.node["b"].PacketCh()); got != 100 {
			t.Errorf("%d of 100 datagrams have arrived", got)
		}
	})
}

func TestBandwidthChangesDuringTransfer(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetAll(memberlisttest.Conditions{Bandwidth: narrow})
		stream := network.transfer("a", "b", 300_000)
		time.Sleep(time.Second)
		network.Partition([]string{"a"})
		time.Sleep(time.Second)
		network.Heal()
		network.SetAll(memberlisttest.Conditions{Bandwidth: 2 * narrow})
		stream(3 * time.Second)

		stream = network.transfer("a", "b", 1_000_000)
		time.Sleep(2 * time.Second)
		network.SetAll(memberlisttest.Conditions{})
		stream(2 * time.Second)
	})
}

func TestPeersShareLine(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.SetLine("a", memberlisttest.Line{Up: narrow, Down: 2 * narrow})
		network.SetAll(memberlisttest.Conditions{Bandwidth: 4 * narrow})
		for ends, want := range map[string]time.Duration{
			"ab": 8 * time.Second, "ac": 8 * time.Second,
			"ba": 4 * time.Second, "ca": 4 * time.Second,
			"bc": time.Second, "aa": 0,
		} {
			defer network.transfer(ends[:1], ends[1:], 400_000)(want)
		}
	})
}

func TestLineWithoutUnit(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "Down is 2 bit/s") {
			t.Errorf("SetLine panics with %s", got)
		}
	}()
	testbed.Network(t).SetLine("a", memberlisttest.Line{Down: 2})
}

func TestNoUDP(t *testing.T) {
	inBubble(t, func(t *testing.T, network *testNetwork) {
		network.Link("a", "b").Set(memberlisttest.Conditions{NoUDP: true})
		if got := network.openDirections(); got != "ac ba bc ca cb" {
			t.Errorf("datagrams pass in the directions %s", got)
		}
		network.transfer("a", "b", 1000)(0)
	})
}
