package main

import (
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/compare/harness"
)

// processBenchmarks returns the benchmarks in which each node runs in its own
// process.
func processBenchmarks() []benchmark {
	all := []benchmark{
		{name: "broadcast of an application in 30 nodes", pairs: 3, quantities: []quantity{
			{name: ": until half have it", unit: "ms"}, {name: ": until all have it", unit: "ms"},
		}, run: singleBroadcasts},
		{name: "200 broadcasts of an application per second in 30 nodes", pairs: 3, quantities: []quantity{
			{name: ": 99th percentile of the delay", unit: "ms"}, {name: ": not received within 2 s", unit: "%"},
		}, run: manyBroadcasts},
		{name: "idle node with a delegate", pairs: 3, quantities: []quantity{
			{name: ": CPU per second", unit: "ms CPU"},
		}, run: idleProcesses},
	}
	for _, m := range []struct {
		sizeName    string
		size, count int // size in bytes, and number of messages
	}{{"100 bytes", 100, 1000}, {"1 MB", 1e6, 30}, {"20 MB", 20e6, 5}} {
		for _, v := range variants() {
			all = append(all, benchmark{
				name: "reliable message of " + m.sizeName + v.nameSuffix, quantities: []quantity{{name: ": CPU of both nodes", unit: "ms CPU"}},
				run: func(library harness.Kind) ([]float64, error) {
					return sendReliableToProcess(library, v.setup, m.size, m.count)
				},
			})
		}
	}
	for _, v := range variants() {
		all = append(all, benchmark{
			name: "join with 15 MB of state each way" + v.nameSuffix, quantities: []quantity{
				{name: ": CPU of both nodes", unit: "ms CPU"}, {name: ": peak memory of a node", unit: "MB"},
			},
			run: func(library harness.Kind) ([]float64, error) { return joinWithState(library, v.setup) },
		})
	}
	return all
}

// variant is a variant of a benchmark in which messages are sent without
// changes, encrypted or compressed.
type variant struct {
	nameSuffix string // is appended to the name of the benchmark
	setup      Setup
}

func variants() []variant {
	return []variant{{"", Setup{}}, {", AES-256", Setup{Key: aesKey}}, {", compressed", Setup{Compress: true}}}
}

// process is another process that runs a node. The Client calls the methods of
// its Worker.
type process struct {
	*rpc.Client
	command *exec.Cmd
	addr    string // of the node
}

// startProcess starts a process with a node. wrapper is a command that executes
// its further arguments, or empty.
func startProcess(s Setup, wrapper ...string) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := slices.Concat(wrapper, []string{self, workerArg})
	p := &process{command: exec.Command(args[0], args[1:]...)}
	p.command.Stderr = os.Stderr
	stdin, err := p.command.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := p.command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.command.Start(); err != nil {
		return nil, err
	}
	p.Client = rpc.NewClient(struct {
		io.Reader
		io.WriteCloser
	}{stdout, stdin})
	if err := p.Call("Worker.Start", s, &p.addr); err != nil {
		return nil, errors.Join(err, p.stop())
	}
	return p, nil
}

// stop closes the standard input of the process, and waits until the process
// has ended because of that.
func (p *process) stop() error { return errors.Join(p.Close(), p.command.Wait()) }

// callWorker calls a method of the Worker that has no result.
func (p *process) callWorker(method string, argument any) error {
	return p.Call("Worker."+method, argument, new(Nothing))
}

// usage returns the CPU time and the memory that the process has used.
func (p *process) usage() (u Usage, err error) {
	err = p.Call("Worker.Usage", Nothing{}, &u)
	return u, err
}

// startProcesses starts count nodes with the same configuration, each in its
// own process.
func startProcesses(count int, s Setup) (nodes []*process, stop func(), err error) {
	stop = func() {
		var all sync.WaitGroup
		for _, p := range nodes {
			all.Go(func() { _ = p.stop() })
		}
		all.Wait()
	}
	for i := range count {
		s.Name = nameOf(i)
		var p *process
		if s.lan != nil {
			p, err = s.lan.startHost(i, count, s)
		} else {
			p, err = startProcess(s)
		}
		if err != nil {
			stop()
			return nil, nil, err
		}
		nodes = append(nodes, p)
	}
	return nodes, stop, nil
}

