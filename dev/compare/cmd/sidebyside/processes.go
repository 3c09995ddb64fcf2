package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// processBenchmarks returns the benchmarks in which each node runs in its own
// process.
func processBenchmarks() []benchmark {
	var all []benchmark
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
	return append(all, benchmark{
		name: "join of an empty node with 15 MB of state", run: joinEmptyNode, quantities: []quantity{
			{name: ": CPU of both nodes", unit: "ms CPU", maxVsReference: 0.8}, // 0.4 for each of our two copies
			{name: ": peak memory of the seed", unit: "MB", maxVsReference: 0.7},
			{name: ": peak memory of the new node", unit: "MB"},
		},
	})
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
	args := slices.Concat(wrapper, []string{cmp.Or(s.program, self), workerArg})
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

// largeState is the size of the application state in the benchmarks of joins.
const largeState = 15e6

// joinWithState measures a join of two nodes that send each other a large state.
// It returns the CPU time of both, and the larger peak memory.
func joinWithState(library harness.Kind, s Setup) ([]float64, error) {
	s.Library, s.StateSize = library, largeState
	nodes, stop, err := startProcesses(2, s)
	if err != nil {
		return nil, err
	}
	defer stop()
	cost, err := measureJoin(library, nodes[0], nodes[1], nodes[1])
	return []float64{cost.cpu, max(cost.seedPeak, cost.joinerPeak)}, err
}

// joinEmptyNode measures a join with default settings, in which only the seed
// has a large state. It returns the CPU time of both nodes, the seed's peak
// memory, and the new node's.
func joinEmptyNode(library harness.Kind) ([]float64, error) {
	seed, err := startProcess(Setup{Library: library, Name: nameOf(0), Compress: true, StateSize: largeState})
	if err != nil {
		return nil, err
	}
	defer seed.stop()
	joiner, err := startProcess(Setup{Library: library, Name: nameOf(1), Compress: true})
	if err != nil {
		return nil, err
	}
	defer joiner.stop()
	cost, err := measureJoin(library, joiner, seed, joiner)
	return []float64{cost.cpu, cost.seedPeak, cost.joinerPeak}, err
}

// joinCost is the result of measureJoin.
type joinCost struct {
	cpu                  float64 // of both nodes, in milliseconds
	seedPeak, joinerPeak float64 // memory, in megabytes
}

// measureJoin measures a call of Join, until receiver has the other node's state.
// With this library, it lasts until the joiner has that of the pull that follows.
func measureJoin(library harness.Kind, joiner, seed, receiver *process) (joinCost, error) {
	states := 1
	if library == harness.Ours {
		receiver, states = joiner, 2
	}
	err := errors.Join(receiver.callWorker("ExpectStates", states),
		joiner.callWorker("ResetPeakMemory", Nothing{}), seed.callWorker("ResetPeakMemory", Nothing{}))
	if err != nil {
		return joinCost{}, err
	}
	cpu, err := measureTotalCPU([]*process{joiner, seed}, func() error {
		if err := joiner.callWorker("Join", seed.addr); err != nil {
			return err
		}
		return receiver.callWorker("WaitForStates", Nothing{})
	})
	ofSeed, seedErr := seed.usage()
	ofJoiner, joinerErr := joiner.usage()
	cost := joinCost{milliseconds(cpu), float64(ofSeed.PeakMemory) / 1e6, float64(ofJoiner.PeakMemory) / 1e6}
	return cost, errors.Join(err, seedErr, joinerErr)
}
