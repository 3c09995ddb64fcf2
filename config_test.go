package memberlist_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

func TestDefaults(t *testing.T) {
	type times struct {
		tcpTimeout, pushPullInterval, probeInterval, probeTimeout, gossipInterval, gossipToTheDead time.Duration
	}
	type counts struct {
		indirectChecks, retransmitMult, suspicionMult, suspicionMaxTimeoutMult, awarenessMax, gossipNodes int
	}
	const ms, s = time.Millisecond, time.Second
	for name, tc := range map[string]struct {
		conf *Config
		times
		counts
	}{
		"LAN":   {DefaultLANConfig(), times{10 * s, 30 * s, s, 500 * ms, 200 * ms, 30 * s}, counts{3, 4, 4, 6, 8, 3}},
		"WAN":   {DefaultWANConfig(), times{30 * s, 60 * s, 5 * s, 3 * s, 500 * ms, 60 * s}, counts{3, 4, 6, 6, 8, 4}},
		"Local": {DefaultLocalConfig(), times{s, 15 * s, s, 200 * ms, 100 * ms, 15 * s}, counts{1, 2, 3, 6, 8, 3}},
	} {
		c := tc.conf
		if got := (times{c.TCPTimeout, c.PushPullInterval, c.ProbeInterval, c.ProbeTimeout, c.GossipInterval,
			c.GossipToTheDeadTime}); got != tc.times {
			t.Errorf("%s: got times %v, want %v", name, got, tc.times)
		}
		if got := (counts{c.IndirectChecks, c.RetransmitMult, c.SuspicionMult, c.SuspicionMaxTimeoutMult,
			c.AwarenessMaxMultiplier, c.GossipNodes}); got != tc.counts {
			t.Errorf("%s: got counts %v, want %v", name, got, tc.counts)
		}
		if c.BindAddr != "0.0.0.0" || c.BindPort != 7946 || c.AdvertisePort != 7946 || c.ProtocolVersion != 2 {
			t.Errorf("%s: got %s:%d, advertised port %d, version %d", name, c.BindAddr, c.BindPort, c.AdvertisePort, c.ProtocolVersion)
		}
		if !c.GossipVerifyIncoming || !c.GossipVerifyOutgoing || !c.EnableCompression {
			t.Errorf("%s: verification or compression is off", name)
		}
		if c.DNSConfigPath != "/etc/resolv.conf" || c.HandoffQueueDepth != 1024 || c.UDPBufferSize != 1400 || c.QueueCheckInterval != 30*s {
			t.Errorf("%s: got %q, %d, %d, %v", name, c.DNSConfigPath, c.HandoffQueueDepth, c.UDPBufferSize, c.QueueCheckInterval)
		}
		if c.PushPullNodes != 1 {
			t.Errorf("%s: PushPullNodes is %d, want 1", name, c.PushPullNodes)
		}
		c.Name = "named" // the default is the host name, which may be empty
		if err := Validate(c); err != nil {
			t.Errorf("%s: Validate returns %v for a default configuration", name, err)
		}
	}
}

func TestDefaultsAreNotShared(t *testing.T) {
	a := DefaultLANConfig()
	a.Name = "changed"
	if DefaultLANConfig().Name == "changed" {
		t.Error("two calls return the same Config")
	}
}

// A node uses a copy of its Config, in which some fields that are 0 or negative
// have their default values.
func TestDefaultsOfUnsetFields(t *testing.T) {
	for _, unset := range []int{0, -1} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			c := &Config{
				Name: "a", Meta: []byte("meta"), ProtocolVersion: 2, Transport: env.Net.NewTransport("a"), LogOutput: io.Discard,
				TCPTimeout: time.Duration(unset), HandoffQueueDepth: unset, UDPBufferSize: unset,
			}
			m, err := Create(c)
			if err != nil {
				t.Fatal(err)
			}
			defer m.Shutdown()
			c.Meta[0] = 'M'
			got := Conf(m)
			if string(got.Meta) != "meta" {
				t.Error("the metadata is not copied")
			}
			if got.TCPTimeout != 10*time.Second || got.HandoffQueueDepth != 1024 || got.UDPBufferSize != 1400 || got.Name != "a" {
				t.Errorf("got %v, %d, %d", got.TCPTimeout, got.HandoffQueueDepth, got.UDPBufferSize)
			}
			if int(c.TCPTimeout) != unset || c.HandoffQueueDepth != unset || c.UDPBufferSize != unset {
				t.Error("the Config of the caller was modified")
			}
		})
	}
}

// Programs copy a Config by value, so it must not contain a lock.
func TestConfigContainsNoLock(t *testing.T) {
	locker := reflect.TypeFor[sync.Locker]()
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Config]()) {
		if f.Type.Kind() == reflect.Struct && reflect.PointerTo(f.Type).Implements(locker) {
			t.Errorf("%s is a lock", f.Name)
		}
	}
}

