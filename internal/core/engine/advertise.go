package engine

// This file determines the address that a node advertises to other
// members, and whether they reach the node at this address.

import (
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/sockets"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/address"
)

const (
	// checkInterval is the time between two checks of the advertised address. A
	// changed address is then usually announced before a suspicion expires.
	checkInterval = time.Second
	// changePause is the minimum time between two changes of the address, so
	// that other members receive each change. It does not apply if the host has
	// lost the address.
	changePause = 5 * time.Second
	// downSilence is the time without messages after which a check looks at the
	// state of the interfaces. With the default settings a member receives
	// about two packets per second.
	downSilence = 2 * time.Second
	// sampledMembers is the number of other members that a check looks at: it
	// determines from which local address this node reaches them. Most members
	// share a route, and each one costs system calls.
	sampledMembers = 8
)

// Monitor corrects the advertised address of a node if none is
// configured. When a node starts, it does not know at which of its addresses
// other hosts reach it. For example, other hosts cannot reach the address of a
// container bridge. So a node without other members advertises the local
// address of its first push/pull connection.
//
// Later, the node changes the advertised address in two cases:
//
//   - The host has lost the address, its interface is down, or the host had no
//     network address before.
//   - No other host has pinged the node at the address, and the node reaches
//     the other members from another local address.
//
// Connections within one host are ignored. A nil monitor does nothing.
type Monitor struct {
	host    Host
	cluster *Engine
	log     *slog.Logger

	mu         sync.Mutex // held while the address is changed
	changed    time.Time  // time of the latest change
	determined time.Time  // time of the latest connection that has determined the address
	lost       bool       // the host did not have the address at the latest check
	pinged     bool       // another host has pinged this node at the address
}

// Host describes the addresses of this host. sockets.Sockets implements
// it.
type Host interface {
	// ChooseAddr returns the address that other hosts can most likely reach.
	ChooseAddr() netip.Addr
	// SourceAddr returns the local address from which packets to another
	// address are sent, or the zero Addr if there is no route.
	SourceAddr(to netip.Addr) netip.Addr
	// IsForeign reports whether an address does not belong to this host.
	IsForeign(netip.Addr) bool
	// IsDown reports whether the interface of an address is down. It is slow.
	IsDown(netip.Addr) bool
}

// NewMonitor returns the Monitor of the node that c runs.
func NewMonitor(host Host, c *Engine, log *slog.Logger) *Monitor {
	return &Monitor{host: host, cluster: c, log: log}
}

// WouldChange reports whether a connection to a peer would change the
// advertised address. If so, the application's state for a push/pull must be
// taken after the connection has been made, because it may contain that address.
func (a *Monitor) WouldChange(to swim.Peer) bool {
	if a == nil || !to.Addr.IsValid() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	remote := to.Addr.Addr()
	local := a.host.SourceAddr(remote)
	return a.shouldAdvertise(local, remote) && local != a.current()
}

// Connected is called when a connection for a push/pull has been made. It may
// change the advertised address.
func (a *Monitor) Connected(conn net.Conn) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	local := ipOf(conn.LocalAddr())
	if !a.shouldAdvertise(local, ipOf(conn.RemoteAddr())) {
		return
	}
	a.determined = time.Now()
	if local != a.current() {
		a.change(local, "the cluster is reached from it")
	}
}

// shouldAdvertise reports whether this node should advertise the local address
// of a connection. All of these conditions must be true:
//
//   - The peer is on another host, and other hosts can reach the local address.
//   - This node knows no other living members.
//   - No other host has pinged this node at the current address.
//   - No connection has determined the address in the last 5 s (changePause).
//   - The local address is not link-local, or the current one is loopback.
func (a *Monitor) shouldAdvertise(local, remote netip.Addr) bool {
	scope := sockets.ScopeOf(local)
	if local == remote || scope <= sockets.Loopback || a.pinged || time.Since(a.determined) < changePause {
		return false
	}
	if scope == sockets.LinkLocal && !a.current().IsLoopback() {
		return false
	}
	alone := false
	a.cluster.View(func(m *swim.Machine) { alone = m.NumAlive() <= 1 })
	return alone
}

