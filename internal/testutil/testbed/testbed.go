// Package testbed is what the test clusters on memberlisttest.Network have in
// common. A test embeds a Bed, and adds what it records about its subject.
package testbed

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// Bed is a network and its nodes, in a synctest bubble. A host is a name on the
// network. It determines the address of its node, and by default its name.
//
// The methods that use Nodes are not safe for concurrent use.
type Bed struct {
	*memberlisttest.Network
	Nodes map[string]*memberlist.Memberlist // by host, from Create until Stop
	t     testing.TB
}

// New returns a bed without nodes.
func New(t testing.TB, options ...memberlisttest.Option) *Bed {
	return &Bed{Network(t, options...), make(map[string]*memberlist.Memberlist), t}
}

// Network is memberlisttest.NewNetwork with longtest.Seed in place of a fresh
// seed.
func Network(t testing.TB, options ...memberlisttest.Option) *memberlisttest.Network {
	t.Helper()
	return memberlisttest.NewNetwork(t, append([]memberlisttest.Option{memberlisttest.WithSeed(longtest.Seed(t))}, options...)...)
}

// SleepToPresent moves the clock of a bubble from 2000 to a recent year. Only
// then do new nodes get incarnations of the size that they have in real time.
// Call it before the first node starts.
func SleepToPresent() {
	time.Sleep(time.Until(time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)))
}

// LAN replaces the short timers of Network.Config with the default ones.
func LAN(c *memberlist.Config) {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.Logger = c.Name, c.Transport, c.Logger
	conf.DNSConfigPath = "" // no queries to the name server of this machine
	*c = *conf
}

// LANConfig is Network.Config with the default timers, and without a log.
func (b *Bed) LANConfig(host string) *memberlist.Config {
	conf := &memberlist.Config{Name: host, Transport: b.Transport(host)}
	LAN(conf)
	conf.LogOutput = io.Discard
	return conf
}

// Create applies tweaks to the configuration of a host, and starts its node. The
// node is shut down when the test ends.
func (b *Bed) Create(conf *memberlist.Config, tweaks ...func(*memberlist.Config)) *memberlist.Memberlist {
	b.t.Helper()
	host := conf.Name
	for _, tweak := range tweaks {
		tweak(conf)
	}
	m, err := memberlist.Create(conf)
	if err != nil {
		b.t.Fatalf("create %s: %v", host, err)
	}
	b.t.Cleanup(func() { _ = m.Shutdown() })
	b.Nodes[host] = m
	return m
}

// Join makes a node join the node on a host, which must succeed.
func (b *Bed) Join(m *memberlist.Memberlist, host string) {
	b.t.Helper()
	if _, err := m.Join([]string{b.Addr(host)}); err != nil {
		b.t.Fatalf("%s joins %s: %v", m.LocalNode().Name, host, err)
	}
}

// Stop shuts the node on a host down, without Leave.
func (b *Bed) Stop(host string) {
	_ = b.Nodes[host].Shutdown()
	delete(b.Nodes, host)
}

// WantComplete waits until each node lists exactly the Nodes. The test fails if
// that takes longer than limit.
func (b *Bed) WantComplete(limit time.Duration) {
	b.t.Helper()
	for end := time.Now().Add(limit); !b.IsComplete(); time.Sleep(10 * time.Millisecond) {
		if !time.Now().Before(end) {
			for host, m := range b.Nodes {
				b.t.Logf("%s lists %v", host, Listed(m))
			}
			b.t.Fatalf("the members do not list exactly the running ones within %v", limit)
		}
	}
}

// IsComplete reports whether each node lists exactly the Nodes.
func (b *Bed) IsComplete() bool {
	synctest.Wait()
	for _, m := range b.Nodes {
		if m.NumMembers() != len(b.Nodes) || slices.ContainsFunc(Listed(m), func(name string) bool { return b.Nodes[name] == nil }) {
			return false
		}
	}
	return true
}

// Listed returns the sorted names of the members that a node lists.
func Listed(m *memberlist.Memberlist) (names []string) {
	for _, n := range m.Members() {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	return names
}