// BuildVsnArray returns the minimum, maximum and current version of the
// membership protocol, and then those of the delegate protocol. This library
// supports the versions 1 to 5 of the membership protocol.
func TestBuildVsnArray(t *testing.T) {
	c := &Config{ProtocolVersion: 3, DelegateProtocolMin: 7, DelegateProtocolMax: 9, DelegateProtocolVersion: 8}
	if got, want := c.BuildVsnArray(), []uint8{1, 5, 3, 7, 9, 8}; !bytes.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// IPAllowed accepts only addresses in one of the networks in CIDRsAllowed.
// Without networks it accepts all.
func TestNetworksRestrictAddresses(t *testing.T) {
	nets, err := ParseCIDRs([]string{"10.0.0.0/8", " 2001:db8::/32 "})
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name string
		nets []net.IPNet
		ip   string
		want bool // the address is allowed
	}{
		{"an IPv4 address inside", nets, "10.1.2.3", true},
		{"an IPv4 address outside", nets, "192.168.0.1", false},
		{"an IPv6 address inside", nets, "2001:db8::1", true},
		{"an IPv6 address outside", nets, "2001:db9::1", false},
		{"no networks allow all", nil, "192.168.0.1", true},
		{"an empty list allows all", []net.IPNet{}, "192.168.0.1", true},
	} {
		c := &Config{CIDRsAllowed: tc.nets}
		if err := c.IPAllowed(net.ParseIP(tc.ip)); (err == nil) != tc.want {
			t.Errorf("%s: IPAllowed returns %v", tc.name, err)
		}
		if c.IPMustBeChecked() != (len(tc.nets) > 0) {
			t.Errorf("%s: IPMustBeChecked is %v", tc.name, c.IPMustBeChecked())
		}
	}
	if err := (&Config{CIDRsAllowed: nets}).IPAllowed(nil); err == nil {
		t.Error("a nil address is allowed")
	}
}

// ParseCIDRs returns the valid networks, and an error that contains the invalid
// ones.
func TestParseCIDRs(t *testing.T) {
	nets, err := ParseCIDRs([]string{"bad", "10.0.0.0/8", "10.0.0.0/99"})
	if len(nets) != 1 || nets[0].String() != "10.0.0.0/8" {
		t.Errorf("the networks are %v", nets)
	}
	if err == nil || !strings.Contains(err.Error(), `"bad"`) || !strings.Contains(err.Error(), `"10.0.0.0/99"`) {
		t.Errorf("the error is %v", err)
	}
	for text, want := range map[string]string{
		"10.0.0.0/8": "10.0.0.0/8", " 10.1.2.3/8\n": "10.0.0.0/8", "10.0.0.0/8, fd00::/8": "10.0.0.0/8 fd00::/8",
		"10.0.0.0/8,": "10.0.0.0/8", "10.0.0.0/8;fd00::/8": "10.0.0.0/8 fd00::/8", "10.0.0.0/8\r\nfd00::/8\r\n": "10.0.0.0/8 fd00::/8",
	} {
		nets, err := ParseCIDRs([]string{text})
		var got []string
		for _, n := range nets {
			got = append(got, n.String())
		}
		if strings.Join(got, " ") != want || err != nil {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{ // an empty result without an error would allow all networks
		"": `""`, " , ": `" , "`, "10.0.0.1": "write 10.0.0.1/32", "10.0.0.0/255.255.0.0": "write 10.0.0.0/16",
	} {
		if _, err := ParseCIDRs([]string{text}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	if nets, err := ParseCIDRs(nil); nets == nil || len(nets) != 0 || err != nil {
		t.Errorf("no networks: got %v, %v", nets, err)
	}
}

func TestValidateReportsAllProblems(t *testing.T) {
	c := &Config{
		ProtocolVersion: 6, Label: strings.Repeat("L", 256), SecretKey: []byte("short"), Meta: make([]byte, 513),
		Logger: log.New(io.Discard, "", 0), LogOutput: io.Discard, Slog: slog.Default(),
		BindAddr: "he re", BindPort: -1, AdvertiseAddr: "there", AdvertisePort: 1 << 16,
		DelegateProtocolVersion: 1, ProbeInterval: time.Second, ProbeTimeout: 2 * time.Second,
		ProbeByStream: true, DisableTcpPings: true, UDPBufferSize: 10, GossipInterval: 1,
		GossipNodes: -1, IndirectChecks: -1, GossipVerifyIncoming: true, LargeBroadcastSize: 1 << 30, BroadcastRate: 80,
	}
	err := Validate(c)
	if err == nil {
		t.Fatal("no error")
	}
	for _, field := range []string{
		"ProtocolVersion", "Label", "SecretKey", "Meta", "Logger", "Slog", "Name", "BindAddr", "BindPort",
		"AdvertiseAddr", "AdvertisePort", "DelegateProtocolVersion", "ProbeTimeout 2s", "ProbeByStream",
		"UDPBufferSize", "GossipNodes", "IndirectChecks is negative", "GossipVerifyIncoming", "SuspicionMult",
		"AwarenessMaxMultiplier", "RetransmitMult", "GossipToTheDeadTime", "PushPullInterval",
		"LargeBroadcastSize 1073741824 exceeds", "LargeBroadcastSize is set", "BroadcastRate 80 is less",
	} {
		if !strings.Contains(err.Error(), field) {
			t.Errorf("the error does not mention %s", field)
		}
	}
	if strings.Contains(err.Error(), "short") {
		t.Error("the error contains the key")
	}
	if !errors.Is(err, ErrMetaTooLarge) {
		t.Error("the error does not wrap ErrMetaTooLarge")
	}
}

// EncryptionEnabled reports whether the Keyring has keys. It ignores SecretKey,
// because Create adds that key to the Keyring.
func TestEncryptionEnabled(t *testing.T) {
	c := &Config{SecretKey: make([]byte, 16)}
	if c.EncryptionEnabled() {
		t.Error("true for a SecretKey without a Keyring")
	}
	c.Keyring = new(Keyring)
	if c.EncryptionEnabled() {
		t.Error("true for an empty Keyring")
	}
}

// The Nodes that Members returns do not change later. The caller may modify the
// slice, but this has no effect on the node.
func TestMembersAreSnapshots(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(3)
		first, second := nodes[0].Members(), nodes[0].Members()
		old := FindMember(nodes[0], "b")
		first[0] = nil // the caller modifies the slices
		slices.SortFunc(second, func(x, y *Node) int { return strings.Compare(y.Name, x.Name) })
		if got := Names(nodes[0]); got != "a b c" {
			t.Errorf("after the caller has modified the slice, a sees %q", got)
		}
		if err := nodes[1].UpdateMeta(context.Background(), []byte("new")); err != nil {
			t.Fatal(err)
		}
		env.Eventually(5*time.Second, "the new metadata", func() bool { return string(FindMember(nodes[0], "b").Meta) == "new" })
		if len(old.Meta) != 0 {
			t.Errorf("an earlier Node has changed: metadata %q", old.Meta)
		}
		if one, same := FindMember(nodes[0], "c"), FindMember(nodes[0], "c"); one != same {
			t.Error("Members returns different pointers for an unchanged member")
		}
		mine := []byte("mine")
		if err := nodes[2].UpdateMeta(context.Background(), mine); err != nil {
			t.Fatal(err)
		}
		copy(mine, "your") // must have no effect on the node
		if got := string(nodes[2].LocalNode().Meta); got != "mine" {
			t.Errorf("the metadata is not copied: %q", got)
		}
	})
}

// suspectMember makes m suspect a member.
func suspectMember(m *Memberlist, name string) {
	inc := Incarnation(m, name)
	Engine(m).Step(func(c *swim.Machine, now time.Time) {
		c.Suspect(now, &wire.Suspect{Incarnation: inc, Node: name, From: Conf(m).Name})
	})
}

// Node a suspects node b. With ReportSuspects, Members of node a shows b as
// StateSuspect, and otherwise as StateAlive. ReportSuspects does not change the
// states that NotifyJoin and NotifyLeave show.
func TestReportSuspects(t *testing.T) {
	for _, report := range []bool{false, true} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			var joinState, leaveState atomic.Int32 // the states in the latest NotifyJoin and NotifyLeave
			nodes := env.Cluster(4, func(c *Config) {
				c.ReportSuspects = report
				c.Events = &App{
					Join:  func(n *Node) { joinState.Store(int32(n.State)) },
					Leave: func(n *Node) { leaveState.Store(int32(n.State)) },
				}
			})
			want := map[bool]NodeStateType{false: StateAlive, true: StateSuspect}[report]
			suspectMember(nodes[0], "b")
			if got := FindMember(nodes[0], "b").State; got != want || nodes[0].NumMembers() != 4 {
				t.Errorf("ReportSuspects %v: the suspected member is %v, of %d members", report, got, nodes[0].NumMembers())
			}
			if state := NodeStateType(joinState.Load()); state != StateAlive {
				t.Errorf("NotifyJoin shows the state %v", state)
			}
			nodes[1].Shutdown()
			time.Sleep(time.Minute)
			if state := NodeStateType(leaveState.Load()); state != StateDead || nodes[0].NumMembers() != 3 {
				t.Errorf("NotifyLeave shows the state %v; %d members remain", state, nodes[0].NumMembers())
			}
		})
	}
}

