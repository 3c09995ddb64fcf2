package bulk_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/bulk"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// broadcaster is a Delegate that sends broadcasts, and counts how often it
// receives each one.
type broadcaster struct {
	TransmitLimitedQueue
	block chan struct{} // if it is not nil, NotifyMsg blocks until it is closed

	mu       sync.Mutex
	received map[string]int
}

func (b *broadcaster) NodeMeta(int) []byte { return nil }

func (b *broadcaster) LocalState(bool) []byte { return nil }

func (b *broadcaster) MergeRemoteState([]byte, bool) {}

// install makes b the Delegate of a node. maxLarge is the maximum length of
// broadcasts that do not fit into a packet. 0 disables such broadcasts.
func (b *broadcaster) install(conf *Config, maxLarge int) {
	conf.Delegate, conf.LargeBroadcastSize = b, maxLarge
}

// broadcast queues a broadcast. The channel, unless nil, is closed when the
// queue has removed the broadcast.
func (b *broadcaster) broadcast(body string, done chan struct{}) {
	b.QueueBroadcast(&queuedMessage{[]byte(body), done})
}

func (b *broadcaster) NotifyMsg(msg []byte) {
	b.mu.Lock()
	b.received[string(msg)]++
	b.mu.Unlock()
	clear(msg) // allowed, because the slice belongs to the application
	if b.block != nil {
		<-b.block
	}
}

// count returns how many times a message was received.
func (b *broadcaster) count(body string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.received[body]
}

// queuedMessage is a Broadcast that closes done when the queue has removed it.
type queuedMessage struct {
	body []byte
	done chan struct{} // may be nil
}

func (m *queuedMessage) Invalidates(Broadcast) bool { return false }

func (m *queuedMessage) UniqueBroadcast() {}

func (m *queuedMessage) Message() []byte { return m.body }

func (m *queuedMessage) Finished() {
	if m.done != nil {
		close(m.done)
	}
}

// broadcasters creates a cluster of n nodes, each with a broadcaster as its
// Delegate. maxLarge has the same meaning as in broadcaster.install.
func broadcasters(env *Env, n, maxLarge int, tweaks ...func(*Config)) ([]*Memberlist, []*broadcaster) {
	apps := map[string]*broadcaster{}
	tweaks = append(tweaks, func(c *Config) {
		app := &broadcaster{received: map[string]int{}, RetransmitMult: 3, NumNodes: func() int { return n }}
		app.install(c, maxLarge)
		apps[c.Name] = app
	})
	nodes := env.Cluster(n, tweaks...)
	inOrder := make([]*broadcaster, n)
	for i, m := range nodes {
		inOrder[i] = apps[Conf(m).Name]
	}
	return nodes, inOrder
}

// randomText returns a message of n bytes that cannot be compressed.
func randomText(seed uint64, n int) string {
	r, b := rand.New(rand.NewPCG(seed, 0)), make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return string(b)
}

// wantOnce checks that each node has received a message once, except the
// sender, which must not receive it. The nodes in unchecked are not checked.
// sender and unchecked are indexes of apps.
func wantOnce(t *testing.T, apps []*broadcaster, sender int, body string, unchecked ...int) {
	t.Helper()
	for i, app := range apps {
		if slices.Contains(unchecked, i) {
			continue
		}
		want := 1
		if i == sender {
			want = 0
		}
		if got := app.count(body); got != want {
			t.Errorf("node %d received a message of %d bytes %d times, want %d", i, len(body), got, want)
		}
	}
}

// 10 nodes send 20 broadcasts that do not fit into a packet. All nodes except
// the sender must receive each broadcast exactly once within 5 s. A minute
// later, no node may still store a broadcast.
func TestLargeBroadcastsReachAllOnce(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const maxLarge = 100 << 10
		encrypted := func(c *Config) { c.SecretKey, c.Label = []byte("0123456789abcdef"), "label" }
		nodes, apps := broadcasters(env, 10, maxLarge, encrypted)
		var bodies []string
		var finished []chan struct{}
		for i := range 20 {
			bodies = append(bodies, randomText(uint64(i), 1400+i*i*200)) // 1.4 to 74 KB
			finished = append(finished, make(chan struct{}))
			apps[i%10].broadcast(bodies[i], finished[i])
		}
		// small is sent in packets, and the receivers do not forward it. So
		// only some nodes receive it.
		biggest, small, tooBig := randomText(100, maxLarge), "small", randomText(101, maxLarge+1)
		apps[3].broadcast(biggest, nil)
		apps[3].broadcast(small, nil)
		apps[3].broadcast(tooBig, nil)
		time.Sleep(5 * time.Second)
		for i, body := range bodies {
			wantOnce(t, apps, i%10, body)
		}
		wantOnce(t, apps, 3, biggest)
		if apps[7].count(tooBig) != 0 || !slices.ContainsFunc(apps, func(a *broadcaster) bool { return a.count(small) > 0 }) {
			t.Error("a small message was lost, or one above the limit was delivered")
		}
		synctest.Sleep(time.Minute)
		for i, body := range bodies {
			wantOnce(t, apps, i%10, body)
			select {
			case <-finished[i]:
			default:
				t.Errorf("message %d is still queued", i)
			}
		}
		for i, m := range nodes {
			if messages, size := Parts(m).Bulk.Pending(); messages != 0 || size != 0 {
				t.Errorf("node %d still holds %d messages, %d bytes", i, messages, size)
			}
		}
	})
}

