package memberlisttest_test

import (
	"io"
	"log"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// listenLocal returns a NetTransport on the loopback interface.
func listenLocal(t *testing.T) memberlist.Transport {
	t.Helper()
	tr, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{"127.0.0.1"},
		Logger:    log.New(io.Discard, "", 0),
	})
	if err != nil {
		t.Fatal(err)
	}
	return tr
}

func TestNetTransportConforms(t *testing.T) {
	t.Parallel()
	memberlisttest.TestTransport(t, func(t *testing.T) (a, b memberlist.Transport) {
		return listenLocal(t), listenLocal(t)
	})
}

// TestClusters runs TestCluster with different transports.
func TestClusters(t *testing.T) {
	type newTransport = func(t *testing.T, name string) memberlist.Transport
	for name, newNetwork := range map[string]func(*testing.T) newTransport{
		"NetTransport": func(*testing.T) newTransport {
			return func(t *testing.T, _ string) memberlist.Transport { return listenLocal(t) }
		},
		"MockNetwork": func(*testing.T) newTransport {
			n := new(memberlist.MockNetwork)
			return func(_ *testing.T, name string) memberlist.Transport { return n.NewTransport(name) }
		},
		"lossy Network": func(t *testing.T) newTransport {
			n := testbed.Network(t)
			n.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Loss: 0.1, Duplicate: 0.1})
			return func(_ *testing.T, name string) memberlist.Transport { return n.Transport(name) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			if !longtest.Enabled() {
				t.Skip("takes some seconds of real time")
			}
			t.Parallel()
			memberlisttest.TestCluster(t, newNetwork(t))
		})
	}
}

func TestMockTransportConforms(t *testing.T) {
	t.Parallel()
	memberlisttest.TestTransport(t, func(*testing.T) (a, b memberlist.Transport) {
		var n memberlist.MockNetwork
		return n.NewTransport("a"), n.NewTransport("b")
	})
}

func TestTransportConforms(t *testing.T) {
	t.Parallel()
	for name, conditions := range map[string]memberlisttest.Conditions{
		"perfect": {},
		"slow":    {Latency: time.Millisecond, Jitter: time.Millisecond},
		"lossy":   {Loss: 0.2, Duplicate: 0.2},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "perfect" {
				longtest.Require(t)
			}
			t.Parallel()
			memberlisttest.TestTransport(t, func(t *testing.T) (a, b memberlist.Transport) {
				n := testbed.Network(t)
				n.SetAll(conditions)
				return n.Transport("a"), n.Transport("b")
			})
		})
	}
}
