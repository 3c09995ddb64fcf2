package packet

// This file finds out whether a custom transport sends packets over TCP. What
// follows for the protocol is in swim/overtcp.go.

import (
	"net"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// The values of Endpoint.arrivals, which only grows.
const (
	noPackets int32 = iota
	allOverTCP
	notAllOverTCP // for example UDP, even if further packets are ingested from streams
)

// HasReceived reports whether any packet has arrived.
func (e *Endpoint) HasReceived() bool { return e.arrivals.Load() != noPackets }

// OverTCP reports whether Options.DetectTCP is set, and all packets have come
// from TCP addresses.
func (e *Endpoint) OverTCP() bool { return e.arrivals.Load() == allOverTCP }

// noteArrival records the network of a packet's source, which may be nil.
func (e *Endpoint) noteArrival(from net.Addr) {
	kind := notAllOverTCP
	if e.DetectTCP && from != nil && strings.HasPrefix(from.Network(), "tcp") {
		kind = allOverTCP
	}
	if kind > e.arrivals.Load() {
		e.engine.Step(func(m *swim.Machine, _ time.Time) {
			e.arrivals.Store(max(kind, e.arrivals.Load()))
			m.SetPacketsOverTCP(e.OverTCP())
		})
	}
}

// Dialed tells the protocol how long a dial took, if streams may replace packets.
func (e *Endpoint) Dialed(took time.Duration) {
	if e.DetectTCP && e.arrivals.Load() != notAllOverTCP {
		e.engine.Step(func(m *swim.Machine, _ time.Time) { m.Dialed(took) })
	}
}
