package tcptransport

import (
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/netnstest"
)

// TestBoundToLoopback dials another host from a node that listens only on a
// loopback address. For this, Linux returns only "invalid argument".
func TestBoundToLoopback(t *testing.T) {
	if !netnstest.Inside(t, "ip link set lo up; ip link add v0 type veth peer name v1; ip addr add 10.77.0.1/24 dev v0; ip link set v0 up") {
		return
	}
	a, _ := listen(t, Config{BindAddr: "127.0.0.1"})
	if _, err := a.DialTimeout("10.77.0.2:7946", time.Minute); err == nil || !strings.Contains(err.Error(), "listens only on 127.0.0.1") {
		t.Errorf("got %v", err)
	}
}
