package regions_test

import (
	"encoding/binary"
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
	"github.com/memberlist/memberlist/memberlisttest"
)

// setup describes a cluster with the settings of DefaultLANConfig.
type setup struct {
	size      int
	delay     func(a, b int) time.Duration // one way
	region    func(member int) int         // for the count of bytes; nil means a single one
	configure func(member int, c *memberlist.Config)
}

// cluster is a running cluster, in virtual time. Its applications forward the
// broadcasts that they receive.
type cluster struct {
	setup
	network  *memberlisttest.Network
	members  []*member
	rand     *rand.Rand     // for the load; the nodes have their own sources
	regionAt map[string]int // by address

	bytes, crossing, streams atomic.Int64 // crossing: bytes to other regions

	mu       sync.Mutex
	arrivals map[uint32][]time.Time // by the number of the broadcast
}

// member is a node and its application.
type member struct {
	*memberlist.Memberlist
	cluster *cluster
	queue   memberlist.TransmitLimitedQueue
	seen    sync.Map
	killed  bool
}

func name(member int) string { return fmt.Sprintf("node-%02d", member) }

// newCluster returns a cluster without members, and their transports.
func newCluster(s setup) (*cluster, []counting) {
	if s.region == nil {
		s.region = func(int) int { return 0 }
	}
	network := memberlisttest.NewNetwork(nil, memberlisttest.WithSeed(1))
	c := &cluster{setup: s, rand: rand.New(rand.NewPCG(1, 2)), network: network, regionAt: map[string]int{}, arrivals: map[uint32][]time.Time{}}
	var transports []counting
	for i := range s.size {
		transports = append(transports, counting{c.network.Transport(name(i)), c, s.region(i)})
		c.regionAt[c.network.Addr(name(i))] = s.region(i)
	}
	c.eachLink(func(a, b int, link *memberlisttest.Conditions) {})
	return c, transports
}

// start starts a cluster, and waits until all members know each other.
func start(t *testing.T, s setup) *cluster {
	c, transports := newCluster(s)
	for i, transport := range transports {
		c.members = append(c.members, c.join(t, i, transport))
	}
	time.Sleep(10 * time.Second)
	for _, m := range c.members {
		if n := m.NumMembers(); n != s.size {
			t.Fatalf("%s knows %d of %d members", m.LocalNode().Name, n, s.size)
		}
	}
	return c
}

// eachLink gives each link its delay, and what change adds.
func (c *cluster) eachLink(change func(a, b int, link *memberlisttest.Conditions)) {
	for a := range c.size {
		for b := range c.size {
			if a != b {
				link := memberlisttest.Conditions{Latency: c.delay(a, b), Jitter: c.delay(a, b) / 50}
				change(a, b, &link)
				c.network.Link(name(a), name(b)).Set(link)
			}
		}
	}
}

func (c *cluster) join(t *testing.T, i int, transport memberlist.Transport) *member {
	m := &member{cluster: c}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput, conf.Delegate = name(i), transport, io.Discard, m
	conf.EnableCompression = false // it takes most of the time, and the broadcasts are random
	if c.configure != nil {
		c.configure(i, conf)
	}
	m.queue.NumNodes, m.queue.RetransmitMult = func() int { return c.size }, conf.RetransmitMult
	var err error
	m.Memberlist, err = memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Shutdown() })
	if i > 0 {
		if _, err := m.Join([]string{c.network.Addr(name(0))}); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func (c *cluster) living() []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m.killed })
}

// result is what a load has caused.
type result struct {
	bytes    int64         // for each broadcast and member
	crossing float64       // share of the bytes that went to other regions
	p99      time.Duration // until all members had a broadcast
	missing  int           // deliveries
}

// load makes random members broadcast 20 messages per second.
func (c *cluster) load(t *testing.T, count, size int) (r result) {
	living, began := c.living(), make(map[uint32]time.Time)
	c.bytes.Store(0)
	c.crossing.Store(0)
	for range count {
		id := c.rand.Uint32()
		began[id] = time.Now()
		m, msg := living[c.rand.IntN(len(living))], binary.BigEndian.AppendUint32(make([]byte, 0, size), id)[:size]
		m.NotifyMsg(msg)
		if size > maxForwarded {
			m.queue.QueueBroadcast(broadcast(msg))
		}
		time.Sleep(50 * time.Millisecond)
	}
	time.Sleep(2 * time.Second)
	c.mu.Lock()
	defer c.mu.Unlock()
	var times []time.Duration
	for id, at := range began {
		r.missing += len(living) - len(c.arrivals[id])
		times = append(times, slices.MaxFunc(c.arrivals[id], time.Time.Compare).Sub(at))
	}
	r.bytes, r.crossing = c.bytes.Load()/int64(count*len(living)), float64(c.crossing.Load())/float64(c.bytes.Load())
	return r.withTimes(t, times)
}

