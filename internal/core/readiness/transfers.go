package readiness

// This file follows the push/pulls that may bring the application's state.

// phase is the progress of a Transfer.
type phase uint8

const (
	dialing   phase = iota // the address may be silent, so the node does not wait for it
	requested              // the other node has accepted the stream, and has not begun to send
	arriving               // a state that may be the cluster's is being read or merged
	merging                // another one is being read or merged
	numPhases
)

// transfers is the number of transfers in each phase.
type transfers [numPhases]int

// isReceiving reports whether a state is being read or merged.
func (t *transfers) isReceiving() bool { return t[arriving]+t[merging] > 0 }

// A Transfer is a push/pull for which a node waits. It does so even if it has the
// state already, for two reasons. A new node of an earlier release or of
// hashicorp/memberlist counts as a holder, and is usually the first to answer. And
// the nodes of a first start may have loaded data from their disks.
type Transfer struct {
	phase     phase
	isAwaited bool // the node expects the state from it: see BeginTransfer
	counts    bool // it is a join with a holder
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
	m.transfers[dialing]++
	return &Transfer{isAwaited: isOwnJoin || m.facts.Others == 0}
}

// Connected records that the other node has accepted the stream.
func (m *Machine) Connected(t *Transfer) {
	if t.isAwaited {
		m.move(t, requested)
	}
}

// Arriving records that the other node has begun to send.
func (m *Machine) Arriving(t *Transfer) { m.receive(t, t.isAwaited) }

// Received records what the other node has sent. Only a join counts, because an
// application may ignore other push/pulls, or send less in them.
func (m *Machine) Received(t *Transfer, isJoin, isHolder bool) {
	t.counts = isJoin && isHolder
	m.receive(t, t.counts)
}

func (m *Machine) receive(t *Transfer, isExpected bool) {
	if isExpected {
		m.move(t, arriving)
	} else {
		m.move(t, merging)
	}
}

// EndTransfer records that the application has merged the state, or will not get
// it. It is the last call with t.
func (m *Machine) EndTransfer(t *Transfer, merged bool) {
	m.hasState = m.hasState || merged && t.counts
	m.transfers[t.phase]--
}

func (m *Machine) move(t *Transfer, to phase) {
	m.transfers[t.phase]--
	m.transfers[to]++
	t.phase = to
}
