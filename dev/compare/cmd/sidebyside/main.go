// Command sidebyside runs benchmarks of this library and of
// hashicorp/memberlist v0.7.0 alternately and prints a table.
//
//	go run ./cmd/sidebyside -o table.md
//
// It takes about 90 minutes. Use -only to run some of the benchmarks. No
// other programs should run at the same time. -update writes their medians into
// docs/measurements.md.
//
// The table shows the median of both libraries, the median of the ratios of all
// pairs (higher is better for this library), the lowest and the highest ratio,
// and whether the ratio reaches its target. CPU time is that of the whole
// process, including garbage collection.
//
// # One node, without a network
//
//   - codec: encode or decode one message. The codec of the reference is not
//     exported, so go-msgpack simulates it with as many allocations. In the rows
//     "with reused memory", encoder, decoder and message are reused.
//   - push/pull: both sides send a table with the same members, compressed with
//     LZW or, between nodes of this library, with snappy.
//   - new members: a node learns them, calls NotifyJoin for each, and Members
//     once. Its memory includes the queued broadcasts about them.
//   - queue: add broadcasts to a TransmitLimitedQueue and take them out. The
//     result is the time for one broadcast. They are named, or plain: neither
//     named nor unique, so that Invalidates is called for each queued one.
//
// # Clusters in one process, with real sockets
//
//   - reliable messages: one node sends them to another. Those of 100 bytes are
//     compared with an open TCP connection on which one byte answers each.
//   - partition: two halves cannot reach each other for 25 s. The time is
//     measured from the end of the partition. Join is not called again.
//   - idle: busy loops in other processes keep the processors awake, because on
//     a virtual machine the time to wake one counts as CPU time of the process.
//     The row "with sleeping processors" has no busy loops.
//   - Shutdown without Leave: the host of the node refuses connections, but the
//     node has told its watchers that this is no crash. Host unreachable:
//     datagrams are lost, and connections are neither accepted nor refused.
//
// # A process for each node
//
// These need Linux.
//
//   - kill -9: the time until the last member has called NotifyLeave for all
//     killed ones. Of two neighbors, one watches the other in this library.
//   - reliable message: the CPU time of both processes. The message is JSON,
//     which LZW compresses to a third.
//   - join with state: two nodes send each other 15 MB. The peak memory is that
//     of the node that uses more.
//   - join of an empty node: only the seed has 15 MB, and both compress, which is
//     the default. Each benchmark of a join includes the pull that a new node of
//     this library makes half a second later.
//   - one new member: it calls Join with the addresses of all 10 or 20 seeds, with
//     default settings. The Delegate is a key-value store that marshals its map to
//     2 or 5 MB of JSON. Each value has 200 random base32 characters. The peak
//     memory is the new member's, until 3 s after Join. The run fails if that
//     member lacks keys when Join returns.
//   - eight new members at once: each also lists the other seven, as with a
//     headless service in Kubernetes. The results are the highest of the eight.
//
// # A network namespace for each process
//
// These need Linux, the programs unshare, nsenter and ip, and the permission to
// create user namespaces. -only 'cable|stops' selects them, and takes seven minutes.
// In the rows "HostTimeout", both libraries are tuned to detect a lost host in about
// a second: this one with Config.HostTimeout, and the reference with a fifth of its
// intervals.
//
//   - pulled cable: the time until the last member has called NotifyLeave for a
//     host that has lost its port at the bridge.
//   - a process stops: it gets SIGSTOP, and SIGCONT later. The result is the
//     number of members for which any node has called NotifyLeave.
//
// # A key-value store
//
// The subcommand store runs the experiments that -tables names, for each size of
// the cluster and each loss. It compares three senders: the Outbox, this library's
// TransmitLimitedQueue, and the reference's.
//
//	go run ./cmd/sidebyside store -members 9 -loss 0 -tables gossip
//	go run ./cmd/sidebyside store -members 5 -loss 0 -tables rate,latency
//
// Members write new keys at random moments, with values of 32 bytes, in the encoding
// of examples/delegate. They forward each entry that is new to them. Latency is the
// time until all members have a write; "missed" means that it needs a push/pull.
// Push/pulls carry entries only in the experiment outage.
//
// Two experiments run in virtual time, on a network with a delay of 0.2 to 0.5 ms,
// with default settings. Each needs minutes of CPU time for a large cluster.
//
//   - gossip: compares the two queues. The latency is measured at 10 writes per
//     second, over 200 to 2,000 writes. The peak rate is the one that the queues
//     sustain if CPU time is no limit, to about 5 %. Bytes and packets are all
//     datagrams that a member receives at 20 writes per second, with the headers of
//     IPv4 and UDP.
//   - outage: one member or half of them are cut off, while the cluster makes 3
//     writes per second. Recovery is the time from their return until all members
//     have each write, in 100 runs.
//
// In the other experiments, each member is a process with real sockets, because
// system calls are most of the cost. They need Linux and an idle machine. With loss,
// the nodes have a custom transport, which drops packets.
//
//   - steady: 300 writes at 20 per second, with default settings. Bytes and packets
//     are counted on the loopback interface, so nothing else may use it. Each of
//     the -rounds takes about 70 s.
//   - idle: the CPU time of a member in a minute without writes.
//   - rate: a cluster sustains a rate if it writes for 5 s, and half a second later
//     all queues are empty and all members have all writes. The reference may miss
//     3 % of them, because its gossip misses some at any rate. Both queues are tuned,
//     with the settings that docs/measurements.md lists. The best result counts, and
//     each trial is logged. The table shows the median of the -rounds, each of
//     which takes about 7 minutes. Without compression, the store's own NotifyMsg
//     uses much of a queue's CPU time, because it decodes each copy of a write.
//   - latency: such trials at 50 to 3,000 writes per second, for the Outbox, and for
//     the reference with default and tuned settings. A cluster is overloaded
//     if its writers fall behind, or if a member lacks more than 5 % of the writes. It
//     is then not tried at higher rates. Packets are counted as in steady. The tables
//     show the round with the median latency. Each of the -rounds takes 3 minutes.
//
// The name cpu selects steady and idle, outbox selects steady and rate, and
// outbox-outage selects outage.
//
// -release compares the costs of the Outbox with those of the last release, and of
// the reference. Its argument is this command, built from that release. The three
// take turns, with the LAN preset and with the local preset's gossip settings. A
// row takes about ten minutes.
//
//	go run ./cmd/sidebyside store -members 5 -loss 0 -release /tmp/sidebyside-0.18.0
//
// # Updating the manual
//
// With -update ../../docs/measurements.md, a figure goes into the page if the page has
// a table with its title and its column. The title is a table's first cell. A missing
// row is added. To show a further table, copy it from the output into the page.
//
// Each update also copies the headline figures into the page's summary, and draws the
// charts from the page's tables into the directory img next to the page.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"regexp"
	"runtime/debug"
	"sync/atomic"
	"time"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) == 2 && os.Args[1] == busyLoopArg {
		busyLoop(os.Stdin)
		return
	}
	if len(os.Args) == 2 && os.Args[1] == workerArg {
		if err := runWorker(); err != nil {
			log.Fatal(err)
		}
		return
	}
	if len(os.Args) > 1 && os.Args[1] == storeArg {
		runStore(os.Args[2:])
		return
	}
	out := flag.String("o", "", "write the table to this `file` as Markdown")
	pairs := flag.Int("pairs", 0, "`number` of measurements per library; the default is 5, 9 where runs vary widely, and fewer for large clusters")
	only := flag.String("only", "", "run only benchmarks whose name matches this `regexp`")
	page := flag.String("update", "", "write the medians into the tables of this `page`, and draw its charts")
	flag.Parse()
	if flag.NArg() > 0 {
		log.Fatalf("unexpected argument %q", flag.Arg(0))
	}
	if err := run(*out, *page, *pairs, *only); err != nil {
		log.Fatal(err)
	}
}