// withTimes adds the times until all members had each message, and logs the
// result.
func (r result) withTimes(t *testing.T, times []time.Duration) result {
	slices.Sort(times)
	count := len(times)
	r.p99 = times[count*99/100]
	t.Logf("%d bytes for each broadcast and member, of which %.1f %% cross; all have it after %v, p99 %v; %d missing",
		r.bytes, 100*r.crossing, times[count/2].Round(time.Millisecond), r.p99.Round(time.Millisecond), r.missing)
	return r
}

// wantCheapAndFast checks the promise of zones. The load may cause so many bytes
// for each broadcast and member.
func (c *cluster) wantCheapAndFast(t *testing.T, r result, bytes int64) {
	t.Helper()
	c.wantWithin(t, r, bytes, 2*longestDelay)
}

// wantWithin is wantCheapAndFast with a limit for the 99th percentile.
func (c *cluster) wantWithin(t *testing.T, r result, bytes int64, p99 time.Duration) {
	t.Helper()
	if r.crossing > 0.1 || r.bytes > bytes || r.p99 > p99 || r.missing > 0 {
		t.Errorf("%+v, want at most 10 %% of %d bytes, a p99 of %v, and nothing missing", r, bytes, p99)
	}
	c.wantNoSuspicion(t)
}

// killThird ends 7 members in each of three regions, without a leave.
func (c *cluster) killThird() {
	for _, m := range c.members[:21] {
		m.Shutdown()
		m.killed = true
	}
}

// wantNoSuspicion checks that no living member was ever suspected.
func (c *cluster) wantNoSuspicion(t *testing.T) {
	t.Helper()
	for _, m := range c.living() {
		for _, e := range m.History("") {
			if e.Kind == memberlist.HistorySuspected && slices.ContainsFunc(c.living(), func(x *member) bool { return x.LocalNode().Name == e.Member }) {
				t.Fatalf("%s has suspected %s", e.By, e.Member)
			}
		}
	}
}

// maxForwarded is the length of the longest broadcast that the application
// forwards. The node forwards large ones.
const maxForwarded = 1000

func (m *member) NotifyMsg(msg []byte) {
	id := binary.BigEndian.Uint32(msg)
	if _, seen := m.seen.LoadOrStore(id, true); seen && len(msg) <= maxForwarded {
		return
	}
	m.cluster.mu.Lock()
	m.cluster.arrivals[id] = append(m.cluster.arrivals[id], time.Now())
	m.cluster.mu.Unlock()
	if len(msg) <= maxForwarded {
		m.queue.QueueBroadcast(broadcast(msg))
	}
}

func (m *member) GetBroadcasts(overhead, limit int) [][]byte {
	return m.queue.GetBroadcasts(overhead, limit)
}
func (m *member) NodeMeta(int) []byte           { return nil }
func (m *member) LocalState(bool) []byte        { return nil }
func (m *member) MergeRemoteState([]byte, bool) {}

type broadcast []byte

func (b broadcast) Message() []byte                       { return b }
func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b broadcast) Finished()                             {}
func (b broadcast) UniqueBroadcast()                      {}

// counting is a transport that counts the bytes.
type counting struct {
	*memberlisttest.Transport
	cluster *cluster
	region  int
}

func (t counting) count(to string, bytes int) {
	t.cluster.bytes.Add(int64(bytes))
	if t.cluster.regionAt[to] != t.region {
		t.cluster.crossing.Add(int64(bytes))
	}
}

func (t counting) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	const headers = 28 // of IPv4 and UDP
	t.count(to.Addr, len(b)+headers)
	return t.Transport.WriteToAddress(b, to)
}

func (t counting) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	t.cluster.streams.Add(1)
	conn, err := t.Transport.DialAddressTimeout(to, timeout)
	if err != nil {
		return nil, err
	}
	return countingConn{conn, func(n int) { t.count(to.Addr, n) }}, nil
}

type countingConn struct {
	net.Conn
	count func(int)
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.count(n)
	return n, err
}

func (c countingConn) Write(b []byte) (int, error) {
	c.count(len(b))
	return c.Conn.Write(b)
}
