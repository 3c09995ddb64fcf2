package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/text"
)

const (
	// pingsAtOnce is the maximum number of members that are pinged at the
	// same time.
	pingsAtOnce = 64
	// watchPeriod is how long watch waits before it requests the members
	// again.
	watchPeriod = time.Second
)

// row is a member in the output of the command members.
type row struct {
	Name     string        `json:"name"`
	Address  string        `json:"address"`
	State    string        `json:"state"`
	RTT      time.Duration `json:"rtt_ns,omitempty"` // 0 if the member did not answer
	Meta     []byte        `json:"meta,omitempty"`
	MetaText string        `json:"meta_text,omitempty"`
	Cause    string        `json:"cause,omitempty"` // of a failure; only from a status page
}

// filter selects members. Its zero value selects all.
type filter struct {
	states string // separated by commas
	name   string // a pattern for path.Match
	meta   string // part of the metadata
}

// validate returns an error if a state does not exist, or the pattern is
// malformed.
func (f *filter) validate() error {
	states := []string{"alive", "suspect", "dead", "left"}
	for _, state := range f.list() {
		if !slices.Contains(states, state) {
			return fmt.Errorf("-state %s: the states are %s", f.states, strings.Join(states, ", "))
		}
	}
	if _, err := path.Match(f.name, ""); err != nil {
		return fmt.Errorf("-name %s: %w", f.name, err)
	}
	return nil
}

// list returns the selected states, or nil for all.
func (f *filter) list() []string {
	return strings.FieldsFunc(strings.ToLower(f.states), func(r rune) bool { return r == ',' || r == ' ' })
}

// matches reports whether a member is selected.
func (f *filter) matches(m *row) bool {
	states := f.list()
	inPattern := f.name == ""
	if !inPattern {
		inPattern, _ = path.Match(f.name, m.Name) // validate has checked the pattern
	}
	return inPattern && strings.Contains(m.MetaText, f.meta) && (len(states) == 0 || slices.Contains(states, m.State))
}

// rows returns the selected members that a node knows, sorted by name. The
// argument is the address of the node, or the URL of its status page.
func (r *request) rows(ctx context.Context) (rows []row, err error) {
	if isURL(r.args[0]) {
		rows, err = r.pageRows(ctx)
	} else {
		var nodes []*memberlist.Node
		nodes, err = r.fetch(ctx)
		for _, n := range nodes {
			rows = append(rows, row{Name: n.Name, Address: n.Address(), State: n.State.String(), Meta: n.Meta, MetaText: text.Meta(n.Meta)})
		}
	}
	rows = slices.DeleteFunc(rows, func(m row) bool { return !r.filter.matches(&m) })
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(a.Name, b.Name) })
	return rows, err
}

// pageRows returns the members on a status page.
func (r *request) pageRows(ctx context.Context) ([]row, error) {
	text, err := r.get(ctx, r.args[0], "json")
	if err != nil {
		return nil, err
	}
	var page struct {
		Members []struct {
			Name, Addr, State, Meta, Cause string
			RTT                            time.Duration // in microseconds
		}
	}
	if err := json.Unmarshal(text, &page); err != nil {
		return nil, fmt.Errorf("%s is no status page: %w", r.args[0], err)
	}
	rows := make([]row, len(page.Members))
	for i, m := range page.Members {
		rows[i] = row{Name: m.Name, Address: m.Addr, State: m.State, RTT: m.RTT * time.Microsecond, Meta: []byte(m.Meta), MetaText: m.Meta, Cause: m.Cause}
	}
	return rows, nil
}

// members prints the members that a node knows, and their round-trip times.
func members(ctx context.Context, r *request) error {
	rows, err := r.rows(ctx)
	if err != nil {
		return err
	}
	if !isURL(r.args[0]) && r.conf.Transport == nil { // members with a TCP transport do not answer over UDP
		r.pingAll(ctx, rows)
	}
	if r.json {
		return json.NewEncoder(r.out).Encode(rows)
	}
	table := tabwriter.NewWriter(r.out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tADDRESS\tSTATE\tRTT\tMETADATA")
	for _, m := range rows {
		rtt := "-"
		if m.RTT > 0 {
			rtt = m.RTT.Round(time.Microsecond).String()
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", text.Printable(m.Name), m.Address, withCause(m.State, m.Cause), rtt, text.Printable(m.MetaText))
	}
	return table.Flush()
}

// withCause returns a state with the probable cause of a failure, if it is known.
func withCause(state, cause string) string {
	if cause == "" {
		return state
	}
	return state + " (" + text.Printable(cause) + ")"
}

// pingAll pings the alive and suspect members, and sets their round-trip times.
func (r *request) pingAll(ctx context.Context, rows []row) {
	slots := make(chan struct{}, pingsAtOnce)
	var pings sync.WaitGroup
	for i := range rows {
		m := &rows[i]
		if m.State != "alive" && m.State != "suspect" {
			continue
		}
		pings.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			pingCtx, cancel := context.WithTimeout(ctx, min(r.timeout, time.Second))
			defer cancel()
			m.RTT, _ = pingNode(pingCtx, r.conf, m.Address, m.Name) // 0 if it fails
		})
	}
	pings.Wait()
}

// watch prints the members that a node knows, and then each change until the
// program is interrupted. If the node stops answering, watch tries again.
func watch(ctx context.Context, r *request) error {
	selected := r.filter
	r.filter.states = ""       // to see a member change to a selected state
	var last map[string]string // result of printChanges; nil before the first answer
	failed := false            // the previous request failed
	for {
		rows, err := r.rows(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && last == nil:
			return err
		case err != nil && !failed:
			r.printEvent(change{Error: fmt.Sprintf("%s does not answer: %v", r.args[0], err)})
		case err == nil:
			last = r.printChanges(last, rows, selected)
		}
		failed = err != nil
		select {
		case <-time.After(watchPeriod):
		case <-ctx.Done():
			return nil
		}
	}
}

// change is a line in the output of the command watch.
type change struct {
	Time    time.Time `json:"time"`
	Name    string    `json:"name,omitempty"`
	State   string    `json:"state,omitempty"`
	Address string    `json:"address,omitempty"`
	Cause   string    `json:"cause,omitempty"` // of a failure; only from a status page
	Error   string    `json:"error,omitempty"`
}

// printEvent prints a line that starts with the current time.
func (r *request) printEvent(c change) {
	c.Time = time.Now()
	switch {
	case r.json:
		_ = json.NewEncoder(r.out).Encode(c)
	case c.Error != "":
		fmt.Fprintln(r.out, c.Time.Format(time.TimeOnly), c.Error)
	case c.State == "left":
		fmt.Fprintln(r.out, c.Time.Format(time.TimeOnly), text.Printable(c.Name), "has left")
	default:
		fmt.Fprintln(r.out, c.Time.Format(time.TimeOnly), text.Printable(c.Name), "is", withCause(c.State, c.Cause), "at", c.Address)
	}
}

// printChanges prints the members whose state or address has changed since the
// previous call, which has returned oldStates, if they are selected now. It
// returns a map from the name of each member to its current state and address.
func (r *request) printChanges(oldStates map[string]string, rows []row, selected filter) map[string]string {
	current := make(map[string]string, len(rows))
	for _, m := range rows {
		current[m.Name] = m.State + " at " + m.Address
		if oldStates[m.Name] != current[m.Name] && selected.matches(&m) {
			r.printEvent(change{Name: m.Name, State: m.State, Address: m.Address, Cause: m.Cause})
		}
	}
	return current
}
