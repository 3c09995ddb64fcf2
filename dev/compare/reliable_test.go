package compare

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

const farRTT = 80 * time.Millisecond

// A farPair is a sender of this library, and a distant receiver that runs the
// reference at first.
type farPair struct {
	t                *testing.T
	network          memnet.Network
	sender, receiver harness.Node
	received         atomic.Int64
}

// withFarPair runs f in virtual time. The NotifyMsg of the receiver takes busy.
func withFarPair(t *testing.T, busy time.Duration, f func(*farPair)) {
	skipWithRaceDetector(t)
	synctest.Test(t, func(t *testing.T) {
		testbed.SleepToPresent()
		t.Cleanup(func() { time.Sleep(time.Minute) }) // the reference's goroutines outlive Shutdown
		p := &farPair{t: t}
		p.network.SetAll(memnet.Conditions{Latency: farRTT / 2})
		p.sender = p.start(harness.Ours, "sender", "127.0.0.1", 0)
		p.startReceiver(harness.Reference, busy)
		f(p)
	})
}

func (p *farPair) start(library harness.Kind, name, host string, busy time.Duration) harness.Node {
	newNode := ours.NewInMemory
	if library == harness.Reference {
		newNode = reference.NewInMemory
	}
	s := harness.Settings{Name: name, Bind: host, Port: 7946, Protocol: 2, PacketSize: 1400, Timers: harness.LANTimers()}
	s.PushPullInterval = 0 // a push/pull would show the features, too
	s.Hook = &harness.Hook{Message: func([]byte) {
		p.received.Add(1)
		time.Sleep(busy)
	}}
	node, err := newNode(s, func(receive harness.Receive) *memnet.Node {
		return p.network.Attach(name, &net.UDPAddr{IP: net.ParseIP(host).To4(), Port: s.Port}, receive)
	})
	p.check(err)
	p.t.Cleanup(func() { node.Shutdown() })
	return node
}

func (p *farPair) startReceiver(library harness.Kind, busy time.Duration) {
	p.receiver = p.start(library, "receiver", "127.0.0.2", busy)
	_, err := p.receiver.Join(p.sender.Addr())
	p.check(err)
}

func (p *farPair) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// send sends a message, which may take so many round trips.
func (p *farPair) send(what string, roundTrips int) {
	p.t.Helper()
	begun := time.Now()
	p.check(p.sender.Send(harness.SendReliable, "receiver", []byte(what)))
	if took := int(time.Since(begun) / farRTT); took > roundTrips {
		p.t.Errorf("%s takes %d round trips, want at most %d", what, took, roundTrips)
	}
}

func TestSendReliableDoesNotWaitForTheReference(t *testing.T) {
	withFarPair(t, 0, func(p *farPair) {
		p.send("the first message", 4)
		p.send("the second message", 1)
		p.check(p.receiver.Update(time.Minute))
		p.send("a message after UpdateNode", 1)
	})
	withFarPair(t, 15*time.Second, func(p *farPair) { p.send("a message for a slow NotifyMsg", 5) })
}

// The sender sees neither a leave nor a failure.
func TestSendReliableNoticesAnUpgrade(t *testing.T) {
	withFarPair(t, 0, func(p *farPair) {
		p.send("the first message", 4)
		p.check(p.receiver.Shutdown())
		p.startReceiver(harness.Ours, 0)
		p.send("a message after the upgrade", 2)
		if p.received.Load() != 2 {
			p.t.Error("SendReliable returns nil before the upgraded member has the message")
		}
	})
}