// joinAgainAfter is when the gossip about the joins has ended. A node of the
// reference that has missed one would then wait for minutes.
const joinAgainAfter = 5 * time.Second

// startCluster starts nodes in separate processes. The nodes join one after
// another. startCluster waits until each node knows all others.
func startCluster(count int, s Setup) (nodes []*process, stop func(), err error) {
	nodes, stop, err = startProcesses(count, s)
	if err != nil {
		return nil, nil, err
	}
	for i, p := range nodes[1:] {
		target := nodes[i/2] // has joined before p; at most two nodes join through it
		if err := p.callWorker("Join", target.addr); err != nil {
			stop()
			return nil, nil, err
		}
	}
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		converged := true
		for i, p := range nodes {
			var known int
			if err := p.Call("Worker.Members", Nothing{}, &known); err != nil {
				stop()
				return nil, nil, err
			}
			converged = converged && known == count
			if known < count && time.Since(begun) > joinAgainAfter {
				_ = p.callWorker("Join", nodes[(i+1)%count].addr) // repeated if it fails
			}
		}
		if converged {
			return nodes, stop, nil
		}
		if time.Since(begun) > clusterTimeout {
			stop()
			return nil, nil, fmt.Errorf("%d nodes do not agree after %v", count, clusterTimeout)
		}
	}
}

// measureTotalCPU returns the CPU time that the processes use in total while f
// runs.
func measureTotalCPU(processes []*process, f func() error) (time.Duration, error) {
	total := func() (sum time.Duration, err error) {
		for _, p := range processes {
			u, err := p.usage()
			if err != nil {
				return 0, err
			}
			sum += u.CPU
		}
		return sum, nil
	}
	before, err := total()
	if err != nil {
		return 0, err
	}
	if err := f(); err != nil {
		return 0, err
	}
	after, err := total()
	return after - before, err
}

// sendReliableToProcess measures the CPU time of two nodes while one of them
// sends messages to the other with SendReliable. size is the size of a message
// in bytes. The result is the time per message in milliseconds.
func sendReliableToProcess(library harness.Kind, s Setup, size, count int) ([]float64, error) {
	s.Library = library
	nodes, stop, err := startCluster(2, s)
	if err != nil {
		return nil, err
	}
	defer stop()
	sender, receiver := nodes[0], nodes[1]
	send := func(count int) error {
		if err := receiver.callWorker("ExpectMessages", count); err != nil {
			return err
		}
		if err := sender.callWorker("Send", Messages{To: nameOf(1), Count: count, Size: size}); err != nil {
			return err
		}
		return receiver.callWorker("WaitForMessages", Nothing{})
	}
	if err := send(2); err != nil { // not measured, because the heap still grows
		return nil, err
	}
	cpu, err := measureTotalCPU(nodes, func() error { return send(count) })
	return []float64{milliseconds(cpu) / float64(count)}, err
}

// joinWithState measures a join of two nodes that send each other 15 MB of
// application state. It returns the CPU time of both in milliseconds, and the
// larger peak memory in megabytes.
func joinWithState(library harness.Kind, s Setup) ([]float64, error) {
	s.Library, s.StateSize = library, 15e6
	nodes, stop, err := startProcesses(2, s)
	if err != nil {
		return nil, err
	}
	defer stop()
	for _, p := range nodes {
		if err := p.callWorker("ResetPeakMemory", Nothing{}); err != nil {
			return nil, err
		}
	}
	cpu, err := measureTotalCPU(nodes, func() error {
		if err := nodes[0].callWorker("Join", nodes[1].addr); err != nil {
			return err
		}
		return nodes[1].callWorker("WaitForState", Nothing{})
	})
	if err != nil {
		return nil, err
	}
	peak := 0
	for _, p := range nodes {
		u, err := p.usage()
		if err != nil {
			return nil, err
		}
		peak = max(peak, u.PeakMemory)
	}
	return []float64{milliseconds(cpu), float64(peak) / 1e6}, nil
}