// run runs the selected benchmarks and prints the results. If a benchmark
// fails, run continues with the next one.
func run(out, page string, pairs int, only string) (failed error) {
	if err := errors.Join(checkReference(), checkManual(page)); err != nil {
		return err
	}
	selected, err := selectBenchmarks(pairs, only)
	if err != nil {
		return err
	}
	var rows []result
	report, stop := startProgress(os.Stderr)
	defer stop()
	for i, b := range selected {
		measured, err := b.measure(pairs, func(step string) { report(fmt.Sprintf("%d of %d, %s", i+1, len(selected), step)) })
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", b.name, err))
			continue
		}
		for _, r := range measured {
			fmt.Println(r.line())
			failed = errors.Join(failed, updateManual(page, r.figures()))
		}
		rows = append(rows, measured...)
		if out == "" {
			continue
		}
		if err := os.WriteFile(out, []byte(table(rows)), 0o644); err != nil { // after each benchmark, in case the run is interrupted
			return errors.Join(failed, err)
		}
	}
	return failed
}

// selectBenchmarks returns the benchmarks that the flag -only selects. It
// returns an error if -pairs or -only is invalid.
func selectBenchmarks(pairs int, only string) (selected []benchmark, err error) {
	if pairs < 0 {
		return nil, fmt.Errorf("-pairs is %d: must not be negative", pairs)
	}
	pattern, err := regexp.Compile(only)
	if err != nil {
		return nil, fmt.Errorf("-only: %w", err)
	}
	for _, b := range benchmarks() {
		if pattern.MatchString(b.name) {
			selected = append(selected, b)
		}
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("-only %q matches no benchmark", only)
	}
	return selected, nil
}

// startProgress prints the elapsed time and the current step every 30 seconds,
// until stop is called. report sets the current step.
func startProgress(w io.Writer) (report func(step string), stop func()) {
	began, current := time.Now(), atomic.Value{}
	current.Store("")
	ticker, done := time.NewTicker(30*time.Second), make(chan struct{})
	go func() {
		for {
			select {
			case <-ticker.C:
				fmt.Fprintf(w, "%v: %s\n", time.Since(began).Round(time.Second), current.Load())
			case <-done:
				return
			}
		}
	}()
	return func(step string) { current.Store(step) }, func() { ticker.Stop(); close(done) }
}

// checkReference checks that this program was built with hashicorp/memberlist
// v0.7.0, and that go.mod does not replace it with another module.
func checkReference() error {
	const path, version = "github.com/hashicorp/memberlist", "v0.7.0"
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return fmt.Errorf("no build information in this binary")
	}
	for _, module := range info.Deps {
		if module.Path == path && module.Version == version && module.Replace == nil {
			return nil
		}
	}
	return fmt.Errorf("this binary was not built from %s %s", path, version)
}
