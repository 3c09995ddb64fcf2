package tcptransport

import (
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/netnstest"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestCutConnection checks that a connection is closed soon after the network
// has failed without an error: packets are only lost. To disable the loopback
// interface, the test runs in a network namespace.
func TestCutConnection(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("waits until the system gives up a connection")
	}
	if !netnstest.Inside(t, "ip link set lo up") {
		return
	}
	setLoopback := func(state string) {
		if out, err := exec.Command("ip", "link", "set", "lo", state).CombinedOutput(); err != nil {
			t.Skipf("ip link set lo %s: %v %s", state, err, out)
		}
	}
	a, _ := listen(t, Config{BindAddr: "127.0.0.1"})
	b, addr := listen(t, Config{BindAddr: "127.0.0.1"})
	sendPacket(t, a, b, addr, "before the failure")
	setLoopback("down")
	cut := time.Now()
	if _, err := a.WriteTo([]byte("lost"), addr); err != nil {
		t.Fatal(err)
	}
	for open := 1; open > 0; time.Sleep(10 * time.Millisecond) {
		a.mu.Lock()
		open = len(a.conns)
		a.mu.Unlock()
		if time.Since(cut) > patience { // TCP alone would take a quarter of an hour
			t.Fatalf("the connection is still open %v after the failure", time.Since(cut))
		}
	}
	if took := time.Since(cut); took < writeTimeout/2 {
		t.Fatalf("the connection ended after %v: the failure was not silent", took)
	}
	setLoopback("up")
	sendPacket(t, a, b, addr, "after the failure")
}

// TestKeepAlive checks that both ends keep an idle packet connection in the
// tables of firewalls.
func TestKeepAlive(t *testing.T) {
	a, _ := listen(t, Config{BindAddr: "127.0.0.1"})
	b, addr := listen(t, Config{BindAddr: "127.0.0.1"})
	sendPacket(t, a, b, addr, "packet")
	for _, end := range []*Transport{a, b} {
		var enabled, seconds int
		end.mu.Lock()
		for c := range end.conns {
			raw, _ := tcpConn(c.Conn).SyscallConn()
			raw.Control(func(fd uintptr) {
				enabled, _ = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE)
				seconds, _ = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE)
			})
		}
		end.mu.Unlock()
		if enabled == 0 || seconds >= 60 {
			t.Errorf("SO_KEEPALIVE is %d and TCP_KEEPIDLE %d, want a keepalive within a minute", enabled, seconds)
		}
	}
}

// TestLostAddress sends a packet after the host has lost the address from which
// the packet connection was opened. The packet must arrive on another connection.
func TestLostAddress(t *testing.T) {
	if !netnstest.Inside(t, `ip link set lo up; ip addr add 10.77.0.1/32 dev lo; ip addr add 10.77.0.2/32 dev lo
		ip route del table local local 10.77.0.2; ip route add table local local 10.77.0.2 dev lo src 10.77.0.1`) {
		return
	}
	a, _ := listen(t, Config{})
	b, addr := listen(t, Config{BindAddr: "10.77.0.2"})
	sendPacket(t, a, b, addr, "before the loss")
	if out, err := exec.Command("sh", "-ec", `ip addr del 10.77.0.1/32 dev lo
		ip route replace table local local 10.77.0.2 dev lo`).CombinedOutput(); err != nil {
		t.Skipf("the address cannot be removed: %v %s", err, out)
	}
	var old *packetConn
	for old = range a.conns {
		old.writeDeadline = time.Time{} // as if writeTimeout had passed
	}
	if _, err := a.WriteTo([]byte("after the loss"), addr); err != nil {
		t.Fatal(err)
	}
	a.mu.Lock()
	_, open := a.conns[old]
	a.mu.Unlock()
	if open {
		t.Fatal("the packet was written to the connection from the lost address")
	}
	if !awaitPacket(b, "after the loss", patience) {
		t.Error("the packet does not arrive")
	}
}
