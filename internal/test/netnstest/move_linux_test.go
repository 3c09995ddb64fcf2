package netnstest

import (
	"errors"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// TestMoveToPublicAddress replaces a host's private address by a public one. Only
// a node without an encryption key must warn.
func TestMoveToPublicAddress(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	if !Inside(t, "ip link set lo up; ip addr add 10.77.0.1/32 dev lo") {
		return
	}
	plain, encrypted := startLogged(t, nil), startLogged(t, []byte("sixteen letters!"))
	shell(t, exec.Command("sh"), "ip addr del 10.77.0.1/32 dev lo; ip addr add 44.0.0.1/32 dev lo")
	const warning = "advertising a public address without encryption"
	if log := plain.logAfterMove(t, "44.0.0.1"); strings.Count(log, warning) != 1 {
		t.Errorf("a node without a key must warn once, but logs:\n%s", log)
	}
	if log := encrypted.logAfterMove(t, "44.0.0.1"); strings.Contains(log, warning) {
		t.Errorf("a node with a key must not warn, but logs:\n%s", log)
	}
}

// TestMoveEndsStreams loses a host's address under an open stream. The stream must
// end with the move: a message on it would otherwise wait for its timeout.
func TestMoveEndsStreams(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	if !Inside(t, "ip link set lo up; ip addr add 10.77.0.1/32 dev lo") {
		return
	}
	silent, err := net.Listen("tcp", "10.77.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	node, joined := startLogged(t, nil), make(chan error, 1)
	go func() {
		_, err := node.Join([]string{silent.Addr().String()})
		joined <- err
	}()
	conn, err := silent.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	shell(t, exec.Command("sh"), "ip addr del 10.77.0.1/32 dev lo; ip addr add 10.77.0.2/32 dev lo")
	if err := <-joined; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the join ends with %v, want a closed connection", err)
	}
}

// loggedNode is a node in the test's process.
type loggedNode struct {
	*memberlist.Memberlist
	log *strings.Builder
}

func startLogged(t *testing.T, key []byte) loggedNode {
	conf, log := memberlist.DefaultLANConfig(), new(strings.Builder)
	conf.BindPort, conf.SecretKey, conf.LogOutput = 0, key, log
	conf.TCPTimeout = proctest.Patience
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { list.Shutdown() })
	return loggedNode{list, log}
}

// logAfterMove waits until the node advertises an address, shuts it down, and
// returns its log.
func (n loggedNode) logAfterMove(t *testing.T, addr string) string {
	for begun := time.Now(); n.LocalNode().Addr.String() != addr; time.Sleep(100 * time.Millisecond) {
		if time.Since(begun) > proctest.Patience {
			t.Fatalf("the node advertises %v, want %s", n.LocalNode().Addr, addr)
		}
	}
	n.Shutdown()
	return n.log.String()
}