// ForceRemove marks a member as left. The test removes node d, which has
// crashed, and node c, which is alive. Node c becomes a member again.
func TestForceRemove(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		nodes := env.Cluster(4, func(c *Config) {
			if c.Name == "a" {
				c.Events = app
			}
		})
		for _, name := range []string{"a", "unknown", ""} {
			if err := nodes[0].ForceRemove(name); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", name)) {
				t.Errorf("ForceRemove of %q, which is not another member: %v", name, err)
			}
		}
		nodes[3].Shutdown()
		app.Reset()
		if err := nodes[0].ForceRemove("d"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // ForceRemove does not wait for NotifyLeave
		if got := app.RecordedCalls(); got != "NotifyLeave d left" {
			t.Errorf("got %q", got)
		}
		for _, m := range nodes[:3] {
			env.Eventually(3*time.Second, "d is gone", func() bool { return Names(m) == "a b c" })
		}
		if gone := nodes[1].Departed(); len(gone) != 1 || gone[0].Node.Name != "d" || gone[0].Node.State != StateLeft {
			t.Errorf("departed %v", gone)
		}
		app.Reset()
		if err := nodes[0].ForceRemove("c"); err != nil {
			t.Fatal(err)
		}
		env.Eventually(5*time.Second, "c is back", func() bool { return Names(nodes[0]) == "a b c" && Names(nodes[2]) == "a b c" })
		if got := app.RecordedCalls("Notify"); got != "NotifyLeave c left, NotifyJoin c" {
			t.Errorf("got %q", got)
		}
	})
}

