package rollouts

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// hosts is the network of a history. Each host has its own IP address, because
// a DNS answer has no ports.
type hosts struct {
	bed  *testbed.Bed
	plan network

	mu     sync.Mutex
	silent []string // have been given up
	walled []string // are behind the firewall
}

func newHosts(t *testing.T, plan network) *hosts {
	h := &hosts{bed: testbed.New(t), plan: plan}
	h.bed.SetAll(memberlisttest.Conditions{Latency: plan.Link.Latency, Jitter: plan.Link.Latency / 4, Loss: plan.loss})
	return h
}

// addr returns the address of a host's node.
func (h *hosts) addr(host string) string { return outerAddr(h.bed.Addr(host)).String() }

// config attaches a node to the network. Its transport works until ctx is done.
func (h *hosts) config(ctx context.Context, host string) *memberlist.Config {
	h.bed.SetLine(host, memberlisttest.Line{Up: h.plan.Link.rate, Down: h.plan.Link.rate})
	conf := h.bed.LANConfig(host)
	transport := ownIP{conf.Transport.(*memberlisttest.Transport), make(chan *memberlist.Packet)}
	go transport.forwardPackets(ctx)
	conf.Transport = transport
	return conf
}

// giveUp records that no process will run on a host again.
func (h *hosts) giveUp(host string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.plan.goneSilent {
		h.silent = append(h.silent, host)
		h.partition()
	}
}

// setFirewall separates some hosts from all others. nil removes the firewall.
func (h *hosts) setFirewall(walled []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.walled = walled
	h.partition()
}

// partition applies silent and walled. h.mu must be held.
func (h *hosts) partition() { h.bed.Partition(h.silent, h.walled) }

// ownIP translates between the in-memory network, whose nodes differ in their
// ports, and addresses that differ in their IP.
type ownIP struct {
	*memberlisttest.Transport
	packets chan *memberlist.Packet
}

// gossipPort is the port of all outer addresses: the default one.
const gossipPort = 7946

func outerAddr(inner string) netip.AddrPort {
	port := netip.MustParseAddrPort(inner).Port()
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(port >> 8), byte(port), 1}), gossipPort)
}

func innerAddr(outer string) string {
	ip := netip.MustParseAddrPort(outer).Addr()
	if ip.IsLoopback() { // the remote address of a stream
		return outer
	}
	return fmt.Sprint("127.0.0.1:", int(ip.As4()[1])<<8|int(ip.As4()[2]))
}

func (t ownIP) forwardPackets(ctx context.Context) {
	for {
		select {
		case p := <-t.Transport.PacketCh():
			p.From = net.UDPAddrFromAddrPort(outerAddr(p.From.String()))
			select {
			case t.packets <- p:
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return
		}
	}
}

func (t ownIP) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t ownIP) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	ip, port, err := t.Transport.FinalAdvertiseAddr("", 0)
	return outerAddr(fmt.Sprint(ip, ":", port)).Addr().AsSlice(), gossipPort, err
}

func (t ownIP) WriteTo(b []byte, to string) (time.Time, error) {
	return t.Transport.WriteTo(b, innerAddr(to))
}

func (t ownIP) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, to.Addr)
}

func (t ownIP) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	return t.Transport.DialTimeout(innerAddr(to), timeout)
}

func (t ownIP) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(to.Addr, timeout)
}
