package packet

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

var betaAddr = netip.MustParseAddrPort("127.0.0.2:7946")

func encoded(m message) []byte { return m.Append(nil) }

func aliveMessage(name string) []byte {
	return encoded(&wire.Alive{Incarnation: 1, Node: name, Addr: betaAddr.Addr().AsSlice(), Port: betaAddr.Port(), Vsn: defaultVsn})
}

func userText(text string) []byte { return append([]byte{byte(wire.TypeUser)}, text...) }

// receiveFromBeta delivers a packet with these messages, and waits for its effects.
func (n *udpNode) receiveFromBeta(t *testing.T, msgs ...[]byte) {
	n.receive(packetFor(t, "", msgs...), betaAddr)
	synctest.Wait()
}

func (n *udpNode) knows(name string) (ok bool) {
	n.engine.View(func(m *swim.Machine) { _, ok = m.Lookup(name) })
	return ok
}

// wantDropped checks the counters of what was dropped, by "queue: reason".
func wantDropped(t *testing.T, e *Endpoint, want map[string]uint64) {
	t.Helper()
	if got := dropped(e); !maps.Equal(got, want) {
		t.Errorf("dropped: %v, want %v", got, want)
	}
}

func dropped(e *Endpoint) map[string]uint64 {
	counts := e.Metrics.Totals().Dropped
	maps.DeleteFunc(counts, func(_ string, n uint64) bool { return n == 0 })
	return counts
}

// listener is an App that records its messages.
type listener struct {
	mu    sync.Mutex
	texts []string
}

// listen starts the application. Its messages wait for the earlier events.
func (n *udpNode) listen(l *listener) {
	n.Tasks.Go(func() { n.engine.Inbox.DeliverEvents(n.Calls.Closed(), func(*engine.Event) {}) })
	n.StartMessages(l.NotifyMsg)
}

func (l *listener) NotifyMsg(msg []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.texts = append(l.texts, string(msg))
}

func (l *listener) want(t *testing.T, texts ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.texts, texts) {
		t.Errorf("delivered: %q, want %q", l.texts, texts)
	}
}

func TestWhichPacketsShowThatThisNodeIsReached(t *testing.T) {
	for name, c := range map[string]struct {
		msg  []byte
		want bool
	}{
		"a ping":                  {encoded(&wire.Ping{Node: "alpha", SourceNode: "beta"}), true},
		"a ping without a name":   {encoded(&wire.Ping{SourceNode: "beta"}), true},
		"an indirect ping":        {encoded(&wire.IndirectPing{Node: "gamma", SourceNode: "beta"}), true},
		"a ping for another node": {encoded(&wire.Ping{Node: "gamma", SourceNode: "beta"}), false},
		"gossip":                  {aliveMessage("beta"), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			pinged := false
			n := newUDPNode(t, func(s *nodeSettings) {
				s.Pinged = func(member string, from netip.AddrPort) { pinged = member == "beta" && from == betaAddr }
			})
			before := n.HasReceived()
			if n.receiveFromBeta(t, c.msg); pinged != c.want || before || !n.HasReceived() {
				t.Errorf("%s: Pinged is called: %v; HasReceived was %v and is %v", name, pinged, before, n.HasReceived())
			}
		})
	}
}

func TestInvalidInputIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := 0
		n := newUDPNode(t, func(s *nodeSettings) { s.Refused = func(netip.AddrPort, error) { refused++ } })
		n.receive([]byte{200, 1, 2}, betaAddr)
		n.receiveFromBeta(t, []byte{byte(wire.TypeDead), 0xc1}, aliveMessage("beta"))
		if refused != 2 || !n.knows("beta") {
			t.Errorf("%d errors are reported, want 2; the valid message is applied: %v", refused, n.knows("beta"))
		}
		if got := dropped(n.Endpoint); len(got) != 2 {
			t.Errorf("dropped: %v, want two different reasons", got)
		}
	})
}

func TestUserMessagesNeedAnApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		undelivered, app := 0, new(listener)
		n := newUDPNode(t, func(s *nodeSettings) { s.Undelivered = func() { undelivered++ } })
		n.receiveFromBeta(t, aliveMessage("beta"))
		n.receiveFromBeta(t, userText("early"))
		n.listen(app)
		n.StartMessages(func([]byte) {}) // it has no effect
		n.receiveFromBeta(t, userText("one"))
		n.receiveFromBeta(t, userText("two"))
		if app.want(t, "one", "two"); undelivered != 1 {
			t.Errorf("%d packets are reported as undelivered, want 1", undelivered)
		}
	})
}

// gate is an Admission that refuses "beta" at one of its steps.
type gate string

func (gate) Enabled() bool                     { return true }
func (g gate) AllowSource(netip.Addr) bool     { return g != "source" }
func (g gate) AllowAddress(a *wire.Alive) bool { return g != "address" || a.Node != "beta" }

func (g gate) Admit(_ context.Context, a *wire.Alive) (bool, error) {
	if g == "shutdown" {
		return true, errors.New("shut down")
	}
	return a.Node != "beta", nil
}

