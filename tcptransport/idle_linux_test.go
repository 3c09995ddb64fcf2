package tcptransport

import (
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/cputime"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// BenchmarkIdleCluster measures the CPU time of a cluster of 50 nodes in which
// nothing changes. It compares UDP, this transport without TLS, and this
// transport with TLS. In the first minute, each node connects to all others.
// The metric start-ms is the CPU time until the end of this minute, in
// milliseconds. The metric cpu-ms/s is the CPU time in the next minute, in
// milliseconds per second. The benchmark runs only with the long tests.
func BenchmarkIdleCluster(b *testing.B) {
	if !longtest.Enabled() {
		b.Skip("set " + longtest.Env + " to run it")
	}
	const nodes, startPhase, idlePhase = 50, time.Minute, time.Minute
	const pairs = nodes * (nodes - 1) / 2
	ca := newAuthority(b)
	plain := func(string) *Config { return &Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)} }
	secure := func(name string) *Config { c := ca.config(b, name); return &c }
	for _, kind := range []struct {
		name string
		conf func(node string) *Config
	}{{"UDP", func(string) *Config { return nil }}, {"TCP", plain}, {"TLS", secure}} {
		b.Run(kind.name, func(b *testing.B) {
			for b.Loop() {
				before := cputime.Used()
				handshakes, stop := startCluster(b, nodes, kind.conf)
				time.Sleep(startPhase)
				started := cputime.Used()
				time.Sleep(idlePhase)
				b.ReportMetric((started-before).Seconds()*1e3, "start-ms")
				b.ReportMetric((cputime.Used()-started).Seconds()*1e3/idlePhase.Seconds(), "cpu-ms/s")
				stop()
				if kind.name == "TLS" {
					full, _ := handshakes()
					b.ReportMetric(float64(full)/pairs, "handshakes/pair")
				}
			}
		})
	}
}

// startCluster starts a cluster of n nodes with the default configuration and
// waits until they know each other. transportConf returns the configuration of
// a node's Transport, or nil for UDP. handshakes returns the number of TLS
// handshakes so far, and stop shuts the nodes down.
func startCluster(b *testing.B, n int, transportConf func(node string) *Config) (handshakes func() (full, resumed int), stop func()) {
	var list []*memberlist.Memberlist
	var counter handshakeCounter
	for i := range n {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = fmt.Sprint("node-", i), "127.0.0.1", 0, io.Discard
		if c := transportConf(conf.Name); c != nil {
			t, err := New(*c)
			if err != nil {
				b.Fatal(err)
			}
			conf.Transport = t
			counter.watch(t)
		}
		m, err := memberlist.Create(conf)
		if err != nil {
			b.Fatal(err)
		}
		list = append(list, m)
		if i == 0 {
			continue
		}
		if _, err := m.Join([]string{list[0].LocalNode().Address()}); err != nil {
			b.Fatal(err)
		}
	}
	waitMembers(b, list, n)
	return counter.count, func() {
		var all sync.WaitGroup
		for _, m := range list {
			all.Go(func() { m.Shutdown() })
		}
		all.Wait()
	}
}
