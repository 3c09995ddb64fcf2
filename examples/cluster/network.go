package main

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// network is the in-memory network of all nodes. It also has the round-trip
// times that the nodes have measured, and their latest packets.
type network struct {
	*memberlisttest.Network
	rtts    sync.Map // latest round-trip time to each node, by name
	traffic traffic
}

// newNetwork returns a network with the latency of a local network.
func newNetwork(options ...memberlisttest.Option) *network {
	n := &network{Network: memberlisttest.NewNetwork(nil, options...)}
	n.SetAll(memberlisttest.Conditions{Latency: 100 * time.Microsecond, Jitter: 200 * time.Microsecond})
	return n
}

// attach connects a new process of a node.
func (n *network) attach(name string) memberlist.Transport {
	return recordingTransport{n.Transport(name), n.Addr(name), &n.traffic}
}

// rtt returns the latest round-trip time to a node, 0 if none was measured.
func (n *network) rtt(name string) time.Duration {
	latest, _ := n.rtts.Load(name)
	rtt, _ := latest.(time.Duration)
	return rtt
}

// AckPayload implements memberlist.PingDelegate.
func (n *network) AckPayload() []byte { return nil }

// NotifyPingComplete implements memberlist.PingDelegate. It is called after
// each successful probe.
func (n *network) NotifyPingComplete(peer *memberlist.Node, rtt time.Duration, _ []byte) {
	n.rtts.Store(peer.Name, rtt)
}
