package main

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	history "github.com/memberlist/memberlist/internal/testutil/churn"
	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// agreementEvents are the rows of the table that agreementTable returns.
var agreementEvents = []struct {
	text     string
	kind     history.Kind
	affected func(n int) int // number of affected processes in a cluster of n
}{
	{"one process is killed", history.Kill, one},
	{"one host fails", history.Crash, one},
	{"one process leaves", history.Leave, one},
	{"half of the processes are cut off", history.Split, func(n int) int { return n / 2 }},
	{"all processes but one are killed", history.Kill, allButOne},
	{"all hosts but one fail", history.Crash, allButOne},
	{"all processes but one leave", history.Leave, allButOne},
}

func one(int) int         { return 1 }
func allButOne(n int) int { return n - 1 }

// agreementSizes has the columns of the table, with the number of runs for each.
var agreementSizes = []struct {
	text        string
	nodes, runs int
}{{"3", 3, 40}, {"10", 10, 40}, {"100", 100, 10}, {"1,000", 1000, 1}}

// runAgreement executes the command agreement.
func runAgreement(args []string, stdout, stderr io.Writer) error {
	fs := flag.NewFlagSet("memberlist-sim agreement", flag.ContinueOnError)
	fs.SetOutput(stderr)
	page := pageFlag(fs)
	if err := fs.Parse(args); err != nil {
		return err
	}
	if fs.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}
	return writeTable(stdout, *page, "| event |", agreementTable)
}

// agreementTable returns a Markdown table: what happened, and how long it took
// until each running process listed exactly the running processes that it can
// reach.
func agreementTable() (string, error) {
	w := new(strings.Builder)
	fmt.Fprint(w, "| event |")
	for _, size := range agreementSizes {
		fmt.Fprintf(w, " %s members |", size.text)
	}
	fmt.Fprint(w, "\n|---|--:|--:|--:|--:|\n")
	for _, e := range agreementEvents {
		var columns [][]time.Duration
		for _, size := range agreementSizes {
			times, err := agreementTimes(e.kind, size.nodes, e.affected(size.nodes), size.runs)
			if err != nil {
				return "", err
			}
			columns = append(columns, times)
		}
		fmt.Fprint(w, agreementRows(e.text, columns))
	}
	return w.String(), nil
}

// agreementRows returns a row with the median of each column's sorted times. If
// any run took over a second longer, a row with the slowest runs follows.
func agreementRows(event string, columns [][]time.Duration) string {
	medianRow, slowestRow := "| "+event+" |", "| "+event+", slowest run |"
	varies := false
	for _, times := range columns {
		median, slowest := times[len(times)/2], times[len(times)-1]
		medianRow += agreementCell(median)
		slowestRow += agreementCell(slowest)
		varies = varies || slowest > median+time.Second
	}
	if varies {
		return medianRow + "\n" + slowestRow + "\n"
	}
	return medianRow + "\n"
}

// agreementCell formats a time that is rounded down to sim.SettleStep. For a
// short time that would mislead, so the cell shows the upper bound instead.
func agreementCell(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf(" under %g s |", (d + sim.SettleStep).Seconds())
	}
	return fmt.Sprintf(" %.1f s |", d.Seconds())
}

// agreementTimes returns the sorted results of some runs.
func agreementTimes(kind history.Kind, nodes, affected, runs int) ([]time.Duration, error) {
	times := make([]time.Duration, runs)
	for seed := range times {
		var err error
		times[seed], err = sim.AgreementTime(uint64(seed), kind, nodes, affected)
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(times)
	return times, nil
}
