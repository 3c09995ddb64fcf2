package memberlist_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/test/nodetest"
)

// Node a gets an error from the operating system when it sends packets. No
// member may be declared dead, and the errors must be counted and logged.
func TestSystemErrors(t *testing.T) {
	for desc, test := range map[string]struct {
		err   error
		every int  // 4: on average, every fourth packet fails
		onlyE bool // only packets to node e fail; streams to it still work
	}{
		"ENOBUFS for some packets":    {syscall.ENOBUFS, 4, false},
		"EAGAIN for some packets":     {syscall.EAGAIN, 4, false},
		"one member is unreachable":   {syscall.EHOSTUNREACH, 1, true},
		"ECONNREFUSED for one member": {syscall.ECONNREFUSED, 1, true},
		"EPERM for one member":        {syscall.EPERM, 1, true},
		"EMSGSIZE for some packets":   {syscall.EMSGSIZE, 3, false},
	} {
		t.Run(desc, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				sink, log := InmemSink(t), &LogRecorder{}
				var addrOfE atomic.Value // "" until all nodes have joined; no packet fails before that
				addrOfE.Store("")
				nodes := env.Cluster(5, func(c *Config) {
					if c.Name != "a" {
						return
					}
					log.Install(c)
					Intercept(&Interceptor{Write: func(_ []byte, to Address) error {
						e := addrOfE.Load()
						if e == "" || test.onlyE && to.Addr != e || rand.IntN(test.every) > 0 {
							return nil
						}
						return fmt.Errorf("sendto: %w", test.err)
					}})(c)
				})
				addrOfE.Store(nodes[4].LocalNode().Address())
				time.Sleep(2 * time.Minute)
				for _, m := range nodes {
					if got := Names(m); got != "a b c d e" {
						t.Errorf("%s sees %q", m.LocalNode().Name, got)
					}
				}
				if n := Dropped(nodes[0], sink, "write_failed"); n < 10 {
					t.Errorf("%d failed writes were counted, want at least 10", n)
				}
				// At most one error is logged every 10 s.
				if n := len(log.Matching("could not send a packet")); n == 0 || n > 13 {
					t.Errorf("%d failed writes were logged in two minutes, want 1 to 13", n)
				}
			})
		})
	}
}

func TestPortInUse(t *testing.T) {
	before := goleak.IgnoreCurrent()
	port := FreePort(t) // only its UDP port will be in use
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port)))
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	conf := DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.LogOutput = "m", "127.0.0.1", io.Discard
	conf.BindPort = int(port)
	for range 2 { // after an error, conf can be used again
		if m, err := Create(conf); !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("Create returns %v, %v", m, err)
		}
	}
	goleak.VerifyNone(t, before)
	udp.Close()
	m, err := Create(conf)
	if err != nil {
		t.Fatalf("after the port was released: %v", err)
	}
	m.Shutdown()
}

func TestBindAddrCombinations(t *testing.T) {
	for _, test := range []struct {
		a, z string // the BindAddr of the nodes a and z
		via  string // the address by which node z joins node a; empty: the advertised address
	}{
		{"127.0.0.1", "127.0.0.1", "127.0.0.1"},
		{"0.0.0.0", "0.0.0.0", "127.0.0.1"},
		{"0.0.0.0", "0.0.0.0", ""},
		{"::1", "::1", "::1"},
		{"::", "::", "::1"},
		{"::", "::", "127.0.0.1"},
		{"::", "0.0.0.0", "127.0.0.1"},
		{"0.0.0.0", "::", ""},
	} {
		t.Run(fmt.Sprintf("%s and %s by %s", test.a, test.z, test.via), func(t *testing.T) {
			SkipWithoutIPv6(t, []string{test.a, test.z, test.via})
			a, z := startOnSockets(t, "a", test.a), startOnSockets(t, "z", test.z)
			at := a.LocalNode().Address()
			if test.via != "" {
				at = net.JoinHostPort(test.via, fmt.Sprint(a.LocalNode().Port))
			}
			if n, err := z.Join([]string{at}); n != 1 || err != nil {
				t.Fatalf("join = %d, %v", n, err)
			}
			deadline := time.Now().Add(time.Minute)
			for Names(a) != "a z" || Names(z) != "a z" {
				if time.Now().After(deadline) {
					t.Fatalf("a sees %q, z sees %q", Names(a), Names(z))
				}
				time.Sleep(time.Millisecond)
			}
			for from, to := range map[*Memberlist]*Node{a: FindMember(a, "z"), z: FindMember(z, "a")} {
				udp := &net.UDPAddr{IP: to.Addr, Port: int(to.Port)}
				if _, err := from.Ping(to.Name, udp); err != nil {
					t.Errorf("ping of %s at %v: %v", to.Name, udp, err)
				}
				if err := from.SendReliable(to, []byte("x")); err != nil {
					t.Errorf("stream to %s: %v", to.Name, err)
				}
			}
		})
	}
}

// startOnSockets starts a node with a NetTransport on a free port.
func startOnSockets(t *testing.T, name, bind string) *Memberlist {
	t.Helper()
	conf := DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = name, bind, 0, io.Discard
	conf.ProbeInterval, conf.ProbeTimeout, conf.TCPTimeout = time.Minute, time.Minute, time.Minute // so that the test does not fail on a busy host
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Shutdown() })
	return m
}

// DialTimeout of a custom transport may return a nil *tls.Conn with an error.
// As a net.Conn it is not nil, but closing it would panic. Here it is returned
// after the timeout, when Join has already given up.
func TestLateDialError(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", Intercept(&Interceptor{Dial: func(_ Address, limit time.Duration) (net.Conn, bool, error) {
			time.Sleep(limit + time.Second)
			return (*tls.Conn)(nil), true, errors.New("no handshake")
		}}))
		_, err := a.Join([]string{"10.0.0.9:7946"})
		// The timeout of the dial is reported, not that of a context.
		if !errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("join: %v", err)
		}
		time.Sleep(time.Minute) // until DialTimeout has returned
	})
}

// The second call of Leave must not return before the leave message is sent,
// because Shutdown follows.
func TestSecondLeaveWaitsForFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		events, slow := new(EventRecorder), new(atomic.Bool)
		a := env.Create("a", func(c *Config) { c.Events = events })
		z := env.Create("z", DelayWrites(slow, 20*time.Millisecond))
		env.Join(z, a)
		time.Sleep(20 * time.Second)
		slow.Store(true)
		first := make(chan error)
		go func() { first <- z.Leave(5 * time.Second) }() // as in a signal handler
		synctest.Wait()
		second := z.Leave(5 * time.Second) // as at the end of main
		z.Shutdown()
		if err := errors.Join(second, <-first); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if s := events.String(); !strings.HasSuffix(s, "left z") {
			t.Errorf("events %q, want \"left z\" at the end", s)
		}
	})
}

func TestSecondShutdownWaitsForFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", func(c *Config) { c.Transport = &slowShutdown{c.Transport.(*MockTransport)} })
		go a.Shutdown()
		synctest.Wait()
		begun := time.Now()
		a.Shutdown()
		if took := time.Since(begun); took != 400*time.Millisecond {
			t.Errorf("the second Shutdown took %v, want 400ms", took)
		}
	})
}

// slowShutdown is a transport whose Shutdown takes 400 ms and returns an error.
type slowShutdown struct{ *MockTransport }

func (l *slowShutdown) Shutdown() error {
	time.Sleep(400 * time.Millisecond)
	return errors.Join(l.MockTransport.Shutdown(), errors.New("listener already closed"))
}
