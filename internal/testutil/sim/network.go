package sim

import (
	"math"
	"math/rand/v2"
	"time"
)

// Latency is the distribution of packet delays.
type Latency struct {
	Base   time.Duration // the minimum
	Jitter time.Duration // maximum of a uniformly distributed additional delay
	// Tail is the share of packets that are delayed even longer. The time added
	// to their delay is Long multiplied by a random factor from 1 to 100, which
	// has a Pareto distribution.
	Tail float64
	Long time.Duration
}

// Constant returns a constant latency.
func Constant(d time.Duration) Latency { return Latency{Base: d} }

// Uniform returns a uniformly distributed latency.
func Uniform(least, most time.Duration) Latency { return Latency{Base: least, Jitter: most - least} }

// maxFactor is the maximum additional delay, as a multiple of Latency.Long.
const maxFactor = 100

// draw returns a random delay.
func (l *Latency) draw(r *rand.Rand) time.Duration {
	d := l.Base
	if l.Jitter > 0 {
		d += time.Duration(r.Int64N(int64(l.Jitter)))
	}
	if l.Tail > 0 && r.Float64() < l.Tail {
		factor := math.Pow(1-r.Float64(), -1/1.2) // Pareto distribution with the shape parameter 1.2
		d += time.Duration(min(factor, maxFactor) * float64(l.Long))
	}
	return d
}

// Network has the properties of the network. It may be changed during the
// simulation.
type Network struct {
	Latency Latency
	Zones   func(from, to int) Latency // latency between two zones (see Node.SetZone); nil: Latency everywhere

	Loss      float64 // share of lost packets
	Duplicate float64 // share of packets that arrive twice
	Reorder   float64 // share of packets that are delayed, so that later ones can arrive first

	Bandwidth int           // bytes per second that a host can send; 0: no limit
	MaxWait   time.Duration // packets that would wait longer for their transmission are lost

	LosslessStreams bool    // packet loss does not delay streams
	DialFail        float64 // share of connections that are not accepted
	Reject          bool    // hosts that cannot reach each other refuse connections at once, as if a firewall sent resets
	Break           float64 // share of streams that are interrupted

	// SYNTimeout is the time after which a SYN without an answer is first sent
	// again: a second in TCP (RFC 6298). With 0, it is never sent again, and loss
	// only delays it like the data of a stream.
	SYNTimeout time.Duration
}

// Links has the shares of incoming and outgoing packets that one host loses, in
// addition to Network.Loss.
type Links struct{ LossIn, LossOut float64 }

// Network returns the properties of the network. The caller may change them.
func (s *Sim) Network() *Network { return &s.opt.Network }

// Links returns the packet loss of the node's host. The caller may change it.
func (n *Node) Links() *Links { return &n.currentHost().links }

// SetZone sets the zone of the node's host. The latency between two hosts can
// depend on their zones.
func (n *Node) SetZone(zone int) { n.currentHost().zone = zone }

// currentHost returns the host of the node.
func (n *Node) currentHost() *host { return n.sim.hosts[n.host] }

// cut is a link between two hosts that is interrupted in one direction. Its
// fields are the numbers of the hosts.
type cut struct{ from, to int }

// Cut interrupts the link between the hosts of two nodes in one direction.
func (s *Sim) Cut(from, to *Node) {
	s.faults[Cut]++
	s.cuts[cut{from.host, to.host}] = struct{}{}
}

// Reconnect reverts Cut.
func (s *Sim) Reconnect(from, to *Node) { delete(s.cuts, cut{from.host, to.host}) }

// Partition moves the node's host to the given side of a partition. Only hosts
// on the same side can reach each other. All hosts start on side 0.
func (n *Node) Partition(side int) {
	if h := n.currentHost(); h.side != side {
		n.trace("is on side %d", side)
		n.sim.faults[Partitioned]++
		h.side = side
	}
}

