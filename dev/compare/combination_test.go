package compare

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// The four nodes of a test cluster, two of each library. The second node of
// each library has a custom Transport whose outgoing links can be cut.
const (
	ours1, ours2 = "ours-1", "ours-2"
	ref1, ref2   = "reference-1", "reference-2"
)

var (
	fourNodes = []string{ref1, ours1, ref2, ours2}
	secrets   = map[string][]byte{ // the initial key for each value of combination.security with encryption
		"aes128": []byte("0123456789abcdef"), "aes256": []byte("0123456789abcdef0123456789abcdef"),
		"rotation": []byte("0123456789abcdef01234567"),
	}
	newKey = []byte("fedcba9876543210fedcba9876543210")
)

// trial is a test of one combination of settings.
type trial struct {
	*cluster
	combination combination
	number      int                       // index of the combination, for unique addresses
	addresses   int                       // number of IP addresses used so far
	links       map[string]*harness.Links // the links of ours2 and ref2
}

// run tests a cluster with these settings: first without faults, then with cut
// links, and then with nodes that leave, crash and return.
func (c combination) run(t *testing.T, number int) {
	x := &trial{cluster: newCluster(t), combination: c, number: number, links: make(map[string]*harness.Links)}
	x.startAll()
	if c.security == "enable-encryption" {
		x.expectNoDeaths("while encryption is enabled", "", x.enableEncryption)
	}
	if c.security == "rotation" {
		x.expectNoDeaths("while keys are changed", "", x.rotateKeys)
	}
	x.expectNoDeaths("without faults", "", func() {
		x.testState()
		x.testMetadata()
		x.testPings()
		x.testMessages()
		x.testBroadcasts()
		x.testRejections()
		x.testConflicts()
	})
	x.expectNoDeaths("while links are cut", "", func() {
		x.testIndirectPings(ours2, ours1, ref1)
		x.testIndirectPings(ref2, ours1, ref1)
		if c.streamPings {
			x.testStreamPings(ours2)
			x.testStreamPings(ref2)
		}
	})
	// expectNoDeaths does not check ours2, which returns at another
	// address. Both libraries accept such a node even if its incarnation is
	// lower than before. A delayed message about its earlier leave then
	// removes it again, until it refutes that message.
	x.expectNoDeaths("while nodes leave and return", ours2, func() {
		x.changeAddress(ours2)
		x.testLeaveAndReturn(ours2, ref1)
		x.keepAddress(ref2)
		x.testLeaveAndReturn(ref2, ours1)
	})
	x.testCrashAndReturn(ours1, ref1)
	x.testCrashAndReturn(ref1, ours1)
}

// startAll starts the four nodes. Each node except the first joins a node of
// the other library.
func (x *trial) startAll() {
	for _, name := range fourNodes {
		x.define(x.libraryOf(name), x.settingsOf(name))
		x.startNode(name)
	}
	if x.combination.namesRequired {
		for _, name := range fourNodes {
			if n, err := x.running[name].Join(x.running[ref1].Addr()); n != 0 || err == nil {
				x.t.Errorf("%s joined an address without a name: %d, %v", name, n, err)
			}
		}
	}
	x.join(ours1, ref1)
	x.join(ref2, ours1)
	x.join(ours2, ref2)
	x.waitAgreementAfter("the join")
}

// libraryOf returns the library of a node.
func (x *trial) libraryOf(name string) harness.Kind {
	if name == ours1 || name == ours2 {
		return harness.Ours
	}
	return harness.Reference
}

// settingsOf returns the settings of a node with its initial key. Each call
// selects a new address.
func (x *trial) settingsOf(name string) harness.Settings {
	s := harness.Settings{
		Name: name, Bind: "127.0.0.1", Timers: harness.FastTimers(),
		Key: secrets[x.combination.security], VerifyIncoming: true, VerifyOutgoing: true,
		Protocol: uint8(x.combination.protocol), PacketSize: x.combination.packetSize,
		NoStreamPings: !x.combination.streamPings, NamesRequired: x.combination.namesRequired,
	}
	s.Compress = x.combination.compression == "on" || x.combination.compression == "mixed" && (name == ours1 || name == ref2)
	if x.combination.label {
		s.Label = "a label"
	}
	switch {
	case x.combination.ipv6:
		s.Bind = "::1"
	case x.combination.protocol == 1:
		// Nodes with version 1 must use the same port, so each needs
		// its own IP address. Other test processes on this host use
		// other addresses.
		x.addresses++
		s.Bind, s.Port = fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()%250, x.number, x.addresses), 7946
	}
	if name == ours2 || name == ref2 {
		x.links[name] = new(harness.Links)
		s.Links = x.links[name]
	}
	return s
}

// keepAddress sets the current address of a node for its next start.
func (x *trial) keepAddress(name string) {
	s := x.settings[name]
	s.Port = x.running[name].Port()
	x.define(x.libraries[name], s)
}

// changeAddress sets a new address for the next start of a node.
func (x *trial) changeAddress(name string) {
	s := x.settingsOf(name)
	s.Key = x.settings[name].Key // the test may have changed the initial key
	x.define(x.libraries[name], s)
}

// enableEncryption enables encryption in a running cluster in three rounds. In
// each round it restarts all nodes, one after another. After the first round
// they accept encrypted messages, after the second they also send them, and
// after the third they reject plain text.
func (x *trial) enableEncryption() {
	for _, round := range []struct{ verifyIncoming, verifyOutgoing bool }{{false, false}, {false, true}, {true, true}} {
		for _, name := range fourNodes {
			x.keepAddress(name)
			s := x.settings[name]
			s.Key, s.VerifyIncoming, s.VerifyOutgoing = newKey, round.verifyIncoming, round.verifyOutgoing
			x.define(x.libraries[name], s)
			x.leave(name)
			x.waitAgreementAfter(name + " left to be restarted")
			x.startNode(name)
			x.joinNext(name)
			x.waitAgreementAfter("restart of " + name)
		}
		x.testPings()
	}
}

// rotateKeys changes the encryption key of a running cluster in three steps: it
// adds the new key, then encrypts with it, and then removes the old key. Each
// step changes all nodes before the next step begins.
func (x *trial) rotateKeys() {
	for _, change := range []struct {
		what string
		do   func(harness.Node) error
	}{
		{"AddKey", func(n harness.Node) error { return n.AddKey(newKey) }},
		{"UseKey", func(n harness.Node) error { return n.UseKey(newKey) }},
		{"RemoveKey", func(n harness.Node) error { return n.RemoveKey(secrets["rotation"]) }},
	} {
		for _, name := range fourNodes {
			if err := change.do(x.running[name]); err != nil {
				x.t.Fatalf("%s at %s: %v", change.what, name, err)
			}
			x.testPings()
		}
	}
	for _, name := range fourNodes { // for later restarts
		s := x.settings[name]
		s.Key = newKey
		x.define(x.libraries[name], s)
	}
}

// pad appends dots to text until it has n bytes.
func pad(text string, n int) string {
	return text + strings.Repeat(".", max(0, n-len(text)))
}
