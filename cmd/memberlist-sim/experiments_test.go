package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/cputime"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

// TestExperiments runs the commands in testdata/experiments.txt and checks that
// their results are those on the page. With -update, it writes them into the
// page.
//
// A measured row has a cell with the flags of a run, and then a cell with the
// row and the column of its output, such as "crash known at all nodes, p50".
// The cells after that are results. The heading of a result may contain more
// flags.
func TestExperiments(t *testing.T) {
	if !*updateGolden && !longtest.Enabled() {
		t.Skip("takes a minute; set MEMBERLIST_LONG_TESTS=1")
	}
	const page = "testdata/experiments.txt"
	text, err := textfile.Read(page)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	var heading []string // cells of the first row of the current table
	measured := 0
	for i, line := range lines {
		cells := strings.Split(line, "|")
		flags := slices.IndexFunc(cells, func(c string) bool { return strings.HasPrefix(c, " `-scenario ") })
		switch {
		case len(cells) == 1:
			heading = nil
		case heading == nil:
			heading = cells
		case flags > 0:
			for j := flags + 2; j < len(cells)-1; j++ {
				if args := quoted(cells[flags]) + " " + moreFlags(heading[j], cells[1]); isRepeated(args) {
					cells[j] = " " + measure(t, args, cells[flags+1]) + " "
					measured++
				}
			}
			if now := strings.Join(cells, "|"); now != line {
				lines[i] = now
				if !*updateGolden {
					t.Errorf("the page has\n%s\nthe simulation gives\n%s", line, now)
				}
			}
		}
	}
	if measured == 0 {
		t.Error("found no experiment")
	}
	if *updateGolden {
		if err := os.WriteFile(page, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if t.Failed() {
		t.Log("after an intended change of the protocol, run: go test ./cmd/memberlist-sim -run Experiments -update")
	}
}

// isRepeated reports whether TestExperiments repeats a run. Those with disabled rules or
// 1,000 nodes take most of the time, and a change of the protocol also shows in the others.
func isRepeated(args string) bool {
	return *updateGolden || longtest.Exploring() || !strings.Contains(args, "-without") && !strings.Contains(args, "-n 1000")
}

// TestScenarios runs the commands in testdata/scenarios.txt. No change may make
// the protocol worse than the file allows: a quarter worse than at commit f02ef53,
// or more where a smaller core was worth it.
func TestScenarios(t *testing.T) {
	longtest.Require(t)
	text, err := textfile.Read("testdata/scenarios.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.TrimSpace(line), " | ")
		if line[0] == '#' {
			continue
		}
		limit, err := strconv.ParseFloat(cells[3], 64)
		if err != nil {
			t.Fatal(err)
		}
		got := measure(t, cells[0], cells[1])
		t.Logf("%s: %s is %s; it was %s", cells[0], cells[1], got, cells[2])
		if value, err := strconv.ParseFloat(got, 64); err != nil || value > limit {
			t.Errorf("%s: %s is %s, want at most %s", cells[0], cells[1], got, cells[3])
		}
	}
}

var code = regexp.MustCompile("`([^`]*)`")

// quoted returns the first text in backquotes, or "" if there is none.
func quoted(cell string) string {
	if match := code.FindStringSubmatch(cell); match != nil {
		return match[1]
	}
	return ""
}

// moreFlags returns the flags in the heading of a result. "rule" in them stands
// for the name of the rule that the first cell of the row contains.
func moreFlags(heading, firstCell string) string {
	return strings.ReplaceAll(quoted(heading), "rule", quoted(firstCell))
}

// measure runs a simulation and returns one value of its output. cell contains
// the names of its row and its column.
func measure(t *testing.T, args, cell string) string {
	t.Helper()
	row, column, _ := strings.Cut(strings.TrimSpace(cell), ", ")
	for _, table := range tablesOf(t, args) {
		i := slices.IndexFunc(table.rows, func(cells []string) bool { return strings.TrimSpace(cells[0]) == row })
		j := slices.Index(table.head, column)
		if i >= 0 && j >= 0 {
			return shown(table, i, j)
		}
	}
	t.Fatalf("%s: the output has no value %q", args, cell)
	return ""
}

// simulated has the results of tablesOf. Several rows share a run.
var simulated = map[string][]table{}

// tablesOf runs a simulation and returns its output.
func tablesOf(t *testing.T, args string) []table {
	t.Helper()
	fields := strings.Fields(args)
	args = strings.Join(fields, " ")
	if tables, ok := simulated[args]; ok {
		return tables
	}
	p, err := parse(fields, io.Discard)
	if err != nil {
		t.Fatalf("%s: %v", args, err)
	}
	before := cputime.Used()
	results, err := p.runAll(io.Discard)
	if err != nil {
		t.Fatalf("%s: %v", args, err)
	}
	t.Logf("%.1f s of CPU time: %s", (cputime.Used() - before).Seconds(), args)
	simulated[args] = newReport(p, results).tables
	return simulated[args]
}

// shown returns a value of a table. If some of the expected events did not
// happen, it is "never" or has their number.
func shown(table table, row, column int) string {
	value := table.rows[row][column]
	never := slices.Index(table.head, "never")
	if never < 0 || table.rows[row][never] == "0" {
		return value
	}
	if value == "-" {
		return "never"
	}
	return fmt.Sprintf("%s (%s never)", value, table.rows[row][never])
}
