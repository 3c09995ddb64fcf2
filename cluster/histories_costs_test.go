package cluster_test

// This file has the networks of TestHistories, and its bounds on traffic and
// delay. The model would also accept members that agree slowly and at great
// cost.

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/core/emulation"
)

// setup is a configuration, and a network that it is meant for.
type setup struct {
	name   string
	change func(*memberlist.Config)
}

var setups = []setup{
	{"plain", func(*memberlist.Config) {}},
	{"small-packets", func(conf *memberlist.Config) {
		conf.Transport, conf.UDPBufferSize = narrowTransport{conf.Transport, emulation.SeedOf(conf.Transport), 512}, 512
	}},
	{"no-udp", func(conf *memberlist.Config) {
		conf.Transport = narrowTransport{conf.Transport, emulation.SeedOf(conf.Transport), 0}
	}},
	{"large-broadcasts", func(conf *memberlist.Config) { conf.LargeBroadcastSize = 1 << 20 }},
}

// apply changes the configuration of a member. Members also start, and write, while
// they are cut off.
func (s setup) apply(conf *memberlist.Config) {
	conf.MayStartEmpty = true
	s.change(conf)
}

// setupOf returns the setup of a history.
func setupOf(t *testing.T, seed uint64) setup {
	if *onlySetup == "" {
		return setups[seed%uint64(len(setups))]
	}
	i := slices.IndexFunc(setups, func(s setup) bool { return s.name == *onlySetup })
	if i < 0 {
		t.Fatalf("there is no setup %q", *onlySetup)
	}
	return setups[i]
}

// narrowTransport loses the packets that have more than limit bytes.
type narrowTransport struct {
	memberlist.Transport
	emulation.Seed
	limit int
}

func (n narrowTransport) WriteTo(packet []byte, addr string) (time.Time, error) {
	if len(packet) > n.limit {
		return time.Now(), nil
	}
	return n.Transport.WriteTo(packet, addr)
}

const (
	// entryBytes is about what a change takes in a message besides its value.
	entryBytes = 40
	// transmissions is how often each of fewer than ten members gossips a
	// change.
	transmissions = 4
	// idleBytes is a generous bound for what a member sends in a second while
	// nothing changes, including the membership protocol.
	idleBytes = 1000
	// startBytes is a generous bound for what a start causes besides the data.
	startBytes = 20_000
	// repairTime is a generous bound for the comparisons that bring a change to
	// up to four members if gossip does not.
	repairTime = 30 * time.Second
)

// costs are the causes of the traffic in a history.
type costs struct {
	nodes   []*cluster.Node // of all processes so far
	written int             // size of all changes in bytes
	queried int             // size of all calls in bytes
	stopped time.Duration   // for how long no process has run
}

// sent returns the bytes that all processes have sent.
func (c *costs) sent() (bytes int) {
	for _, node := range c.nodes {
		stats := node.Memberlist().Stats()
		bytes += int(stats.Packets.OutBytes + stats.Streams.OutBytes)
	}
	return bytes
}

// checkTraffic checks the traffic of the whole history. Each member may gossip
// each change, and each process may fetch all of them from each other member.
// A call may be sent twice.
func (h *history) checkTraffic() {
	c, members := &h.costs, len(h.hosts)
	seconds := int((time.Since(h.begun) - c.stopped).Seconds())
	limit := members*seconds*idleBytes + len(c.nodes)*startBytes + members*(transmissions+len(c.nodes))*c.written + 2*c.queried
	if sent := c.sent(); sent > limit {
		h.check(h.hosts[0], fmt.Errorf("all processes have sent %d bytes, and the bound is %d", sent, limit))
	}
}

// checkCost checks that the members send at most so many bytes on average during
// f, besides their idle traffic.
func (h *history) checkCost(what string, perMember int, f func()) {
	begun, before := time.Now(), h.costs.sent()
	f()
	limit := len(h.hosts) * (perMember + int(time.Since(begun).Seconds())*idleBytes)
	if sent := h.costs.sent() - before; sent > limit {
		h.check(h.hosts[0], fmt.Errorf("%s cost %d bytes, and the bound is %d", what, sent, limit))
	}
}

// The number of the changes in putSmall, and the size of each value.
const smallChanges, smallSize = 50, 200

// checkSmallChanges checks the delay and the traffic of changes that are
// gossiped in a healthy cluster.
func (h *history) checkSmallChanges() {
	const gossip = transmissions * smallChanges * (smallSize + entryBytes)
	h.checkCost("small changes", gossip*3/2, func() {
		h.putSmall("x")
		h.wait(3 * time.Second) // until the last transmission
	})
}

// putSmall fills some values with a letter, and waits until all members have
// them. Each call writes the same keys.
func (h *history) putSmall(letter string) {
	writer, begun, value := pick(h, h.hosts...), time.Now(), strings.Repeat(letter, smallSize)
	h.logf("%s: %d small changes", writer.name, smallChanges)
	for i := range smallChanges {
		h.check(writer, writer.values.Put(fmt.Sprint("small-", i), value))
	}
	for _, x := range h.hosts {
		for i := range smallChanges {
			key := fmt.Sprint("small-", i)
			for got, _ := x.values.Get(key); got != value; got, _ = x.values.Get(key) {
				if time.Since(begun) > repairTime {
					h.check(x, fmt.Errorf("a change has not arrived after %v", repairTime))
				}
				h.wait(100 * time.Millisecond)
			}
		}
	}
}
