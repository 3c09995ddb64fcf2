package stream_test

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

func TestStreamWithAnotherLabelIsNotServed(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := new(App)
		m, z := env.Create("m", NoTimers, app.Install), env.Create("z", NoTimers, func(c *Config) { c.Label = "other" })
		_ = z.SendReliable(m.LocalNode(), []byte("x")) // the sender need not notice
		if synctest.Wait(); app.RecordedCalls("NotifyMsg") != "" {
			t.Error("the message is delivered")
		}
	})
}

// Only a node that accepts any label needs the sender's for its answer.
func TestBusyReplyAwaitsNoLabel(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m", NoTimers)
		defer fillSlots(&Streams(m).StreamSlots)()
		conn := env.FakeNode("s").Open(m, nil)
		conn.SetDeadline(time.Now().Add(stream.BusyTimeout + time.Minute))
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Errorf("a stream that has sent nothing gets no answer: %v", err)
		}
	})
}
