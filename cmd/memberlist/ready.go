package main

// This file has the command ready, a health check for images without curl.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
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

// ready fails unless the node at a URL is ready.
func ready(ctx context.Context, r *request) error {
	answer, err := byAnyWay(ctx, r.page, r.page.readinessBy)
	switch {
	case err != nil:
		return withHint(err, readyHint(err, r.args[0]))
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

// readinessBy is askReadyRoute, but the failure of a program's own probe is final.
// Otherwise a status page at the root would overrule it: that page also answers
// /ready/ready.
func (p *page) readinessBy(ctx context.Context, w way) (*readiness, error) {
	answer, err := p.askReadyRoute(ctx, w)
	if status, ok := errors.AsType[*statusError](err); ok {
		status.isFinal = p.isProbeFailure(status.code)
	}
	return answer, err
}

// isProbeFailure reports whether a status may be the failure of a probe at the
// page's URL. A probe may have any name, such as /readyz. But unless its name is
// /ready, most client errors may instead be from a proxy that refuses queries.
func (p *page) isProbeFailure(code int) bool {
	if p.endsWithReady() {
		return code >= http.StatusBadRequest && code != http.StatusNotFound
	}
	return code >= http.StatusInternalServerError || code == http.StatusTooManyRequests
}

func (p *page) endsWithReady() bool { return path.Base(p.url.Path) == "ready" }

// askReadyRoute asks the route /ready. The field "ready" in the page's JSON is no
// substitute: it ignores whether a node of package cluster serves.
func (p *page) askReadyRoute(ctx context.Context, w way) (*readiness, error) {
	// A URL that does not name the probe must be that of a status page. Otherwise a
	// mistyped path could lead to an unrelated probe.
	if !p.endsWithReady() {
		if _, err := p.viewBy(ctx, w); err != nil {
			return nil, err
		}
	}
	body, err := p.getBy(ctx, w, "ready", nil)
	var status *statusError
	if errors.As(err, &status) && status.code == http.StatusServiceUnavailable {
		// Release 0.1.0 gives no reason. Any other text is from a proxy.
		if word, reason, _ := strings.Cut(status.line, ": "); word == "not ready" {
			return &readiness{Reason: reason}, nil
		}
	}
	if err != nil {
		return nil, err
	}
	word, reason, _ := strings.Cut(strings.TrimSpace(string(body)), ": ")
	if word != "ready" {
		return nil, fmt.Errorf("%s %w: it answers the readiness probe with other data", p.url.Redacted(), errNoPage)
	}
	return &readiness{Ready: true, Reason: reason}, nil
}
