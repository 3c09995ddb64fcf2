package netnstest

import (
	"flag"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var faultDuration = flag.Duration("fault", 2500*time.Millisecond, "duration of each network fault")

// defaults are the conditions of all links without a fault. Even these links
// lose and duplicate some packets.
var defaults = conditions{loss: 0.03, duplicate: 0.03, delay: 2 * time.Millisecond, jitter: 8 * time.Millisecond}

// networkFault is a fault. run injects it and checks how the cluster reacts.
type networkFault struct {
	name string
	run  func(t *testing.T, c *cluster)
}

var faults = []networkFault{
	{"link blocked in one direction", oneWay},
	{"stopped process", stopped},
	{"host that receives nothing", blockInbound},
	{"no datagrams", func(t *testing.T, c *cluster) {
		// All probes use TCP during this fault. If a SYN is lost, the kernel
		// repeats it after a second. That is too late for a probe, so there
		// must be no random loss.
		c.applyToAll(func(link *conditions) { link.noUDP, link.loss = true, 0 })
	}},
	{"no streams", func(t *testing.T, c *cluster) {
		c.applyToAll(func(link *conditions) { link.noTCP = true })
	}},
	{"no large datagrams", func(t *testing.T, c *cluster) {
		c.applyToAll(func(link *conditions) { link.maxUDP = 300 })
	}},
	{"flapping link", flapping},
	{"host with 60% packet loss", lossy},
	{"partition", partition},
	{"changed address", changedAddress},
	{"crash", crash},
}

// TestEightHosts tests all faults one after another. They share one cluster,
// because starting a cluster takes as long as testing a fault.
func TestEightHosts(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("takes half a minute of real time")
	}
	t.Parallel()
	c := newCluster(t, 8, defaults)
	c.joinAll()
	c.waitConverged(true)
	for _, fault := range faults {
		ok := t.Run(fault.name, func(subtest *testing.T) {
			c.t = subtest
			defer func() { c.t = t }()
			defer c.relay.reset()
			fault.run(subtest, c)
		})
		if !ok {
			break // the cluster may be in an unexpected state
		}
	}
	t.Logf("the relay forwarded %d packets and dropped %d", c.relay.forwarded.Load(), c.relay.dropped.Load())
}

// applyToAll applies a fault to all links for a while. During the fault, one
// host changes its metadata, and no host may be considered dead. After the
// fault, all hosts must receive the new metadata.
func (c *cluster) applyToAll(change func(link *conditions)) {
	c.t.Helper()
	all := names(c.hosts)
	c.relay.set(all, all, false, change)
	updated := c.hosts[1]
	longMeta := strings.Repeat("x", 400) // too long for the fault "no large datagrams"
	if err := updated.run("update %s", longMeta); err != nil {
		c.t.Log(err) // the update may not reach all hosts before the timeout
	}
	time.Sleep(*faultDuration)
	c.checkAlive(c.hosts)
	c.relay.reset()
	want := updated.memberInfo(updated.name)
	c.eventually(20*time.Second, false, "all hosts have the new metadata", func() bool {
		for _, h := range c.hosts {
			if h.memberInfo(updated.name) != want {
				return false
			}
		}
		return true
	})
	if err := updated.run("update"); err != nil { // remove the metadata
		c.t.Log(err)
	}
	c.waitConverged(false)
}

// oneWay blocks the packets from h1 to h2. Neither host may be considered dead,
// because the other hosts can still reach both.
func oneWay(_ *testing.T, c *cluster) {
	c.relay.set([]string{"h1"}, []string{"h2"}, false, func(link *conditions) { link.cut = true })
	time.Sleep(*faultDuration)
	c.checkAlive(c.hosts)
	c.relay.reset()
	c.waitConverged(false)
}

// flapping alternately blocks and unblocks the links between h1 and two other
// hosts, every 200 ms. No host may be considered dead.
func flapping(_ *testing.T, c *cluster) {
	for end := time.Now().Add(*faultDuration); time.Now().Before(end); {
		c.relay.set([]string{"h1"}, []string{"h2", "h3"}, true, func(link *conditions) { link.cut = !link.cut })
		time.Sleep(200 * time.Millisecond)
	}
	c.checkAlive(c.hosts)
	c.relay.reset()
	c.waitConverged(false)
}

