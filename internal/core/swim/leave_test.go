package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Members that do not know this node yet acknowledge its notices, but ignore the
// leave message.
func TestLeaveWaitsForEcho(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e", "f")
	acked, pushPulls := make(chan struct{}), 0
	m.Leave(m.now, nil, acked)
	m.run(200*time.Millisecond, func(out *Output) {
		if slices.Contains(out.Done, acked) {
			t.Error("Leave ends although no member has applied its message")
		}
		pushPulls += len(out.PushPulls)
		for _, p := range out.Packets {
			for _, b := range p.AppendMessages(nil) {
				var ping wire.Ping
				if wire.Type(b[0]) == wire.TypePing && ping.Decode(b[1:]) == nil {
					m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
				}
			}
		}
	})
	m.Dead(m.now, &wire.Dead{Incarnation: m.Self().Incarnation, Node: "a", From: "a"})
	if done := slices.Contains(m.takeOutput().Done, acked); !done || pushPulls != 1 {
		t.Errorf("Leave ends after the echo: %t; %d push/pulls before it, want 1", done, pushPulls)
	}
}

func TestWhenLeaveNoticesEnd(t *testing.T) {
	acked, sent := make(chan struct{}), make(chan struct{})
	for _, c := range []struct {
		staying, acks, attempts int
		echoed                  bool
		want                    chan struct{} // nil: they go on
	}{
		{0, 0, 0, false, acked}, {2, 2, 1, true, acked}, {9, 3, 1, true, acked},
		{9, 2, 1, true, nil}, {9, 5, 1, false, nil}, {9, 5, maxLeaveAttempts, false, sent},
	} {
		l := leaving{acked: acked, sent: sent, attempts: c.attempts, echoed: c.echoed}
		for range c.acks {
			l.noteAck(new(member))
		}
		if done, over := l.over(c.staying); over != (c.want != nil) || over && done != c.want {
			t.Errorf("%+v: over is %v, acknowledged is %v", c, over, done == acked)
		}
	}
}

// Three acks of the same member do not show that three members know that this
// node leaves.
func TestLeaveNeedsAcksOfSeveralMembers(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e", "f")
	acked := make(chan struct{})
	m.Leave(m.now, nil, acked)
	acks := 0
	m.run(time.Second, func(out *Output) {
		if len(out.Done) > 0 && out.Done[0] == acked {
			t.Error("Leave ends after acks of a single member")
		}
		for _, p := range out.Packets {
			for _, b := range p.AppendMessages(nil) {
				var ping wire.Ping
				if wire.Type(b[0]) == wire.TypePing && ping.Decode(b[1:]) == nil && p.To.Name == "b" {
					m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
					acks++
				}
			}
		}
	})
	if acks < 3 {
		t.Errorf("b has acknowledged %d notices, want at least 3", acks)
	}
}
