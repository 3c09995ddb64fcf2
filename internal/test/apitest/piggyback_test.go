package apitest

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// With eight transmissions among three members, each broadcast reaches all.
func TestWithoutGossipBroadcastsAreOnlyPiggybacked(t *testing.T) {
	for name, disable := range map[string]func(*Config){
		"GossipInterval": func(c *Config) { c.GossipInterval = 0 },
		"GossipNodes":    func(c *Config) { c.GossipNodes = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				const count = 20
				var ownPackets atomic.Int64
				all := startGossipers(env, 3, func(_ int, g *gossiper, c *Config) {
					g.queue.RetransmitMult = 8
					disable(c)
					Intercept(&Interceptor{Write: func(packet []byte, _ Address) error {
						if msgs := env.Messages(packet); msgs[0].Type == wire.TypeUser {
							ownPackets.Add(1)
						}
						return nil
					}})(c)
				})
				writeAtRate(all, count, 2, 40)
				time.Sleep(15 * time.Second)
				wantReceived(t, all, count)
				if n := ownPackets.Load(); n > 0 {
					t.Errorf("%d packets have only broadcasts", n)
				}
			})
		})
	}
}

// As with hashicorp/memberlist, each member of a pair has five gossip rounds, a
// ping and an ack per second.
func TestEndlessSourceAlsoGetsPingsAndAcks(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var taken atomic.Int64
		app := &App{Broadcasts: func(int, int) [][]byte { taken.Add(1); return [][]byte{make([]byte, 800)} }}
		env.Join(env.Create("a", app.Install), env.Create("b", new(App).Install))
		time.Sleep(5 * time.Second)
		taken.Store(0)
		time.Sleep(10 * time.Second)
		if got := taken.Load(); got < 68 || got > 72 {
			t.Errorf("%d messages in 10 s, want 70", got)
		}
	})
}

// Only the first ping of a gossip interval gets broadcasts with its ack, so the
// pings come from several members.
func TestSlowGetBroadcastsHardlyDelaysAcks(t *testing.T) {
	for _, cost := range []time.Duration{9 * time.Millisecond, 50 * time.Millisecond, time.Hour} {
		t.Run(fmt.Sprint(cost), func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				var in MessageRecorder
				others := env.Cluster(5, in.Install)
				ended := make(chan struct{})
				defer close(ended)
				app := &App{Broadcasts: func(int, int) [][]byte {
					select {
					case <-time.After(cost):
					case <-ended:
					}
					return [][]byte{[]byte("status")}
				}}
				slow := env.Create("slow", app.Install, func(c *Config) { c.GossipInterval = 0 })
				env.Join(slow, others[0])
				time.Sleep(3 * time.Second)
				var pings sync.WaitGroup
				for _, m := range others {
					pings.Go(func() { wantAckWithin(t, m, slow.LocalNode(), 10*time.Millisecond) })
				}
				pings.Wait()
				if cost < time.Second && len(in.Take()) == 0 {
					t.Error("no broadcast has arrived")
				}
			})
		})
	}
}

func wantAckWithin(t *testing.T, m *Memberlist, to *Node, limit time.Duration) {
	if rtt, err := m.Ping(to.Name, &net.UDPAddr{IP: to.Addr, Port: int(to.Port)}); err != nil || rtt > limit {
		t.Errorf("the ack has taken %v, want at most %v; error: %v", rtt, limit, err)
	}
}

// The source is not polled within the test, so only a probe can ask it.
func TestProbesCarryBroadcastsBetweenRareRounds(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var in MessageRecorder
		source := make(chan []byte, 1)
		app := &App{Broadcasts: func(int, int) (msgs [][]byte) {
			if len(source) > 0 {
				msgs = append(msgs, <-source)
			}
			return msgs
		}}
		env.Join(env.Create("b", in.Install), env.Create("a", app.Install, func(c *Config) { c.GossipInterval = time.Hour }))
		time.Sleep(10 * time.Second)
		source <- []byte("new")
		time.Sleep(2 * time.Second)
		if n := len(in.Take()); n != 1 {
			t.Errorf("%d messages have arrived, want 1", n)
		}
	})
}
