package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/cputime"
	"github.com/memberlist/memberlist/tcptransport"
)

// The nodes have a port of this range. It lies below the ephemeral ports, so no
// outgoing connection takes a node's port while the node is stopped.
const firstPort, lastPort = 7946, 8045

// tcpTimeout is the TCPTimeout of all nodes. It outlasts a blocked write or
// application, and each round waits for it before it measures.
const tcpTimeout = 5 * time.Second

// soak is the state of the test. One goroutine starts and stops all nodes and
// chooses all random actions.
type soak struct {
	opts       options
	out        io.Writer
	rand       *rand.Rand
	conditions *conditions
	deliveries *deliveries
	violations violations
	nodes      []*node

	counters        []atomic.Uint64 // current value of each node's counter; see app
	metas           []atomic.Uint64 // current metadata version of each node; see meta
	bestEffort      atomic.Int64    // number of best-effort messages received
	garbageReceived atomic.Int64    // number of random packets and streams that were valid user messages or states
	actionCounts    map[string]int  // number of actions by name
	rounds          []round

	tasks sync.WaitGroup // functions that run in the background
	slots chan struct{}  // limits the number of these functions
}

// node is a node of the cluster. It is started and stopped repeatedly.
type node struct {
	index  int
	name   string
	host   string
	port   int
	direct bool // the node sends without simulated network faults

	// Both are nil while the node is stopped.
	list *memberlist.Memberlist
	app  *app
}

// newSoak returns a test whose nodes are not started yet. Network faults affect
// only what every second node sends.
func newSoak(opts options, out io.Writer) *soak {
	s := &soak{
		opts: opts, out: out, rand: rand.New(rand.NewPCG(opts.seed, 0)), conditions: new(conditions),
		counters: make([]atomic.Uint64, opts.nodes), metas: make([]atomic.Uint64, opts.nodes),
		actionCounts: make(map[string]int), slots: make(chan struct{}, 64),
	}
	s.deliveries = &deliveries{violations: &s.violations, pending: make(map[uint64]*pendingMessage)}
	// The process ID is part of the addresses, so that several soak tests
	// can run at the same time.
	pid := os.Getpid()
	for i := range opts.nodes {
		host := fmt.Sprintf("127.%d.%d.%d", 1+pid%250, 1+pid/250%250, i+1)
		s.nodes = append(s.nodes, &node{
			index: i, name: fmt.Sprintf("node-%d", i), host: host, port: freePort(host), direct: i%2 == 0,
		})
	}
	return s
}

// freePort returns the first port on which a node can listen. Another program
// may listen on all addresses. If no port is free, the node's start says why.
func freePort(host string) int {
	for port := firstPort; port <= lastPort; port++ {
		t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{host}, BindPort: port, Logger: log.New(io.Discard, "", 0),
		})
		if err == nil {
			_ = t.Shutdown() // it has not been used
			return port
		}
	}
	return firstPort
}

func (n *node) addr() string { return net.JoinHostPort(n.host, fmt.Sprint(n.port)) }

// meta returns the current metadata of node i.
func (s *soak) meta(i int) []byte { return fmt.Appendf(nil, "meta %d", s.metas[i].Load()) }

// start starts a node. It returns an error if the node cannot open its sockets.
func (s *soak) start(n *node) error {
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort = n.name, n.host, n.port
	conf.TCPTimeout = tcpTimeout
	conf.PushPullInterval = 3 * time.Second
	conf.LogOutput = io.Discard
	a := newApp(s, n.index, n.name)
	conf.Delegate, conf.Events, conf.Ping = a, a, a
	var err error
	switch {
	case s.opts.tcp:
		conf.Transport, err = tcptransport.New(tcptransport.Config{
			BindAddr: n.host, BindPort: n.port, Slog: slog.New(slog.DiscardHandler),
		})
	case !n.direct: // to wrap it in a faultyTransport
		conf.Transport, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{n.host}, BindPort: n.port})
	}
	if err != nil {
		return err
	}
	if !n.direct {
		conf.Transport = &faultyTransport{Transport: conf.Transport, conditions: s.conditions, local: n.addr()}
	}
	list, err := memberlist.Create(conf)
	if err != nil {
		return err
	}
	n.list, n.app = list, a
	return nil
}

// stop stops a node. If leave is true, the node leaves the cluster first. stop
// also checks that Shutdown returns within three seconds and that Finished is
// called for all broadcasts.
func (s *soak) stop(n *node, leave bool) {
	n.app.stopped.Store(true)
	if leave {
		_ = n.list.Leave(time.Second) // may time out because of faults
	}
	maxDelay, begun := cputime.WatchDelay(), time.Now()
	err := n.list.Shutdown()
	took := time.Since(begun)
	switch delay := maxDelay(); {
	case err == nil && took <= 3*time.Second:
	case delay > 100*time.Millisecond: // the computer is too busy for this check
		s.actionCounts["slow shutdowns on a busy machine"]++
	default:
		s.violations.add("Shutdown of %s: %v after %v", n.name, err, took)
	}
	n.app.queue.Reset() // calls Finished for the broadcasts that are still queued
	if pending := n.app.pending.Load(); pending != 0 {
		s.violations.add("%d broadcasts of %s were not finished", pending, n.name)
	}
	n.list, n.app = nil, nil
}

// runningNodes returns the nodes that are running.
func (s *soak) runningNodes() (running []*node) {
	for _, n := range s.nodes {
		if n.list != nil {
			running = append(running, n)
		}
	}
	return running
}

// randomNode returns a random running node.
func (s *soak) randomNode() *node {
	running := s.runningNodes()
	return running[s.rand.IntN(len(running))]
}

// join calls Join on a node with the addresses of three random nodes.
func (s *soak) join(ctx context.Context, n *node) {
	var addrs []string
	for range 3 {
		addrs = append(addrs, s.randomNode().addr())
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, _ = n.list.JoinContext(ctx, addrs) // may fail during faults; waitForRecovery tries again
}

// startAll starts all stopped nodes. Then all nodes join.
func (s *soak) startAll(ctx context.Context) error {
	for _, n := range s.nodes {
		if n.list != nil {
			continue
		}
		if err := s.start(n); err != nil {
			return err
		}
	}
	for _, n := range s.nodes {
		s.join(ctx, n)
	}
	return nil
}

// shutdown stops all nodes.
func (s *soak) shutdown() {
	s.tasks.Wait()
	for _, n := range s.runningNodes() {
		n.app.stopped.Store(true)
		s.tasks.Go(func() { _ = n.list.Shutdown() })
	}
	s.tasks.Wait()
}

// runInBackground calls f on a new goroutine. If too many of these goroutines
// are running, it does not call f.
func (s *soak) runInBackground(f func()) {
	select {
	case s.slots <- struct{}{}:
		s.tasks.Go(func() { defer func() { <-s.slots }(); f() })
	default:
	}
}