// GetBroadcasts returns a message that is longer than its parameter limit. The
// message must still be delivered. Six other nodes have no Delegate, but must
// forward the message.
func TestLargeBroadcastsBeyondTheLimit(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		body, returned := randomText(1, 9000), false
		source, last := &App{}, &broadcaster{received: map[string]int{}}
		large := func(c *Config) { c.LargeBroadcastSize = 1 << 20 }
		nodes := []*Memberlist{env.Create("first", large)}
		for i := range 6 {
			nodes = append(nodes, env.Create(fmt.Sprint("between-", i), large))
		}
		nodes = append(nodes, env.Create("last", func(c *Config) { last.install(c, 1<<20) }), env.Create("source", source.Install, large))
		for _, m := range nodes[1:] {
			env.Join(m, nodes[0])
		}
		env.Eventually(time.Minute, "each node sees all others", func() bool { // each node forwards to the members that it knows
			return !slices.ContainsFunc(nodes, func(m *Memberlist) bool { return m.NumMembers() != len(nodes) })
		})
		source.Set(func() {
			source.Broadcasts = func(int, int) (all [][]byte) {
				if !returned {
					returned, all = true, [][]byte{[]byte(body)}
				}
				return all
			}
		})
		env.Eventually(5*time.Second, "the message is delivered", func() bool { return last.count(body) == 1 })
	})
}

// Node 0 sends a message to node 1 with SendReliable. Node 1 must not forward
// the message, because it is not a broadcast.
func TestOnlyBroadcastsAreForwarded(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes, apps := broadcasters(env, 6, 1<<20)
		body := randomText(1, 5000)
		if err := nodes[0].SendReliable(nodes[1].LocalNode(), []byte(body)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		time.Sleep(time.Second)
		for i, app := range apps {
			want := 0
			if i == 1 {
				want = 1
			}
			if app.count(body) != want {
				t.Errorf("node %d received the message %d times, want %d", i, app.count(body), want)
			}
		}
	})
}

// Without LargeBroadcastSize, a node does not send broadcasts that do not fit
// into a packet. It must also deliver user messages unchanged, even if they
// look like a large broadcast. The message of this test begins like the header
// of a large broadcast.
func TestLargeBroadcastsWithoutOption(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		_, apps := broadcasters(env, 3, 0)
		body := "\x00\xf1large\xb7" + strings.Repeat("i", bulk.HeaderSize-8) + randomText(1, 5000)
		apps[0].broadcast(body, nil)
		time.Sleep(time.Second)
		if apps[1].count(body)+apps[2].count(body) != 0 {
			t.Error("a broadcast that does not fit into a packet was sent although the option is disabled")
		}
		enabledApp := &broadcaster{received: map[string]int{}}
		enabled := env.Create("z", func(c *Config) { enabledApp.install(c, 1<<20) })
		disabled := env.Create("y", func(c *Config) { apps[1].install(c, 0) })
		env.Join(enabled, disabled)
		if err := enabled.SendReliable(disabled.LocalNode(), []byte(body)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if apps[1].count(body) != 1 {
			t.Error("a member without the option must receive the message unchanged")
		}
	})
}

// The process may exit as soon as Leave has returned.
func TestLeaveWaitsForLargeBroadcasts(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var slow atomic.Bool
		nodes, apps := broadcasters(env, 2, 1<<16, func(c *Config) {
			Intercept(&Interceptor{Dial: func(Address, time.Duration) (net.Conn, bool, error) {
				if slow.Load() {
					time.Sleep(3 * c.GossipInterval)
				}
				return nil, false, nil
			}})(c)
		})
		slow.Store(true)
		body := randomText(1, 10_000)
		apps[0].broadcast(body, nil)
		if err := nodes[0].Leave(0); err != nil {
			t.Fatal(err)
		}
		nodes[0].Shutdown()
		time.Sleep(time.Second)
		wantOnce(t, apps, 0, body)
	})
}
