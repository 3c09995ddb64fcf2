package main

import (
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// clusterBenchmarks returns the benchmarks with nodes on real sockets. All
// nodes run in this process and use the same library.
func clusterBenchmarks() []benchmark {
	return []benchmark{
		{name: "ping → ack over UDP", quantities: []quantity{{unit: "µs CPU"}}, run: pingOverUDP},
		{name: "10 nodes send 500 broadcasts each", quantities: []quantity{
			{name: ": CPU per received broadcast", unit: "µs CPU"},
		}, run: sendBroadcasts},
		partitionBenchmark(),
		joinAtOnceBenchmark(50),
		lifecycle{
			nodes: 50, joinInterval: 200 * time.Millisecond, settleTime: 30 * time.Second, idleTime: 60 * time.Second,
			pairs: 3, minCPURatio: 5, minGarbageRatio: 20,
		}.benchmark(),
		lifecycle{nodes: 300, settleTime: clusterTimeout, idleTime: 150 * time.Second, pairs: 1}.benchmark(),
	}
}

// startNodes starts nodes with real sockets and the default configuration.
// change, unless nil, modifies the settings of each node.
func startNodes(library harness.Kind, count int, change func(*harness.Settings)) (nodes []harness.Node, shutdown func(), err error) {
	create := reference.New
	if library == harness.Ours {
		create = ours.New
	}
	shutdown = func() {
		var all sync.WaitGroup
		for _, n := range nodes {
			all.Go(func() { _ = n.Shutdown() })
		}
		all.Wait()
	}
	for i := range count {
		s := defaultSettings()
		s.Name = nameOf(i)
		if change != nil {
			change(&s)
		}
		n, err := create(s)
		if err != nil {
			shutdown()
			return nil, nil, err
		}
		nodes = append(nodes, n)
	}
	return nodes, shutdown, nil
}

// formCluster makes the nodes join one after another. Then it waits until every
// node knows all others, or until clusterTimeout has passed.
func formCluster(nodes []harness.Node) error {
	if err := joinInTurn(nodes, 0); err != nil {
		return err
	}
	waitConverged(nodes, time.Now().Add(clusterTimeout))
	return nil
}

// joinInTurn makes the nodes join one after another, one per interval. A join
// that takes longer than the interval delays the next one.
func joinInTurn(nodes []harness.Node, interval time.Duration) error {
	began := time.Now()
	for i, n := range nodes[1:] {
		time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
		target := nodes[i/2] // has joined before n; at most two nodes join through it
		if err := joinWithRetry(n, target.Addr()); err != nil {
			return err
		}
	}
	return nil
}

// clusterTimeout is the maximum time that a benchmark waits for its nodes. A
// result of 60 s in the table means that this limit was reached.
const clusterTimeout = 60 * time.Second

// waitConverged waits until every node knows all others, but not after the
// deadline. Some nodes of hashicorp/memberlist may learn of all members only in
// the next push/pull. In a large cluster, it may start minutes later.
func waitConverged(nodes []harness.Node, deadline time.Time) {
	for !converged(nodes) && time.Now().Before(deadline) {
		time.Sleep(10 * time.Millisecond)
	}
}

// converged reports whether every node knows all others.
func converged(nodes []harness.Node) bool {
	for _, n := range nodes {
		if n.NumMembers() != len(nodes) {
			return false
		}
	}
	return true
}

// joinWithRetry makes up to five attempts to join, because a busy node may not
// answer in time.
func joinWithRetry(n harness.Node, addr string) (err error) {
	for range 5 {
		if _, err = n.Join(addr); err == nil {
			return nil
		}
	}
	return err
}

// pingOverUDP measures the CPU time to answer a ping over UDP. It includes the
// CPU time of the benchmark itself, which sends the ping and receives the ack.
func pingOverUDP(library harness.Kind) ([]float64, error) {
	nodes, shutdown, err := startNodes(library, 1, disableLoops)
	if err != nil {
		return nil, err
	}
	defer shutdown()
	conn, err := net.Dial("udp", nodes[0].Addr())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	local := conn.LocalAddr().(*net.UDPAddr)
	ping := (&wire.Ping{SeqNo: 1, Node: nodes[0].Name(), SourceAddr: local.IP.To4(), SourcePort: uint16(local.Port)}).Append(nil)
	const pings = 20000
	buf := make([]byte, 2000)
	cpu, err := measureCPU(func() error {
		for range pings {
			if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
				return err
			}
			if _, err := conn.Write(ping); err != nil {
				return err
			}
			if _, err := conn.Read(buf); err != nil {
				return err
			}
		}
		return nil
	})
	return []float64{microseconds(cpu) / pings}, err
}

// sendBroadcasts makes ten nodes send broadcasts at the same time, and waits
// until all their queues are empty. It returns the CPU time per received
// broadcast. Duplicates count as received broadcasts.
func sendBroadcasts(library harness.Kind) ([]float64, error) {
	received := harness.NewCounter()
	nodes, shutdown, err := startNodes(library, 10, func(s *harness.Settings) {
		s.GossipInterval = 10 * time.Millisecond
		s.Hook = &harness.Hook{Message: func([]byte) { received.Count() }}
	})
	if err != nil {
		return nil, err
	}
	defer shutdown()
	if err := formCluster(nodes); err != nil {
		return nil, err
	}
	cpu, err := measureCPU(func() error {
		for i := range 500 {
			for _, n := range nodes {
				n.Broadcast(fmt.Appendf(make([]byte, 0, 100), "broadcast %d of %s: %060d", i, n.Name(), i))
			}
		}
		for hasQueuedBroadcasts(nodes) {
			time.Sleep(10 * time.Millisecond)
		}
		return nil
	})
	// Here, Sent returns the number of received broadcasts.
	return []float64{microseconds(cpu) / float64(received.Sent())}, err
}

// hasQueuedBroadcasts reports whether the queue of any node contains
// broadcasts.
func hasQueuedBroadcasts(nodes []harness.Node) bool {
	for _, n := range nodes {
		if n.Queued() > 0 {
			return true
		}
	}
	return false
}
