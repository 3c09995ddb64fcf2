package memberlisttest

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// mutant is a transport with a bug. It is used to test the checks of
// TestTransport. Each function field that is not nil replaces the correct
// behavior.
type mutant struct {
	*Transport
	write     func(m *mutant, b []byte, to memberlist.Address) (time.Time, error)
	dial      func(m *mutant, to memberlist.Address, timeout time.Duration) (net.Conn, error)
	packet    func(*memberlist.Packet) *memberlist.Packet // modifies received packets; nil drops them
	conn      func(net.Conn) net.Conn                     // wraps both ends of a stream
	advertise func() (net.IP, int, error)
	shutdown  func(m *mutant) error
	ingest    func(m *mutant, conn net.Conn, addr net.Addr, now time.Time, shouldClose bool) error

	packets chan *memberlist.Packet
	streams chan net.Conn
	done    chan struct{}  // closed by stop
	running sync.WaitGroup // the goroutine that start has started
	once    sync.Once      // for stop
}

// start starts a goroutine that forwards the received packets and streams of t
// to the channels of the mutant.
func (m *mutant) start(t *Transport) *mutant {
	m.Transport, m.done = t, make(chan struct{})
	m.packets, m.streams = make(chan *memberlist.Packet, 1024), make(chan net.Conn, 128)
	m.running.Go(func() {
		for {
			select {
			case p := <-t.PacketCh():
				if m.packet != nil {
					p = m.packet(p)
				}
				if p != nil {
					select {
					case m.packets <- p:
					default: // the channel is full; the packet is lost
					}
				}
			case conn := <-t.StreamCh():
				m.streams <- m.wrap(conn)
			case <-m.done:
				return
			}
		}
	})
	return m
}

// wrap applies m.conn, if it is set, to one end of a stream. It does not change
// connections that were passed to IngestStream, because the check of
// IngestStream expects the same connection.
func (m *mutant) wrap(conn net.Conn) net.Conn {
	if m.conn != nil && conn != nil {
		if _, ingested := conn.(*stubConn); !ingested {
			return m.conn(conn)
		}
	}
	return conn
}

func (m *mutant) PacketCh() <-chan *memberlist.Packet { return m.packets }
func (m *mutant) StreamCh() <-chan net.Conn           { return m.streams }

func (m *mutant) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if m.write != nil {
		return m.write(m, b, to)
	}
	return m.Transport.WriteToAddress(b, to)
}

func (m *mutant) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if m.dial != nil {
		return m.dial(m, to, timeout)
	}
	conn, err := m.Transport.DialAddressTimeout(to, timeout)
	if err != nil {
		return nil, err
	}
	return m.wrap(conn), nil
}

func (m *mutant) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if m.advertise != nil {
		return m.advertise()
	}
	return m.Transport.FinalAdvertiseAddr(ip, port)
}

func (m *mutant) IngestPacket(conn net.Conn, addr net.Addr, now time.Time, shouldClose bool) error {
	if m.ingest != nil {
		return m.ingest(m, conn, addr, now, shouldClose)
	}
	return m.Transport.IngestPacket(conn, addr, now, shouldClose)
}

func (m *mutant) Shutdown() error {
	if m.shutdown != nil {
		return m.shutdown(m)
	}
	return m.stop()
}

// stop is the correct implementation of Shutdown.
func (m *mutant) stop() error {
	m.once.Do(func() {
		m.Transport.Shutdown()
		close(m.done)
		m.running.Wait()
	})
	return nil
}

// faultyConn is a connection with bugs. Each field that is true enables one.
type faultyConn struct {
	net.Conn
	noReadDeadline, noWriteDeadline, noClose bool // SetReadDeadline, SetWriteDeadline or Close has no effect
	modifyLarge, truncateLarge               bool // Write modifies or truncates data of more than 100 bytes
}

func (c faultyConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c faultyConn) SetReadDeadline(t time.Time) error {
	if c.noReadDeadline {
		return nil
	}
	return c.Conn.SetReadDeadline(t)
}

func (c faultyConn) SetWriteDeadline(t time.Time) error {
	if c.noWriteDeadline {
		return nil
	}
	return c.Conn.SetWriteDeadline(t)
}

func (c faultyConn) Write(b []byte) (int, error) {
	if c.modifyLarge && len(b) > 100 {
		b = bytes.Clone(b)
		b[50] ^= 1
	}
	if c.truncateLarge && len(b) > 100 {
		_, err := c.Conn.Write(b[:100])
		return len(b), err
	}
	return c.Conn.Write(b)
}

func (c faultyConn) Close() error {
	if c.noClose {
		return nil
	}
	return c.Conn.Close()
}

