package netnstest

import (
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/kvtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// TestTwoNetworks runs examples/delegate under writes, on three hosts whose VPN
// is not the network of their default route. No acknowledged write may be lost,
// and all must end at the right addresses.
func TestTwoNetworks(t *testing.T) {
	t.Parallel()
	if !insideSite(t, "examples/delegate") {
		return
	}
	var tests sync.WaitGroup // all at once, because they mostly wait
	for name, play := range map[string]func(*twoNetworks){
		"the VPNs restart in turn":       restartInTurn,
		"the same behind a firewall":     func(n *twoNetworks) { n.closePublicNetwork(); restartInTurn(n) },
		"the VPNs restart together":      restartTogether,
		"a VPN comes up late":            startBeforeVPN,
		"a host gets another address":    renumber,
		"the second network has a route": failOver,
		"a member lacks the VPN":         joinWithoutVPN,
	} {
		tests.Go(func() {
			t.Run(name, func(t *testing.T) {
				n := newTwoNetworks(t)
				play(n)
				n.awaitAddresses()
				n.client.Verify()
			})
		})
	}
	tests.Wait()
}

func restartInTurn(n *twoNetworks) {
	n.startAll(n.hosts)
	for _, h := range n.hosts {
		n.restartVPN(h)
	}
}

func restartTogether(n *twoNetworks) {
	n.startAll(n.hosts)
	n.restartVPN(n.hosts...)
}

func startBeforeVPN(n *twoNetworks) {
	n.startAll(n.hosts[:2])
	late := n.hosts[2]
	late.Shell("ip addr flush dev eth0")
	n.start(late)
	n.members[late].Expect("looks for members")
	time.Sleep(2 * time.Second) // its join dials from the public address
	late.Shell("ip addr add %s/24 dev eth0", late.Addr)
	n.admit(late, nil)
}

func renumber(n *twoNetworks) {
	n.startAll(n.hosts)
	h := n.hosts[2]
	h.Addr = n.vpn.Addr(33)
	h.Shell("ip addr flush dev eth0; ip addr add %s/24 dev eth0", h.Addr)
}

// failOver takes the VPN from a host permanently, and routes between the networks.
func failOver(n *twoNetworks) {
	n.startAll(n.hosts)
	n.vpn.connect(n.router, "vpn", n.vpn.Addr(253))
	n.router.Shell("echo 1 >/proc/sys/net/ipv4/ip_forward")
	h := n.hosts[2]
	h.Shell("ip link del eth0")
	h.Addr = n.publicAddr[h]
}

// joinWithoutVPN adds a host that has only the second network. The others move there.
func joinWithoutVPN(n *twoNetworks) {
	n.startAll(n.hosts[:2])
	before := n.countMoves()
	n.hosts[2].Shell("ip link del eth0")
	for _, h := range n.hosts {
		h.Addr = n.publicAddr[h]
	}
	n.seeds = []string{n.hosts[0].Addr}
	n.startAll(n.hosts[2:])
	n.awaitAddresses()
	if moves := n.countMoves() - before; moves != 2 {
		n.t.Errorf("the members have changed their addresses %d times, want twice", moves)
	}
}

// twoNetworks is a deployment in a VPN. Its client writes over a second, public
// network.
type twoNetworks struct {
	*deployment
	vpn        *LAN
	router     *Host // the default gateway, which forwards nothing
	publicAddr map[*Host]string
}

func newTwoNetworks(t *testing.T) *twoNetworks {
	vpn, public := NewLAN(t), NewLAN(t)
	d := &deployment{t: t, seeds: []string{vpn.Addr(1)}, members: make(map[*Host]*proctest.Process), client: kvtest.NewClient(t)}
	n := &twoNetworks{d, vpn, public.Host(253), make(map[*Host]string)}
	for number := 1; number <= 3; number++ {
		h := vpn.Host(number)
		d.hosts, n.publicAddr[h] = append(d.hosts, h), public.Addr(number)
		public.connect(h, "wan", n.publicAddr[h])
		h.Shell("ip route add default via %s", n.router.Addr)
		h.Shell("echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter") // some systems drop packets on asymmetric routes
	}
	return n
}

// closePublicNetwork drops the gossip that arrives from the public network.
func (n *twoNetworks) closePublicNetwork() {
	for _, h := range n.hosts {
		h.Drop("input", "iifname wan th dport 7946")
	}
}

func (n *twoNetworks) startAll(hosts []*Host) {
	for _, h := range hosts {
		n.start(h)
	}
	for _, h := range hosts {
		n.admit(h, nil)
		n.client.AddAt(n.members[h], "http://"+n.publicAddr[h]+":8080/kv")
	}
}

// restartVPN takes their addresses from hosts for 3 s. No member may move.
func (n *twoNetworks) restartVPN(hosts ...*Host) {
	n.awaitAddresses()
	before := n.countMoves()
	for _, h := range hosts {
		h.Shell("ip addr flush dev eth0")
	}
	time.Sleep(3 * time.Second)
	for _, h := range hosts {
		h.Shell("ip addr add %s/24 dev eth0", h.Addr)
	}
	n.client.Replicated()
	if moves := n.countMoves() - before; moves > 0 {
		n.t.Fatalf("the members have changed their addresses %d times", moves)
	}
}

func (n *twoNetworks) countMoves() (moves int) {
	for _, p := range n.members {
		moves += strings.Count(p.Output(), "advertising another address")
	}
	return moves
}

// awaitAddresses waits until all members list each other at Host.Addr.
func (n *twoNetworks) awaitAddresses() {
	want := make(map[string]string)
	for _, h := range n.hosts {
		want[h.name] = urlOf(h)
	}
	for _, h := range n.hosts {
		for begun := time.Now(); !maps.Equal(n.listedBy(h), want); time.Sleep(100 * time.Millisecond) {
			if time.Since(begun) > proctest.Patience {
				n.t.Fatalf("%s lists %v, want %v", h.name, n.listedBy(h), want)
			}
		}
	}
}