// Node c crashes and node d leaves. Departed returns both, until
// GossipToTheDeadTime has passed.
func TestDeparted(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(4)
		begun := time.Now()
		nodes[2].Shutdown()
		if err := nodes[3].Leave(0); err != nil {
			t.Fatal(err)
		}
		nodes[3].Shutdown()
		env.Eventually(time.Minute, "c is dead", func() bool { return Names(nodes[0]) == "a b" })
		var got []string
		for _, d := range nodes[0].Departed() {
			got = append(got, d.Node.Name+" "+d.Node.State.String())
			if d.Since.Before(begun) || d.Since.After(time.Now()) {
				t.Errorf("%s since %v", d.Node.Name, d.Since.Sub(begun))
			}
		}
		slices.Sort(got)
		if text := strings.Join(got, ", "); text != "c dead, d left" {
			t.Errorf("departed %q", text)
		}
		time.Sleep(31 * time.Second) // longer than GossipToTheDeadTime
		if left := nodes[0].Departed(); len(left) != 0 {
			t.Errorf("departed after GossipToTheDeadTime: %v", left)
		}
	})
}

// Delegate.NodeMeta is not called if Config.Meta is set, or after UpdateMeta.
func TestConfigMeta(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{Meta: func() []byte { return []byte("delegate's") }}
		meta := []byte("config's")
		a := env.Create("a", func(c *Config) { c.Meta = meta; app.Install(c) })
		copy(meta, "changed!") // must have no effect on the node
		if got := string(a.LocalNode().Meta); got != "config's" || app.RecordedCalls("NodeMeta") != "" {
			t.Errorf("metadata %q, calls %q", got, app.RecordedCalls("NodeMeta"))
		}
		if err := a.UpdateNode(0); err != nil || string(a.LocalNode().Meta) != "config's" {
			t.Errorf("%v, metadata %q", err, a.LocalNode().Meta)
		}
		z := env.Create("z", app.Install)
		if err := z.UpdateMeta(context.Background(), nil); err != nil || len(z.LocalNode().Meta) != 0 {
			t.Errorf("%v, metadata %q", err, z.LocalNode().Meta)
		}
		app.Reset()
		if err := z.UpdateNode(0); err != nil || len(z.LocalNode().Meta) != 0 || app.RecordedCalls("NodeMeta") != "" {
			t.Errorf("%v, metadata %q, calls %q", err, z.LocalNode().Meta, app.RecordedCalls("NodeMeta"))
		}
	})
}

// ProbeByStream is set together with an option that disables stream pings.
// Probes must then ignore this option, and Validate must report the
// contradiction.
func TestProbeByStreamIsNeverDisabled(t *testing.T) {
	for what, disable := range map[string]func(*Config){
		"for all":         func(c *Config) { c.DisableTcpPings = true },
		"for each member": func(c *Config) { c.DisableTcpPingsForNode = func(string) bool { return true } },
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			nodes := env.Cluster(2, disable, func(c *Config) { c.ProbeByStream = true })
			if err := Validate(Conf(nodes[0])); err == nil || !strings.Contains(err.Error(), "ProbeByStream") {
				t.Errorf("%s: Validate returns %v", what, err)
			}
			env.WantNoSuspicion(&LogRecorder{}, nodes)
			if got := Names(nodes[0]); got != "a b" {
				t.Errorf("%s: a sees %q", what, got)
			}
			nodes[1].Shutdown()
			env.Eventually(2*time.Minute, "b is gone", func() bool { return Names(nodes[0]) == "a" })
			if text := nodes[0].Explain("b"); !strings.Contains(text, "process has ended") {
				t.Errorf("%s: without a stream ping, the cause is unknown: %s", what, text)
			}
		})
	}
}

// In this test, no packets arrive. Node b stays a member only if node a also
// sends it stream pings.
func TestDisableTcpPings(t *testing.T) {
	for what, tc := range map[string]struct {
		tweak func(*Config)
		want  bool // b stays a member
	}{
		"by default":          {func(*Config) {}, true},
		"for all":             {func(c *Config) { c.DisableTcpPings = true }, false},
		"for node b":          {func(c *Config) { c.DisableTcpPingsForNode = func(n string) bool { return n == "b" } }, false},
		"for some other node": {func(c *Config) { c.DisableTcpPingsForNode = func(n string) bool { return n == "x" } }, true},
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			log := &LogRecorder{}
			nodes := env.Cluster(2, func(c *Config) {
				c.PushPullInterval, c.ReconcileTimeout = 0, 0 // otherwise b joins its seed again
				if c.Name == "a" {
					log.Install(c)
				}
				Intercept(&Interceptor{Write: func([]byte, Address) error { return net.ErrClosed }})(c)
				tc.tweak(c)
			})
			time.Sleep(time.Minute)
			alive := Names(nodes[0]) == "a b"
			if alive != tc.want {
				t.Errorf("%s: b is a member: %v", what, alive)
			}
			if warned := len(log.Matching("a member answers by stream but not by packet: is UDP blocked?")) > 0; warned != tc.want {
				t.Errorf("%s: blocked UDP is logged: %v", what, warned)
			}
		})
	}
}

// clusterWithDuplicate creates a cluster of the nodes a, b and c. It also
// creates a second node named c. This duplicate has another address and has not
// joined the cluster. app is the delegate of node a.
func clusterWithDuplicate(t *testing.T, env *Env, app *App, tweak func(*Config)) (nodes []*Memberlist, duplicate *Memberlist) {
	t.Helper()
	nodes = env.Cluster(3, tweak, func(c *Config) {
		if c.Name == "a" {
			app.Install(c)
		}
	})
	app.Reset()
	return nodes, env.Create("c", tweak)
}

