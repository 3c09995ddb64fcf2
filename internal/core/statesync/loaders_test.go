package statesync_test

import (
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

const leaveTimeout = 5 * time.Second

// exit stops members together. The link of each goes down with its process, as a
// pod's does. exit returns how long the slowest Leave has taken.
func exit(t *testing.T, network *memberlisttest.Network, members ...*Memberlist) time.Duration {
	begun := time.Now()
	var all sync.WaitGroup
	for _, m := range members {
		name := m.LocalNode().Name
		all.Go(func() {
			if err := m.Leave(leaveTimeout); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			network.Link(name, "new").Set(memberlisttest.Conditions{Cut: true})
			m.Shutdown()
		})
	}
	all.Wait()
	return time.Since(begun)
}

func TestLeaveWaitsUntilJoinerHasState(t *testing.T) {
	for name, test := range map[string]struct {
		size  int
		delay time.Duration // of LocalState
	}{
		"LocalState is running":    {size: 100, delay: time.Second},
		"the write blocks":         {size: 1_000_000},
		"the state is in a buffer": {size: 200_000},
	} {
		for _, seeds := range []int{1, 3} {
			t.Run(fmt.Sprint(name, ", ", seeds, " members"), func(t *testing.T) {
				playJoin(t, seeds, test.size, nil, func(s *joinScene) {
					s.network.SetLine("new", memberlisttest.Line{Down: int64(max(8*test.size, slowLine))}) // the state takes a second
					s.stores[0].delay = test.delay
					go s.node.Join(s.addrs[:1])
					time.Sleep(100 * time.Millisecond)
					if took := exit(s.t, s.network, s.seeds...); took > 1500*time.Millisecond {
						s.t.Errorf("Leave has taken %v", took)
					}
					time.Sleep(time.Minute)
					s.wantState(1500 * time.Millisecond)
				})
			})
		}
	}
}

// The seed's part is the last one of ten, and all merges together take longer than
// its Leave may wait.
func TestResponseOfLeavingSeedSkipsQueue(t *testing.T) {
	playMerges(t, 10, megabytes, time.Second, nil, func(s mergeScene) {
		part := RandomBytes(megabytes + 1)
		s.stores[9].state.Store(&part)
		s.answerLast(9, 50*time.Millisecond)
		go s.node.Join(s.addrs)
		time.Sleep(200 * time.Millisecond)
		exit(s.t, s.network, s.seeds[9])
		time.Sleep(time.Minute)
		if sizes, _, _ := s.mergers["new"].merged(); !slices.Contains(sizes, len(part)) {
			s.t.Errorf("the new node has merged states of %d bytes, but not that of the seed that has left", sizes)
		}
	})
}

func TestSeedDoesNotWaitForMergeOfItsState(t *testing.T) {
	periodic := func(c *Config) { c.PushPullInterval = time.Hour } // 0 also disables the catch-up
	playMerges(t, 2, 1000, time.Second, periodic, func(s mergeScene) {
		s.answerLast(1, 1100*time.Millisecond)
		go s.node.Join(s.addrs)
		time.Sleep(1200 * time.Millisecond)
		if took := exit(s.t, s.network, s.seeds[1]); took > 100*time.Millisecond {
			s.t.Errorf("Leave has taken %v, although the pull uses another seed", took)
		}
	})
}

func TestNewcomerCatchesUpAlthoughMembersLeave(t *testing.T) {
	withCatchUpScene(t, "all, after the join", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0", "m1", "m2")
		exit(t, s.Network, s.members...)
		s.want(t, true, 4)
	})
	withCatchUpScene(t, "all, during the join", rarely, func(t *testing.T, s *catchUpScene) {
		go s.join(t, s.newcomer, "m0")
		time.Sleep(100 * time.Millisecond)
		exit(t, s.Network, s.members...)
		s.want(t, true, 2)
	})
	withCatchUpScene(t, "all, and another new node stays", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.create(t, "other", &App{}, 0), "m0")
		s.join(t, s.newcomer, "m0")
		exit(t, s.Network, s.members...)
		s.want(t, true, 3)
	})
}

