package cluster

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// socketNodes is the number of nodes of TestSockets.
const socketNodes = 30

// lossyTransport is a transport with real sockets. If loss is set, it drops 2 %
// of the packets.
type lossyTransport struct {
	*memberlist.NetTransport
	loss *atomic.Bool
	rand *rand.Rand
}

func (t lossyTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if t.loss.Load() && t.rand.IntN(50) == 0 {
		return time.Now(), nil
	}
	return t.NetTransport.WriteToAddress(b, a)
}

// socketCluster is a cluster with real sockets on the loopback interface.
type socketCluster struct {
	t     *testing.T
	loss  atomic.Bool // whether the transports drop packets
	rand  *rand.Rand  // selects these packets
	nodes []*Node
	maps  []*Map[string] // the same map on each node
}

// start starts a node and returns how long Start took.
func (c *socketCluster) start() time.Duration {
	c.t.Helper()
	transport, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{"127.0.0.1"}, Logger: log.New(io.Discard, "", 0),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.LogOutput, conf.Transport = fmt.Sprint("n", len(c.nodes)), io.Discard, lossyTransport{transport, &c.loss, c.rand}
	conf.BindAddr, conf.BindPort = "127.0.0.1", transport.GetAutoBindPort()
	opts := Options{Seeds: fixedSeeds()} // no addresses: this is the first node
	if len(c.nodes) > 0 {
		opts.Seeds = fixedSeeds(c.nodes[0].Memberlist().LocalNode().Address())
	}
	n := New(conf, opts)
	c.maps = append(c.maps, OpenMap[string](n, "values"))
	begun := time.Now()
	if err := n.Start(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = n.Close() })
	c.nodes = append(c.nodes, n)
	return time.Since(begun)
}

// sent returns the number of bytes of shared data that all nodes have sent,
// without broadcasts.
func (c *socketCluster) sent() (bytes int64) {
	for _, n := range c.nodes {
		bytes += n.link.Sent()
	}
	return bytes
}

