package apitest

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// A muxedConn is like a stream of hashicorp/yamux. Its timeouts have their own
// type. Its Close ends no read, and blocks while the other host is lost.
type muxedConn struct {
	net.Conn
	host *fragileHost
}

type muxedTimeout struct{}

func (muxedTimeout) Error() string   { return "deadline reached" }
func (muxedTimeout) Timeout() bool   { return true }
func (muxedTimeout) Temporary() bool { return false }

func withMuxedTimeout(n int, err error) (int, error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = muxedTimeout{}
	}
	return n, err
}

func (c muxedConn) Read(b []byte) (int, error)  { return withMuxedTimeout(c.Conn.Read(b)) }
func (c muxedConn) Write(b []byte) (int, error) { return withMuxedTimeout(c.Conn.Write(b)) }

func (c muxedConn) Close() error {
	if c.host.blocksClose {
		c.host.hangIfLost()
	}
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

// A fragileHost can be lost. From then on, each of its streams hangs after the
// handshake and the first bytes.
type fragileHost struct {
	isLost      atomic.Bool
	blocksClose bool // of a muxedConn
	testEnded   <-chan struct{}
}

func (h *fragileHost) hangIfLost() {
	if h.isLost.Load() {
		<-h.testEnded
	}
}

// A hostedConn is a stream that a fragileHost has accepted.
type hostedConn struct {
	net.Conn
	host *fragileHost
}

func (c hostedConn) Read(b []byte) (int, error) {
	defer c.host.hangIfLost()
	return c.Conn.Read(b)
}

// A streamKind returns the functions that wrap dialed and accepted streams.
type streamKind func(*testing.T, *fragileHost) (dialed, accepted func(net.Conn) net.Conn)

var streamKinds = map[string]streamKind{"TLS": overTLS, "multiplexed": overMux}

func overTLS(t *testing.T, _ *fragileHost) (dialed, accepted func(net.Conn) net.Conn) {
	public, private, _ := ed25519.GenerateKey(nil)
	cert, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: private}}, InsecureSkipVerify: true}
	return func(c net.Conn) net.Conn { return tls.Client(c, conf) }, func(c net.Conn) net.Conn { return tls.Server(c, conf) }
}

func overMux(_ *testing.T, host *fragileHost) (dialed, accepted func(net.Conn) net.Conn) {
	return func(c net.Conn) net.Conn { return muxedConn{c, host} }, func(c net.Conn) net.Conn { return c }
}

// A lostPair is a node, and a member whose host is lost.
type lostPair struct {
	node *memberlist.Memberlist
	app  *nodetest.App // of node
	lost *memberlist.Node
}

// overfull is a message or state that fills the buffer of a stream.
var overfull = make([]byte, 2*memnet.BufferSize)

// newLostPair starts both, and has the node keep a connection to the member.
func newLostPair(t *testing.T, kind streamKind, blocksClose bool) lostPair {
	s, host := newVirtualCluster(t), &fragileHost{blocksClose: blocksClose, testEnded: t.Context().Done()}
	dialed, accepted := kind(t, host)
	app := &nodetest.App{State: func(bool) []byte { return overfull }}
	node := s.create("a", lan, nodetest.NoTimers, uncompressed, wrapStreams(t, dialed), func(c *memberlist.Config) {
		c.Delegate, c.Transport = app, keepsStreams{c.Transport}
	})
	member := s.create("b", lan, nodetest.NoTimers, wrapStreams(t, func(c net.Conn) net.Conn { return hostedConn{accepted(c), host} }))
	s.Join(node, "b")
	if err := node.SendReliable(member.LocalNode(), nil); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	host.isLost.Store(true)
	return lostPair{node, app, member.LocalNode()}
}

// stranger returns the lost member under a name whose features are not known.
func (p lostPair) stranger() *memberlist.Node { return nodetest.NodeAt(p.lost.Address(), "stranger") }

// callsWithContext are the calls that use streams, and cannot succeed without the
// lost member.
var callsWithContext = map[string]func(context.Context, lostPair) error{
	"SendReliableContext": func(ctx context.Context, p lostPair) error {
		return p.node.SendReliableContext(ctx, p.lost, overfull)
	},
	"a long first message": func(ctx context.Context, p lostPair) error {
		return p.node.SendReliableContext(ctx, p.stranger(), overfull)
	},
	"a short first message": func(ctx context.Context, p lostPair) error {
		return p.node.SendReliableContext(ctx, p.stranger(), nil)
	},
	"JoinContext": func(ctx context.Context, p lostPair) error {
		return nodetest.ErrorOf(p.node.JoinContext(ctx, []string{p.lost.Address()}))
	},
	"MembersOf": func(ctx context.Context, p lostPair) error {
		return nodetest.ErrorOf(p.node.MembersOf(ctx, p.lost))
	},
}

// forEachCall runs a test in virtual time for each of callsWithContext, on each of
// streamKinds.
func forEachCall(t *testing.T, blocksClose bool, test func(t *testing.T, p lostPair, call func(context.Context) error)) {
	for kindName, kind := range streamKinds {
		for callName, call := range callsWithContext {
			t.Run(kindName+"/"+callName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newLostPair(t, kind, blocksClose)
					test(t, p, func(ctx context.Context) error { return call(ctx, p) })
				})
			})
		}
	}
}

// wantEnd checks that a call returns the error want after the time limit.
func wantEnd(t *testing.T, limit time.Duration, want error, call func() error) {
	t.Helper()
	begun := time.Now()
	if err := call(); !errors.Is(err, want) || time.Since(begun) != limit {
		t.Errorf("the call returns %v after %v, want %v after %v", err, time.Since(begun), want, limit)
	}
}

