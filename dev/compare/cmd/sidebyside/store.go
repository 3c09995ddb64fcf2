package main

import (
	"cmp"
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
	costRate = 20 // for bytes, packets, and all that processes measure
)

// bothLibraries has the order in which a cell shows them.
var bothLibraries = [2]harness.Kind{harness.Ours, harness.Reference}

// storeRow is the cluster of one row of a table.
type storeRow struct {
	members int
	loss    int // of datagrams, in percent

	hasOutbox bool // the store of this library uses one, instead of a TransmitLimitedQueue
}

// start returns the first cells of the row.
func (r storeRow) start() string { return fmt.Sprintf("| %d | %d %% |", r.members, r.loss) }

// line returns the row with the given cells.
func (r storeRow) line(cells []string) string {
	return r.start() + " " + strings.Join(cells, " | ") + " |\n"
}

// storeTable is a table about the store.
type storeTable struct {
	parts   [][]string // the columns; on a page, each part is a table of its own
	measure func(*testing.T, storeRow) (cells []string, err error)
}

var storeTables = map[string]storeTable{
	"gossip": {[][]string{
		{"reach all at 10/s, %", "p50, ms", "p99, ms"},
		{"highest rate, writes/s", "reach all at half of it, %", "bytes per write at 20/s", "packets per write at 20/s"},
	}, gossipCells},
	"outage":        {[][]string{outageColumns("")}, outageCells},
	"outbox-outage": {[][]string{outageColumns("Outbox ")}, outboxOutageCells},
	"outbox": {[][]string{{
		"p50 at 20/s, ms, beside the queue", "bytes per write, beside the queue", "CPU per write, µs, beside theirs",
	}, {
		"highest rate, beside theirs tuned", "CPU per write at it, µs", "beside theirs tuned, without compression", "CPU per write at it, µs",
	}}, outboxCells},
	"cpu": {[][]string{{"p50 at 20/s, ms", "p99 at 20/s, ms", "CPU per write at 20/s, µs", "idle CPU per second, µs"}}, cpuCells},
	"rate": {[][]string{{
		"highest rate, writes/s", "CPU per write at it, µs", "highest rate without compression", "CPU per write at it, µs",
		"highest rate with snappy", "CPU per write at it, µs",
	}}, rateCells},
	"latency": {[][]string{{"p50 at 3,000/s, ms", "p99, ms", "CPU per write, µs", "p50 without compression", "p99, ms", "CPU per write, µs"}}, latencyCells},
}

// tableHead returns the first two lines of a table.
func tableHead(columns []string) string {
	return "| members | loss | " + strings.Join(columns, " | ") + " |\n|" + strings.Repeat("--:|", 2+len(columns)) + "\n"
}

// update writes the cells of a row into the table's parts on a page.
func (s storeTable) update(page string, r storeRow, cells []string) error {
	for _, columns := range s.parts {
		if err := updatePage(page, tableHead(columns), r.start(), r.line(cells[:len(columns)])); err != nil {
			return err
		}
		cells = cells[len(columns):]
	}
	return nil
}

// runStore runs the subcommand, and exits.
func runStore(args []string) {
	flags := flag.NewFlagSet(storeArg, flag.ExitOnError)
	members := flags.String("members", "3,5,9,30,99", "`sizes` of the cluster")
	loss := flags.String("loss", "0,5", "`percentages` of lost datagrams")
	tables := flags.String("tables", "gossip,cpu", "`names` of the tables: gossip, cpu, outage, rate, latency, outbox or outbox-outage")
	page := flags.String("update", "", "write the measured rows into the tables of this `page`")
	release := flags.String("release", "", "instead of the tables, compare the Outbox with that of this `program`: sidebyside of an earlier release")
	_ = flags.Parse(args) // exits after an error
	if flags.NArg() > 0 {
		log.Fatalf("unexpected argument %q", flags.Arg(0))
	}
	rows, err := storeRows(*members, *loss)
	if err := cmp.Or(err, checkReference()); err != nil {
		log.Fatal(err)
	}
	runtime.GOMAXPROCS(1) // both save CPU time in virtual time, and do not affect the workers
	debug.SetGCPercent(400)
	asTest(func(t *testing.T) error {
		if *release != "" {
			return printBesideRelease(os.Stdout, *release, rows)
		}
		return printStoreTables(t, os.Stdout, strings.Split(*tables, ","), rows, *page)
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

// storeRows returns the rows that the flags -members and -loss select.
func storeRows(members, loss string) (rows []storeRow, err error) {
	for percent := range strings.SplitSeq(loss, ",") {
		for size := range strings.SplitSeq(members, ",") {
			var r storeRow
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

// printStoreTables prints each row when it is measured, and writes it into the
// page, if there is one.
func printStoreTables(t *testing.T, out io.Writer, names []string, rows []storeRow, page string) error {
	fmt.Fprintln(out, "Each cell has ours / the reference. A figure in parentheses is the ratio, or after an outage the 90th percentile.")
	for _, name := range names {
		table, ok := storeTables[strings.TrimSpace(name)]
		if !ok {
			return fmt.Errorf("-tables: %q is not gossip, cpu, outage, rate, latency, outbox or outbox-outage", name)
		}
		fmt.Fprint(out, "\n", tableHead(slices.Concat(table.parts...)))
		for _, r := range rows {
			cells, err := table.measure(t, r)
			if err != nil {
				return fmt.Errorf("%d members, %d %% loss: %w", r.members, r.loss, err)
			}
			fmt.Fprint(out, r.line(cells))
			if page == "" {
				continue
			}
			if err := table.update(page, r, cells); err != nil {
				return err
			}
		}
	}
	return nil
}

// updatePage puts a line into the table of a page that has the given head. The
// line replaces the row with the same start, or else becomes the last one.
func updatePage(page, head, start, line string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, after, ok := strings.Cut(string(text), head)
	if !ok {
		return fmt.Errorf("%s has no table that begins with\n%s", page, head)
	}
	lines, i := strings.SplitAfter(after, "\n"), 0
	for i < len(lines) && strings.HasPrefix(lines[i], "|") && !strings.HasPrefix(lines[i], start) {
		i++
	}
	if i < len(lines) && strings.HasPrefix(lines[i], start) {
		lines = slices.Delete(lines, i, i+1)
	}
	return os.WriteFile(page, []byte(before+head+strings.Join(slices.Insert(lines, i, line), "")), 0o644)
}

// pairCell returns a cell with the values of both libraries.
func pairCell[T any](format func(T) string, ours, reference T) string {
	return format(ours) + " / " + format(reference)
}

// ratioCell returns a cell with the values of both libraries and their ratio.
func ratioCell(ours, reference float64) string {
	ratio, decimals := ours/reference, 2
	if ratio < 0.1 {
		decimals = 3
	}
	return fmt.Sprintf("%s / %s (%.*f)", formatNumber(ours), formatNumber(reference), decimals, ratio)
}