// A second node named c joins while the first one is alive. The name must stay
// with the first node, and node a must report the conflict. DeadNodeReclaimTime
// applies only to dead members.
func TestLivingMemberKeepsItsName(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		var conflict string // the addresses of both nodes
		app.Set(func() {
			app.Conflict = func(existing, other *Node) { conflict = existing.Address() + " " + other.Address() }
		})
		nodes, duplicate := clusterWithDuplicate(t, env, app, func(c *Config) { c.DeadNodeReclaimTime = time.Second })
		duplicate.Join([]string{nodes[0].LocalNode().Address()})
		time.Sleep(30 * time.Second)
		if got := FindMember(nodes[0], "c").Address(); got != nodes[2].LocalNode().Address() {
			t.Errorf("the name now belongs to %s", got)
		}
		if want := nodes[2].LocalNode().Address() + " " + duplicate.LocalNode().Address(); conflict != want {
			t.Errorf("conflict between %q, want %q", conflict, want)
		}
		if got := app.RecordedCalls("NotifyLeave", "NotifyJoin"); got != "" {
			t.Errorf("a got the events %q, want none", got)
		}
	})
}

// Node c crashes and is started again at another address. The nodes a and b
// have not detected the crash yet. They must accept the new address.
func TestRestartAtAnotherAddress(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		nodes, restarted := clusterWithDuplicate(t, env, app, func(*Config) {})
		nodes[2].Shutdown()
		restarted.Join([]string{nodes[0].LocalNode().Address()})
		env.Eventually(3*time.Second, "a and b know the new address", func() bool {
			for _, m := range nodes[:2] {
				if n := FindMember(m, "c"); n == nil || n.Address() != restarted.LocalNode().Address() {
					return false
				}
			}
			return true
		})
		if got := app.RecordedCalls("NotifyLeave", "NotifyJoin"); got != "NotifyLeave c dead, NotifyJoin c" {
			t.Errorf("got %q", got)
		}
	})
}

// The members still list the former process of a node that restarts at another
// address. The node must not get NotifyConflict for it: Serf would shut down.
func TestOwnNameConflictNeedsALivingRival(t *testing.T) {
	for _, rivalLives := range []bool{false, true} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			seed, first, app := env.Create("seed"), env.Create("c"), &App{}
			env.Join(first, seed)
			if !rivalLives {
				first.Shutdown()
			}
			env.Join(env.Create("c", app.Install), seed)
			time.Sleep(time.Minute)
			if got := app.RecordedCalls("NotifyConflict"); (got != "") != rivalLives {
				t.Errorf("the first process lives: %t; the second one got the calls %q", rivalLives, got)
			}
		})
	}
}

// Node m receives a packet with alive messages about the nodes in and out.
// CIDRsAllowed restricts the addresses of new members. It also restricts the
// source addresses of packets with alive messages.
func TestCIDRsAllowed(t *testing.T) {
	loopback, err := ParseCIDRs([]string{"127.0.0.0/8"})
	if err != nil {
		t.Fatal(err)
	}
	inside := wire.Alive{Incarnation: 1, Node: "in", Addr: []byte{127, 0, 0, 9}, Port: 1, Vsn: DefaultVsn}
	outside := wire.Alive{Incarnation: 1, Node: "out", Addr: []byte{10, 0, 0, 9}, Port: 1, Vsn: DefaultVsn}
	for name, tc := range map[string]struct {
		nets []net.IPNet
		from string // source address of the packet
		want string // the members
	}{
		"all by default":                        {nil, "10.0.0.1:1", "in m out"},
		"all by an empty list":                  {[]net.IPNet{}, "10.0.0.1:1", "in m out"},
		"the address in the message is checked": {loopback, "127.0.0.1:1", "in m"},
		"the source of the packet is checked":   {loopback, "10.0.0.1:1", "m"},
	} {
		for _, delegate := range []bool{false, true} { // with an Alive delegate, other code handles alive messages
			t.Run(fmt.Sprint(name, ", Alive delegate ", delegate), func(t *testing.T) {
				InVirtualTime(t, func(t *testing.T, env *Env) {
					m := env.Create("m", func(c *Config) {
						c.CIDRsAllowed = tc.nets
						if delegate {
							c.Alive = &App{}
						}
					})
					deliverPacket(t, m, tc.from, inside.Append(nil), outside.Append(nil))
					if got := Names(m); got != tc.want {
						t.Errorf("members %q, want %q", got, tc.want)
					}
				})
			})
		}
	}
}

// deliverPacket delivers a packet with the given messages to a node. source is
// the source address of the packet.
func deliverPacket(t *testing.T, m *Memberlist, source string, msgs ...[]byte) {
	t.Helper()
	frame := wire.Frame{}
	buf, err := frame.AppendPacket(nil, nil, msgs)
	if err != nil {
		t.Fatal(err)
	}
	read, write := net.Pipe()
	go func() { write.Write(buf); write.Close() }()
	addr := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(source))
	if err := Conf(m).Transport.(*MockTransport).IngestPacket(read, addr, time.Now(), true); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

