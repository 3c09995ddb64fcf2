package rollouts

import (
	"context"
	"slices"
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
	bed   *testbed.Bed
	plan  network
	ipv6  reach
	meter *meter

	mu        sync.Mutex
	all       []string             // the hosts that have an address
	silent    []string             // have been given up
	walled    []string             // are behind the firewall
	bridges   []string             // reach both sides of it
	sidecarAt map[string]time.Time // when a host's sidecar has started, by the inner address
}

func newHosts(t *testing.T, plan network, ipv6 reach, m *meter) *hosts {
	h := &hosts{bed: testbed.New(t), plan: plan, ipv6: ipv6, meter: m, sidecarAt: make(map[string]time.Time)}
	h.bed.SetAll(memberlisttest.Conditions{Latency: plan.Link.Latency, Jitter: plan.Link.Latency / 4, Loss: plan.loss})
	return h
}

// addr returns the address of a host's node. The host is up from then on.
func (h *hosts) addr(host string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Contains(h.all, host) {
		h.all = append(h.all, host)
		h.partition()
	}
	return outerAddr(h.bed.Addr(host)).String()
}

// config attaches a node to the network. Its transport works until ctx is done.
func (h *hosts) config(ctx context.Context, host string, preset testbed.Preset) *memberlist.Config {
	h.bed.SetLine(host, memberlisttest.Line{Up: h.plan.Link.rate, Down: h.plan.Link.rate})
	conf := h.bed.PresetConfig(host, preset)
	t := transport{conf.Transport.(*memberlisttest.Transport), h, h.bed.Addr(host), make(chan *memberlist.Packet)}
	go t.forwardPackets(ctx)
	conf.Transport = t
	return conf
}

// startSidecar refuses a host's streams for the time in the plan.
func (h *hosts) startSidecar(host string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sidecarAt[h.bed.Addr(host)] = time.Now().Add(h.plan.Sidecar)
}

// sidecarRefuses reports whether the sidecar at an inner address is still starting.
func (h *hosts) sidecarRefuses(addr string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.sidecarAt[addr])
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

func (h *hosts) hasFirewall() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.walled) > 0
}

// addBridge exempts a host from the firewall.
func (h *hosts) addBridge(host string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bridges = append(h.bridges, host)
	h.partition()
}

// partition applies silent, walled and bridges. h.mu must be held.
func (h *hosts) partition() {
	if len(h.silent)+len(h.walled) == 0 {
		h.bed.Heal()
		return
	}
	inside := append(without(h.walled, h.silent), h.bridges...)
	outside := without(h.all, slices.Concat(h.walled, h.silent))
	h.bed.Partition(h.silent, inside, outside)
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(some, s) })
}
