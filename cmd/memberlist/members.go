package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/memberlist/memberlist/internal/text"
)

// members prints the members that a node knows. Its problems go to the standard
// error, so that scripts read only members.
func members(ctx context.Context, r *request) error {
	v, err := r.lookClosely(ctx)
	if err != nil {
		return err
	}
	if r.json {
		err = printJSON(r.out, v.rows)
	} else {
		err = printTable(r.out, v.rows)
	}
	if len(v.problems) > 0 {
		fmt.Fprintln(r.notes)
		printProblems(r.notes, v.problems)
	}
	r.advise()
	return err
}

// advise tells a person who has asked the port of a node what a page would add.
func (r *request) advise() {
	if r.page == nil && !r.json {
		fmt.Fprint(r.notes, "\n", pageAdvice)
	}
}

func printTable(w io.Writer, rows []row) error {
	table := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tADDRESS\tSTATE\tRTT\tMETADATA")
	for _, m := range rows {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", text.Printable(m.Name), text.Printable(m.Address),
			stateText(m.State, m.Cause), durationText(m.RTT), text.Printable(m.MetaText))
	}
	return table.Flush()
}

// durationText returns "-" for 0.
func durationText(d time.Duration) string {
	if d <= 0 {
		return "-"
	}
	return d.Round(time.Microsecond).String()
}

// problems prints the problems on a status page.
func problems(ctx context.Context, r *request) error {
	v, err := r.look(ctx)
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
