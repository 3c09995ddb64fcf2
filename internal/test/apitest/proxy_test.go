package apitest

import (
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/test/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// tcpProxy describes what a proxy does with a connection that it cannot forward.
type tcpProxy struct {
	lazy  bool                 // it waits for the first byte before it gives up
	delay func() time.Duration // until it closes the connection
}

var tcpProxies = map[string]tcpProxy{
	"closes at once":   {false, func() time.Duration { return 0 }},
	"closes slowly":    {false, func() time.Duration { return 2 * time.Second }},
	"closes very late": {false, func() time.Duration { return 10 * time.Second }},
	"closes at random": {false, func() time.Duration { return rand.N(time.Second) * rand.N[time.Duration](3) }},
	"waits for data":   {true, func() time.Duration { return 100 * time.Millisecond }},
}

// proxied is a transport whose streams pass a tcpProxy. Its packets do not.
type proxied struct {
	*memberlisttest.Transport
	tcpProxy
}

func (p proxied) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return p.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (p proxied) DialAddressTimeout(to memberlist.Address, _ time.Duration) (net.Conn, error) {
	if conn, err := p.Transport.DialAddressTimeout(to, time.Millisecond); err == nil {
		return conn, nil
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if p.lazy {
			_, _ = far.Read(make([]byte, 1))
		}
		_ = far.SetDeadline(time.Now().Add(p.delay()))
		_, _ = io.Copy(io.Discard, far)
	}()
	return near, nil
}

// behind returns a tweak for a node behind a proxy.
func behind(proxy tcpProxy) func(*memberlist.Config) {
	return func(c *memberlist.Config) {
		lan(c)
		c.Transport = proxied{c.Transport.(*memberlisttest.Transport), proxy}
	}
}

// timeUntilFour returns the time until d lists four members, up to ten minutes.
func (s *virtualCluster) timeUntilFour() time.Duration {
	begun := time.Now()
	for s.nodes["d"].NumMembers() < 4 && time.Since(begun) < 10*time.Minute {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(begun)
}

func TestReturnBehindProxy(t *testing.T) {
	for name, outage := range map[string]func(s *virtualCluster, tweak func(*memberlist.Config)){
		"restart": func(s *virtualCluster, tweak func(*memberlist.Config)) {
			s.nodes["b"].Shutdown()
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
				synctest.Test(t, func(t *testing.T) {
					s, tweak := newVirtualCluster(t), behind(proxy)
					s.startFour(tweak)
					var times []time.Duration
					for range longtest.Pick(1, 5) {
						outage(s, tweak)
						times = append(times, s.timeUntilFour())
						time.Sleep(15 * time.Second)
					}
					if slices.Sort(times); times[len(times)/2] > 40*time.Second { // the mean pause is 2 s
						t.Errorf("found after %v", times)
					}
				})
			})
		}
	}
}
