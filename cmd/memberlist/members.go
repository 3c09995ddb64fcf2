package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/memberlist/memberlist/internal/util/text"
)

// members prints the members that a node knows. Its problems go to the standard
// error, so that scripts read only members.
func members(ctx context.Context, r *request) error {
	v, err := r.viewWithCauses(ctx)
	if err == nil && r.near != "" {
		err = r.sortByDistance(ctx, v)
	}
	if err != nil {
		return err
	}
	v.rows = slices.DeleteFunc(v.rows, r.filter.hides)
	if r.json {
		err = printJSON(r.out, v.rows)
	} else {
		err = printTable(r.out, v.rows)
	}
	if len(v.problems) > 0 {
		fmt.Fprintln(r.notes)
		printProblems(r.notes, v.problems)
	}
	r.recommendPage()
	return err
}

// recommendPage tells a person who has asked the port of a node what a page
// would add.
func (r *request) recommendPage() {
	if r.page == nil && !r.json {
		fmt.Fprint(r.notes, "\n", pageAdvice)
	}
}

// columns are those of the command members. An optional one is shown only if a
// member has a value in it.
var columns = []struct {
	title    string
	optional bool
	value    func(m *row) string
}{
	{"NAME", false, func(m *row) string { return m.Name }},
	{"ADDRESS", false, func(m *row) string { return m.Address }},
	{"STATE", false, (*row).stateText},
	{"RTT", false, func(m *row) string { return cmp.Or(durationText(m.RTT), "-") }},
	{"DISTANCE", true, func(m *row) string { return durationText(m.Distance) }},
	{"ZONE", true, func(m *row) string { return m.Zone }},
	{"TAGS", true, func(m *row) string { return tagsText(m.Tags) }},
	{"METADATA", false, func(m *row) string { return m.MetaText }},
}

func printTable(w io.Writer, rows []row) error {
	lines := make([][]string, 1+len(rows))
	for _, c := range columns {
		if c.optional && !slices.ContainsFunc(rows, func(m row) bool { return c.value(&m) != "" }) {
			continue
		}
		lines[0] = append(lines[0], c.title)
		for i := range rows {
			cell := text.Printable(c.value(&rows[i]))
			if c.optional {
				cell = cmp.Or(cell, "-")
			}
			lines[1+i] = append(lines[1+i], cell)
		}
	}
	table := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, cells := range lines {
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	return table.Flush()
}

// durationText returns "" for 0.
func durationText(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return d.Round(time.Microsecond).String()
}

// tagsText returns tags as "a=1,b=2".
func tagsText(tags map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		pairs = append(pairs, name+"="+tags[name])
	}
	return strings.Join(pairs, ",")
}

// problems prints the problems on a status page.
func problems(ctx context.Context, r *request) error {
	v, err := r.view(ctx)
	switch {
	case err != nil:
		return err
	case r.page == nil:
		return withHint(errors.New("problems needs the URL of a status page"), pageAdvice)
	case r.json:
		return printJSON(r.out, v.problems)
	}
	printProblems(r.out, v.problems)
	return nil
}

func printProblems(w io.Writer, problems []problem) {
	for _, p := range problems {
		fmt.Fprintln(w, p.Time.Local().Format(time.DateTime), p)
	}
}
