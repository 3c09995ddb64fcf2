package packet

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/task"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// writeFunc is a Writer.
type writeFunc func(b []byte, to swim.Peer) error

func (f writeFunc) WritePacket(b []byte, to swim.Peer) error { return f(b, to) }

// admitAll admits each member. Its other methods must not be called.
type admitAll struct{ engine.Admission }

func (admitAll) Admit(context.Context, *wire.Alive) (bool, error) { return true, nil }

// newTestEndpoint returns an Endpoint whose goroutines end with the test.
func newTestEndpoint(t *testing.T, o Options) *Endpoint {
	t.Helper()
	o.Metrics, o.Tasks, o.Calls = telemetry.New(nil), task.NewGroup(), task.NewGroup()
	o.Log = logging.NewLimiter(slog.New(slog.DiscardHandler))
	o.Admission, o.Keys = admitAll{}, func() []*wire.Key { return nil }
	o.Size = 1400
	e := New(o)
	e.Connect(engine.New(engine.Options{}))
	e.sendQueue.isMember = func(swim.Peer) bool { return true }
	t.Cleanup(func() { o.Tasks.Close(); o.Calls.Close() })
	return e
}

// peer returns a peer whose address depends on i.
func peer(i int) swim.Peer {
	return swim.Peer{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 7946)}
}

// The queue receives 100 alive messages of 1 MiB each. It must not hold more
// than maxAliveBytes. QueueDepth is so high that it has no effect.
func TestAliveQueueLimitsBytes(t *testing.T) {
	alives := newAliveQueue(newTestEndpoint(t, Options{QueueDepth: 1 << 12, Direct: true}))
	for range 100 {
		alives.put([]wire.Alive{{Node: "a", Meta: make([]byte, 1<<20)}}, nil)
	}
	if got := len(alives.items); got != maxAliveBytes>>20-1 {
		t.Errorf("%d alive messages of more than 1 MiB are queued", got)
	}
}

func TestQueueDepth(t *testing.T) {
	for configured, want := range map[int]int{math.MinInt: 1, 0: 1, 7: 7, math.MaxInt: maxDepth} {
		if got := cap(newAliveQueue(newTestEndpoint(t, Options{QueueDepth: configured, Direct: true})).items); got != want {
			t.Errorf("%d for %d, want %d", got, configured, want)
		}
	}
}

// The queue in this test has room for one packet. The test puts ten packets
// into it, each with an alive message and a user message. Only the first must
// be queued. The caller must deliver the user messages of the others.
func TestFullAliveQueue(t *testing.T) {
	alives := newAliveQueue(newTestEndpoint(t, Options{QueueDepth: 1, Direct: true}))
	for i := range 10 {
		if queued := alives.put([]wire.Alive{{Node: "a"}}, [][]byte{{1}}); queued != (i == 0) {
			t.Errorf("packet %d is queued: %v", i, queued)
		}
	}
	if got := alives.bytes.Held(); got != aliveOverhead+2 { // the name and the user message have one byte each
		t.Errorf("%d bytes are counted for one alive message and a user message", got)
	}
}

func TestSendDoesNotAllocate(t *testing.T) {
	sent := 0
	e := newTestEndpoint(t, Options{Direct: true, Writer: writeFunc(func([]byte, swim.Peer) error { sent++; return nil })})
	p := swim.Packet{To: swim.Target{Peer: peer(0)}, Body: make([]byte, 40), Broadcasts: [][]byte{make([]byte, 100)}}
	send := func() { e.Send(&p) }
	for range 10 { // allocates buffers that are then reused
		send()
	}
	if n := testing.AllocsPerRun(200, send); n > 0 && !longtest.Race() {
		t.Errorf("%v allocations", n)
	}
	if sent != 10+201 { // AllocsPerRun(200, send) calls send 201 times
		t.Errorf("%d packets were sent", sent)
	}
}

