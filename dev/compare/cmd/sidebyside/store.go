package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// storeArg is the subcommand that measures a store like that of examples/delegate.
const storeArg = "store"

// Writes per second in the whole cluster.
const (
	lowRate  = 10 // both libraries sustain it at each size
	costRate = 20 // for bytes and packets, and in the experiment steady
)

// A sender is a way in which the store sends its writes.
type sender struct {
	name      string // heads its column in a table
	library   harness.Kind
	hasOutbox bool // instead of a TransmitLimitedQueue
}

var (
	viaOutbox    = sender{"Outbox", harness.Ours, true}
	viaQueue     = sender{"Queue", harness.Ours, false}
	viaReference = sender{referenceColumn, harness.Reference, false}

	allSenders   = []sender{viaOutbox, viaQueue, viaReference}
	queueSenders = []sender{viaQueue, viaReference}
)

// storeRow is a cluster that the flags select.
type storeRow struct {
	members int
	loss    int // of datagrams, in percent
	rounds  int // of the experiments steady, rate and latency

	hasOutbox bool // the store of this library uses one, instead of a TransmitLimitedQueue
}

// String returns the name of the cluster in a table.
func (r storeRow) String() string {
	if r.loss > 0 {
		return fmt.Sprintf("%d members, %d %% loss", r.members, r.loss)
	}
	return fmt.Sprintf("%d members", r.members)
}

// title returns the title of a table that is only about this cluster.
func (r storeRow) title(subject string) string { return subject + ", " + r.String() }

// defaultSetups returns a Setup with default settings for each sender.
func (r storeRow) defaultSetups(senders ...sender) (all []Setup) {
	for _, s := range senders {
		all = append(all, Setup{Library: s.library, Outbox: s.hasOutbox, Compress: true, ClusterSize: r.members, Loss: float64(r.loss) / 100})
	}
	return all
}

// storeExperiments has the experiments by name.
var storeExperiments = map[string]func(*testing.T, storeRow) ([]figure, error){
	"gossip": runGossip, "outage": runOutages, "steady": runSteady,
	"idle": runIdle, "rate": runPeakRates, "latency": runLatencies,
}

// storeAliases has the further names that -tables accepts.
var storeAliases = map[string][]string{
	"cpu": {"steady", "idle"}, "outbox": {"steady", "rate"}, "outbox-outage": {"outage"},
}

const tableNames = "steady, idle, rate, latency, gossip, outage, cpu, outbox or outbox-outage"

// selectExperiments returns the names of the experiments that the flag -tables
// selects, each once.
func selectExperiments(tables string) (selected []string, err error) {
	for word := range strings.SplitSeq(tables, ",") {
		word = strings.TrimSpace(word)
		names := storeAliases[word]
		if storeExperiments[word] != nil {
			names = []string{word}
		}
		if names == nil {
			return nil, fmt.Errorf("-tables: %q is not %s", word, tableNames)
		}
		for _, name := range names {
			if !slices.Contains(selected, name) {
				selected = append(selected, name)
			}
		}
	}
	return selected, nil
}

// runStore runs the subcommand, and exits.
func runStore(args []string) {
	flags := flag.NewFlagSet(storeArg, flag.ExitOnError)
	members := flags.String("members", "3,5,9,30,99", "`sizes` of the cluster")
	loss := flags.String("loss", "0,5", "`percentages` of lost datagrams")
	tables := flags.String("tables", "gossip,cpu", "`names` of the experiments: "+tableNames)
	rounds := flags.Int("rounds", 1, "`number` of runs of the experiments steady, rate and latency")
	page := flags.String("update", "", "write the figures into the tables of this `page`, and draw its charts")
	release := flags.String("release", "", "instead of the tables, compare the Outbox with that of this `program`: sidebyside of the last release")
	_ = flags.Parse(args) // exits after an error
	if flags.NArg() > 0 {
		log.Fatalf("unexpected argument %q", flags.Arg(0))
	}
	rows, rowsErr := storeRows(*members, *loss, *rounds)
	names, namesErr := selectExperiments(*tables)
	if err := cmp.Or(rowsErr, namesErr, checkReference(), checkManual(*page)); err != nil {
		log.Fatal(err)
	}
	runtime.GOMAXPROCS(1) // both save CPU time in virtual time, and do not affect the workers
	debug.SetGCPercent(400)
	asTest(func(t *testing.T) error {
		if *release != "" {
			return printBesideRelease(os.Stdout, *release, rows)
		}
		return printStoreTables(t, os.Stdout, names, rows, *page)
	})
}

// asTest calls f and exits. Only a test can use virtual time.
func asTest(f func(*testing.T) error) {
	os.Args = os.Args[:1]
	testing.Main(nil, []testing.InternalTest{{Name: storeArg, F: func(t *testing.T) {
		if err := f(t); err != nil {
			log.Fatal(err)
		}
		os.Exit(0) // without printing PASS
	}}}, nil, nil)
}

// storeRows returns the rows that the flags -members, -loss and -rounds select.
func storeRows(members, loss string, rounds int) (rows []storeRow, err error) {
	if rounds < 1 {
		return nil, fmt.Errorf("-rounds is %d: must be at least 1", rounds)
	}
	for percent := range strings.SplitSeq(loss, ",") {
		for size := range strings.SplitSeq(members, ",") {
			r := storeRow{rounds: rounds}
			if r.members, err = strconv.Atoi(strings.TrimSpace(size)); err != nil || r.members < 2 || r.members > 250 {
				return nil, fmt.Errorf("-members: %q is not a number from 2 to 250", size)
			}
			if r.loss, err = strconv.Atoi(strings.TrimSpace(percent)); err != nil || r.loss < 0 || r.loss > 50 {
				return nil, fmt.Errorf("-loss: %q is not a number from 0 to 50", percent)
			}
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// printStoreTables runs the named experiments, prints their tables, and updates
// the page, if there is one. After an error, it keeps the figures that it has.
func printStoreTables(t *testing.T, out io.Writer, names []string, rows []storeRow, page string) error {
	for _, name := range names {
		figures, err := runExperiment(t, name, rows)
		fmt.Fprint(out, tablesOf(figures))
		if err := errors.Join(err, updateManual(page, figures)); err != nil {
			return err
		}
	}
	return nil
}

// runExperiment measures each cluster, until one fails.
func runExperiment(t *testing.T, name string, rows []storeRow) (all []figure, err error) {
	for _, r := range rows {
		log.Printf("%s: %v", name, r)
		figures, err := storeExperiments[name](t, r)
		all = append(all, figures...)
		if err != nil {
			return all, fmt.Errorf("%s: %v: %w", name, r, err)
		}
	}
	return all, nil
}
