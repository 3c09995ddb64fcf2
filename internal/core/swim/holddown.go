package swim

import "time"

// Hold-down. Suppose that the link of a node repeatedly fails in one direction:
// the node can send, but receives nothing for some time (a silence). Each time,
// the node is declared dead, and refutes its death when the link recovers. Such
// a node must delay its refutation until the link has worked for about as long
// as the latest silence lasted. This delay is the hold-down.
//
// There is no hold-down if the process was paused, or if the link has failed in
// both directions. Then the node must return at once. The node cannot
// distinguish these cases itself, because it receives nothing in any of them.
// So it announces itself during the silence with a new incarnation, and repeats
// the announcement when the silence ends. The incarnation at which the node was
// declared dead shows what has happened:
//
//   - The old incarnation: the first announcement was lost. So the node could
//     not send. The repeated announcement makes it alive again.
//   - The new incarnation: the first announcement has arrived. So the link has
//     failed in one direction only, and there is a hold-down.

// maxHoldDown is the maximum hold-down, in probe intervals. A link that has
// worked for so long is stable again, however long it had failed.
const maxHoldDown = 30

// holdDown is the state of the hold-down, and the refutation that it delays.
type holdDown struct {
	timer
	at      instant       // when this node announced itself during the latest silence
	tested  instant       // when the link was first tested in the latest silence
	silence time.Duration // duration of the latest silence in which the link had failed
	until   instant       // end of the hold-down

	pending bool   // a refutation waits for the end of the hold-down
	accused uint32 // the incarnation at which this node was declared dead
	from    string // the accuser
}

// announces reports whether this node is to announce itself in the silence that
// began at the given time. It does so once.
func (h *holdDown) announces(began, now instant) bool {
	if h.pending || h.at > began {
		return false
	}
	h.at = now
	return true
}

// noteTest records a ping that tests the link in the silence that began at the
// given time.
func (h *holdDown) noteTest(began, now instant) {
	if h.tested <= began {
		h.tested = now
	}
}

// silenceEnds is called when a message arrives after a silence. If a test was not
// answered within timeout, the link has failed, and the hold-down begins. unit is
// the probe interval. The result is true if the announcement is to be repeated.
func (h *holdDown) silenceEnds(began, now instant, timeout, unit time.Duration) (repeat bool) {
	if h.at <= began && !h.pending {
		return false
	}
	if h.tested > began && now > h.tested.after(timeout) {
		h.silence = time.Duration(now - began)
		margin := multiply(unit, silenceLimit, 1) // the time after which the next silence is detected
		h.until = now.after(min(h.silence+margin, multiply(unit, maxHoldDown, 1)))
	}
	return !h.pending
}

// listedAlive is called when another member lists this node as alive at its latest
// incarnation. The hold-down ends, because a later death is not a result of the
// silence.
func (h *holdDown) listedAlive() {
	if !h.pending {
		h.until = 0
	}
}

// lasts reports whether the refutation of a death must wait.
func (h *holdDown) lasts(now instant) bool { return now < h.until }

// coversSuspicions reports whether a suspicion is treated like a death. It is if
// the latest silence was longer than the shortest suspicion: other members may
// have declared this node dead during the silence, and a member that receives
// this death in a push/pull broadcasts it as a suspicion.
func (h *holdDown) coversSuspicions(shortest time.Duration) bool { return h.silence > shortest }

// postpone remembers a claim whose refutation waits. It reports whether it is the
// first one.
func (h *holdDown) postpone(accused uint32, accuser string) (first bool) {
	first = !h.pending
	h.pending, h.accused, h.from = true, max(h.accused, accused), accuser
	return first
}

// holdsDown reports whether the refutation of a death or a suspicion must wait,
// and remembers the claim if so.
func (m *Machine) holdsDown(accused uint32, accuser string, suspected bool) bool {
	h := &m.holdDown
	shortest, _, _ := m.params.suspicionBounds(len(m.table.order))
	if !h.lasts(m.clock.now) || suspected && !h.coversSuspicions(shortest) {
		return false
	}
	if h.postpone(accused, m.nameOf(accuser)) {
		m.timers.set(&h.timer, h, m.clock.now.after(m.params.unit()))
	}
	return true
}

// holdDownDue sends the pending refutation if the hold-down is over. It is dropped
// if this node has left, or has already announced a higher incarnation.
func (m *Machine) holdDownDue() {
	switch h := &m.holdDown; {
	case m.HasLeft() || m.self.incarnation > h.accused:
		h.pending = false
	case h.lasts(m.clock.now), m.silent(): // the end of a new silence extends the hold-down
		m.timers.set(&h.timer, h, m.clock.now.after(m.params.unit()))
	default:
		h.pending = false
		m.refute(h.accused, h.from)
	}
	m.reportComeback()
}