// Heal reverts all calls of Cut and Partition and all changes of Links.
func (s *Sim) Heal() {
	clear(s.cuts)
	for _, h := range s.hosts {
		h.side, h.links = 0, Links{}
	}
}

// reaches reports whether packets can get from one host to another.
func (s *Sim) reaches(from, to int) bool {
	if s.hosts[from].side != s.hosts[to].side {
		return false
	}
	if len(s.cuts) == 0 {
		return true
	}
	_, isCut := s.cuts[cut{from, to}]
	return !isCut
}

// loses decides at random whether a packet between two hosts is lost.
func (s *Sim) loses(from, to int) bool {
	out, in := s.hosts[from].links.LossOut, s.hosts[to].links.LossIn
	return s.chance(s.opt.Network.Loss) || s.chance(out) || s.chance(in)
}

// chance returns true with the given probability.
func (s *Sim) chance(share float64) bool { return share > 0 && s.netRand.Float64() < share }

// latency draws a random delay for a packet between two hosts.
func (s *Sim) latency(from, to int) time.Duration {
	l := s.opt.Network.Latency
	if zones := s.opt.Network.Zones; zones != nil {
		l = zones(s.hosts[from].zone, s.hosts[to].zone)
	}
	return l.draw(s.netRand)
}

// arrive schedules the arrival of a packet after the given delay.
func (s *Sim) arrive(p *packet, after time.Duration) {
	if after > s.opt.Settings.ProbeTimeout/2 {
		s.faults[Late]++
	}
	s.events.add(s.now+after, p)
}

// packet is a UDP packet. Packets are reused.
type packet struct {
	from, to int // host numbers; to is -1 if there is no such host
	buf      []byte
}

// newPacket returns a packet, if possible one that was used before.
func (s *Sim) newPacket() *packet {
	g := &s.scratch
	if last := len(g.packets) - 1; last >= 0 {
		p := g.packets[last]
		g.packets = g.packets[:last]
		return p
	}
	return &packet{buf: make([]byte, 0, s.opt.Settings.PacketSize)}
}

// recycle keeps a packet for newPacket.
func (s *Sim) recycle(p *packet) { s.scratch.packets = append(s.scratch.packets, p) }

// transmit puts the packet on the network, where it may be lost, duplicated or
// delayed.
func (p *packet) transmit(s *Sim) {
	switch {
	case p.to < 0: // there is no such host
		s.recycle(p)
		return
	case !s.reaches(p.from, p.to) || s.loses(p.from, p.to):
		s.faults[Lost]++
		s.recycle(p)
		return
	}
	wait, ok := s.sendDelay(p.from, len(p.buf))
	if !ok {
		s.faults[Lost]++
		s.recycle(p)
		return
	}
	if s.chance(s.opt.Network.Duplicate) {
		s.faults[Duplicated]++
		duplicate := s.newPacket()
		duplicate.from, duplicate.to, duplicate.buf = p.from, p.to, append(duplicate.buf[:0], p.buf...)
		s.arrive(duplicate, wait+s.latency(p.from, p.to))
	}
	if s.chance(s.opt.Network.Reorder) {
		s.faults[Reordered]++
		wait += 3 * s.latency(p.from, p.to)
	}
	s.arrive(p, wait+s.latency(p.from, p.to))
}

// sendDelay returns how long a host with limited bandwidth needs until it has
// sent a packet of the given size and all earlier packets. ok is false if the
// earlier packets alone take longer than Network.MaxWait. The packet is then
// lost.
func (s *Sim) sendDelay(hostNum, size int) (delay time.Duration, ok bool) {
	rate := s.opt.Network.Bandwidth
	if rate <= 0 {
		return 0, true
	}
	h := s.hosts[hostNum]
	begin := max(h.busy, s.now) // when the earlier packets have been sent
	if begin-s.now > s.opt.Network.MaxWait {
		return 0, false
	}
	h.busy = begin + time.Duration(size)*time.Second/time.Duration(rate)
	return h.busy - s.now, true
}
