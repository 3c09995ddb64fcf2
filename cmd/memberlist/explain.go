package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// explanation is the output of the command explain as JSON.
type explanation struct {
	Member      string   `json:"member"`
	Explanation string   `json:"explanation"`
	History     []string `json:"history"` // oldest first; only from a status page
}

// explain prints why a member has its current state, and its history.
func explain(ctx context.Context, r *request) error {
	member := r.args[1]
	body, err := r.explanation(ctx, member)
	if err != nil {
		return err
	}
	if !r.json {
		defer r.recommendPage()
		return printLines(r.out, body)
	}
	text, events, _ := strings.Cut(body, "\n\n")
	x := explanation{Member: member, Explanation: strings.TrimSpace(text), History: []string{}}
	for line := range strings.Lines(events) {
		x.History = append(x.History, strings.TrimSpace(line))
	}
	return printJSON(r.out, x)
}

// explanation returns the text of the route "explain", or a substitute if the
// first argument is the address of a node. HOST and HOST:PORT may also mean a
// page at the root of a server. A node must not get a request for that page: it
// would report a sender with a wrong label or key.
func (r *request) explanation(ctx context.Context, member string) (string, error) {
	if r.page != nil {
		return r.explainOnPage(ctx, member)
	}
	if _, _, noPort := net.SplitHostPort(r.args[0]); noPort != nil { // a node and HTTP have different default ports
		if text, err := r.explainOnPage(ctx, member); err == nil {
			return text, nil
		}
		return r.examineMember(ctx, member)
	}
	text, err := r.examineMember(ctx, member)
	switch {
	case errors.Is(err, errHTTP):
		return r.explainOnPage(ctx, member)
	case isUnreachable(err): // except through a proxy, perhaps
		if text, err := r.explainOnPage(ctx, member); err == nil {
			return text, nil
		}
	}
	return text, err
}

// explainOnPage treats the first argument as the URL of a status page.
func (r *request) explainOnPage(ctx context.Context, member string) (string, error) {
	if r.page == nil {
		if err := r.openPage(); err != nil {
			return "", err
		}
	}
	if _, err := r.page.view(ctx); err != nil {
		return "", err
	}
	return r.page.explain(ctx, member)
}

// examineMember explains the state of a member from the port of a node.
func (r *request) examineMember(ctx context.Context, member string) (string, error) {
	r.page = nil
	v, err := r.viewAtPort(ctx)
	if err != nil {
		return "", err
	}
	rows := slices.DeleteFunc(v.rows, func(m row) bool { return m.Name != member && m.Address != member })
	if len(rows) == 0 {
		return fmt.Sprintf("%s is not among the members of this node.\n", member), nil
	}
	if m := rows[0]; m.State == "left" {
		return fmt.Sprintf("%s has left, or was removed. Its address was %s.\n", m.Name, m.Address), nil
	}
	err = r.examineAll(ctx, rows[:1])
	m := rows[0]
	return fmt.Sprintf("%s is %s at %s.\n", m.Name, m.stateText(), m.Address), err
}
