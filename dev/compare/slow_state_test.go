package compare

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	hashicorp "github.com/hashicorp/memberlist"
	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// slowSite has members of both libraries, whose state takes long to encode or send.
type slowSite struct {
	*testbed.Bed // its Nodes run this library
	t            *testing.T
	size         int           // of a state with data, in bytes
	encoding     time.Duration // of such a state
	states       map[string]*slowState
}

// slowState is a Delegate whose writes only push/pulls spread.
type slowState struct {
	nodetest.App
	site   *slowSite
	writes atomic.Uint32 // a bit for each; 0: no data
}

func (s *slowState) LocalState(bool) []byte {
	if s.writes.Load() == 0 {
		return []byte{0}
	}
	time.Sleep(s.site.encoding)
	return bytes.Repeat([]byte{byte(s.writes.Load())}, s.site.size)
}

func (s *slowState) MergeRemoteState(state []byte, _ bool) { s.writes.Or(uint32(state[0])) }

// withSlowSite calls f with a cluster of "ours" and members of the reference.
func withSlowSite(t *testing.T, references []string, size int, encoding time.Duration, f func(*testing.T, *slowSite)) {
	skipWithRaceDetector(t)
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // until the timers of the reference have ended
		s := &slowSite{testbed.New(t), t, size, encoding, make(map[string]*slowState)}
		s.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		s.Join(s.startOurs("ours"), "ours")
		random := longtest.Rand(t)
		for _, name := range references {
			time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
			s.startReference(name)
		}
		time.Sleep(40 * time.Second)
		for _, state := range s.states {
			state.writes.Or(1)
		}
		f(t, s)
	})
}

func (s *slowSite) startOurs(name string) *memberlist.Memberlist {
	s.states[name] = &slowState{site: s}
	return s.Create(s.LANConfig(name), func(c *memberlist.Config) {
		c.Delegate, c.Label, c.EnableCompression, c.StrictBootstrap = s.states[name], "slow", false, true
		c.PushPullInterval = time.Hour
	})
}

func (s *slowSite) startReference(name string) {
	s.states[name] = &slowState{site: s}
	c := hashicorp.DefaultLANConfig()
	c.Name, c.Transport, c.LogOutput = name, forReference(s.t.Context(), s.Transport(name)), io.Discard
	c.Delegate, c.Label, c.EnableCompression, c.PushPullInterval = s.states[name], "slow", false, 0
	m, err := hashicorp.Create(c)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = m.Shutdown() })
	if _, err := m.Join([]string{s.Addr("ours")}); err != nil {
		s.t.Fatal(err)
	}
}

// wantServing waits until a member is ready with these writes, and returns how long
// that took.
func (s *slowSite) wantServing(name string, writes uint32, harm string) time.Duration {
	const limit = 90 * time.Second
	s.t.Helper()
	for begun := time.Now(); time.Since(begun) < limit; time.Sleep(100 * time.Millisecond) {
		if s.Nodes[name].CheckReady() != nil {
			continue
		}
		switch s.states[name].writes.Load() {
		case 0:
			s.t.Fatalf("%s serves an empty state, although members of the reference have the data", name)
		case writes:
			return time.Since(begun)
		}
	}
	s.t.Errorf("after %v, %s", limit, harm)
	return limit
}

// referenceTransport has the reference's type of packets.
type referenceTransport struct {
	memberlist.Transport
	packets chan *hashicorp.Packet
}

func (t referenceTransport) PacketCh() <-chan *hashicorp.Packet { return t.packets }

func forReference(ctx context.Context, inner memberlist.Transport) hashicorp.Transport {
	packets := make(chan *hashicorp.Packet, 1024)
	go func() {
		for ctx.Err() == nil {
			select {
			case p := <-inner.PacketCh():
				packets <- &hashicorp.Packet{Buf: p.Buf, From: p.From, Timestamp: p.Timestamp}
			case <-ctx.Done():
			}
		}
	}()
	return referenceTransport{inner, packets}
}

// The seed restarts unnoticed, and joins nobody. The reference encodes its state
// for each request, so the data comes about when the seed would start alone.
func TestRestartedSeedAwaitsSlowReference(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(4, 12), func(t *testing.T, _ uint64) {
		withSlowSite(t, []string{"a", "b", "c", "d"}, 10_000, 4800*time.Millisecond, func(_ *testing.T, s *slowSite) {
			s.Stop("ours")
			time.Sleep(50 * time.Millisecond)
			s.startOurs("ours")
			s.wantServing("ours", 1, "the restarted seed still does not serve")
		})
	})
}

// The reference gives up after TCPTimeout, and the three copies together take longer.
func TestJoinThroughReferenceOnSlowLine(t *testing.T) {
	withSlowSite(t, []string{"a", "b", "c"}, 700_000, 0, func(t *testing.T, s *slowSite) {
		s.SetLine("new", memberlisttest.Line{Up: memberlisttest.Mbit, Down: memberlisttest.Mbit})
		m := s.startOurs("new")
		go m.Join([]string{s.Addr("a"), s.Addr("b"), s.Addr("c")})
		s.wantServing("new", 1, "the new member still does not serve: its seeds' copies crowd each other out")
	})
}

func TestPartitionFromSlowReferenceHeals(t *testing.T) {
	skipWithRaceDetector(t) // as a whole, because it judges the best of its runs
	for name, test := range map[string]struct {
		bandwidth       int64
		encoding, limit time.Duration
	}{
		"slow LocalState": {encoding: 4 * time.Second, limit: 11 * time.Second},
		"slow line":       {bandwidth: memberlisttest.Mbit, limit: 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			fastest := time.Hour // the ping that finds the other side comes at a random time
			longtest.ForEachSeed(t, 5, func(t *testing.T, _ uint64) {
				withSlowSite(t, []string{"a", "b"}, 500_000, test.encoding, func(_ *testing.T, s *slowSite) {
					fastest = min(fastest, s.timeToHeal(test.bandwidth))
				})
			})
			if fastest > test.limit {
				t.Errorf("the other side's write arrives after %v at best, want at most %v: a reconnect needs too many copies of the state", fastest, test.limit)
			}
		})
	}
}

// timeToHeal lets "ours" miss a write in a partition, and return over a line.
func (s *slowSite) timeToHeal(bandwidth int64) time.Duration {
	s.Partition([]string{"ours"})
	time.Sleep(2 * time.Minute)
	s.states["a"].writes.Or(2)
	s.states["b"].writes.Or(2)
	s.SetLine("ours", memberlisttest.Line{Up: bandwidth, Down: bandwidth})
	s.Heal()
	return s.wantServing("ours", 1|2, "the member still lacks the other side's write")
}
