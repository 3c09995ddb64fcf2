package history

// This file plays transports that send packets over TCP.

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// Transport is a custom transport that sends packets over TCP, and the settings
// that go with it.
type Transport struct {
	harness.TCPDesign
	NoStreamPings bool // Config.DisableTcpPings
	SlowProbes    bool // a probe every 5 s, with a timeout of 2 s, as in dskit and ckit
}

// RandomOverTCP is Random with a random Transport. It leaves out the faults
// that only UDP has.
func RandomOverTCP(seed uint64) *History {
	g := &generator{History: Random(seed), rand: rand.New(rand.NewPCG(seed, 1))}
	g.Transport = &Transport{pick(g, harness.OneQueue, harness.OneLock, harness.FewWriters), g.chance(0.5), g.chance(0.5)}
	g.Loss = 0
	if kind := g.Defect.Kind; kind == NoUDP || kind == NoUDPIn {
		g.Defect = Defect{}
	}
	return g.History
}

// String describes the transport.
func (t *Transport) String() string {
	return fmt.Sprintf("packets over TCP with %s, stream pings %v, slow probes %v", t.Name, !t.NoStreamPings, t.SlowProbes)
}

// configure makes a node use the transport.
func (t *Transport) configure(s *harness.Settings, isSilent func(addr string) bool) {
	s.OverTCP, s.NoStreamPings = harness.NewTCPSender(t.TCPDesign, isSilent), t.NoStreamPings
	s.PauseBlocksTransport = true // a custom transport cannot stop the node's timers
	if t.SlowProbes {
		s.ProbeInterval, s.ProbeTimeout = 5*time.Second, 2*time.Second
	}
}
