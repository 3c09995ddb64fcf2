package apitest

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func uncompressed(c *memberlist.Config) { c.EnableCompression = false }

// A sidecar is a transport whose streams pass a proxy on the sender's host. It
// accepts at once, so the time of a dial says nothing about the distance.
type sidecar struct {
	memberlist.Transport
	dropsRequest, dropsAnswer atomic.Bool // once, and closes that connection
}

func (s *sidecar) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		request := make([]byte, 64<<10)
		n, _ := far.Read(request)
		out, err := s.Transport.DialTimeout(addr, timeout)
		if err != nil {
			return
		}
		go func() {
			defer out.Close()
			to := dropping{out, &s.dropsRequest}
			if _, err := to.Write(request[:n]); err == nil {
				_, _ = io.Copy(to, far)
			}
		}()
		_, _ = io.Copy(dropping{far, &s.dropsAnswer}, out)
	}()
	return &tunneled{Conn: near}, nil
}

// dropping is a writer that fails once after drops is set.
type dropping struct {
	to    io.Writer
	drops *atomic.Bool
}

func (d dropping) Write(b []byte) (int, error) {
	if d.drops.Swap(false) {
		return 0, io.ErrClosedPipe
	}
	return d.to.Write(b)
}

// A tunneled connection cannot be read after a timeout, like a WebSocket.
type tunneled struct {
	net.Conn
	err error
}

func (c *tunneled) Read(b []byte) (n int, _ error) {
	if c.err == nil {
		n, c.err = c.Conn.Read(b)
	}
	return n, c.err
}

// A route is the way of numbered messages from the member a to the member b.
type route struct {
	*virtualCluster
	sender  *memberlist.Memberlist
	proxy   sidecar
	sent    uint32
	arrived sync.Map // the numbers that some process of b has got
}

// newRoute starts both members. a knows nothing about b's features, as is usual in
// a large cluster.
func newRoute(t *testing.T, hasProxy bool, link memberlisttest.Conditions) *route {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // the proxy's dials end
	r := &route{virtualCluster: newVirtualCluster(t)}
	r.SetAll(link)
	r.sender = r.start("a", lan, uncompressed, func(c *memberlist.Config) {
		c.PushPullInterval = 0
		if hasProxy {
			r.proxy.Transport, c.Transport = c.Transport, &r.proxy
		}
	})
	r.startReceiver()
	return r
}

func (r *route) startReceiver() {
	var received sync.Map // by this process
	r.start("b", lan, func(c *memberlist.Config) {
		c.Delegate = &nodetest.App{Msg: func(msg []byte) {
			number := binary.BigEndian.Uint32(msg)
			r.arrived.Store(number, nil)
			if _, again := received.LoadOrStore(number, nil); again {
				r.t.Errorf("message %d is delivered twice", number)
			}
		}}
	})
}

// send sends a message, and checks that nil means that it has arrived.
func (r *route) send(to *memberlist.Node, size int) error {
	r.sent++
	msg := make([]byte, size)
	binary.BigEndian.PutUint32(msg, r.sent)
	err := r.sender.SendReliable(to, msg)
	synctest.Wait()
	if _, ok := r.arrived.Load(r.sent); err == nil && !ok {
		r.t.Errorf("SendReliable returns nil for message %d, which has not arrived", r.sent)
	}
	return err
}

// A routeFault hits one message.
type routeFault struct {
	name     string
	mayFail  bool
	do, undo func(*route)
}

func (r *route) nothing() {}

func (r *route) mendProxy() {
	r.proxy.dropsRequest.Store(false)
	r.proxy.dropsAnswer.Store(false)
}

func (r *route) restartReceiver() {
	r.Crash("b")
	r.Stop("b")
	r.startReceiver()
}

var routeFaults = []routeFault{
	{"none", false, (*route).nothing, (*route).nothing},
	{"the proxy drops a request", false, func(r *route) { r.proxy.dropsRequest.Store(true) }, (*route).mendProxy},
	{"the proxy drops an answer", false, func(r *route) { r.proxy.dropsAnswer.Store(true) }, (*route).mendProxy},
	{"all connections are reset", true, func(r *route) { r.Break("a", "b") }, (*route).nothing},
	{"a partition", true, func(r *route) { r.Partition([]string{"b"}) }, func(r *route) { r.Heal() }},
	{"the receiver crashes", true, func(r *route) { r.Crash("b") }, (*route).restartReceiver},
	{"the receiver shuts down", true, func(r *route) { r.Nodes["b"].Shutdown() }, (*route).restartReceiver},
	{"the receiver restarts", true, (*route).restartReceiver, (*route).nothing},
}

