package stream_test

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/stream"
	"github.com/memberlist/memberlist/internal/swim"
	. "github.com/memberlist/memberlist/internal/test/nodetest"
	"github.com/memberlist/memberlist/internal/wire"
)

// A node that refuses other streams must ack a ping for itself, but must not
// keep alive a member that had its address before.
func TestBusyNodeAcksOnlyItsOwnPings(t *testing.T) {
	for desc, tweak := range map[string]func(*Config){
		"plain":     func(*Config) {},
		"encrypted": func(c *Config) { c.SecretKey, c.Label = keyA, "blue" },
		"any label": func(c *Config) { c.SecretKey, c.Label, c.SkipInboundLabelCheck = keyA, c.Name, true },
	} {
		for limit, reach := range map[string]func(*Env, *Memberlist){
			"no slot":      func(_ *Env, m *Memberlist) { fillSlots(&Streams(m).StreamSlots) },
			"source limit": func(env *Env, m *Memberlist) { env.FakeNode("s").Open(m, nil) },
		} {
			t.Run(desc+", "+limit, func(t *testing.T) {
				InVirtualTime(t, func(t *testing.T, env *Env) {
					m := env.Create("m", NoTimers, tweak, func(c *Config) { c.MaxStreamsPerSource = 1 })
					z := env.Create("z", NoTimers, tweak)
					reach(env, m)
					for name, wantAck := range map[string]bool{"m": true, "former": false} {
						ping := swim.StreamPing{Peer: swim.Peer{Name: name, Addr: Self(m).Addr}, Seq: 3}
						if err := Streams(z).Ping(t.Context(), ping); (err == nil) != wantAck {
							t.Errorf("ping for %q: %v", name, err)
						}
					}
					for _, size := range []int{1, 1 << 20} {
						if err := z.SendReliable(m.LocalNode(), RandomBytes(size)); !IsBusy(err) {
							t.Errorf("message of %d bytes: %v, want a busy error", size, err)
						}
					}
				})
			})
		}
	}
}

// A "busy" answer has no sequence number, so it may be a recorded one.
func TestBusyAnswerIsNoAck(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		busy := (&wire.ErrorReply{Error: stream.ErrBusy.Error()}).Append(nil)
		m := env.Create("m", NoTimers, Intercept(&Interceptor{Dial: func(Address, time.Duration) (net.Conn, bool, error) {
			ours, theirs := net.Pipe()
			go io.Copy(io.Discard, theirs)
			go theirs.Write(busy)
			return ours, true, nil
		}}))
		err := Streams(m).Ping(t.Context(), swim.StreamPing{Peer: swim.Peer{Name: "gone", Addr: Self(m).Addr}, Seq: 3})
		if !IsBusy(err) || stream.OutcomeOf(err) != swim.NoAnswer {
			t.Errorf("got %v, want a busy error, which is no answer", err)
		}
	})
}

// A node without a free slot must not store a long message only to see whether
// it is a ping.
func TestBusyNodeStoresNoLongMessage(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m", NoTimers, func(c *Config) { c.SecretKey, c.GossipVerifyOutgoing = keyA, false })
		fillSlots(&Streams(m).StreamSlots)
		head := []byte{byte(wire.TypeEncrypted), 0, 0x10, 0, 0} // announces 1 MiB
		conn := env.FakeNode("s").Open(m, append(head, make([]byte, 2*stream.AlwaysAllowed)...))
		conn.SetReadDeadline(time.Now().Add(time.Millisecond))
		answer, _ := io.ReadAll(conn)
		if !bytes.Contains(answer, []byte(stream.ErrBusy.Error())) {
			t.Errorf("the answer is %q, want busy at once", answer)
		}
	})
}
