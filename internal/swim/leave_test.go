package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/wire"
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