// current returns the advertised IP address.
func (a *Monitor) current() (addr netip.Addr) {
	a.cluster.View(func(m *swim.Machine) { addr = m.Self().Addr.Addr() })
	return addr
}

// Run checks the address until closing is closed.
func (a *Monitor) Run(closing <-chan struct{}) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			a.check()
		case <-closing:
			return
		}
	}
}

// check changes the advertised address if necessary: see Monitor.
func (a *Monitor) check() {
	var (
		current, pingedBy netip.Addr
		others            []netip.Addr
		silent            bool // otherwise some interface works
	)
	a.cluster.View(func(m *swim.Machine) {
		current, pingedBy = m.Self().Addr.Addr(), m.PingedBy()
		others, silent = otherAddrs(m), time.Since(m.LastReceived()) >= downSilence
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	lostBefore := a.lost
	a.lost = a.host.IsForeign(current) || silent && a.host.IsDown(current)
	switch {
	case a.lost && lostBefore:
		a.replace(current, others, "the host has lost the previous one")
	case a.lost: // wait for the next check: the host may have no address between two DHCP leases (RFC 2131, section 4.4.5)
	case current.IsLoopback():
		a.replace(current, others, "the host has a network address now")
	case a.pinged || time.Since(a.changed) < changePause: // keep the address
	case pingedBy.IsValid() && a.host.IsForeign(pingedBy): // another host has pinged this node
		a.pinged = true
	default:
		a.reroute(current, others)
	}
}

// otherAddrs returns the IP addresses of some other members: living ones if there
// are any, else failed ones.
func otherAddrs(m *swim.Machine) []netip.Addr {
	var living, failed []netip.Addr
	for x := range m.All {
		switch {
		case x.Local || x.State == swim.Left:
		case x.State == swim.Dead:
			failed = append(failed, x.Addr.Addr())
		default:
			living = append(living, x.Addr.Addr())
		}
		if len(living) == sampledMembers {
			break
		}
	}
	for x := range m.Failed {
		failed = append(failed, x.Addr.Addr())
	}
	if len(living) > 0 {
		return living
	}
	return failed[:min(len(failed), sampledMembers)]
}

// replace changes the address to one from which this node reaches members on
// other hosts. If there are no such members, it chooses an address in the same
// way as when the node starts.
func (a *Monitor) replace(current netip.Addr, others []netip.Addr, reason string) {
	candidates := a.sourcesTo(others)
	if len(candidates) == 0 {
		candidates = []netip.Addr{a.host.ChooseAddr()}
	}
	for _, addr := range candidates {
		if addr != current && sockets.ScopeOf(addr) > sockets.LinkLocal {
			a.change(addr, reason)
			return
		}
	}
}

// reroute changes the address if this node reaches no member from it, but some
// members from another local address.
func (a *Monitor) reroute(current netip.Addr, others []netip.Addr) {
	var better netip.Addr
	for _, addr := range a.sourcesTo(others) {
		if addr == current {
			return
		}
		if sockets.ScopeOf(addr) > sockets.LinkLocal {
			better = addr
		}
	}
	if better.IsValid() {
		a.change(better, "no other host has reached the previous one")
	}
}

// sourcesTo returns the local addresses from which this node reaches the given
// members, except those on this host. For a member without a route, the result
// contains the zero Addr.
func (a *Monitor) sourcesTo(others []netip.Addr) (sources []netip.Addr) {
	for _, other := range others {
		if a.host.IsForeign(other) {
			sources = append(sources, a.host.SourceAddr(other))
		}
	}
	return sources
}

// change makes the node advertise another address.
func (a *Monitor) change(to netip.Addr, reason string) {
	changed := false
	a.cluster.Step(func(m *swim.Machine, now time.Time) {
		self := m.Self().Addr
		changed = self.Addr() != to
		if changed {
			m.Move(now, netip.AddrPortFrom(to, self.Port()))
		}
	})
	a.changed, a.lost, a.pinged = time.Now(), false, false
	if changed {
		a.log.Info("advertising another address", "address", to.String(), "reason", reason)
	}
}

// ipOf returns the IP address in addr, or the zero Addr if addr is not a TCP
// address.
func ipOf(addr net.Addr) netip.Addr {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return address.Of(tcp).Addr().WithZone("")
}