// Node z joins node a, whose state contains a member with an address that z
// does not allow. z must ignore that member.
func TestCIDRsAllowedInPushPull(t *testing.T) {
	loopback, err := ParseCIDRs([]string{"127.0.0.0/8"})
	if err != nil {
		t.Fatal(err)
	}
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", NoTimers)
		deliverPacket(t, a, "10.0.0.1:1", (&wire.Alive{Incarnation: 1, Node: "out", Addr: []byte{10, 0, 0, 9}, Port: 1, Vsn: Conf(a).BuildVsnArray()}).Append(nil))
		sink := InmemSink(t)
		z := env.Create("z", NoTimers, func(c *Config) { c.CIDRsAllowed = loopback })
		env.Join(z, a)
		if n := Dropped(z, sink, "address"); n != 1 {
			t.Errorf("%d messages were counted as dropped, want 1", n)
		}
		if Names(a) != "a out z" || Names(z) != "a z" {
			t.Errorf("a sees %q, z sees %q", Names(a), Names(z))
		}
	})
}

// Alive messages that the Alive delegate refuses have no effect. This includes
// forged messages about the local node. If the delegate accepts such a message,
// the node refutes it with a higher incarnation.
func TestAliveDelegateRefuses(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		m := env.Create("m", app.Install, func(c *Config) { c.Meta = []byte("mine") })
		app.Set(func() {
			app.Alive = func(n *Node) error {
				if n.Name == "bad" || string(n.Meta) == "forged" {
					return fmt.Errorf("no %s", n.Name)
				}
				return nil
			}
		})
		encodedAlive := func(inc uint32, name, meta string) []byte {
			self := m.LocalNode()
			a := wire.Alive{Incarnation: inc, Node: name, Addr: self.Addr, Port: self.Port, Meta: []byte(meta), Vsn: DefaultVsn}
			return a.Append(nil)
		}
		deliverPacket(t, m, "127.0.0.9:1", encodedAlive(1, "bad", ""), encodedAlive(1, "good", ""), encodedAlive(9, "m", "forged"))
		if got := Names(m); got != "good m" {
			t.Errorf("members %q", got)
		}
		if inc := Incarnation(m, "m"); inc != 1 {
			t.Errorf("a refused alive message about the local node was refuted: incarnation %d", inc)
		}
		deliverPacket(t, m, "127.0.0.9:1", encodedAlive(9, "m", "other"))
		if inc := Incarnation(m, "m"); inc != 10 || !bytes.Equal(m.LocalNode().Meta, []byte("mine")) {
			t.Errorf("incarnation %d, metadata %q after an accepted alive message", inc, m.LocalNode().Meta)
		}
	})
}

// Create stores a Keyring with the SecretKey in the Config of the caller, and
// changes nothing else.
func TestCreateWritesBackKeyring(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		conf := env.Config("a")
		conf.SecretKey = bytes.Repeat([]byte{7}, 16)
		conf.BindPort, conf.AdvertisePort = 0, 0
		conf.UDPBufferSize, conf.TCPTimeout, conf.HandoffQueueDepth = 0, 0, 0
		before := *conf
		m, err := Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Shutdown()
		if conf.Keyring == nil || !bytes.Equal(conf.Keyring.GetPrimaryKey(), conf.SecretKey) {
			t.Error("no Keyring was created for SecretKey")
		}
		if conf.BindPort != before.BindPort || conf.AdvertisePort != before.AdvertisePort || conf.UDPBufferSize != 0 ||
			conf.TCPTimeout != 0 || conf.HandoffQueueDepth != 0 || conf.Logger != before.Logger || conf.Transport != before.Transport {
			t.Errorf("Create has changed more than the Keyring: %+v", conf)
		}
	})
}

// If both Keyring and SecretKey are set, Create makes the SecretKey the primary
// key of the Keyring.
func TestCreateAddsSecretKey(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		old, key := bytes.Repeat([]byte{1}, 16), bytes.Repeat([]byte{2}, 32)
		ring, err := NewKeyring(nil, old)
		if err != nil {
			t.Fatal(err)
		}
		conf := env.Config("a")
		conf.Keyring, conf.SecretKey = ring, key
		m, err := Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Shutdown()
		if conf.Keyring != ring || !bytes.Equal(ring.GetPrimaryKey(), key) || len(ring.GetKeys()) != 2 {
			t.Errorf("same Keyring: %v; it has %d keys, want 2", conf.Keyring == ring, len(ring.GetKeys()))
		}
	})
}

// If BindPort is 0, Create stores the chosen port in the Config of the caller.
func TestCreateWritesBackPort(t *testing.T) {
	conf := DefaultLocalConfig() // without a Transport, Create opens real sockets
	conf.Name, conf.BindAddr, conf.BindPort, conf.AdvertisePort, conf.LogOutput = "a", "127.0.0.1", 0, 7946, io.Discard
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Shutdown()
	if conf.BindPort == 0 || conf.AdvertisePort != conf.BindPort || int(m.LocalNode().Port) != conf.BindPort {
		t.Errorf("bind %d, advertise %d, local node %d", conf.BindPort, conf.AdvertisePort, m.LocalNode().Port)
	}
	if conf.Transport != nil || conf.Keyring != nil {
		t.Error("Create has changed more than the ports")
	}
}

