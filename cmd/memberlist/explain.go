package main

import (
	"context"
	"errors"
	"fmt"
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
		defer r.advise()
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
// first argument is the address of a node. It tries HTTP first, because an HTTP
// server would wait for the rest of any other request.
func (r *request) explanation(ctx context.Context, member string) (string, error) {
	isPage := r.page != nil
	if !isPage {
		if err := r.openPage(); err != nil {
			return r.examineMember(ctx, member)
		}
	}
	_, err := r.page.look(ctx)
	switch {
	case err == nil:
		return r.page.explain(ctx, member)
	case isPage || errors.Is(err, errNoPage):
		return "", err
	}
	return r.examineMember(ctx, member)
}

// examineMember explains the state of a member from the port of a node.
func (r *request) examineMember(ctx context.Context, member string) (string, error) {
	r.page = nil
	v, err := r.lookAtNode(ctx)
	if err != nil {
		return "", err
	}
	rows := slices.DeleteFunc(v.rows, func(m row) bool { return m.Name != member && m.Address != member })
	if len(rows) == 0 {
		return fmt.Sprintf("%s is not among the members of this node.\n", member), nil
	}
	err = r.examineAll(ctx, rows[:1])
	m := rows[0]
	return fmt.Sprintf("%s is %s at %s.\n", m.Name, m.stateText(), m.Address), err
}
