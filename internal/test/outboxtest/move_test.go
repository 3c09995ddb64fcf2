package outboxtest

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// afterMove is the time in which a member announces a new address and does its
// repair, even with the WAN preset.
const afterMove = 5 * time.Second

// The other members take one that moves for gone, until it announces its new address.
func TestWritesDuringMoveArrive(t *testing.T) {
	for name, test := range map[string]struct {
		preset    testbed.Preset
		usesQueue bool
		moves     int
	}{
		"Outbox":            {moves: 3},
		"queue":             {usesQueue: true, moves: 1}, // see TestFlappingAddressLimitsRepairs
		"late announcement": {preset: testbed.WANPreset, moves: 3},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.preset = test.preset
				hosts := c.roam(func(s *store) { s.usesQueue = test.usesQueue })
				c.grow(3)
				for range test.moves {
					hosts.move(c.stores[1])
					var writes []write
					for range 10 {
						time.Sleep(100 * time.Millisecond)
						writes = slices.Concat(writes, c.put(c.stores[0], 1, small), c.put(c.stores[1], 1, small))
					}
					c.wantWithin(afterMove, writes, c.stores)
				}
			})
		})
	}
}

func TestFlappingAddressLimitsRepairs(t *testing.T) {
	const moves = 20
	for name, test := range map[string]struct {
		usesQueue bool
		most      int64
	}{
		"Outbox": {most: moves / 4}, // a rest of 20 s follows each
		"queue":  {usesQueue: true, most: 1},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				hosts := c.roam(func(s *store) {
					s.usesQueue, s.afterMerge = test.usesQueue, func() { time.Sleep(time.Second) }
					s.load(1, small)
				})
				c.grow(3)
				mover := c.stores[1]
				before := mover.merges.Load()
				for range moves {
					hosts.move(mover)
					time.Sleep(afterMove)
				}
				if n := mover.merges.Load() - before; n == 0 || n > test.most {
					t.Errorf("%d moves have caused %d push/pulls, want 1 to %d", moves, n, test.most)
				}
			})
		})
	}
}

// roamingHosts lets members change their IP addresses. The in-memory network tells
// its nodes apart by their ports.
type roamingHosts struct {
	lost sync.Map // the netip.AddrPort values at which nothing arrives any more
}

// roam prepares a cluster for moves, without periodic push/pulls. Call it before grow.
func (c *cluster) roam(setup func(*store)) *roamingHosts {
	hosts := new(roamingHosts)
	c.setup = func(_ int, conf *memberlist.Config, s *store) {
		conf.Transport, conf.PushPullInterval = roamingTransport{conf.Transport.(*transport), hosts}, onlyRepairs
		setup(s)
	}
	return hosts
}

// move replaces a member's address, and lets its node announce that.
func (h *roamingHosts) move(s *store) {
	nodetest.Engine(s.node).Step(func(m *swim.Machine, now time.Time) {
		old := m.Self().Addr
		h.lost.Store(old, true)
		m.Move(now, netip.AddrPortFrom(old.Addr().Next(), old.Port()))
	})
}

// route returns the in-memory network's address for an advertised one.
func (h *roamingHosts) route(to memberlist.Address) (inner memberlist.Address, ok bool) {
	addr := netip.MustParseAddrPort(to.Addr)
	_, isLost := h.lost.Load(addr)
	to.Addr = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), addr.Port()).String()
	return to, !isLost
}

type roamingTransport struct {
	*transport
	hosts *roamingHosts
}

// FinalAdvertiseAddr avoids 127.0.0.1, which stays the source address of all packets.
func (t roamingTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	_, port, err := t.transport.FinalAdvertiseAddr(ip, port)
	return net.IPv4(127, 0, 1, 1), port, err
}

func (t roamingTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if inner, ok := t.hosts.route(to); ok {
		return t.transport.WriteToAddress(b, inner)
	}
	return time.Now(), nil
}

func (t roamingTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if inner, ok := t.hosts.route(to); ok {
		return t.transport.DialAddressTimeout(inner, timeout)
	}
	time.Sleep(timeout)
	return nil, os.ErrDeadlineExceeded
}
