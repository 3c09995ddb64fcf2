package apitest

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// roundRobin leads a node's streams to addr to each of the backends in turn.
func roundRobin(addr string, backends ...*memberlist.Memberlist) func(*memberlist.Config) {
	var dials atomic.Int32
	tr := new(nodetest.Interceptor)
	tr.Dial = func(to memberlist.Address, limit time.Duration) (net.Conn, bool, error) {
		if to.Addr != addr {
			return nil, false, nil
		}
		backend := backends[int(dials.Add(1)-1)%len(backends)]
		conn, err := tr.MockTransport.DialTimeout(backend.LocalNode().Address(), limit)
		return conn, true, err
	}
	return nodetest.Intercept(tr)
}

// The load balancer leads the preview to the other cluster, and the join back to the
// node's own. Each retry would do the same.
func TestClustersMergeBehindRoundRobin(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T, env *nodetest.Env) {
		const balancer = "192.0.2.1:7946"
		other, own := env.Create("other"), env.Create("own")
		m := env.Create("m", roundRobin(balancer, other, own))
		env.Join(m, own)
		if _, err := m.JoinMissing(t.Context(), []string{balancer}); err != nil {
			t.Fatal(err)
		}
		env.Eventually(5*time.Second, "the two clusters behind the load balancer merge", func() bool {
			return other.NumMembers() == 3 && own.NumMembers() == 3
		})
	})
}
