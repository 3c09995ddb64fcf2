package everyday

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// lan is the link between two pods.
var lan = memberlisttest.Conditions{Latency: 500 * time.Microsecond, Jitter: 200 * time.Microsecond}

// fleet is the orchestrator and the load balancer of a service.
type fleet struct {
	*memberlisttest.Network
	t       *testing.T
	rand    *rand.Rand
	service service
	options cluster.Options
	sent    atomic.Int64   // bytes, by all pods
	crashed sync.WaitGroup // closes the nodes of crashed pods

	mayStartEmpty bool // Config.MayStartEmpty of the next pods

	mu               sync.Mutex
	pods             []*pod          // those that run, the oldest first
	ready            []*pod          // those that get requests
	inTrouble        map[string]bool // names of pods, or backend
	others, troubled tally
}

// pod is a process of the service.
type pod struct {
	*cluster.Node
	name     string
	handle   handler
	requests sync.WaitGroup  // in flight
	ctx      context.Context // canceled when the process exits
	exit     context.CancelFunc
}

// startFleet starts pods, and waits until the cluster is at rest.
func startFleet(t *testing.T, pods int, s service, options cluster.Options) *fleet {
	f := &fleet{t: t, rand: longtest.Rand(t), service: s, options: options, inTrouble: make(map[string]bool)}
	f.Network = memberlisttest.NewNetwork(nil, memberlisttest.WithSeed(f.rand.Uint64()))
	f.SetAll(lan)
	f.options.Seeds = func(context.Context) (addrs []string, _ error) {
		for _, p := range f.running() {
			addrs = append(addrs, f.Addr(p.name))
		}
		return addrs, nil
	}
	for i := range pods {
		f.start(fmt.Sprint("w", i))
		f.sleepAbout(100 * ms)
	}
	time.Sleep(20 * time.Second)
	for _, p := range f.running() {
		f.admit(p)
	}
	return f
}

func (f *fleet) close() {
	for _, p := range f.running() {
		f.crash(p)
	}
	f.crashed.Wait()
	f.Close()
}

// sleepAbout sleeps for a random time with the given mean.
func (f *fleet) sleepAbout(mean time.Duration) {
	time.Sleep(time.Duration(f.rand.Int64N(int64(2 * mean))))
}

// start starts a pod. It gets no requests yet.
func (f *fleet) start(name string) *pod {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Label, conf.LogOutput = name, "shop", io.Discard
	conf.MayStartEmpty = f.mayStartEmpty
	conf.Transport = meteredTransport{f.Transport(name), &f.sent}
	p := &pod{Node: cluster.New(conf, f.options), name: name}
	p.ctx, p.exit = context.WithCancel(context.Background())
	p.handle = f.service.open(f, p)
	f.mu.Lock()
	f.pods = append(f.pods, p)
	f.mu.Unlock()

	ctx, cancel := context.WithTimeout(p.ctx, time.Minute)
	defer cancel()
	f.check(p, p.Start(ctx))
	return p
}

// check fails the test if a step in the life of a pod has failed.
func (f *fleet) check(p *pod, err error) {
	if err != nil {
		f.t.Errorf("%s: %v", p.name, err)
	}
}

// admit sends requests to a pod, once it passes its readiness probe.
func (f *fleet) admit(p *pod) {
	for begun := time.Now(); p.CheckReady() != nil && time.Since(begun) < time.Minute; {
		time.Sleep(time.Second)
	}
	f.check(p, p.CheckReady())
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ready = append(f.ready, p)
}

// withdraw sends no more requests to a pod.
func (f *fleet) withdraw(p *pod) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ready = slices.DeleteFunc(f.ready, func(other *pod) bool { return other == p })
}

// stop is a graceful shutdown.
func (f *fleet) stop(p *pod) {
	f.withdraw(p)
	ctx, cancel := context.WithTimeout(p.ctx, 15*time.Second)
	defer cancel()
	err := p.Drain(ctx)
	p.requests.Wait()
	f.check(p, errors.Join(err, p.Close()))
	f.remove(p)
}

// crash is kill -9.
func (f *fleet) crash(p *pod) {
	f.trouble(p.name)
	f.withdraw(p)
	f.Crash(p.name)
	f.remove(p)
	f.crashed.Go(func() { _ = p.Close() }) // it reaches nobody
}

// hasCrashed reports whether a pod that was in trouble does not run any more.
func (f *fleet) hasCrashed(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.inTrouble[name] && !slices.ContainsFunc(f.pods, func(p *pod) bool { return p.name == name })
}

func (f *fleet) remove(p *pod) {
	p.exit()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pods = slices.DeleteFunc(f.pods, func(other *pod) bool { return other == p })
}

func (f *fleet) running() []*pod {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.pods)
}

// pod returns the running pod with a name.
func (f *fleet) pod(name string) *pod {
	pods := f.running()
	return pods[slices.IndexFunc(pods, func(p *pod) bool { return p.name == name })]
}

// meteredTransport counts the bytes of the packets that a pod sends, and of the
// streams that it opens.
type meteredTransport struct {
	*memberlisttest.Transport
	bytes *atomic.Int64
}

func (t meteredTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	t.bytes.Add(int64(len(b)))
	return t.Transport.WriteToAddress(b, to)
}

func (t meteredTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := t.Transport.DialAddressTimeout(to, timeout)
	if err != nil {
		return nil, err
	}
	return meteredConn{conn.(tcpConn), t.bytes}, nil
}

type tcpConn interface {
	net.Conn
	CloseWrite() error
}

type meteredConn struct {
	tcpConn
	bytes *atomic.Int64
}

func (c meteredConn) Read(b []byte) (int, error)  { return c.count(c.tcpConn.Read(b)) }
func (c meteredConn) Write(b []byte) (int, error) { return c.count(c.tcpConn.Write(b)) }

func (c meteredConn) count(n int, err error) (int, error) {
	c.bytes.Add(int64(n))
	return n, err
}
