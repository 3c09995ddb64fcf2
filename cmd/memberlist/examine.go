package main

// A node's port tells the state of each member, but not its cause. So the
// program asks the members itself. What it sees holds for the host on which it
// runs.

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/task"
)

const (
	// pingsAtOnce is the maximum number of members that are pinged at the
	// same time. Their acks fit into the usual receive buffer of a socket.
	pingsAtOnce = 256
	// pingWait is how long a member in a list may take to answer a ping: more
	// than a round trip between continents, but the list appears soon.
	pingWait = time.Second
	// maxExamined is the maximum number of members whose cause is looked for.
	// Each of them sends its whole table. If more have failed, they usually
	// share a cause.
	maxExamined = 16
)

// pageAdvice says how to find what the port of a node does not tell.
const pageAdvice = `The port of a node does not tell its problems, or earlier failures. For these, read its log, or
pass the URL of its status page, such as HOST:8080/debug/members/.
`

// examineAll sets the round-trip times of members, and the causes of those that
// have failed or do not answer.
func (r *request) examineAll(ctx context.Context, rows []row) error {
	p, err := r.pinger()
	if err != nil {
		return err
	}
	var running, failed, silent []*row
	for i := range rows {
		if rows[i].State != "left" {
			running = append(running, &rows[i])
		}
	}
	task.ForEach(running, pingsAtOnce, func(_ int, m *row) {
		answer, _ := p.ping(ctx, m.Address, m.Name, min(r.timeout, pingWait))
		m.RTT = answer.rtt
	})
	for _, m := range running {
		if m.hasFailed() {
			failed = append(failed, m)
		} else if m.RTT == 0 {
			silent = append(silent, m)
		}
	}
	examined := append(failed, silent...)
	task.ForEach(examined[:min(len(examined), maxExamined)], pingsAtOnce, func(_ int, m *row) { m.Cause = r.cause(ctx, m) })
	return nil
}

// cause returns why a member that was pinged has failed or has not answered.
func (r *request) cause(ctx context.Context, m *row) string {
	if m.RTT > 0 {
		return "it answers this host, so a link to other members is cut, or it has just returned"
	}
	if err := r.connect(ctx, m.Address); err != nil {
		if addr, _ := netip.ParseAddrPort(m.Address); addr.Addr().IsLoopback() && !r.isLocal() {
			return "it advertises a loopback address, which only its own host reaches"
		}
		sentence := dialHint(err)
		return strings.ToLower(sentence[:1]) + strings.TrimSuffix(sentence[1:], ".")
	}
	ctx, cancel := r.diagnosisContext(ctx)
	defer cancel()
	nodes, err := memberlist.FetchMembers(ctx, r.conf, m.Address)
	isMember := func(n *memberlist.Node) bool {
		return n.Name == m.Name && n.Address() == m.Address && n.State == memberlist.StateAlive
	}
	switch {
	case isTimeout(err):
		return "its host accepts connections, but the process does not answer: it is paused or overloaded"
	case errors.As(err, new(*memberlist.RemoteError)):
		return "the process at its address answers: " + err.Error()
	case err != nil:
		return "the process at its address has another key or label, or is no node"
	case !slices.ContainsFunc(nodes, isMember):
		return "another node has its address"
	case r.conf.Transport != nil:
		return "" // the ping was only late
	}
	return "it answers over TCP only: UDP is blocked between this host and it"
}

// isLocal reports whether the node that was asked runs on this host.
func (r *request) isLocal() bool {
	addr, _, _ := r.hostPort()
	parsed, _ := netip.ParseAddrPort(addr)
	host, _, _ := strings.Cut(addr, ":")
	return parsed.Addr().IsLoopback() || address.IsLocalhost(host)
}
