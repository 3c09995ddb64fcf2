package twoversions

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/cputime"
	"github.com/memberlist/memberlist/memberlisttest"
	released "github.com/memberlist/memberlist/released"
	releasedcluster "github.com/memberlist/memberlist/released/cluster"
)

type record struct {
	Text  string
	Count int
}

// calls are those of a map of either version.
type calls[T any] interface {
	Get(key string) (T, bool)
	Put(key string, value T) error
}

// BenchmarkCalls reports the CPU time of Get and Put in a map that was opened after
// Start, divided by that of the release, and the allocations of both.
func BenchmarkCalls(b *testing.B) {
	network := memberlisttest.NewNetwork(b)
	conf, releasedConf := memberlist.DefaultLANConfig(), released.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = "a", network.Transport("a"), io.Discard
	releasedConf.Name, releasedConf.Transport, releasedConf.LogOutput = "b", adapt(b.Context(), network.Transport("b")), io.Discard
	node, releasedNode := cluster.New(conf, cluster.Options{}), releasedcluster.New(releasedConf, releasedcluster.Options{})
	for _, start := range []func(context.Context) error{node.Start, releasedNode.Start} {
		if err := start(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	defer node.Close()
	defer releasedNode.Close()
	for _, size := range []int{10, 100_000} {
		text, name := strings.Repeat("x", size), fmt.Sprint("string,", size)
		compareCalls(b, name, text, cluster.OpenMap[string](node, name), releasedcluster.OpenMap[string](releasedNode, name))
		name = fmt.Sprint("struct,", size)
		compareCalls(b, name, record{text, 1}, cluster.OpenMap[record](node, name), releasedcluster.OpenMap[record](releasedNode, name))
	}
}

func compareCalls[T any](b *testing.B, name string, value T, current, earlier calls[T]) {
	put := func(m calls[T]) func() {
		return func() {
			if err := m.Put("key", value); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.Run("Put/"+name, func(b *testing.B) { compare(b, put(current), put(earlier)) })
	b.Run("Get/"+name, func(b *testing.B) { compare(b, func() { current.Get("key") }, func() { earlier.Get("key") }) })
}

// compare lets two functions take turns, and reports the median ratio of their CPU times.
func compare(b *testing.B, current, earlier func()) {
	const turn = 5 * time.Millisecond
	repeat := func(f func(), n int) time.Duration {
		begun := cputime.Used()
		for range n {
			f()
		}
		return cputime.Used() - begun
	}
	n := 1
	for repeat(earlier, n) < turn {
		n *= 2
	}
	var ratios []float64
	for b.Loop() {
		ratios = append(ratios, float64(repeat(current, n))/float64(repeat(earlier, n)))
	}
	slices.Sort(ratios)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(ratios[len(ratios)/2], "ratio")
	b.ReportMetric(testing.AllocsPerRun(100, current), "allocs")
	b.ReportMetric(testing.AllocsPerRun(100, earlier), "released-allocs")
}