func TestCallsEndWithTheirContext(t *testing.T) {
	const blocksClose = true
	forEachCall(t, blocksClose, func(t *testing.T, _ lostPair, call func(context.Context) error) {
		limited, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantEnd(t, time.Second, context.DeadlineExceeded, func() error { return call(limited) })

		canceled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		wantEnd(t, time.Second, context.Canceled, func() error { return call(canceled) })
	})
}

// Connecting takes no time here, so one TCPTimeout remains.
func TestCallsEndAfterTCPTimeout(t *testing.T) {
	const blocksClose = true
	forEachCall(t, blocksClose, func(t *testing.T, p lostPair, call func(context.Context) error) {
		begun, limit := time.Now(), nodetest.Conf(p.node).TCPTimeout
		var network net.Error
		if err := call(t.Context()); !errors.As(err, &network) || !network.Timeout() || time.Since(begun).Round(time.Second) != limit {
			t.Errorf("the call returns %v after %v, want a timeout after %v", err, time.Since(begun), limit)
		}
	})
}

func TestShutdownEndsCallsAtOnce(t *testing.T) {
	const blocksClose = false // Shutdown would wait a second for the transport
	forEachCall(t, blocksClose, func(t *testing.T, p lostPair, call func(context.Context) error) {
		result := nodetest.Async(func() error { return call(t.Context()) })
		time.Sleep(time.Second)
		begun := time.Now()
		p.node.Shutdown()
		if err := <-result; !errors.Is(err, memberlist.ErrShutdown) || time.Since(begun) > 100*time.Millisecond {
			t.Errorf("the call returns %v, and it and Shutdown take %v", err, time.Since(begun))
		}
	})
}

// The broadcasts never end, so Leave hands the state over.
func TestLeaveEndsInTimeDuringAHandover(t *testing.T) {
	for name, kind := range streamKinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const blocksClose, timeout = true, 2 * time.Second
				p := newLostPair(t, kind, blocksClose)
				p.app.Set(func() { p.app.Broadcasts = func(int, int) [][]byte { return [][]byte{[]byte("change")} } })
				p.app.Reset()
				begun := time.Now()
				err := p.node.Leave(timeout)
				if took, states := time.Since(begun), p.app.RecordedCalls("LocalState"); took > timeout || states == "" {
					t.Errorf("Leave returns %v after %v and the calls %q, want a handover within %v", err, took, states, timeout)
				}
			})
		})
	}
}

func TestFetchMembersEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const blocksClose = true
		p := newLostPair(t, overMux, blocksClose)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantEnd(t, time.Second, context.DeadlineExceeded, func() error {
			return nodetest.ErrorOf(memberlist.FetchMembers(ctx, nodetest.Conf(p.node), p.lost.Address()))
		})
	})
}

// A transport may take a timeout of 0 or less for none.
func TestFetchMembersDoesNotDialAfterItsDeadline(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T, env *nodetest.Env) {
		member, conf := env.Create("a"), env.Config("tool")
		nodetest.Intercept(&nodetest.Interceptor{Dial: func(_ memberlist.Address, timeout time.Duration) (net.Conn, bool, error) {
			t.Errorf("FetchMembers dials with the timeout %v", timeout)
			return nil, false, nil
		}})(conf)
		for _, timeout := range []time.Duration{0, -time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			if _, err := memberlist.FetchMembers(ctx, conf, member.LocalNode().Address()); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("FetchMembers returns %v", err)
			}
		}
	})
}

// A brokenConn discards what arrives while it has a fault.
type brokenConn struct {
	net.Conn
	fault *atomic.Pointer[readFault] // nil: it works
}

// A readFault makes reads fail with err after a delay, unless their deadline is earlier.
type readFault struct {
	delay time.Duration
	err   error
	once  bool
}

func (c brokenConn) Read(b []byte) (int, error) {
	fault := c.fault.Load()
	if fault == nil {
		return c.Conn.Read(b)
	}
	if fault.once {
		c.fault.Store(nil)
	}
	defer time.AfterFunc(fault.delay, func() { c.Conn.Close() }).Stop()
	for {
		if _, err := c.Conn.Read(b); errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		} else if err != nil {
			return 0, fault.err
		}
	}
}

// sendOnBroken sends a message on a kept connection, whose reads have a fault.
func sendOnBroken(t *testing.T, fault readFault) (took time.Duration, err error) {
	s, current := newVirtualCluster(t), new(atomic.Pointer[readFault])
	a := s.create("a", lan, nodetest.NoTimers, wrapStreams(t, func(c net.Conn) net.Conn { return brokenConn{c, current} }))
	to := s.create("b", lan, nodetest.NoTimers).LocalNode()
	if err := a.SendReliable(to, nil); err != nil {
		t.Fatal(err)
	}
	current.Store(&fault)
	begun := time.Now()
	err = a.SendReliable(to, nil)
	return time.Since(begun), err
}

func TestRetriesShareTheLimitOfSendReliable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took, err := sendOnBroken(t, readFault{delay: 9 * time.Second, err: errors.New("the session has ended")})
		if !errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) || took != 20*time.Second {
			t.Errorf("SendReliable returns %v after %v, want a timeout after twice TCPTimeout", err, took)
		}
	})
}

// QUIC and TCP report a connection that they give up as a timeout.
func TestTimeoutBeforeTheDeadlineIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, err := sendOnBroken(t, readFault{delay: time.Second, err: muxedTimeout{}, once: true}); err != nil {
			t.Error(err)
		}
	})
}
