package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
)

// report contains the results of all runs.
type report struct {
	plan    *plan
	results []*result
	tables  []table
	pooled  [][]*series // for each variant, the series of all its runs together
}

// table is a table of the report. The first cell of each row is the row's name.
type table struct {
	title string
	head  []string
	rows  [][]string
}

// newReport computes the tables from the results of all runs.
func newReport(p *plan, results []*result) *report {
	r := &report{plan: p, results: results}
	for i := range p.variants {
		v := &p.variants[i]
		var runs []*result
		for _, x := range results {
			if x.variant.name == v.name {
				runs = append(runs, x)
			}
		}
		pooled := pool(runs)
		r.pooled = append(r.pooled, pooled)
		titleSuffix := ""
		if len(p.variants) > 1 {
			titleSuffix = ", " + v.title
		}
		r.tables = append(r.tables, seriesTable(pooled, titleSuffix), r.countersTable(runs, titleSuffix))
	}
	if p.scenario.name == "lifeguard" {
		r.tables = append(r.tables, r.lifeguardTable())
	}
	return r
}

// seriesTable shows the distribution of each measured quantity over all runs.
func seriesTable(pooled []*series, titleSuffix string) table {
	t := table{title: "all runs together" + titleSuffix, head: []string{"", "unit", "samples", "mean", "p50", "p90", "p99", "max", "never"}}
	for _, s := range pooled {
		t.rows = append(t.rows, []string{s.name, string(s.unit), fmt.Sprint(len(s.samples)), formatNumber(s.mean()), formatNumber(s.quantile(0.5)),
			formatNumber(s.quantile(0.9)), formatNumber(s.quantile(0.99)), formatNumber(s.quantile(1)), fmt.Sprint(s.never)})
	}
	return t
}

// countersTable shows the mean, minimum and maximum of each counter over the
// given runs.
func (r *report) countersTable(runs []*result, titleSuffix string) table {
	t := table{title: "each run" + titleSuffix, head: []string{"", "mean", "least", "most"}}
	nodeSeconds := float64(r.plan.nodes) * r.plan.duration.Seconds() // divisor for values per node and second
	row := func(name string, divisor float64, counter func(x *counters) int) {
		sum, minimum, maximum := 0.0, math.Inf(1), math.Inf(-1)
		for _, x := range runs {
			v := float64(counter(&x.counters)) / divisor
			sum += v
			minimum, maximum = min(minimum, v), max(maximum, v)
		}
		t.rows = append(t.rows, []string{name, formatNumber(sum / float64(len(runs))), formatNumber(minimum), formatNumber(maximum)})
	}
	row("false positives", 1, func(x *counters) int { return x.FalsePositives })
	row("  by healthy members", 1, func(x *counters) int { return x.FalsePositivesByHealthy })
	row("running members with faults declared dead", 1, func(x *counters) int { return x.FaultyDead })
	row("suspicions", 1, func(x *counters) int { return x.Suspicions })
	row("refutations", 1, func(x *counters) int { return x.Refutations })
	row("view changes per node", float64(r.plan.nodes), func(x *counters) int { return x.Changes })
	row("different view sizes", 1, func(x *counters) int { return x.Sizes })
	row("packets sent per node and second", nodeSeconds, func(x *counters) int { return x.Packets })
	row("messages received in packets per node and second", nodeSeconds, func(x *counters) int { return x.Messages })
	row("bytes in packets per node and second", nodeSeconds, func(x *counters) int { return x.Bytes })
	row("streams per node and second", nodeSeconds, func(x *counters) int { return x.Streams })
	row("bytes in streams per node and second", nodeSeconds, func(x *counters) int { return x.StreamBytes })
	row("runs in which members still disagree at the end", 1, func(x *counters) int { return x.Disagreement })
	return t
}

