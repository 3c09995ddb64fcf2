package cluster

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// benchmarkNode starts a node without other members. It stores its data in dir,
// unless that is empty.
func benchmarkNode(b *testing.B, dir string) (*Node, *Map[string]) {
	b.Helper()
	network := memberlisttest.NewNetwork(nil, memberlisttest.WithSeed(1))
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = "a", network.Transport("a"), io.Discard
	n := New(conf, Options{Dir: dir})
	m := OpenMap[string](n, "m")
	if err := n.Start(context.Background()); err != nil {
		b.Fatal(err)
	}
	return n, m
}

// BenchmarkPut measures how long Put takes, without and with Options.Dir.
func BenchmarkPut(b *testing.B) {
	for name, dir := range map[string]string{"memory": "", "disk": b.TempDir()} {
		b.Run(name, func(b *testing.B) {
			n, m := benchmarkNode(b, dir)
			defer n.Close()
			i := 0
			for b.Loop() {
				if err := m.Put(fmt.Sprint("key", i%1000), "value"); err != nil {
					b.Fatal(err)
				}
				i++
			}
		})
	}
}

// BenchmarkStartFromDisk measures how long Start takes with 100,000 stored
// entries.
func BenchmarkStartFromDisk(b *testing.B) {
	dir := b.TempDir()
	n, m := benchmarkNode(b, dir)
	for i := range 100_000 {
		if err := m.Put(fmt.Sprint("key", i), fmt.Sprintf("%0100d", i)); err != nil {
			b.Fatal(err)
		}
	}
	n.Close()
	for b.Loop() {
		begun := time.Now()
		n, m := benchmarkNode(b, dir)
		b.ReportMetric(float64(time.Since(begun).Milliseconds()), "ms/start")
		if m.space.Len() != 100_000 {
			b.Fatalf("%d entries", m.space.Len())
		}
		b.StopTimer()
		n.Close()
		b.StartTimer()
	}
}