// Create returns an error only for a configuration with which the node cannot
// work. It accepts the other unusual configurations in this test.
func TestCreateRefuses(t *testing.T) {
	for name, tc := range map[string]struct {
		tweak func(*Config)
		want  string // part of the error; empty: no error
	}{
		"a protocol version too low":  {func(c *Config) { c.ProtocolVersion = 0 }, "ProtocolVersion 0"},
		"a protocol version too high": {func(c *Config) { c.ProtocolVersion = 6 }, "ProtocolVersion 6"},
		"Logger and LogOutput":        {func(c *Config) { c.LogOutput, c.Logger = io.Discard, log.Default() }, "Logger and LogOutput"},
		"a label over 255 bytes":      {func(c *Config) { c.Label = strings.Repeat("x", 256) }, "Label"},
		"a key of 17 bytes":           {func(c *Config) { c.SecretKey = make([]byte, 17) }, "SecretKey"},
		"too much metadata":           {func(c *Config) { c.Meta = make([]byte, 513) }, "metadata too large"},
		"a veto of the Alive delegate": {func(c *Config) {
			c.Alive = &App{Alive: func(*Node) error { return errors.New("refused") }}
		}, ""},
		"a transport without address": {func(c *Config) {
			Intercept(&Interceptor{})(c)
			c.Transport = noAddressTransport{c.Transport.(*Interceptor)}
		}, "no address"},
		"a label of 255 bytes": {func(c *Config) { c.Label = strings.Repeat("x", 255) }, ""},
		"intervals of 0": {func(c *Config) {
			c.ProbeInterval, c.GossipInterval, c.PushPullInterval, c.ProbeTimeout = 0, 0, 0, 0
		}, ""},
		"negative values": {func(c *Config) {
			c.ProbeInterval, c.GossipInterval, c.PushPullInterval, c.QueueCheckInterval = -1, -1, -1, -1
			c.SuspicionMult, c.IndirectChecks, c.GossipNodes, c.RetransmitMult = -1, -1, -1, -1
			c.HandoffQueueDepth, c.AwarenessMaxMultiplier, c.SuspicionMaxTimeoutMult = -1, -1, -1
			c.TCPTimeout, c.DeadNodeReclaimTime, c.GossipToTheDeadTime, c.ProbeTimeout = -1, -1, -1, -1
		}, ""},
		"no name": {func(c *Config) { c.Name = "" }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				conf := env.Config("a")
				tc.tweak(conf)
				m, err := Create(conf)
				if err == nil {
					time.Sleep(5 * time.Second) // the node must not panic
					m.Shutdown()
				}
				if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
					t.Errorf("error %v, want one with %q", err, tc.want)
				}
				synctest.Wait() // synctest fails if a goroutine is left
			})
		})
	}
}

// noAddressTransport is a transport without an address to advertise.
type noAddressTransport struct{ *Interceptor }

func (noAddressTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return nil, 0, errors.New("no address")
}

// After an error or a panic in Create, the Config of the caller and its Keyring
// are unchanged.
func TestFailedCreateChangesNothing(t *testing.T) {
	old, key := bytes.Repeat([]byte{1}, 16), bytes.Repeat([]byte{2}, 16)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for what, tweak := range map[string]func(*Config){
		"a port that is in use":                            func(c *Config) { c.BindPort = taken.Addr().(*net.TCPAddr).Port },
		"metadata that is too long":                        func(c *Config) { c.Delegate = &App{Meta: func() []byte { return make([]byte, 513) }} },
		"an alive message that does not fit into a packet": func(c *Config) { c.UDPBufferSize = 20 },
		"no address to advertise":                          func(c *Config) { c.AdvertiseAddr = "nowhere" },
		"a panic":                                          func(c *Config) { c.Delegate = &App{Meta: func() []byte { panic("no metadata") }} },
	} {
		for _, withKeyring := range []bool{false, true} {
			conf := DefaultLANConfig()
			conf.Name, conf.BindAddr, conf.BindPort, conf.AdvertisePort = "m", "127.0.0.1", 0, 7
			conf.LogOutput, conf.SecretKey = io.Discard, key
			if withKeyring {
				conf.Keyring, err = NewKeyring(nil, old)
				if err != nil {
					t.Fatal(err)
				}
			}
			tweak(conf)
			before := *conf
			_ = PanicValue(func() { // recovers the panic in NodeMeta
				if m, err := Create(conf); err == nil {
					t.Errorf("%s: no error", what)
					m.Shutdown()
				}
			})
			if conf.BindPort != before.BindPort || conf.AdvertisePort != 7 || conf.Keyring != before.Keyring {
				t.Errorf("%s: ports %d and %d, key ring %v", what, conf.BindPort, conf.AdvertisePort, conf.Keyring)
			}
			if withKeyring && (len(conf.Keyring.GetKeys()) != 1 || !bytes.Equal(conf.Keyring.GetPrimaryKey(), old)) {
				t.Errorf("%s: the Keyring has changed", what)
			}
		}
	}
}

// Intervals of 0 disable probes, gossip and periodic push/pulls. Node a must
// then send no packets, and must not detect that node z has crashed.
func TestZeroIntervalsDisable(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sent := &PacketSizes{} // the sizes of the packets that node a sends
		a := env.Create("a", Intercept(&Interceptor{Write: sent.Record}), func(c *Config) {
			c.ProbeInterval, c.GossipInterval, c.PushPullInterval = 0, 0, 0
		})
		z := env.Create("z", func(c *Config) { c.ProbeInterval, c.GossipInterval, c.PushPullInterval = 0, 0, 0 })
		env.Join(z, a)
		sent.Reset()
		time.Sleep(5 * time.Minute)
		if n := sent.Count(); n != 0 {
			t.Errorf("%d packets were sent without timers", n)
		}
		z.Shutdown()
		time.Sleep(5 * time.Minute)
		if got := Names(a); got != "a z" {
			t.Errorf("a sees %q, want both: failure detection is disabled", got)
		}
	})
}

