// Command soak runs a cluster with real sockets for a long time.
// Nodes are stopped and restarted, applications send messages, and the network
// has faults. The command detects growing resource usage, lost messages and
// nodes that disagree on the members.
//
//	go run -C dev ./soak -for 30m
//
// With -tcp, the nodes use package tcptransport instead of UDP.
//
// The test runs in rounds:
//
//  1. For some time, nodes and the network have random faults.
//  2. All faults are removed and all stopped nodes are started.
//  3. All nodes must agree on the members, their metadata and the application
//     state. Every reliable message that was sent successfully must have
//     arrived exactly once.
//  4. The heap size and the numbers of goroutines and file descriptors are
//     measured.
//
// At the end, the measurements of the last rounds are compared with those of
// the first rounds. The exit status is 1 if a check has failed.
//
// Each node listens on its own address in 127.0.0.0/8. This works on Linux,
// which assigns the whole network to the loopback interface.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/memberlist/memberlist/internal/util/text"
)

// options are the parameters of the test. Most of them are command-line flags.
type options struct {
	total   time.Duration // total duration
	faults  time.Duration // duration of the faults in each round
	limit   time.Duration // maximum time to converge after the faults
	measure time.Duration // duration of the measurements in each round
	nodes   int
	seed    uint64
	tcp     bool // use package tcptransport instead of UDP
}

func main() {
	log.SetFlags(0)
	opts := options{total: time.Minute, faults: 20 * time.Second, limit: 2 * time.Minute}
	opts.measure = tcpTimeout + 2*time.Second // outlasts the connections that faults have left open
	flag.Var((*text.DurationFlag)(&opts.total), "for", "total `duration`")
	flag.Var((*text.DurationFlag)(&opts.faults), "faults", "`duration` of the faults in each round")
	flag.Var((*text.DurationFlag)(&opts.limit), "limit", "maximum `time` to converge after the faults")
	flag.IntVar(&opts.nodes, "n", 50, "number of nodes, 4 to 200")
	flag.Uint64Var(&opts.seed, "seed", uint64(time.Now().UnixNano()), "seed for the random actions; it does not determine scheduling")
	flag.BoolVar(&opts.tcp, "tcp", false, "use package tcptransport instead of UDP")
	flag.Parse()
	err := opts.validate()
	if flag.NArg() > 0 {
		err = errors.Join(fmt.Errorf("unexpected argument %q", flag.Arg(0)), err)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	violations, err := run(ctx, opts, os.Stdout)
	if err != nil {
		log.Fatal(err)
	}
	if violations > 0 {
		os.Exit(1)
	}
}

// validate returns an error that describes all invalid options.
func (o options) validate() error {
	var errs []error
	for _, f := range []struct {
		flag  string
		value time.Duration
	}{{"for", o.total}, {"faults", o.faults}, {"limit", o.limit}} {
		if f.value <= 0 {
			errs = append(errs, fmt.Errorf("-%s is %v: must be positive", f.flag, f.value))
		}
	}
	if o.nodes < 4 || o.nodes > 200 {
		errs = append(errs, fmt.Errorf("-n is %d: must be between 4 and 200", o.nodes))
	}
	return errors.Join(errs...)
}

// run runs the whole test and returns the number of violations.
func run(ctx context.Context, opts options, out io.Writer) (violations int, err error) {
	s := newSoak(opts, out)
	defer s.shutdown()
	fmt.Fprintf(out, "%d nodes for %v, seed %d\n", opts.nodes, opts.total, opts.seed)
	if err := s.startAll(ctx); err != nil {
		return 0, fmt.Errorf("cannot start the cluster: %w", err)
	}
	start := time.Now()
	for time.Since(start) < opts.total && ctx.Err() == nil {
		s.runRound(ctx, start)
	}
	s.report()
	return s.violations.count(), nil
}

// runRound runs one round: faults, recovery, and then the measurements. start
// is the start of the first round.
func (s *soak) runRound(ctx context.Context, start time.Time) {
	remaining := max(time.Second, s.opts.total-time.Since(start))
	s.injectFaults(ctx, min(s.opts.faults, remaining))
	if s.waitForRecovery(ctx) {
		s.measure(time.Since(start))
	}
}