// waitUntilEqual waits until all nodes have the same entries, and returns how
// long that took.
func (c *socketCluster) waitUntilEqual(limit time.Duration) time.Duration {
	c.t.Helper()
	begun := time.Now()
	for !sameData(c.maps) {
		if time.Since(begun) > limit {
			c.t.Fatalf("after %v the nodes do not agree", limit)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(begun)
}

// TestSockets measures 30 nodes with real sockets. The figures are in
// docs/cluster/measurements.md.
func TestSockets(t *testing.T) {
	if !longtest.Enabled() {
		t.Skipf("takes a minute; set %s", longtest.Env)
	}
	c := &socketCluster{t: t, rand: longtest.Rand(t)}
	for range socketNodes {
		c.start()
	}
	time.Sleep(5 * time.Second) // until the members have compared their data after the joins
	t.Run("latency", c.measureLatency)
	t.Run("large value", c.measureTransfers)
	t.Run("changes and loss", c.measureLoad)
	t.Run("memory", c.measureMemory)
	t.Run("join", c.measureJoin)
	t.Run("idle", c.measureIdle)
}

var socketBursts = flag.Bool("bursts", false, "run TestSocketBursts, which needs two idle cores for two minutes")

// TestSocketBursts measures many changes at once on 30 nodes with real sockets.
// If they get too little CPU time, messages expire before they arrive.
func TestSocketBursts(t *testing.T) {
	if !*socketBursts {
		t.Skip("needs two idle cores; use -bursts")
	}
	c := &socketCluster{t: t, rand: longtest.Rand(t)}
	for range socketNodes {
		c.start()
	}
	t.Run("keys", c.measureBurst)
	t.Run("topic", c.measureTopic)
}

// measureTopic publishes 1,000 messages in each second of a minute.
func (c *socketCluster) measureTopic(t *testing.T) {
	const messages = 60_000
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var subscribers sync.WaitGroup
	for _, n := range c.nodes[1:] {
		subscription := OpenTopic[string](n, "invalidate").Subscribe(ctx)
		subscribers.Go(func() {
			received := 0
			for range subscription {
				if received++; received == messages {
					return
				}
			}
			t.Errorf("%s has received %d of %d messages", n.conf.Name, received, messages)
		})
	}
	topic, begun := OpenTopic[string](c.nodes[0], "invalidate"), time.Now()
	for i := range messages {
		time.Sleep(time.Until(begun.Add(time.Duration(i) * time.Millisecond)))
		if err := topic.Publish(fmt.Sprint("user:", i)); err != nil {
			t.Fatal(err)
		}
	}
	last := time.Now()
	subscribers.Wait()
	t.Logf("the subscribers have ended %v after the last message", time.Since(last))
}

// measureBurst puts 100,000 keys, and measures the traffic 10 seconds after they
// have arrived.
func (c *socketCluster) measureBurst(t *testing.T) {
	begun, bytes := time.Now(), c.sent()
	for i := range 100_000 {
		if err := c.maps[0].Put(fmt.Sprintf("%016d", i), "12345678"); err != nil {
			t.Fatal(err)
		}
	}
	c.waitUntilEqual(time.Minute)
	t.Logf("100,000 keys are at all members after %v, with %d bytes for each key and member", time.Since(begun), (c.sent()-bytes)/100_000/(socketNodes-1))
	time.Sleep(10 * time.Second)
	before := c.sent()
	time.Sleep(10 * time.Second)
	perSecond := float64(c.sent()-before) / 10 / float64(len(c.nodes))
	t.Logf("10 seconds later, they send %.1f bytes per member and second", perSecond)
	if perSecond > 20 || slices.ContainsFunc(c.nodes, (*Node).sending) {
		t.Error("they are not idle")
	}
}

// measureLatency measures how long it takes until the other members have a new
// value. The best round counts, because other programs may use the processors.
// It only logs the times: TestPutSpreadsInMilliseconds checks them.
func (c *socketCluster) measureLatency(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	arrived := make(chan time.Time, len(c.maps))
	for _, m := range c.maps[1:] {
		changes := m.Watch(ctx)
		go func() {
			for range changes {
				arrived <- time.Now()
			}
		}()
	}
	// The average time until a member has a new value, and the time until the
	// last member has it.
	bestMean, bestLast := time.Hour, time.Hour
	for range 5 {
		const puts = 20
		var sumMean, sumLast time.Duration // over all puts
		for i := range puts {
			begun := time.Now()
			if err := c.maps[0].Put("latency", fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			var took time.Duration
			for range c.maps[1:] {
				took = (<-arrived).Sub(begun)
				sumMean += took / time.Duration(len(c.maps)-1)
			}
			sumLast += took // the last member has the value
			time.Sleep(100 * time.Millisecond)
		}
		bestMean, bestLast = min(bestMean, sumMean/puts), min(bestLast, sumLast/puts)
	}
	t.Logf("a member has a new value after %v on average, and all members after %v", bestMean, bestLast)
}

// measureTransfers measures how often a value of 1 MiB is sent until all
// members have it. Ideally each of the other members receives it once. The tree
// goes around a member that waits long for a processor, which costs further
// copies, so the best of up to five values counts.
func (c *socketCluster) measureTransfers(t *testing.T) {
	const limit = 1.15
	for _, letter := range "abcde" {
		before := c.sent()
		if err := c.maps[0].Put("large", strings.Repeat(string(letter), replica.MaxValue)); err != nil {
			t.Fatal(err)
		}
		took := c.waitUntilEqual(time.Minute)
		time.Sleep(time.Second)
		transfers := float64(c.sent()-before) / replica.MaxValue / float64(len(c.nodes)-1)
		t.Logf("1 MiB is at all members after %v, with %.2f transfers per member", took, transfers)
		if transfers <= limit {
			return
		}
	}
	t.Errorf("want at most %.2f transfers", limit)
}

// measureLoad changes 200 values per second while packets are lost, and
// measures how soon all members agree after the last change.
func (c *socketCluster) measureLoad(t *testing.T) {
	c.loss.Store(true)
	defer c.loss.Store(false)
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for i := range 2000 {
		<-ticker.C
		if err := c.maps[i%len(c.maps)].Put(fmt.Sprint("load", i%500), fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	took := c.waitUntilEqual(time.Minute)
	t.Logf("with 200 changes per second and 2 %% loss all members agree %v after the last change", took)
}

// measureMemory writes 10,000 keys in two halves, and measures the memory that
// the second half takes. The first half also allocates buffers, which are then
// reused.
func (c *socketCluster) measureMemory(t *testing.T) {
	const half = 5000
	c.write(t, 0, half)
	before := heapSize()
	c.write(t, half, half)
	const keyAndValue = 24 // bytes
	perEntry := float64(heapSize()-before)/half/float64(len(c.nodes)) - keyAndValue
	t.Logf("an entry takes %.0f bytes besides key and value", perEntry)
	if perEntry > 200 {
		t.Errorf("want at most 200 bytes")
	}
}

// write puts n keys as fast as possible. The keys are numbers, beginning with
// firstKey. Then write waits until all nodes have these keys and have sent all
// broadcasts.
func (c *socketCluster) write(t *testing.T, firstKey, n int) {
	for i := range n {
		if err := c.maps[0].Put(fmt.Sprintf("%016d", firstKey+i), "12345678"); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d changes at once are at all members after %v", n, c.waitUntilEqual(time.Minute))
	for begun := time.Now(); slices.ContainsFunc(c.nodes, (*Node).sending); time.Sleep(100 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatal("the nodes do not stop sending")
		}
	}
}

// heapSize returns the size of the objects in use on the heap, in bytes.
func heapSize() int64 {
	var m runtime.MemStats
	for range 3 { // one collection does not free the memory in a sync.Pool
		runtime.GC()
	}
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// measureJoin measures how long Start takes on a new node. The best of three
// nodes counts.
func (c *socketCluster) measureJoin(t *testing.T) {
	took := time.Hour
	for range 3 {
		took = min(took, c.start())
		const lastKey = "0000000000009999" // of the keys that measureMemory has written
		if _, ok := c.maps[len(c.maps)-1].Get(lastKey); !ok {
			t.Error("Start returned without the data")
		}
	}
	t.Logf("a new member has 10,000 keys after %v", took)
}

// measureIdle measures how much the members send while no data changes.
func (c *socketCluster) measureIdle(t *testing.T) {
	time.Sleep(5 * time.Second)
	before := c.sent()
	const period = 30 * time.Second
	time.Sleep(period)
	perSecond := float64(c.sent()-before) / period.Seconds() / float64(len(c.nodes))
	t.Logf("10,000 unchanged keys cost %.1f bytes per member and second", perSecond)
	if perSecond > 6 {
		t.Error("want at most 6 bytes")
	}
}
