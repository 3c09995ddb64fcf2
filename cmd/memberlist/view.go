package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/util/task"
	"github.com/memberlist/memberlist/internal/util/text"
)

// view is what a node knows, from its port or from its status page.
type view struct {
	rows     []row     // sorted by name
	problems []problem // only from a status page
	history  []event   // only from a status page; the latest first
	near     *row      // the member in the flag -near, even if it is not selected
}

// row is a member in the output of the command members.
type row struct {
	Name     string        `json:"name"`
	Address  string        `json:"address"`
	State    string        `json:"state"`
	RTT      time.Duration `json:"rtt_ns,omitempty"` // 0 if the member did not answer
	Meta     []byte        `json:"meta,omitempty"`
	MetaText string        `json:"meta_text,omitempty"`
	Cause    string        `json:"cause,omitempty"`       // why it has failed, or does not answer
	Distance time.Duration `json:"distance_ns,omitempty"` // estimated round trip from the member in the flag -near

	// The fields below come only from a status page.
	Code   string            `json:"code,omitempty"` // of the cause
	Zone   string            `json:"zone,omitempty"`
	Status string            `json:"status,omitempty"` // a cluster.Status, such as "draining"
	Check  string            `json:"check,omitempty"`  // the error of its health check
	Tags   map[string]string `json:"tags,omitempty"`
}

// problem is a memberlist.Problem.
type problem struct {
	Time     time.Time `json:"time"`
	Severity string    `json:"severity,omitempty"`
	Code     string    `json:"code,omitempty"`
	Text     string    `json:"text"`
}

// String returns the problem as a line that a terminal can show.
func (p problem) String() string {
	line := cmp.Or(p.Severity, "problem") + ": " + p.Text
	if p.Code != "" {
		line += " [" + p.Code + "]"
	}
	return text.Printable(line)
}

// pageData is the JSON of a status page. Each page has a node and members.
type pageData struct {
	Node    *string
	Members []struct {
		Name, Addr, State, Meta, Cause, Code, Zone, Status, Check string

		Tags    map[string]string
		RawMeta []byte        // if Meta is quoted
		RTT     time.Duration // in microseconds
	}
	Problems []problem
	History  []event
}

// view converts the data of a page.
func (d *pageData) view() *view {
	v := &view{rows: []row{}, problems: append([]problem{}, d.Problems...), history: d.History}
	for _, m := range d.Members {
		meta := m.RawMeta
		if meta == nil {
			meta = []byte(m.Meta)
		}
		v.rows = append(v.rows, row{
			Name: m.Name, Address: m.Addr, State: m.State, RTT: m.RTT * time.Microsecond,
			Meta: meta, MetaText: m.Meta, Cause: m.Cause, Code: m.Code,
			Zone: m.Zone, Status: m.Status, Check: m.Check, Tags: m.Tags,
		})
	}
	return v
}

// view returns what the node in the first argument knows.
func (r *request) view(ctx context.Context) (*view, error) {
	v, err := r.viewAtPortOrPage(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(v.rows, func(a, b row) int { return cmp.Compare(a.Name, b.Name) })
	for _, m := range v.rows {
		if m.Name == r.near {
			v.near = &m
		}
	}
	return v, nil
}

// viewAtPortOrPage asks the page, if there is one, and otherwise the port. If
// an HTTP server answers there, a page may be at its root.
func (r *request) viewAtPortOrPage(ctx context.Context) (*view, error) {
	if r.page != nil {
		return r.page.view(ctx)
	}
	v, err := r.viewAtPort(ctx)
	if !errors.Is(err, errHTTP) || r.openPage() != nil {
		return v, err
	}
	if onPage, pageErr := r.page.view(ctx); pageErr == nil {
		return onPage, nil
	}
	return nil, err
}

// viewAtPort asks the node at its own port.
func (r *request) viewAtPort(ctx context.Context) (*view, error) {
	nodes, err := r.fetch(ctx)
	v := &view{rows: []row{}}
	for _, n := range nodes {
		v.rows = append(v.rows, row{Name: n.Name, Address: n.Address(), State: n.State.String(), Meta: n.Meta, MetaText: text.Meta(n.Meta)})
	}
	return v, err
}

// viewWithCauses returns the selected members with the causes of their
// failures.
func (r *request) viewWithCauses(ctx context.Context) (*view, error) {
	v, err := r.view(ctx)
	if err != nil {
		return nil, err
	}
	v.rows = r.filter.apply(v.rows)
	if r.page == nil {
		return v, r.examineAll(ctx, v.rows)
	}
	// A page looks for a cause only when it is asked.
	var unexplained []*row
	for i := range v.rows {
		if m := &v.rows[i]; m.hasFailed() && m.Cause == "" && len(unexplained) < maxExamined {
			unexplained = append(unexplained, m)
		}
	}
	if len(unexplained) == 0 {
		return v, nil
	}
	task.ForEach(unexplained, pingsAtOnce, func(_ int, m *row) { _, _ = r.page.explain(ctx, m.Name) })
	v, err = r.view(ctx)
	if err != nil {
		return nil, err
	}
	v.rows = r.filter.apply(v.rows)
	return v, nil
}

// hasFailed reports whether a member is suspected or dead.
func (m *row) hasFailed() bool { return m.State == "suspect" || m.State == "dead" }

// stateText returns the state of a member with its cause, or with its status if
// it does not serve.
func (m *row) stateText() string {
	detail := m.Cause
	if m.State == "alive" && m.Status != "" && m.Status != "serving" {
		detail = strings.TrimSuffix(m.Status+": "+m.Check, ": ")
	}
	if detail == "" {
		return text.Printable(m.State)
	}
	return text.Printable(m.State + " (" + detail + ")")
}