// mutants contains a function for each bug, which creates a transport with this
// bug, and the name of the check that must detect the bug.
var mutants = map[string]struct {
	make  func() *mutant
	check string
}{
	"truncates datagrams": {func() *mutant {
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet { p.Buf = p.Buf[:min(len(p.Buf), 1000)]; return p }}
	}, "datagrams"},
	"loses all datagrams": {func() *mutant {
		return &mutant{packet: func(*memberlist.Packet) *memberlist.Packet { return nil }}
	}, "datagrams"},
	"no source address": {func() *mutant {
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet { p.From = nil; return p }}
	}, "datagrams"},
	"wrong source address": {func() *mutant {
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet { p.From = &net.TCPAddr{Port: 1}; return p }}
	}, "datagrams"},
	"no receive timestamp": {func() *mutant {
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet { p.Timestamp = time.Time{}; return p }}
	}, "datagrams"},
	"no send timestamp": {func() *mutant {
		return &mutant{write: func(m *mutant, b []byte, to memberlist.Address) (time.Time, error) {
			_, err := m.Transport.WriteToAddress(b, to)
			return time.Time{}, err
		}}
	}, "datagrams"},
	"no advertised address": {func() *mutant {
		return &mutant{advertise: func() (net.IP, int, error) { return nil, 7946, nil }}
	}, "datagrams"},
	"no advertised port": {func() *mutant {
		return &mutant{advertise: func() (net.IP, int, error) { return net.IPv4(127, 0, 0, 1), 0, nil }}
	}, "datagrams"},
	"truncates large datagrams": {func() *mutant {
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet { p.Buf = p.Buf[:min(len(p.Buf), 4096)]; return p }}
	}, "large datagrams"},
	"stops receiving after an empty datagram": {func() *mutant {
		stop := false
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet {
			if stop = stop || len(p.Buf) == 0; stop {
				return nil
			}
			return p
		}}
	}, "empty datagrams"},
	"reuses packet buffers": {func() *mutant {
		buf := make([]byte, 1<<20)
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet { p.Buf = buf[:copy(buf, p.Buf)]; return p }}
	}, "packet buffers are not reused"},
	"modifies one of many datagrams": {func() *mutant {
		count := 0
		return &mutant{packet: func(p *memberlist.Packet) *memberlist.Packet {
			if count++; count == 20 {
				p.Buf[len(p.Buf)-1]++
			}
			return p
		}}
	}, "concurrent use"},
	"modifies stream data": {func() *mutant {
		return &mutant{conn: func(c net.Conn) net.Conn { return faultyConn{Conn: c, modifyLarge: true} }}
	}, "streams"},
	"Close discards buffered data": {func() *mutant {
		return &mutant{conn: func(c net.Conn) net.Conn { return faultyConn{Conn: c, truncateLarge: true} }}
	}, "data before Close"},
	"ignores read deadlines": {func() *mutant {
		return &mutant{conn: func(c net.Conn) net.Conn { return faultyConn{Conn: c, noReadDeadline: true} }}
	}, "deadlines"},
	"ignores write deadlines": {func() *mutant {
		return &mutant{conn: func(c net.Conn) net.Conn { return faultyConn{Conn: c, noWriteDeadline: true} }}
	}, "deadlines"},
	"Close does nothing": {func() *mutant {
		return &mutant{conn: func(c net.Conn) net.Conn { return faultyConn{Conn: c, noClose: true} }}
	}, "closing a stream unblocks reads"},
	"loses every second stream": {func() *mutant {
		var count atomic.Int32
		return &mutant{conn: func(c net.Conn) net.Conn {
			if count.Add(1)%2 == 0 {
				c.Close()
			}
			return c
		}}
	}, "backlog"},
	"ignores the dial timeout": {func() *mutant {
		return &mutant{dial: func(m *mutant, to memberlist.Address, _ time.Duration) (net.Conn, error) {
			time.Sleep(eventTimeout)
			return m.Transport.DialAddressTimeout(to, time.Second)
		}}
	}, "dialing an unreachable node"},
	"dials nodes that do not exist": {func() *mutant {
		return &mutant{dial: func(*mutant, memberlist.Address, time.Duration) (net.Conn, error) { return &stubConn{}, nil }}
	}, "dialing an unreachable node"},
	"second Shutdown fails": {func() *mutant {
		var once sync.Once
		return &mutant{shutdown: func(m *mutant) error {
			err := net.ErrClosed
			once.Do(func() { err = m.stop() })
			return err
		}}
	}, "no deliveries after Shutdown"},
	"Shutdown does nothing": {func() *mutant {
		return &mutant{shutdown: func(m *mutant) error { return nil }}
	}, "no deliveries after Shutdown"},
	"Shutdown waits for full channels": {func() *mutant {
		return &mutant{shutdown: func(m *mutant) error {
			time.Sleep(shortDelay) // until the packets have arrived
			for len(m.packets) > 0 {
				time.Sleep(shortDelay)
			}
			return m.stop()
		}}
	}, "Shutdown with full channels"},
	"ingestion loses the source address": {func() *mutant {
		return &mutant{ingest: func(m *mutant, conn net.Conn, _ net.Addr, now time.Time, shouldClose bool) error {
			return m.Transport.IngestPacket(conn, &net.UDPAddr{}, now, shouldClose)
		}}
	}, "ingestion"},
	"ingestion always closes the connection": {func() *mutant {
		return &mutant{ingest: func(m *mutant, conn net.Conn, addr net.Addr, now time.Time, _ bool) error {
			return m.Transport.IngestPacket(conn, addr, now, true)
		}}
	}, "ingestion"},
	"requires node names": {func() *mutant {
		return &mutant{write: func(m *mutant, b []byte, to memberlist.Address) (time.Time, error) {
			if to.Name == "" {
				return time.Time{}, memberlist.ErrNameRequired
			}
			return m.Transport.WriteToAddress(b, to)
		}}
	}, "empty node names"},
}