// lossy makes one host lose 60 % of its packets. The other hosts may consider
// it dead, but not each other.
func lossy(_ *testing.T, c *cluster) {
	h := c.hosts[2]
	c.relay.set([]string{h.name}, names(c.hosts), true, func(link *conditions) { link.loss = 0.6 })
	time.Sleep(2 * *faultDuration)
	c.checkAlive(c.allExcept(h))
	c.relay.reset()
	c.waitConverged(false)
}

// stopped stops a process with SIGSTOP until all other hosts consider it dead,
// and then continues it with SIGCONT.
func stopped(t *testing.T, c *cluster) {
	h := c.hosts[3]
	if err := h.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	others := c.allExcept(h)
	c.eventually(30*time.Second, false, "all others consider it dead", func() bool { return knowExactly(others, others) })
	c.checkAlive(others)
	// If both attempts of Explain to connect lose a packet, the host seems to be
	// down.
	c.relay.set(names(others), []string{h.name}, true, func(link *conditions) { link.loss = 0 })
	c.wantCause(h, "the process is paused or hangs")
	if err := h.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	c.waitConverged(false)
}

// blockInbound blocks all packets to a host until all other hosts consider it
// dead. It can still send.
func blockInbound(_ *testing.T, c *cluster) {
	h := c.hosts[4]
	others := c.allExcept(h)
	c.relay.set(names(others), []string{h.name}, false, func(link *conditions) { link.cut = true })
	c.eventually(60*time.Second, false, "all others consider it dead", func() bool { return knowExactly(others, others) })
	c.wantCause(h, "packets pass in one direction only")
	c.relay.reset()
	c.waitConverged(false)
}

// wantCause checks that another host can explain the failure of a host.
func (c *cluster) wantCause(failed *host, cause string) {
	c.t.Helper()
	if err := c.allExcept(failed)[0].run("explain %s %s", failed.name, cause); err != nil {
		c.t.Errorf("the explanation must contain %q: %v", cause, err)
	}
}

// knowExactly reports whether the member list of each host consists of exactly
// the given members.
func knowExactly(hosts, members []*host) bool {
	want := strings.Join(names(members), " ")
	for _, h := range hosts {
		if h.memberNames() != want {
			return false
		}
	}
	return true
}

// partition separates two halves of the cluster until each half considers the
// other half dead. After the partition, all hosts must find each other again.
func partition(_ *testing.T, c *cluster) {
	left, right := c.hosts[:4], c.hosts[4:]
	c.relay.set(names(left), names(right), true, func(link *conditions) { link.cut = true })
	c.eventually(40*time.Second, false, "each half knows only itself", func() bool {
		return knowExactly(left, left) && knowExactly(right, right)
	})
	c.relay.reset()
	c.waitConverged(false) // without joins: the nodes reconnect to failed members
}

// changedAddress changes the address of a host. The node does not notice this,
// so the other hosts must consider it dead. Then the node is restarted with the
// new address. All hosts must learn this address.
func changedAddress(t *testing.T, c *cluster) {
	h := c.hosts[4]
	bytes := h.addr.As4()
	bytes[3] += 100 // the host's second address, see cluster.start
	newAddr := netip.AddrFrom4(bytes)
	if err := h.run("move %s", newAddr); err != nil {
		t.Fatal(err)
	}
	others := c.allExcept(h)
	c.eventually(30*time.Second, false, "all others consider it dead", func() bool { return knowExactly(others, others) })
	c.checkAlive(others)
	if err := h.run("restart %s", newAddr); err != nil {
		t.Fatal(err)
	}
	h.addr = newAddr
	c.eventually(30*time.Second, true, "all hosts know its new address", func() bool {
		for _, other := range c.hosts {
			if !strings.HasPrefix(other.memberInfo(h.name), newAddr.String()) {
				return false
			}
		}
		return true
	})
	c.waitConverged(true)
}

// crash takes the power of a host. All others must consider it dead.
func crash(t *testing.T, c *cluster) {
	h := c.hosts[5]
	if err := c.relay.detach(h.name); err != nil { // first, so that nobody sees its connections end
		t.Fatal(err)
	}
	c.kill(h) // also removes it from c.hosts
	c.eventually(30*time.Second, false, "all others consider it dead", func() bool { return knowExactly(c.hosts, c.hosts) })
	c.checkAlive(c.hosts)
	c.wantCause(h, "the host is down, or cut off from the network")
}
