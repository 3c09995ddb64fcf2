package main

import (
	"runtime"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// These tests check that the simulated codec of hashicorp/memberlist allocates
// as many objects as a running node. If it allocated more, hashicorp/memberlist
// would seem slower than it is.

// TestPingAllocations compares the allocations for a ping and its ack in a
// running node and in the simulation.
func TestPingAllocations(t *testing.T) {
	s := idleSettings()
	s.Compress = false // otherwise the node also encodes a Compressed message
	n, acks, err := newManualNode(harness.Reference, s)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Shutdown()
	ping := (&wire.Ping{SeqNo: 1, Node: "self", SourceAddr: []byte{127, 0, 0, 9}, SourcePort: 7946, SourceNode: "peer"}).Append(nil)
	ack := message{typ: wire.TypeAck, msgpack: &mAck{SeqNo: 1}}

	node := codecAllocs(t, func() error {
		acks.Expect(1)
		n.Feed(n.Packet(ping))
		return acks.Wait(clusterTimeout)
	})
	simulated := codecAllocs(t, func() error {
		if err := newDecoder().decode(ping[1:], new(mPing)); err != nil {
			return err
		}
		return newEncoder().encode(ack)
	})
	compareAllocs(t, simulated, node)
}

// TestPushPullAllocations compares the allocations for a push/pull in a running
// node and in the simulation.
func TestPushPullAllocations(t *testing.T) {
	const members = 100
	n, merged, request, err := newPopulatedNode(harness.Reference, members, uncompressed)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Shutdown()
	msgs := []message{messageNamed(t, "push/pull header")}
	for range members {
		msgs = append(msgs, messageNamed(t, "push/pull member"))
	}

	node := codecAllocs(t, func() error {
		_, err := pushPull(n, merged, request)
		return err
	})
	simulated := codecAllocs(t, func() error {
		e, d := newEncoder(), newDecoder()
		for _, m := range msgs {
			if err := e.encode(m); err != nil {
				return err
			}
			if err := d.decode(m.body(), m.newTarget()); err != nil {
				return err
			}
		}
		return nil
	})
	compareAllocs(t, simulated, node)
}

// messageNamed returns the message with the given name.
func messageNamed(t *testing.T, name string) message {
	t.Helper()
	for _, m := range messages() {
		if m.name == name {
			return m
		}
	}
	t.Fatalf("no message type %q", name)
	return message{}
}

// compareAllocs checks that the simulation allocates at most 2 % more objects
// than the node, and at most 5 % fewer.
func compareAllocs(t *testing.T, simulated, node float64) {
	t.Helper()
	t.Logf("go-msgpack allocates %.1f objects in the simulation, %.1f in a node", simulated, node)
	if simulated > 1.02*node || simulated < 0.95*node {
		t.Errorf("go-msgpack allocates %.1f objects in the simulation, %.1f in a node", simulated, node)
	}
}

// codecAllocs returns the number of objects that go-msgpack allocates per call
// of f.
func codecAllocs(t *testing.T, f func() error) float64 {
	t.Helper()
	rate := runtime.MemProfileRate
	runtime.MemProfileRate = 1 // record every allocation
	defer func() { runtime.MemProfileRate = rate }()
	const times = 50
	var before int64
	for range 2 { // the first round fills caches
		before = allocatedObjects(t)
		for range times {
			if err := f(); err != nil {
				t.Fatal(err)
			}
		}
	}
	return float64(allocatedObjects(t)-before) / times
}

// allocatedObjects returns the number of objects that go-msgpack has allocated
// so far.
func allocatedObjects(t *testing.T) (sum int64) {
	t.Helper()
	runtime.GC() // the profile is complete after two garbage collections
	runtime.GC()
	records := make([]runtime.MemProfileRecord, 20000)
	n, ok := runtime.MemProfile(records, true)
	if !ok {
		t.Fatalf("the profile has %d records", n)
	}
	for _, r := range records[:n] {
		if containsMsgpack(r.Stack()) {
			sum += r.AllocObjects
		}
	}
	return sum
}

// containsMsgpack reports whether a function of go-msgpack is on the stack.
func containsMsgpack(stack []uintptr) bool {
	frames := runtime.CallersFrames(stack)
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if strings.Contains(frame.Function, "go-msgpack") {
			return true
		}
	}
	return false
}