// TestMutantsAreDetected checks that TestTransport detects each bug in mutants.
func TestMutantsAreDetected(t *testing.T) {
	byName := map[string]check{}
	for _, c := range checks() {
		byName[c.name] = c
	}
	tested := map[string]bool{}
	for bug, m := range mutants {
		tested[m.check] = true
		t.Run(bug, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // the timeouts take no real time here
				n := NewNetwork(t, WithSeed(longtest.Seed(t)))
				a, b := m.make().start(n.Transport("a")), m.make().start(n.Transport("b"))
				err := byName[m.check].run(a, b)
				if err == nil {
					t.Errorf("check %q does not detect the bug", m.check)
				}
				t.Log(err)
				a.stop() // the mutant's Shutdown may not do this
				b.stop()
				n.Close()
				time.Sleep(time.Minute) // until the remaining goroutines have ended
			})
		})
	}
	for name := range byName {
		if !tested[name] {
			t.Errorf("no mutant tests the check %q", name)
		}
	}
}

// TestClusterStepsCanFail tests each step of TestCluster: it runs the previous
// steps, cuts the network, and runs the step. The step must then fail. Two
// random steps are tested, or all in long tests.
func TestClusterStepsCanFail(t *testing.T) {
	steps := clusterSteps()
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for _, i := range random.Perm(len(steps))[:longtest.Pick(2, len(steps))] {
		step := steps[i]
		t.Run(step.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := NewNetwork(t, WithSeed(longtest.Seed(t)))
				c := &testCluster{log: n.log, encrypted: true, newTransport: func(name string) memberlist.Transport {
					return n.Transport(name)
				}}
				defer c.shutdown()
				for _, previous := range steps[:i] {
					if err := previous.f(c); err != nil {
						t.Fatalf("%s: %v", previous.name, err)
					}
				}
				n.SetAll(Conditions{Cut: true})
				err := step.f(c)
				if err == nil {
					t.Error("the step does not detect that the network is cut")
				}
				t.Log(err)
			})
		})
	}
}

// TestCorrectMutantConforms checks that a mutant without a bug passes
// TestTransport, so that the other mutants fail only because of their bugs.
func TestCorrectMutantConforms(t *testing.T) {
	t.Parallel()
	TestTransport(t, func(t *testing.T) (a, b memberlist.Transport) {
		n := NewNetwork(t, WithSeed(longtest.Seed(t)))
		return new(mutant).start(n.Transport("a")), new(mutant).start(n.Transport("b"))
	})
}

// TestGoroutineLeaksAreDetected starts a goroutine, which starts another one.
// trackGoroutines must find them and wait until they have ended.
func TestGoroutineLeaksAreDetected(t *testing.T) {
	waitForGoroutines := trackGoroutines()
	stop := make(chan struct{})
	go func() { go func() { <-stop }() }()
	for {
		if found := labeledStacks(`"memberlisttest":`); strings.Count(found, "TestGoroutineLeaksAreDetected") >= 2 {
			break // found the goroutine of the test itself, and one that it has started
		}
		time.Sleep(time.Millisecond)
	}
	close(stop)
	if err := waitForGoroutines(); err != nil {
		t.Error(err)
	}
}
