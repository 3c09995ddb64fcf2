package netnstest

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// conditions are the properties of one direction of a link.
type conditions struct {
	loss, duplicate float64 // probability that a packet is lost or duplicated
	delay, jitter   time.Duration
	cut             bool // all packets are lost
	noUDP, noTCP    bool // packets of this protocol are lost
	maxUDP          int  // longer UDP packets are lost (length with headers); 0 means no limit
}

// relay forwards IP packets between the TUN devices of the hosts, and simulates
// the faults of the links.
type relay struct {
	forwarded, dropped atomic.Int64
	rand               *rand.Rand // safe for concurrent use

	mu       sync.Mutex
	defaults conditions
	links    map[[2]string]conditions // links with other conditions, by names of sender and receiver
	hosts    map[netip.Addr]string    // host names by address
	devices  map[string]*os.File      // TUN devices by host name
}

func newRelay(defaults conditions, random *rand.Rand) *relay {
	return &relay{
		rand: random, defaults: defaults, links: make(map[[2]string]conditions),
		hosts: make(map[netip.Addr]string), devices: make(map[string]*os.File),
	}
}

// attach connects a host to the relay. The relay forwards its packets until the
// device is closed.
func (r *relay) attach(name string, device *os.File, addrs ...netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.devices[name] = device
	for _, a := range addrs {
		r.hosts[a] = name
	}
	go func() {
		buf := make([]byte, 64<<10)
		for {
			n, err := device.Read(buf)
			if err != nil {
				return
			}
			r.forward(name, buf[:n])
		}
	}()
}

// detach disconnects a host.
func (r *relay) detach(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	device := r.devices[name]
	delete(r.devices, name)
	if device == nil {
		return errors.New("unknown host " + name)
	}
	return device.Close()
}

// set changes the conditions of the links from each sender to each receiver. If
// bothWays is true, it also changes the opposite direction.
func (r *relay) set(senders, receivers []string, bothWays bool, change func(c *conditions)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range senders {
		for _, b := range receivers {
			if a == b {
				continue
			}
			directions := [][2]string{{a, b}}
			if bothWays {
				directions = append(directions, [2]string{b, a})
			}
			for _, direction := range directions {
				c, ok := r.links[direction]
				if !ok {
					c = r.defaults
				}
				change(&c)
				r.links[direction] = c
			}
		}
	}
}

// reset resets all links to the default conditions.
func (r *relay) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.links)
}

// Protocol numbers in the IPv4 header.
const (
	protoTCP = 6
	protoUDP = 17
)

// forward drops, duplicates or forwards a packet.
func (r *relay) forward(from string, packet []byte) {
	if len(packet) < 20 || packet[0]>>4 != 4 {
		return // not IPv4, for example IPv6 neighbor discovery
	}
	proto, destination := packet[9], netip.AddrFrom4([4]byte(packet[16:20])) // see RFC 791
	r.mu.Lock()
	to, known := r.hosts[destination]
	c, changed := r.links[[2]string{from, to}]
	if !changed {
		c = r.defaults
	}
	r.mu.Unlock()
	lostTCP := proto == protoTCP && c.noTCP
	lostUDP := proto == protoUDP && (c.noUDP || c.maxUDP > 0 && len(packet) > c.maxUDP)
	if !known || c.cut || lostTCP || lostUDP || r.rand.Float64() < c.loss {
		r.dropped.Add(1)
		return
	}
	copies := 1
	if r.rand.Float64() < c.duplicate {
		copies = 2
	}
	for range copies {
		r.deliver(to, append([]byte(nil), packet...), c)
	}
}

// deliver writes a packet to the device of a host after the delay of the link.
func (r *relay) deliver(to string, packet []byte, c conditions) {
	time.AfterFunc(c.delay+time.Duration(r.rand.Float64()*float64(c.jitter)), func() {
		r.mu.Lock()
		device := r.devices[to]
		r.mu.Unlock()
		if device == nil {
			return
		}
		if _, err := device.Write(packet); err == nil {
			r.forwarded.Add(1)
		}
	})
}
