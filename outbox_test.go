package memberlist_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// These are tests of the API. Package outboxtest has those of whole clusters.

// withOutbox gives a node an Outbox, and a Delegate that does nothing.
func withOutbox(b *Outbox) func(*Config) {
	return func(c *Config) { c.Delegate, c.Outbox = new(App), b }
}

func TestOutboxNeedsRunningNode(t *testing.T) {
	wantUnused := func(when string, b *Outbox) {
		t.Helper()
		b.Forward("k", []byte("x"))
		if err := b.Put("k", []byte("x")); !errors.Is(err, ErrShutdown) || !strings.Contains(err.Error(), "Config") || b.Buffered() != 0 {
			t.Errorf("%s: %v, and %d bytes are buffered", when, err, b.Buffered())
		}
	}
	wantUnused("nil", nil)
	InVirtualTime(t, func(t *testing.T, env *Env) {
		b := new(Outbox)
		wantUnused("before Create", b)
		conf := env.Config("fails")
		conf.Outbox, conf.Delegate = b, &App{Meta: func() []byte { return make([]byte, MetaMaxSize+1) }}
		if _, err := Create(conf); err == nil {
			t.Fatal("Create takes too much metadata")
		}
		wantUnused("after Create has failed", b)
		for range 2 {
			m := env.Create("m", withOutbox(b))
			if err := b.Put("k", []byte("abc")); err != nil || b.Buffered() != 3 {
				t.Errorf("while a node runs: %v, and %d bytes are buffered", err, b.Buffered())
			}
			m.Shutdown()
			wantUnused("after Shutdown", b)
		}
	})
}

// The second Create must leave the first node, and their Transport, alone.
func TestCreateRefusesOutboxInUse(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var b Outbox
		var got MessageRecorder
		var conf *Config
		m := env.Create("m", withOutbox(&b), func(c *Config) { conf = c })
		if _, err := Create(conf); err == nil || !strings.Contains(err.Error(), "Config.Outbox") {
			t.Fatalf("the second Create: %v", err)
		}
		env.Join(env.Create("z", got.Install), m)
		if err := b.Put("k", RandomBytes(5000)); err != nil || len(got.Take()) != 1 {
			t.Errorf("afterwards, a message does not arrive: %v", err)
		}
	})
}

func TestOutboxWorksDuringCreate(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var b Outbox
		var got MessageRecorder
		m := env.Create("m", func(c *Config) {
			c.Outbox, c.Delegate = &b, &App{Meta: func() []byte {
				if err := b.Put("k", []byte("early")); err != nil {
					t.Error(err)
				}
				return nil
			}}
		})
		env.Join(m, env.Create("z", got.Install))
		if msgs := got.Take(); len(msgs) != 1 || string(msgs[0]) != "early" {
			t.Errorf("the first member gets %q", msgs)
		}
	})
}

func TestOutboxDeliversExactBytes(t *testing.T) {
	for name, test := range map[string]struct {
		tweak   func(*Config)
		longest int
	}{
		"default":          {func(*Config) {}, wire.MaxStreamBytes},
		"large broadcasts": {func(c *Config) { c.LargeBroadcastSize, c.EnableCompression = 1<<20, false }, wire.MaxStreamBytes},
		"encrypted":        {func(c *Config) { c.SecretKey, c.Label = make([]byte, 32), "label" }, wire.MaxSealedBundled},
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				var b Outbox
				var got MessageRecorder
				m, z := env.Create("m", test.tweak, withOutbox(&b)), env.Create("z", test.tweak, got.Install)
				env.Join(m, z)
				noise := RandomBytes(test.longest + 1)
				for _, size := range []int{0, 1, 1358, 1359, 1394, 1395, 100_000, test.longest} {
					buffer := bytes.Clone(noise[:size])
					if err := b.Put("k", buffer); err != nil {
						t.Fatalf("%d bytes: %v", size, err)
					}
					clear(buffer)
					time.Sleep(time.Second)
					msgs := got.Take()
					if len(msgs) == 0 || slices.ContainsFunc(msgs, func(msg []byte) bool { return !bytes.Equal(msg, noise[:size]) }) {
						t.Errorf("%d bytes arrive %d times, or changed", size, len(msgs))
					}
				}
				if err := b.Put("k", noise); !errors.Is(err, ErrMessageTooLarge) {
					t.Errorf("%d bytes: %v", len(noise), err)
				}
				if err := m.SendReliable(z.LocalNode(), noise); !errors.Is(err, ErrMessageTooLarge) {
					t.Errorf("SendReliable takes more than Put: %v", err)
				}
				if stats := m.Stats(); stats.Queued["user_broadcasts"]+stats.Queued["outbox"] > 0 || stats.Dropped["outbox: too large"] != 1 {
					t.Errorf("the queues are %v, and the drops %v", stats.Queued, stats.Dropped)
				}
			})
		})
	}
}

// The node must keep polling a Delegate that has no TransmitLimitedQueue.
func TestOwnGetBroadcastsWorksBesideOutbox(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var b Outbox
		var got MessageRecorder
		own := make(chan []byte, 1)
		app := &App{Broadcasts: func(overhead, limit int) [][]byte {
			select {
			case msg := <-own:
				return [][]byte{msg}
			default:
				return nil
			}
		}}
		m := env.Create("m", func(c *Config) { c.Delegate, c.Outbox = app, &b })
		env.Join(m, env.Create("z", got.Install))
		for range 3 {
			time.Sleep(3 * time.Second)
			own <- []byte("own")
			time.Sleep(Conf(m).ProbeInterval)
			if msgs := got.Take(); len(msgs) != 1 || string(msgs[0]) != "own" {
				t.Fatalf("the member gets %q", msgs)
			}
		}
	})
}

func TestOutboxHasGauge(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sink, b := InmemSink(t), new(Outbox)
		if _, ok := env.Create("without").Stats().Queued["outbox"]; ok {
			t.Error("a node without an Outbox lists one")
		}
		env.Create("m", withOutbox(b), func(c *Config) { c.QueueCheckInterval = time.Second })
		b.Forward("k", []byte("x"))
		time.Sleep(5 * time.Second)
		if gauge := sink.Data()[0].Gauges["memberlist.queue.outbox"]; gauge.Value != 1 {
			t.Errorf("the gauge is %+v", gauge)
		}
	})
}