// sendDuring sends a message, and lets a fault begin after a delay.
func (r *route) sendDuring(fault routeFault, delay time.Duration, size int) {
	r.t.Logf("message %d has %d bytes; fault after %v: %s", r.sent+1, size, delay, fault.name)
	to, done := r.Nodes["b"].LocalNode(), make(chan struct{})
	time.AfterFunc(delay, func() {
		defer close(done)
		fault.do(r)
	})
	if err := r.send(to, size); err != nil && !fault.mayFail {
		r.t.Errorf("SendReliable fails for message %d, although the link works: %v", r.sent, err)
	}
	<-done
	fault.undo(r)
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// TestReliableMessages checks both directions of the guarantee: no nil for a lost
// message, and no error on a link that works.
func TestReliableMessages(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(30, 1000), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			link := memberlisttest.Conditions{
				Latency:   oneOf(random, 300*time.Microsecond, 15*time.Millisecond, 80*time.Millisecond),
				Bandwidth: oneOf[int64](random, 0, memberlisttest.Mbit, 10*memberlisttest.Mbit),
			}
			r := newRoute(t, oneOf(random, false, true), link)
			for range 8 {
				time.Sleep(oneOf(random, time.Second, 2*stream.IdleTimeout))
				delay := time.Duration(random.Int64N(int64(5 * link.Latency)))
				r.sendDuring(oneOf(random, routeFaults...), delay, oneOf(random, 100, 100_000))
			}
		})
	})
}

// Each message takes longer than a ping that begins after it.
func TestReliableMessagesOnASlowLink(t *testing.T) {
	for _, hasProxy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRoute(t, hasProxy, memberlisttest.Conditions{Latency: time.Millisecond})
			r.SetLine("b", memberlisttest.Line{Down: 10 * memberlisttest.Mbit})
			for range 3 {
				if err := r.send(r.Nodes["b"].LocalNode(), 100_000); err != nil {
					t.Errorf("SendReliable fails for a message that a slow link delivers: %v", err)
				}
			}
		})
	}
}

// A receiver whose backlog is full reads no message, but answers pings.
func TestReliableMessageToABlockedReceiver(t *testing.T) {
	for blocked, wantsError := range map[time.Duration]bool{9 * time.Second: false, 11 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			s, open := newVirtualCluster(t), make(chan struct{})
			app := &nodetest.App{Msg: func([]byte) { <-open }}
			receiver := s.create("a", lan, func(c *memberlist.Config) { c.Delegate = app })
			nodetest.Streams(receiver).Backlog.Take(stream.MaxBacklog, true)
			if err := s.create("b", lan).SendReliable(receiver.LocalNode(), []byte("the last that fits")); err != nil {
				t.Fatal(err)
			}
			begun := time.Now()
			time.AfterFunc(blocked, func() { close(open) })
			sender := s.create("c", lan)
			err := sender.SendReliable(receiver.LocalNode(), []byte("one more"))
			want := min(blocked, nodetest.Conf(sender).TCPTimeout)
			if took := time.Since(begun); (err != nil) != wantsError || took != want {
				t.Errorf("the receiver blocks for %v, and SendReliable returns %v after %v; want it to wait %v", blocked, err, took, want)
			}
			<-open
		})
	}
}

// Package cluster gives a long message more time, but SendReliable has a documented
// limit.
func TestLongReliableMessageEndsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoute(t, false, memberlisttest.Conditions{Bandwidth: memberlisttest.Mbit})
		to, limit := r.Nodes["b"].LocalNode(), nodetest.Conf(r.sender).TCPTimeout
		for _, size := range []int{2 << 20, 100, 2 << 20} { // a first message, and one to a known receiver
			begun := time.Now()
			if err := r.send(to, size); time.Since(begun) > limit+time.Second {
				t.Errorf("SendReliable holds its caller for %v, although TCPTimeout is %v: %v", time.Since(begun), limit, err)
			}
		}
	})
}