// idleProcesses measures the CPU time of ten idle nodes for 30 seconds. In this
// time each node starts one push/pull.
func idleProcesses(library harness.Kind) ([]float64, error) {
	const count, settleTime, idleTime = 10, 15 * time.Second, 30 * time.Second
	nodes, stop, err := startCluster(count, Setup{Library: library, Compress: true, ClusterSize: count})
	if err != nil {
		return nil, err
	}
	defer stop()
	time.Sleep(settleTime)
	cpu, err := measureTotalCPU(nodes, func() error { time.Sleep(idleTime); return nil })
	return []float64{milliseconds(cpu) / count / idleTime.Seconds()}, err
}

const (
	// broadcastNodes is the number of nodes in benchmarks of broadcasts.
	broadcastNodes = 30
	// broadcastTimeout is the time after which a broadcast counts as not
	// received.
	broadcastTimeout = 2 * time.Second
)

// singleBroadcasts sends ten broadcasts, one every two seconds. It returns how
// long a broadcast takes to reach half of the nodes, and to reach all of them,
// in milliseconds.
func singleBroadcasts(library harness.Kind) ([]float64, error) {
	const count = 10
	nodes, stop, err := startCluster(broadcastNodes, Setup{Library: library, Compress: true, ClusterSize: broadcastNodes})
	if err != nil {
		return nil, err
	}
	defer stop()
	time.Sleep(5 * time.Second) // until the broadcasts about the joins have ended
	for i := range count {
		if err := nodes[i].callWorker("Broadcast", Broadcasts{First: uint64(i), Count: 1}); err != nil {
			return nil, err
		}
		time.Sleep(broadcastTimeout)
	}
	delays, err := broadcastDelays(nodes, count)
	if err != nil {
		return nil, err
	}
	var untilHalf, untilAll []float64
	for _, d := range delays {
		untilHalf = append(untilHalf, milliseconds(d[len(d)/2-1]))
		untilAll = append(untilAll, milliseconds(d[len(d)-1]))
	}
	return []float64{median(untilHalf), median(untilAll)}, nil
}

// manyBroadcasts makes all nodes send broadcasts for ten seconds, 200 per
// second in total. It returns the 99th percentile of the delays in
// milliseconds, and the percentage of broadcasts that are not received within
// broadcastTimeout.
func manyBroadcasts(library harness.Kind) ([]float64, error) {
	const perNode, interval = 66, broadcastNodes * time.Second / 200 // number and interval of the broadcasts of one node
	nodes, stop, err := startCluster(broadcastNodes, Setup{Library: library, Compress: true, ClusterSize: broadcastNodes})
	if err != nil {
		return nil, err
	}
	defer stop()
	time.Sleep(5 * time.Second) // until the broadcasts about the joins have ended
	var sending sync.WaitGroup
	errs := make([]error, len(nodes))
	for i, p := range nodes {
		sending.Go(func() {
			errs[i] = p.callWorker("Broadcast", Broadcasts{First: uint64(i * perNode), Count: perNode, Interval: interval})
		})
		time.Sleep(interval / broadcastNodes) // so that the nodes do not send at the same time
	}
	sending.Wait()
	time.Sleep(2 * broadcastTimeout)
	delays, err := broadcastDelays(nodes, len(nodes)*perNode)
	if err = errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	sorted := slices.Sorted(slices.Values(slices.Concat(delays...)))
	inTime, _ := slices.BinarySearch(sorted, broadcastTimeout+1) // number of delays up to broadcastTimeout
	return []float64{milliseconds(sorted[len(sorted)*99/100]), 100 * float64(len(sorted)-inTime) / float64(len(sorted))}, nil
}

// broadcastDelays returns, for each of count broadcasts, how long it took to
// reach each node, in ascending order. If a node has not received the
// broadcast, the delay is twice the broadcastTimeout.
func broadcastDelays(nodes []*process, count int) ([][]time.Duration, error) {
	all := make([][]time.Duration, count)
	for _, p := range nodes {
		var received map[uint64]time.Duration
		if err := p.Call("Worker.TakeDelays", Nothing{}, &received); err != nil {
			return nil, err
		}
		for i := range all {
			d, ok := received[uint64(i)]
			if !ok {
				d = 2 * broadcastTimeout
			}
			all[i] = append(all[i], d)
		}
	}
	for _, d := range all {
		slices.Sort(d)
	}
	return all, nil
}