func TestCreateCopiesConfig(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		conf := env.Config("a")
		m, err := Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Shutdown()
		*conf = Config{} // must have no effect on the node
		z := env.Create("z")
		env.Join(z, m)
		if err := m.UpdateMeta(context.Background(), []byte("x")); err != nil {
			t.Error(err)
		}
		if m.ProtocolVersion() != 2 || Names(m) != "a z" {
			t.Errorf("version %d, members %q", m.ProtocolVersion(), Names(m))
		}
	})
}

// Each form of a name or address has the same effect as its clean form. If that
// is impossible, the log and Validate name the field.
func TestTextFields(t *testing.T) {
	resolvConf := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(resolvConf, []byte("nameserver 127.0.0.1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		what       string
		change     func(*Config)
		name, addr string // of the node; by default "a" and an address that the transport chooses
		reported   string // the field that the log and Validate name
	}{
		{"clean", func(c *Config) { c.AdvertiseAddr = "10.0.0.7" }, "a", "10.0.0.7", ""},
		{"a name with a line end", func(c *Config) { c.Name = "a\n" }, "a", "", "Name"},
		{"spaces around a name", func(c *Config) { c.Name = " a b\t" }, "a b", "", "Name"},
		{"a line end after other letters than ASCII", func(c *Config) { c.Name = "köln\r\n" }, "köln", "", "Name"},
		{"a binary name that is not UTF-8", func(c *Config) { c.Name = "\x8cA\xf2\n" }, "\x8cA\xf2\n", "", ""},
		{"a binary name with control characters", func(c *Config) { c.Name = " \x00\x00A" }, " \x00\x00A", "", ""},
		{"a binary name that ends in a space of Unicode", func(c *Config) { c.Name = "\x01\u0085" }, "\x01\u0085", "", ""},
		{"AdvertiseAddr in brackets", func(c *Config) { c.AdvertiseAddr = "[2001:db8::1]" }, "a", "2001:db8::1", ""},
		{"AdvertiseAddr with a line end", func(c *Config) { c.AdvertiseAddr = "10.0.0.7\r\n" }, "a", "10.0.0.7", ""},
		{"AdvertiseAddr 0.0.0.0", func(c *Config) { c.AdvertiseAddr = "0.0.0.0" }, "a", "", "AdvertiseAddr"},
		{"AdvertiseAddr [::]", func(c *Config) { c.AdvertiseAddr = "[::]" }, "a", "", "AdvertiseAddr"},
		{"a label with a line end", func(c *Config) { c.Label = "shop\n" }, "a", "", "Label"},
		{"a SecretKey in hexadecimal", func(c *Config) { c.SecretKey = []byte(hex.EncodeToString(keyA)) }, "a", "", "SecretKey"},
		{"a SecretKey that is a path", func(c *Config) { c.SecretKey = []byte("/run/secrets/key") }, "a", "", "SecretKey"},
		{"a resolv.conf", func(c *Config) { c.DNSConfigPath = resolvConf }, "a", "", ""},
		{"a missing resolv.conf", func(c *Config) { c.DNSConfigPath = resolvConf + "f" }, "a", "", "DNSConfigPath"},
	} {
		conf := DefaultLANConfig()
		var text bytes.Buffer
		conf.Name, conf.BindAddr, conf.BindPort, conf.AdvertisePort, conf.Logger = "a", "127.0.0.1", 0, 0, log.New(&text, "", 0)
		tc.change(conf)
		problems := Validate(conf)
		if (problems != nil) != (tc.reported != "") || problems != nil && !strings.Contains(problems.Error(), tc.reported) {
			t.Errorf("%s: Validate returns %v", tc.what, problems)
		}
		m, err := Create(conf)
		if err != nil {
			t.Errorf("%s: %v", tc.what, err)
			continue
		}
		node := m.LocalNode()
		m.Shutdown() // completes the log
		if tc.addr == "" {
			tc.addr = "127.0.0.1"
		}
		if node.Name != tc.name || conf.Name != tc.name || node.Addr.String() != tc.addr {
			t.Errorf("%s: the node %q is at %v, and Config.Name is %q", tc.what, node.Name, node.Addr, conf.Name)
		}
		if !strings.Contains(text.String(), tc.reported) {
			t.Errorf("%s: the log does not name the field: %s", tc.what, text.String())
		}
	}
}

func TestDefaultDepthIsNotForAliveMessages(t *testing.T) {
	for depth, want := range map[int]int{0: 1024, 10: 10, 1100: 1100} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			stuck := make(chan struct{})
			defer close(stuck)
			app := &App{Alive: func(n *Node) error {
				if n.Name == "s" {
					<-stuck
				}
				return nil
			}}
			m, s := env.Create("m", NoTimers, app.Install, func(c *Config) { c.HandoffQueueDepth = depth }), env.FakeNode("s")
			const sent = 1200
			for i := range uint32(sent) {
				s.Send(m, s.Alive(i+1))
			}
			if queued := sent - 1 - int(m.Stats().Dropped["alive: queue full"]); queued != want { // one is in NotifyAlive
				t.Errorf("HandoffQueueDepth %d: %d packets wait, want %d", depth, queued, want)
			}
		})
	}
}
