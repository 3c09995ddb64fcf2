package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/util/text"
)

// watchPeriod is how long watch waits before it asks the node again. Only a
// status page tells what has happened in between: see replay.
const watchPeriod = time.Second

// watch prints the members and problems that a node knows, and then each change
// until the program is interrupted. If the node stops answering, watch tries
// again.
func watch(ctx context.Context, r *request) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt) // the usual way to end it
	defer stop()
	var last *view // nil before the first answer
	var history replay
	for failed := false; ; {
		v, err := r.view(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && last == nil:
			return err
		case err != nil && !failed:
			r.printChange(change{Error: "the node does not answer: " + err.Error()})
		case err == nil:
			r.printChanges(ctx, last, v, history.passedStates(v))
			last = v
		}
		failed = err != nil
		select {
		case <-time.After(watchPeriod):
		case <-ctx.Done():
			return nil
		}
	}
}

// change is a line in the output of the command watch: a member, a problem or
// an error.
type change struct {
	Time    time.Time `json:"time"`
	Name    string    `json:"name,omitempty"`
	State   string    `json:"state,omitempty"`
	Address string    `json:"address,omitempty"`
	Cause   string    `json:"cause,omitempty"`
	Status  string    `json:"status,omitempty"`
	Check   string    `json:"check,omitempty"`
	Problem *problem  `json:"problem,omitempty"`
	Error   string    `json:"error,omitempty"`
}

// printChanges prints what is new in a view. last may be nil. passed is as for
// changedRows.
func (r *request) printChanges(ctx context.Context, last, v *view, passed map[string][]string) {
	isFirst := last == nil
	if isFirst {
		last, passed = new(view), nil
	}
	changed := r.filter.apply(changedRows(last.rows, v.rows, passed))
	if isFirst { // later visits are news
		changed = slices.DeleteFunc(changed, r.filter.hides)
	}
	if r.page == nil {
		var failed []row
		for _, m := range changed {
			if m.hasFailed() {
				failed = append(failed, m)
			} else {
				r.printMember(m)
			}
		}
		_ = r.examineAll(ctx, failed) // without it, only the causes are missing
		changed = failed
	}
	for _, m := range changed {
		r.printMember(m)
	}
	for _, p := range newProblems(last.problems, v.problems) {
		r.printChange(change{Problem: &p})
	}
}

// changedRows returns the members that are new, have another state, status or
// address, or whose failure has just been explained. Each is preceded by the states
// that it has passed in between.
func changedRows(last, rows []row, passed map[string][]string) (changed []row) {
	before := make(map[string]row, len(last))
	for _, m := range last {
		before[m.Name] = m
	}
	for _, m := range rows {
		old := before[m.Name]
		for _, state := range passed[m.Name] {
			if state == "alive" && old.State != "alive" && old.State != "suspect" {
				old.Address = m.Address // a new process may have another one, which the history lacks
			}
			if state != old.State {
				old = row{Name: m.Name, State: state, Address: cmp.Or(old.Address, m.Address), Meta: m.Meta, MetaText: m.MetaText, Tags: m.Tags}
				changed = append(changed, old)
			}
		}
		differs := old.State != m.State || old.Status != m.Status || old.Address != m.Address
		isExplained := m.hasFailed() && old.Cause == "" && m.Cause != ""
		if differs || isExplained {
			changed = append(changed, m)
		}
	}
	return changed
}

// newProblems returns the problems of each code that has become more frequent.
// The texts cannot be compared, because they have counts and durations.
func newProblems(last, problems []problem) (added []problem) {
	growth := make(map[string]int)
	for _, p := range last {
		growth[p.Code]--
	}
	for _, p := range problems {
		growth[p.Code]++
	}
	for _, p := range problems { // the latest first
		if growth[p.Code] > 0 {
			growth[p.Code]--
			added = append(added, p)
		}
	}
	return added
}

func (r *request) printMember(m row) {
	r.printChange(change{Name: m.Name, State: m.State, Address: m.Address, Cause: m.Cause, Status: m.Status, Check: m.Check})
}

// printChange prints a line that starts with the current time.
func (r *request) printChange(c change) {
	c.Time = time.Now()
	now := c.Time.Format(time.TimeOnly)
	switch {
	case r.json:
		_ = printJSON(r.out, c)
	case c.Error != "":
		_ = printLines(r.out, now+" "+c.Error)
	case c.Problem != nil:
		fmt.Fprintln(r.out, now, c.Problem)
	case c.State == "left":
		fmt.Fprintln(r.out, now, text.Printable(c.Name), "has left")
	default:
		m := row{State: c.State, Cause: c.Cause, Status: c.Status, Check: c.Check}
		fmt.Fprintln(r.out, now, text.Printable(c.Name), "is", m.stateText(), "at", text.Printable(c.Address))
	}
}