func TestLeaveWaitsForStateToRestartedSeed(t *testing.T) {
	playJoin(t, 1, 200_000, nil, func(s *joinScene) {
		if err := s.seeds[0].WaitReady(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
		s.node.Shutdown()
		s.node, s.store = s.create("new", nil)
		s.begun = time.Now()
		go discover.Run(s.t.Context(), s.seeds[0], discover.Static(s.node.LocalNode().Address()))
		time.Sleep(200 * time.Millisecond)
		exit(s.t, s.network, s.seeds...)
		time.Sleep(time.Minute)
		s.wantState(2 * time.Second)
	})
}

func TestLoadersDelayLeaveOnlyAsNeeded(t *testing.T) {
	const atOnce = 10 * time.Millisecond
	wantExit := func(t *testing.T, s *catchUpScene, m *Memberlist, within time.Duration) {
		t.Helper()
		if took := exit(t, s.Network, m); took > within {
			t.Errorf("Leave has taken %v, want at most %v", took, within)
		}
		time.Sleep(time.Minute)
	}
	withCatchUpScene(t, "the newcomer has caught up", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		time.Sleep(time.Second)
		wantExit(t, s, s.members[0], atOnce)
	})
	withCatchUpScene(t, "it needs another seed", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.join(t, s.newcomer, "m1")
		wantExit(t, s, s.members[1], atOnce)
	})
	withCatchUpScene(t, "there is no state", rarely, func(t *testing.T, s *catchUpScene) {
		s.size.Store(0)
		s.join(t, s.newcomer, "m0")
		wantExit(t, s, s.members[0], atOnce)
	})
	withCatchUpScene(t, "a node has joined itself", rarely, func(t *testing.T, s *catchUpScene) {
		s.newcomer.WaitReady(t.Context())
		s.join(t, s.newcomer, "new")
		wantExit(t, s, s.newcomer, atOnce)
	})
	withCatchUpScene(t, "the newcomer crashes", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.Crash("new")
		wantExit(t, s, s.members[0], time.Second)
	})
	withCatchUpScene(t, "it freezes", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.Partition([]string{"new"})
		time.AfterFunc(atOnce, func() {
			if slices.ContainsFunc(s.members[1].Members(), func(n *Node) bool { return n.Name == "m0" }) {
				t.Error("the wait delays the announcement of the leave")
			}
		})
		wantExit(t, s, s.members[0], leaveTimeout/2)
	})
	withCatchUpScene(t, "it has been frozen for long", rarely, func(t *testing.T, s *catchUpScene) {
		s.join(t, s.newcomer, "m0")
		s.Partition([]string{"new"})
		time.Sleep(DefaultLANConfig().TCPTimeout)
		wantExit(t, s, s.members[0], time.Second)
	})
}

// heldTransport opens streams that read nothing until resume is closed.
type heldTransport struct {
	*NetTransport
	resume chan struct{}
	read   atomic.Int64 // bytes
}

func (t *heldTransport) DialAddressTimeout(to Address, timeout time.Duration) (net.Conn, error) {
	conn, err := t.NetTransport.DialAddressTimeout(to, timeout)
	return heldConn{conn, t}, err
}

type heldConn struct {
	net.Conn
	transport *heldTransport
}

func (c heldConn) Read(b []byte) (int, error) {
	<-c.transport.resume
	n, err := c.Conn.Read(b)
	c.transport.read.Add(int64(n))
	return n, err
}

// A real kernel takes the whole state from the seed, although the joiner has read
// none of it. Leave must not take that for its arrival.
func TestLeaveWaitsForStateInSocket(t *testing.T) {
	const size = 100_000
	listen := func() *NetTransport {
		transport, err := NewNetTransport(&NetTransportConfig{BindAddrs: []string{"127.0.0.1"}})
		if err != nil {
			t.Fatal(err)
		}
		return transport
	}
	create := func(name string, transport Transport, app *App) *Memberlist {
		conf := DefaultLANConfig()
		conf.Name, conf.Transport, conf.Delegate, conf.LogOutput = name, transport, app, io.Discard
		conf.EnableCompression, conf.TCPTimeout = false, time.Minute
		m, err := Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Shutdown() })
		return m
	}
	asked, held := make(chan struct{}), &heldTransport{NetTransport: listen(), resume: make(chan struct{})}
	noteAsked := sync.OnceFunc(func() { close(asked) })
	seed := create("seed", listen(), &App{State: func(bool) []byte { noteAsked(); return RandomBytes(size) }})
	go create("new", held, &App{}).Join([]string{seed.LocalNode().Address()})
	<-asked
	time.AfterFunc(500*time.Millisecond, func() { close(held.resume) })
	if err := seed.Leave(0); err != nil || held.read.Load() < size {
		t.Errorf("Leave returns %v when the joiner has read %d of %d bytes", err, held.read.Load(), size)
	}
}
