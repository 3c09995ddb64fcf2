package compare

import (
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	reference "github.com/hashicorp/memberlist"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

var fetchKey = []byte("0123456789abcdef")

// startReferenceCluster starts three hashicorp/memberlist nodes and joins them.
func startReferenceCluster(t *testing.T) (nodes []*reference.Memberlist) {
	t.Helper()
	for i := range 3 {
		conf := reference.DefaultLocalConfig()
		conf.Name, conf.BindAddr, conf.AdvertiseAddr, conf.BindPort, conf.AdvertisePort = fmt.Sprint("node-", i), "127.0.0.1", "127.0.0.1", 0, 0
		conf.SecretKey, conf.Label, conf.LogOutput = fetchKey, "fetch", io.Discard
		m, err := reference.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Shutdown() })
		if nodes = append(nodes, m); i > 0 {
			if _, err := m.Join([]string{nodes[0].LocalNode().Address()}); err != nil {
				t.Fatal(err)
			}
		}
	}
	waitMembers(t, nodes, 3)
	return nodes
}

// TestFetchFromReference checks that FetchMembers and MembersOf return the member
// list of a hashicorp/memberlist node. They must not join the cluster.
func TestFetchFromReference(t *testing.T) {
	nodes := startReferenceCluster(t)
	conf := memberlist.DefaultLANConfig()
	conf.SecretKey, conf.Label = fetchKey, "fetch"
	for range 3 {
		found, err := memberlist.FetchMembers(t.Context(), conf, nodes[1].LocalNode().Address())
		var names []string
		for _, n := range found {
			names = append(names, n.Name+" "+n.State.String())
		}
		slices.Sort(names)
		if got := strings.Join(names, ", "); err != nil || got != "node-0 alive, node-1 alive, node-2 alive" {
			t.Errorf("got %s, %v", got, err)
		}
	}
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = "client", "127.0.0.1", 0, io.Discard
	m, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Shutdown()
	target := nodes[1].LocalNode()
	if found, err := m.MembersOf(t.Context(), &memberlist.Node{Name: target.Name, Addr: target.Addr, Port: target.Port}); len(found) != 3 {
		t.Errorf("MembersOf returns %v, %v", found, err)
	}
	wantUnchanged(t, nodes)
}

// TestCommandWithReference checks that the command "memberlist members" prints
// the member list of a hashicorp/memberlist node. The command must not join the
// cluster.
func TestCommandWithReference(t *testing.T) {
	nodes := startReferenceCluster(t)
	dir := proctest.Build(t, ".", "github.com/memberlist/memberlist/cmd/memberlist")
	command, keyFile := filepath.Join(dir, "memberlist"), filepath.Join(dir, "keys")
	if err := os.WriteFile(keyFile, []byte(base64.StdEncoding.EncodeToString(fetchKey)), 0o600); err != nil {
		t.Fatal(err)
	}
	want := `^NAME +ADDRESS +STATE +RTT +METADATA\n`
	for _, m := range nodes {
		want += fmt.Sprintf(`%s +%s +alive +\d\S*s *\n`, m.LocalNode().Name, regexp.QuoteMeta(m.LocalNode().Address()))
	}
	for _, m := range nodes {
		out, err := exec.Command(command, "members", "-label", "fetch", "-key-file", keyFile, m.LocalNode().Address()).Output()
		if err != nil || !regexp.MustCompile(want+"$").Match(out) {
			t.Errorf("memberlist members at %s: %v\n%s", m.LocalNode().Name, err, out)
		}
	}
	wantUnchanged(t, nodes)
}

// wantUnchanged checks for one second that the nodes know only each other. If
// another node had joined, they would know it within this time.
func wantUnchanged(t *testing.T, nodes []*reference.Memberlist) {
	t.Helper()
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		for _, m := range nodes {
			if n := m.NumMembers(); n != len(nodes) {
				t.Fatalf("%s has %d members instead of %d", m.LocalNode().Name, n, len(nodes))
			}
		}
	}
}

// waitMembers waits until all nodes have the given number of members.
func waitMembers(t *testing.T, nodes []*reference.Memberlist, members int) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if !slices.ContainsFunc(nodes, func(m *reference.Memberlist) bool { return m.NumMembers() != members }) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the nodes do not have %d members", members)
		}
	}
}
