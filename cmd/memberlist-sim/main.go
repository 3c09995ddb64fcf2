// Memberlist-sim simulates how a cluster with given settings reacts to an
// event: how fast crashes are detected, how fast updates spread, how many
// healthy members are declared dead, and how much traffic that causes. It runs
// the real protocol on a simulated network with a simulated clock. A simulation
// of a thousand nodes for some minutes takes only seconds.
//
//	memberlist-sim -scenario failure -n 1000 -victims 40 -seeds 10
//	memberlist-sim -scenario update -n 200 -profile wan -gossip-nodes 6 -html update.html
//	memberlist-sim -scenario lifeguard -n 128 -suspicion-mult 5 -parts all -victims 4,16 -anomaly 2s,16s
//
// The last command compares plain SWIM, SWIM with one component of Lifeguard at
// a time, and SWIM with all of them (-parts all).
//
// To measure how long all members need to agree after kills, failures, leaves
// and partitions, and to write the result as a Markdown table:
//
//	memberlist-sim agreement
//
// To measure the start, the idle traffic, a change and failures in one large
// cluster:
//
//	memberlist-sim scale -n 5000
//
// Each run starts a cluster, waits for the duration -settle, and then simulates
// the scenario for the duration -for. Runs with different seeds are executed
// concurrently. The same flags give the same results.
//
// The flag -html also writes the results to an HTML page. Its plots show the
// number of members that each node knows, the delays, and the traffic. The flag
// -h lists all flags.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
)

func main() {
	err := run(os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case errors.Is(err, flag.ErrHelp): // run has written the help text
	case err != nil:
		fmt.Fprintln(os.Stderr, "memberlist-sim:", err)
		os.Exit(1)
	}
}

// run executes the command. It writes the results to stdout. The help text and
// progress messages go to stderr.
func run(args []string, stdout, stderr io.Writer) error {
	if len(args) > 0 && args[0] == "agreement" {
		return runAgreement(args[1:], stdout, stderr)
	}
	if len(args) > 0 && args[0] == "scale" {
		return runScale(args[1:], stdout, stderr)
	}
	p, err := parse(args, stderr)
	if err != nil {
		return err
	}
	if err := p.createFiles(); err != nil {
		return err
	}
	results, err := p.runAll(stderr)
	if err != nil {
		return err
	}
	r := newReport(p, results)
	if err := r.writeTables(stdout); err != nil {
		return err
	}
	return r.writeFiles()
}
