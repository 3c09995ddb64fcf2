package apitest

import (
	"cmp"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// tcpProxy describes what a proxy does with a connection that it cannot forward.
type tcpProxy struct {
	lazy       bool                           // it waits for the first byte before it gives up
	delay      func(*rand.Rand) time.Duration // until it closes the connection
	handshake  bool                           // the dial includes a handshake, as with TLS, which fails then
	tcpTimeout time.Duration                  // of the nodes; 0: the default
}

func after(d time.Duration) func(*rand.Rand) time.Duration {
	return func(*rand.Rand) time.Duration { return d }
}

func afterRandomTime(r *rand.Rand) time.Duration {
	return time.Duration(r.Int64N(int64(time.Second)) * r.Int64N(3))
}

var tcpProxies = map[string]tcpProxy{
	"closes at once":            {delay: after(0)},
	"closes slowly":             {delay: after(2 * time.Second)},
	"closes very late":          {delay: after(10 * time.Second)},
	"closes at random":          {delay: afterRandomTime},
	"closes before the timeout": {delay: after(700 * time.Millisecond), tcpTimeout: time.Second},
	"waits for data":            {lazy: true, delay: after(100 * time.Millisecond)},
	"ends a handshake":          {handshake: true},
}

// proxied is a transport whose streams pass a tcpProxy. Its packets do not.
type proxied struct {
	*memberlisttest.Transport
	tcpProxy
	random *rand.Rand
}

func (p proxied) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return p.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (p proxied) DialAddressTimeout(to memberlist.Address, _ time.Duration) (net.Conn, error) {
	if conn, err := p.Transport.DialAddressTimeout(to, time.Millisecond); err == nil {
		return conn, nil
	}
	if p.handshake {
		return nil, diagnose.WithCode(diagnose.WrongTransport, io.EOF)
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if p.lazy {
			_, _ = far.Read(make([]byte, 1))
		}
		_ = far.SetDeadline(time.Now().Add(p.delay(p.random)))
		_, _ = io.Copy(io.Discard, far)
	}()
	return near, nil
}

// behind returns a tweak for a node behind a proxy.
func behind(proxy tcpProxy) func(*memberlist.Config) {
	return func(c *memberlist.Config) {
		lan(c)
		c.TCPTimeout = cmp.Or(proxy.tcpTimeout, c.TCPTimeout)
		c.Transport = proxied{c.Transport.(*memberlisttest.Transport), proxy, emulation.RandOf(c.Transport, 0)}
	}
}

// timeUntilFour returns the time until d lists four members, up to ten minutes.
func (s *virtualCluster) timeUntilFour() time.Duration {
	begun := time.Now()
	for s.Nodes["d"].NumMembers() < 4 && time.Since(begun) < 10*time.Minute {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(begun)
}

func TestReturnBehindProxy(t *testing.T) {
	longtest.Require(t)
	for name, outage := range map[string]func(s *virtualCluster, tweak func(*memberlist.Config)){
		"restart": func(s *virtualCluster, tweak func(*memberlist.Config)) {
			s.Nodes["b"].Shutdown()
			time.Sleep(time.Minute)
			s.create("b", tweak)
		},
		"partition": func(s *virtualCluster, _ func(*memberlist.Config)) {
			s.Partition([]string{"a", "b"}, []string{"c", "d"})
			time.Sleep(time.Minute)
			s.Heal()
		},
	} {
		for kind, proxy := range tcpProxies {
			t.Run(name+" "+kind, func(t *testing.T) {
				if name == "partition" {
					longtest.Require(t)
				}
				synctest.Test(t, func(t *testing.T) {
					s, tweak := newVirtualCluster(t), behind(proxy)
					s.startFour(tweak)
					var times []time.Duration
					for range longtest.Pick(3, 9) {
						outage(s, tweak)
						times = append(times, s.timeUntilFour())
						time.Sleep(15 * time.Second)
					}
					if slices.Sort(times); times[len(times)/2] > 10*time.Second { // the mean pause is 2 s
						t.Errorf("found after %v", times)
					}
				})
			})
		}
	}
}
