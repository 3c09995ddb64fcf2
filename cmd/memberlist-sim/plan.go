package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"runtime"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// plan holds the parsed command line.
type plan struct {
	args        []string
	scenario    *scenario
	profile     string // default settings: lan, wan or local
	nodes       int
	seeds       int           // number of runs
	seed        uint64        // seed of the first run
	parallel    int           // number of concurrent runs
	duration    time.Duration // duration of the scenario
	settle      time.Duration // time between the start of the cluster and the scenario
	startPeriod time.Duration // time in which all nodes start, one after another
	settings    sim.Settings
	network     sim.Network

	// Only the scenario "lifeguard" accepts several values for victims, anomaly
	// and interval. Each combination is simulated.
	victims  []int           // number of affected members
	anomaly  []time.Duration // duration of a pause
	interval []time.Duration // time between two pauses
	frozen   bool            // a pause stops the timers of a process, too
	variants []variant       // variants of the protocol to simulate; see -parts
	down     time.Duration   // duration of a crash, partition or link fault
	rejoin   time.Duration   // time after a partition until a node joins the other side; 0 means never
	rate     float64         // crashes, restarts or updates per second
	metaSize int             // size of the metadata in updates, in bytes

	html  string // file for the HTML page; "" for none
	plots string // folder for the SVG files; "" for none
}

// parse parses and validates the arguments. It writes the help text to usage if
// the flag -h is set.
func parse(args []string, usage io.Writer) (*plan, error) {
	p := &plan{args: args}
	fs := flag.NewFlagSet("memberlist-sim", flag.ContinueOnError)
	fs.SetOutput(io.Discard) // main writes the errors
	pending := p.declareFlags(fs)
	fs.Usage = func() {} // otherwise the help text would hide the error
	if err := fs.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			writeHelp(fs, usage)
		}
		return nil, err
	}
	if fs.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}
	if err := pending.apply(p); err != nil {
		return nil, err
	}
	return p, p.check()
}

// writeHelp writes the help text.
func writeHelp(fs *flag.FlagSet, w io.Writer) {
	fmt.Fprint(w, "Usage: memberlist-sim -scenario name [flags]\n\nScenarios:\n")
	for i := range scenarios {
		fmt.Fprintf(w, "  %-10s %s\n", scenarios[i].name, scenarios[i].description)
	}
	fmt.Fprint(w, "\nFlags (defaults that are not shown depend on the profile or the scenario):\n")
	fs.SetOutput(w)
	fs.PrintDefaults()
	fmt.Fprint(w, "\ncmd/memberlist-sim/testdata/experiments.txt describes the rules for -without.\n")
}

// minSuspicion returns the minimum suspicion timeout. The formula is from the
// section on LHA-Suspicion in the Lifeguard paper.
func (p *plan) minSuspicion() time.Duration {
	scale := max(1, math.Log10(float64(p.nodes)))
	return time.Duration(float64(p.settings.SuspicionMult) * scale * float64(p.settings.ProbeInterval))
}

// profile is a set of default settings with matching latencies.
type profile struct {
	settings func() sim.Settings
	latency  sim.Latency
}

var profiles = map[string]profile{
	"lan":   {sim.LAN, sim.Uniform(100*time.Microsecond, time.Millisecond)},
	"wan":   {sim.WAN, sim.Uniform(20*time.Millisecond, 150*time.Millisecond)},
	"local": {sim.Local, sim.Uniform(10*time.Microsecond, 100*time.Microsecond)},
}

// defaultParallel returns the default number of concurrent runs.
func defaultParallel() int { return runtime.GOMAXPROCS(0) }