// lifeguardTable compares the components of Lifeguard in the same way as the
// tables in the Lifeguard paper. The counters are sums over all runs. If
// several members declare the same member dead, each of them counts. The
// columns are:
//
//   - FP: healthy members that were declared dead by any member
//   - FP-: healthy members that were declared dead by a healthy member
//   - paused dead: paused members that were declared dead
//   - of these, early: the deaths in "paused dead" from runs whose pauses are
//     shorter than the minimum suspicion timeout
//   - first: time until a healthy member declares a paused member dead
//   - full: time until all healthy members have declared a paused member dead
func (r *report) lifeguardTable() table {
	t := table{title: "components of Lifeguard, sum of all runs", head: []string{"", "FP", "% of SWIM", "FP-", "% of SWIM",
		"paused dead", "of these, early", "packets", "MB", "first p50", "p99", "p99.9", "full p50", "p99", "p99.9"}}
	sums := make(map[string]*counters)
	for _, v := range allVariants {
		sums[v.name] = new(counters)
	}
	for _, x := range r.results {
		sums[x.variant.name].add(&x.counters)
	}
	swim := sums["swim"] // all zero if there are no runs with plain SWIM
	for i := range r.plan.variants {
		v := &r.plan.variants[i]
		sum := sums[v.name]
		row := []string{v.title, fmt.Sprint(sum.FalsePositives), percent(sum.FalsePositives, swim.FalsePositives),
			fmt.Sprint(sum.FalsePositivesByHealthy), percent(sum.FalsePositivesByHealthy, swim.FalsePositivesByHealthy),
			fmt.Sprint(sum.FaultyDead), fmt.Sprint(sum.FaultyDeadEarly), fmt.Sprint(sum.Packets), formatNumber(float64(sum.Bytes) / 1e6)}
		for _, name := range []string{firstDeath, fullDeath} {
			j := slices.IndexFunc(r.pooled[i], func(s *series) bool { return s.name == name })
			for _, q := range []float64{0.5, 0.99, 0.999} {
				row = append(row, formatNumber(r.pooled[i][j].quantile(q)))
			}
		}
		t.rows = append(t.rows, row)
	}
	return t
}

// add adds the counters in x to those in c, but only those that the Lifeguard
// table shows.
func (c *counters) add(x *counters) {
	c.FalsePositives += x.FalsePositives
	c.FalsePositivesByHealthy += x.FalsePositivesByHealthy
	c.FaultyDead += x.FaultyDead
	c.FaultyDeadEarly += x.FaultyDeadEarly
	c.Packets += x.Packets
	c.Bytes += x.Bytes
}

// percent returns x as a percentage of total, or "-" if total is 0.
func percent(x, total int) string {
	if total == 0 {
		return "-"
	}
	return fmt.Sprintf("%.3g", 100*float64(x)/float64(total))
}

// title describes the runs in one line.
func (r *report) title() string {
	p := r.plan
	runs := fmt.Sprintf("seed %d", p.seed)
	if p.seeds > 1 {
		runs = fmt.Sprintf("seeds %d to %d", p.seed, p.seed+uint64(p.seeds)-1)
	}
	return fmt.Sprintf("%s: %d nodes, %s, %s, %v", p.scenario.name, p.nodes, p.profile, runs, p.duration)
}

// writeTables writes the tables as text. The title of a table is the heading of
// its first column.
func (r *report) writeTables(out io.Writer) error {
	fmt.Fprintln(out, r.title())
	for i := range r.tables {
		t := &r.tables[i]
		w := tabwriter.NewWriter(out, 0, 8, 2, ' ', tabwriter.AlignRight)
		fmt.Fprintln(out)
		nameWidth := len(t.title)
		for _, row := range t.rows {
			nameWidth = max(nameWidth, len(row[0]))
		}
		writeRow(w, nameWidth, append([]string{t.title}, t.head[1:]...))
		for _, row := range t.rows {
			writeRow(w, nameWidth, row)
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// writeRow writes one row of a table. The name of the row, cells[0], is
// left-aligned and padded to nameWidth. The other cells are right-aligned.
func writeRow(w io.Writer, nameWidth int, cells []string) {
	fmt.Fprintf(w, "%-*s\t", nameWidth, cells[0])
	for _, c := range cells[1:] {
		fmt.Fprintf(w, "%s\t", c)
	}
	fmt.Fprintln(w)
}
