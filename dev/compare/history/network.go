package history

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/memnet"
)

// network is an in-memory network with the defect and the outages of a history.
type network struct {
	memnet.Network
	outages []Outage
	hosts   []Host
	failed  map[Host]bool // see HostFails
	paused  map[Host]bool // the hosts of current pauses

	mu   sync.Mutex      // guards side against isSilent, which the nodes call
	side map[Host]string // hosts reach each other if their sides are equal
}

func newNetwork(h *History, run uint64) *network {
	n := &network{outages: h.Outages, failed: map[Host]bool{}, paused: map[Host]bool{}, side: map[Host]string{}}
	n.Seed = h.Seed + run<<32
	for _, p := range h.Processes {
		if !slices.Contains(n.hosts, p.Host) {
			n.hosts = append(n.hosts, p.Host)
		}
	}
	usual := memnet.Conditions{Latency: 500 * time.Microsecond, Jitter: 200 * time.Microsecond, Loss: h.Loss}
	n.SetAll(usual)
	for _, other := range n.hosts {
		if d := h.Defect; d.Kind != "" && other != d.Host {
			in, out := d.links(other, usual)
			n.Set(other.String(), d.Host.String(), in)
			n.Set(d.Host.String(), other.String(), out)
		}
	}
	return n
}

// links returns the conditions from another host to d.Host, and back.
func (d Defect) links(other Host, usual memnet.Conditions) (in, out memnet.Conditions) {
	const allDatagrams = 1 - 1e-12 // a Loss of 1 would also block streams
	odd := usual
	switch d.Kind {
	case NoUDPIn:
		odd.Loss = allDatagrams
		return odd, usual
	case NoUDP:
		odd.Loss = allDatagrams
	case Far:
		odd.Latency = 300 * time.Millisecond
	case BrokenLink:
		odd.Cut = other == d.Peer
	}
	return odd, odd
}

// update applies the failed hosts, and the outages at the given time.
func (n *network) update(now time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	groups := map[string][]string{}
	for _, host := range n.hosts {
		side, paused := n.stateOf(host, now)
		n.side[host], groups[side] = side, append(groups[side], host.String())
		if paused && !n.paused[host] {
			n.Pause(host.String())
		} else if !paused && n.paused[host] {
			defer n.Resume(host.String()) // into the new partition
		}
		n.paused[host] = paused
	}
	n.Partition(slices.Collect(maps.Values(groups)))
}

// stateOf returns the side of a host, which lists what cuts it off, and whether
// the host is paused.
func (n *network) stateOf(host Host, now time.Duration) (side string, paused bool) {
	if n.failed[host] {
		side = host.String()
	}
	for i, o := range n.outages {
		switch {
		case now < o.Start || now >= o.End || !slices.Contains(o.Hosts, host):
		case o.Pause:
			paused = true
		default:
			side += fmt.Sprint(" cut ", i)
		}
	}
	return side, paused
}

// isSilent reports whether a host gets no answer from the host of an address.
// The kernel of a paused process answers.
func (n *network) isSilent(from Host, addr string) bool {
	to := hostAt(netip.MustParseAddrPort(addr))
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.side[from] != n.side[to] || n.Conditions(from.String(), to.String()).Cut
}

// connects reports whether no outage separates two hosts.
func (n *network) connects(a, b Host) bool {
	return n.side[a] == n.side[b] && !n.paused[a] && !n.paused[b]
}
