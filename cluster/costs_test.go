//go:build unix

package cluster

import (
	"fmt"
	"io"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// The benchmarks in this file report the ratio of two CPU times.

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// reportRatio calls both functions in turns, each n times in a row.
func reportRatio(b *testing.B, unit string, n int, ours, other func(i int)) {
	var took [2]time.Duration
	for b.Loop() {
		for k, f := range []func(int){ours, other} {
			begun := cpuTime()
			for i := range n {
				f(i)
			}
			took[k] += cpuTime() - begun
		}
	}
	b.ReportMetric(float64(took[0])/float64(b.N*n), "ns/op")
	b.ReportMetric(float64(took[0])/float64(took[1]), unit)
}

// startOnLoopback starts a node with real sockets.
func startOnLoopback(b *testing.B, name string, opts Options) *Node {
	n := newOnLoopback(b, name, opts)
	if err := n.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	return n
}

// newOnLoopback is like startOnLoopback, but does not call Start.
func newOnLoopback(b *testing.B, name string, opts Options) *Node {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.AdvertisePort, conf.LogOutput = name, "127.0.0.1", 0, 0, io.Discard
	conf.MayStartEmpty = true // a first member starts at once
	n := New(conf, opts)
	b.Cleanup(func() { _ = n.Close() })
	return n
}

// filledMap returns a map on a new node, and its keys.
func filledMap(b *testing.B, size int) (m *Map[price], keys []string) {
	m = OpenMap[price](startOnLoopback(b, "a", Options{}), "prices")
	for i := range size {
		keys = append(keys, fmt.Sprint("article-", i))
		if err := m.Put(keys[i], price{i}); err != nil {
			b.Fatal(err)
		}
	}
	return m, keys
}

func BenchmarkCostOfGet(b *testing.B) {
	for _, size := range []int{10, 100_000} {
		b.Run(fmt.Sprint(size, " keys"), func(b *testing.B) {
			m, keys := filledMap(b, size)
			var mu sync.RWMutex
			plain, sum := make(map[string]price), 0
			for _, key := range keys {
				plain[key], _ = m.Get(key)
			}
			reportRatio(b, "×map", 100_000, func(i int) {
				v, _ := m.Get(keys[i%size])
				sum += v.Cents
			}, func(i int) {
				mu.RLock()
				sum += plain[keys[i%size]].Cents
				mu.RUnlock()
			})
		})
	}
}

func BenchmarkCostOfInspect(b *testing.B) {
	large, _ := filledMap(b, 100_000)
	small, _ := filledMap(b, 100)
	large.node.Inspect(100)
	reportRatio(b, "×100keys", 1000, func(int) { large.node.Inspect(100) }, func(int) { small.node.Inspect(100) })
}

// BenchmarkCostOfOtherMaps opens 100 maps and puts a value with a lifetime into each,
// on a node that has 10,000 other maps and on one that has 200. Maps cannot be
// closed, so each round has new nodes.
func BenchmarkCostOfOtherMaps(b *testing.B) {
	const measured = 100
	open := func(n *Node, prefix string, maps int) {
		for i := range maps {
			_ = OpenMap[price](n, fmt.Sprint(prefix, i)).PutTTL("k", price{}, time.Hour)
		}
	}
	measure := func(others int) time.Duration {
		n := startOnLoopback(b, "a", Options{Dir: b.TempDir()})
		defer n.Close()
		open(n, "other", others)
		if err := n.Sync(b.Context()); err != nil {
			b.Fatal(err)
		}
		runtime.GC() // so that the garbage of the preparation is not measured
		begun := cpuTime()
		open(n, "measured", measured)
		return cpuTime() - begun
	}
	var many, few time.Duration
	for b.Loop() {
		many, few = many+measure(10_000), few+measure(200)
	}
	b.ReportMetric(float64(many)/float64(b.N*measured), "ns/op")
	b.ReportMetric(float64(many)/float64(few), "×200maps")
}