// A packet has the alive messages of beta and gamma, a ping and a user message.
func TestAdmissionRefusesOnlyAliveMessages(t *testing.T) {
	for step, admitsGamma := range map[gate]bool{"source": false, "address": true, "delegate": true, "shutdown": false} {
		synctest.Test(t, func(t *testing.T) {
			n, app := newUDPNode(t, nil), new(listener)
			n.Admission = step
			n.listen(app)
			if step == "delegate" || step == "shutdown" {
				n.StartAdmission()
			}
			n.receiveFromBeta(t, aliveMessage("beta"), aliveMessage("gamma"), encoded(&wire.Ping{SeqNo: 1}), userText("hello"))
			if acks := len(n.take()); n.knows("beta") || n.knows("gamma") != admitsGamma || acks != 1 {
				t.Errorf("%s: beta is known: %v, gamma: %v; %d acks", step, n.knows("beta"), n.knows("gamma"), acks)
			}
			if step != "shutdown" {
				app.want(t, "hello")
			}
		})
	}
}

func TestOnlyAliveMessagesAreDroppedForTheirSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newUDPNode(t, nil)
		n.Admission = gate("source")
		n.receiveFromBeta(t, encoded(&wire.Ack{}))
		n.receiveFromBeta(t, aliveMessage("beta"))
		wantDropped(t, n.Endpoint, map[string]uint64{"packet: source not allowed": 1})
	})
}

// Admit does not return, so the queue is full after the second packet.
func TestFullAliveQueueDelaysNoUserMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, app := newUDPNode(t, func(s *nodeSettings) { s.QueueDepth = 1 }), new(listener)
		release := make(chan struct{})
		n.Admission = slowAdmission{true, release}
		n.listen(app)
		n.StartAdmission()
		n.receiveFromBeta(t, aliveMessage("beta"))
		n.receiveFromBeta(t, userText("first"))
		app.want(t, "first")
		n.receiveFromBeta(t, aliveMessage("gamma"))
		n.receiveFromBeta(t, aliveMessage("delta"), userText("second"))
		app.want(t, "first", "second")
		close(release)
		synctest.Wait()
		if !n.knows("gamma") || n.knows("delta") {
			t.Errorf("gamma is known: %v, delta: %v", n.knows("gamma"), n.knows("delta"))
		}
	})
}

// slowAdmission admits members after release is closed.
type slowAdmission struct {
	openAdmission
	release chan struct{}
}

func (a slowAdmission) Admit(context.Context, *wire.Alive) (bool, error) {
	<-a.release
	return true, nil
}

func TestFurtherPingsOfAPacketAreDropped(t *testing.T) {
	ping := encoded(&wire.Ping{SeqNo: 1})
	indirect := encoded(&wire.IndirectPing{SeqNo: 2, Target: []byte{127, 0, 0, 1}, Port: 7946})
	for _, c := range []struct {
		msgs    [][]byte
		acks    int
		dropped map[string]uint64
	}{
		{[][]byte{ping, indirect}, 2, nil},
		{[][]byte{ping, ping}, 1, map[string]uint64{"packet: more than one ping": 1}},
		{[][]byte{indirect, indirect}, 1, map[string]uint64{"packet: more than one ping": 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newUDPNode(t, func(s *nodeSettings) { s.TrustPlaintext = true })
			n.receiveFromBeta(t, append(c.msgs, aliveMessage("beta"), aliveMessage("gamma"))...)
			if got := len(n.take()); got != c.acks || !n.knows("gamma") {
				t.Errorf("%d acks, want %d; the other messages are applied: %v", got, c.acks, n.knows("gamma"))
			}
			wantDropped(t, n.Endpoint, c.dropped)
		})
	}
}

func TestWhichAcksCarryThePayload(t *testing.T) {
	const payload = "the payload"
	for name, c := range map[string]struct {
		ping  wire.Ping
		calls int
		acks  int
	}{
		"a probe":                 {wire.Ping{SeqNo: 1, Node: "alpha"}, 1, 1},
		"a ping without a name":   {wire.Ping{SeqNo: 1}, 1, 1},
		"the ping of a watcher":   {wire.Ping{SeqNo: 1, Node: "alpha", Watch: true}, 0, 1},
		"a ping for another node": {wire.Ping{SeqNo: 1, Node: "gamma"}, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newUDPNode(t, func(s *nodeSettings) { s.TrustPlaintext, s.Compress = true, false })
			calls := 0
			n.StartAckPayloads(func() []byte { calls++; return []byte(payload) })
			n.receiveFromBeta(t, aliveMessage("beta"), encoded(&c.ping))
			carried, sent := 0, n.take()
			if len(sent) != c.acks {
				t.Errorf("%s: %d acks, want %d", name, len(sent), c.acks)
			}
			for _, d := range sent {
				carried += bytes.Count(d.buf, []byte(payload))
			}
			if calls != c.calls || carried != c.calls || !n.knows("beta") {
				t.Errorf("%s: %d calls and %d payloads, want %d; the gossip is applied: %v", name, calls, carried, c.calls, n.knows("beta"))
			}
		})
	}
}