// All writes block until the queue has received 1,000 packets of 4 MiB, which
// is much more than its limit. Then the packets that are still queued must be
// written.
func TestSendQueueLimitsBytes(t *testing.T) {
	for name, destinations := range map[string]int{"one": 1, "several": 7, "many": 500} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				blocked := make(chan struct{})
				var written atomic.Int64
				e := newTestEndpoint(t, Options{Writer: writeFunc(func(b []byte, _ swim.Peer) error {
					<-blocked
					written.Add(int64(len(b)))
					return nil
				})})
				q, large := e.sendQueue, make([]byte, 4<<20)
				for i := range 1000 {
					q.put(large, peer(i%destinations))
				}
				synctest.Wait()
				if q.bytes > maxQueuedBytes || q.bytes < maxQueuedBytes-len(large) {
					t.Errorf("%d bytes are queued, limit %d", q.bytes, maxQueuedBytes)
				}
				queued := q.bytes
				close(blocked)
				synctest.Wait()
				if q.bytes != 0 || len(q.destinations) != 0 || written.Load() != int64(queued) {
					t.Errorf("%d of %d bytes were written, %d are left for %d destinations",
						written.Load(), queued, q.bytes, len(q.destinations))
				}
				q.put([]byte("more"), peer(0))
				synctest.Wait()
				if written.Load() != int64(queued+len("more")) {
					t.Error("no packet is written after the queue was full")
				}
			})
		})
	}
}

// Writes to peer 1 block, and packets to it fill the whole queue. Packets to
// peer 2 must still be written.
func TestBlockedDestinationDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked := make(chan struct{})
		var written atomic.Int64 // number of packets to peer 2
		e := newTestEndpoint(t, Options{Writer: writeFunc(func(_ []byte, to swim.Peer) error {
			if to == peer(1) {
				<-blocked
				return nil
			}
			written.Add(1)
			return nil
		})})
		for range 2 * maxWaiting {
			e.sendQueue.put(make([]byte, 1<<20), peer(1))
		}
		for range 100 {
			e.sendQueue.put(make([]byte, 1<<20), peer(2))
			synctest.Wait()
		}
		if got := written.Load(); got != 100 {
			t.Errorf("%d of 100 packets were written", got)
		}
		close(blocked)
		synctest.Wait()
	})
}

func TestSlowDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newTestEndpoint(t, Options{Writer: writeFunc(func([]byte, swim.Peer) error {
			time.Sleep(time.Second)
			return nil
		})})
		q := e.sendQueue
		for range 3 {
			if q.isSlow(peer(1)) {
				t.Error("a destination is slow after its first packet")
			}
			q.put([]byte("x"), peer(1))
		}
		time.Sleep(2 * slowAfter)
		if !q.isSlow(peer(1)) {
			t.Error("a blocked destination is not slow")
		}
		time.Sleep(time.Minute)
		if q.isSlow(peer(1)) {
			t.Error("a destination is still slow after all packets were written")
		}
	})
}

// A slow successor gets no broadcasts, and the ring is then broken.
func TestQuickWritesAreSlowOnlyWithALongQueue(t *testing.T) {
	for packets, want := range map[int]bool{maxBurst: false, 2 * maxBurst: true} {
		synctest.Test(t, func(t *testing.T) {
			q := newTestEndpoint(t, Options{Writer: writeFunc(func([]byte, swim.Peer) error {
				time.Sleep(slowAfter / 2)
				return nil
			})}).sendQueue
			for range packets {
				q.put([]byte("x"), peer(1))
			}
			time.Sleep(3 * slowAfter)
			if got := q.isSlow(peer(1)); got != want {
				t.Errorf("after a burst of %d packets, isSlow returns %t", packets, got)
			}
			time.Sleep(time.Second) // until all are written
		})
	}
}

// With a repeated nonce, an observer who knows the text of one message could read
// the other.
func TestNoncesDiffer(t *testing.T) {
	key, err := wire.NewKey(make([]byte, 16))
	if err != nil {
		t.Fatal(err)
	}
	e := New(Options{Encrypt: true, SealVersion: 1, Keys: func() []*wire.Key { return []*wire.Key{key} }})
	b, msg, seen := e.buffer(), []byte{byte(wire.TypeUser)}, make(map[string]bool)
	frame := e.frame(b, withChecksum)
	const rounds = 100
	for range rounds {
		packet, packetErr := e.encode(b, &frame, [][]byte{msg})
		stream, _, streamErr := e.AppendStream(nil, "", msg, nil, true, wire.AsConfigured)
		if err := errors.Join(packetErr, streamErr); err != nil {
			t.Fatal(err)
		}
		seen[string(packet)], seen[string(stream)] = true, true
	}
	if len(seen) != 2*rounds {
		t.Errorf("%d encryptions of one message have only %d different results", 2*rounds, len(seen))
	}
}
