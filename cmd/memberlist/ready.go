package main

// This file has the command ready, a health check for images without curl.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/memberlist/memberlist/internal/util/text"
)

// readyAdvice is for an argument that may be the address of a node.
const readyAdvice = "The gossip port does not tell whether a node is ready. Pass the URL of its status page, such as HOST:8080/debug/members/."

// readiness is a node's answer to a readiness probe.
type readiness struct {
	Ready bool `json:"ready"`
	// A ready node has a reason if it serves although its health check fails.
	Reason string `json:"reason,omitempty"`
}

// String returns the answer as a line that a terminal can show.
func (r readiness) String() string {
	line := "not ready"
	if r.Ready {
		line = "ready"
	}
	if r.Reason != "" {
		line += ": " + text.Printable(r.Reason)
	}
	return line
}

// ready fails unless the node of a status page is ready.
func ready(ctx context.Context, r *request) error {
	// Other servers answer a readiness probe, too.
	if _, err := r.page.viewByAnyWay(ctx); err != nil {
		return withHint(err, readyHint(err, r.args[0]))
	}
	answer, err := r.page.readiness(ctx)
	switch {
	case err != nil:
		return err
	case r.json:
		err = printJSON(r.out, answer)
	case answer.Ready:
		err = printLines(r.out, answer.String())
	}
	if !answer.Ready {
		return errors.New(answer.String())
	}
	return err
}

// readyHint is pageHint for a command that cannot use the port of a node.
func readyHint(err error, arg string) string {
	hint := pageHint(err)
	isBareHost := !strings.ContainsAny(arg, ":/") // other commands add the gossip port
	if hint == noHTTPHint || isBareHost {
		return readyAdvice
	}
	return hint
}

// readiness asks the route /ready. The field "ready" in the page's JSON is no
// substitute: it ignores whether a node of package cluster serves. viewByAnyWay
// must have succeeded before.
func (p *page) readiness(ctx context.Context) (readiness, error) {
	body, err := p.getBy(ctx, p.ways[0], "ready", nil)
	var status *statusError
	if errors.As(err, &status) && status.code == http.StatusServiceUnavailable {
		// Release 0.1.0 gives no reason. Any other text is from a proxy.
		if word, reason, _ := strings.Cut(status.line, ": "); word == "not ready" {
			return readiness{Reason: reason}, nil
		}
	}
	if err != nil {
		return readiness{}, err
	}
	word, reason, _ := strings.Cut(strings.TrimSpace(string(body)), ": ")
	if word != "ready" { // a proxy may have led to another route
		return readiness{}, fmt.Errorf("%s answers the readiness probe with other data", p.url.Redacted())
	}
	return readiness{Ready: true, Reason: reason}, nil
}
