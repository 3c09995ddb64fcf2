package readiness

// This file follows the push/pulls that may bring the application's state.

import (
	"net/netip"
	"slices"
)

// phase is the progress of a Transfer.
type phase uint8

const (
	dialing   phase = iota // the address may be silent, so the node does not wait for it
	requested              // the other node has accepted the stream, and has not begun to send
	arriving               // a state that may be the cluster's is being read or merged
	merging                // another one is being read or merged
)

// transfers are those in progress.
type transfers []*Transfer

// has reports whether a transfer is in a phase.
func (ts transfers) has(p phase) bool {
	return slices.ContainsFunc(ts, func(t *Transfer) bool { return t.phase == p })
}

// isRequestedFrom reports whether the node at an address has yet to answer a request.
func (ts transfers) isRequestedFrom(addr netip.AddrPort) bool {
	return slices.ContainsFunc(ts, func(t *Transfer) bool { return t.phase == requested && t.with == addr })
}

// isReceiving reports whether a state is being read or merged.
func (ts transfers) isReceiving() bool { return ts.has(arriving) || ts.has(merging) }

// A Transfer is a push/pull for which a node waits. It does so even if it has the
// state already, for two reasons. A new node of hashicorp/memberlist counts as a
// holder, and is usually the first to answer. And the nodes of a first start may
// have loaded data from their disks.
type Transfer struct {
	phase     phase
	with      netip.AddrPort // the address that has accepted the stream
	isAwaited bool           // the node expects the state from it: see BeginTransfer
	counts    bool           // it is a join with a holder
}

// BeginTransfer records that a push/pull begins. It returns nil if the node does
// not wait for it: otherwise overlapping ones could delay it for ever.
//
// The node expects the state from its own joins, and from any push/pull while it is
// alone. If it has members, it asks them instead: their periodic push/pulls can
// overlap for ever on a slow link.
func (m *Machine) BeginTransfer(isOwnJoin bool) *Transfer {
	if v := &m.verdict; v.Ready() || v.State == Loading && m.hasState {
		return nil
	}
	t := &Transfer{phase: dialing, isAwaited: isOwnJoin || m.facts.Others == 0}
	m.transfers = append(m.transfers, t)
	return t
}

// Connected records that the other node has accepted the stream.
func (m *Machine) Connected(t *Transfer, with netip.AddrPort) {
	if t.isAwaited {
		t.phase, t.with = requested, with
	}
}

// Arriving records that the other node has begun to send.
func (m *Machine) Arriving(t *Transfer) { t.receive(t.isAwaited) }

// Received records what the other node has sent. Only a join counts, because an
// application may ignore other push/pulls, or send less in them.
func (m *Machine) Received(t *Transfer, isJoin, isHolder bool) {
	t.counts = isJoin && isHolder
	t.receive(t.counts)
}

func (t *Transfer) receive(isExpected bool) {
	if isExpected {
		t.phase = arriving
	} else {
		t.phase = merging
	}
}

// EndTransfer records that the application has merged the state, or will not get
// it. It is the last call with t.
func (m *Machine) EndTransfer(t *Transfer, merged bool) {
	m.hasState = m.hasState || merged && t.counts
	m.missedState = m.missedState || !merged && t.counts
	if t.phase == requested && m.lacksState() {
		m.survey.peer(Peer{Addr: t.with}).hangs = true
	}
	m.transfers = slices.DeleteFunc(m.transfers, func(other *Transfer) bool { return other == t })
}

// onlyRetries reports whether requests are open, and all went to nodes that seem to hang.
// A strict node relies on no such guess.
func (m *Machine) onlyRetries() bool {
	mayBeAnswered := func(t *Transfer) bool {
		p := m.survey.byAddr[t.with]
		return t.phase == requested && (p == nil || !p.hangs)
	}
	return !m.isStrict && m.transfers.has(requested) && !slices.ContainsFunc(m.transfers, mayBeAnswered)
}

// Denied records that the node has answered a question with Lacks. The other node may
// found a cluster because of that.
func (m *Machine) Denied() { m.hasDenied = true }

// mergesNews reports whether the members may lack a state that the node merges now. That
// happens if they have just founded a cluster with it, and a holder joins it.
func (m *Machine) mergesNews() bool {
	isJoinedByHolder := slices.ContainsFunc(m.transfers, func(t *Transfer) bool { return t.counts && !t.isAwaited })
	return isJoinedByHolder && (m.hasDenied || !m.founded.IsZero())
}
