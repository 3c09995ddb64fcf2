package swim

import (
	"net/netip"
	"time"
)

// The first incarnation. A process that restarts does not know the incarnation
// of its predecessor. If it began at 1, members could list it before it has
// refuted the predecessor's leave message, which would then remove it. So it
// begins at the number of seconds on its clock, above all such claims.
//
// That fails if the clock has gone back, or if the predecessor has used more
// than one incarnation per second of its life. The process then refutes these
// claims when it hears them, as hashicorp/memberlist does after each restart.
//
// A second process with the name of a living member has the higher incarnation,
// too: see elder.
const (
	// incarnationEpoch is the year 2000 in Unix time. The clock of
	// testing/synctest begins there, so a test sees large incarnations only if
	// it sleeps first.
	incarnationEpoch = 946684800
	// incarnationPeriod is 51 years. It leaves a quarter of the incarnations
	// for updates and refutations, whatever the clock shows.
	incarnationPeriod = maxHonest / 4 * 3
)

// IncarnationAt returns the first incarnation of a process that starts at the
// given time.
func IncarnationAt(start time.Time) uint32 {
	return 1 + uint32(max(0, start.Unix()-incarnationEpoch)%incarnationPeriod)
}

// elder is an older process that was claimed to have the name of this node. If
// it lives, the members list it, and would apply our leave message to it. If it
// has ended, they need that message. So Leave asks it.
//
// A younger process needs no such care, because its incarnation is higher.
type elder struct {
	timer               // set while Leave waits for its answer
	claim       *claim  // nil if there is no such process
	silentAt    instant // when it counts as ended; 0 if it has answered all pings
	incarnation uint32  // that of this node, while Leave waits
}

// noteElder handles an alive claim about our name. One with our address may mean
// that the elder has ended. It is asked now, so that Leave need not wait.
func (m *Machine) noteElder(c *claim) {
	switch e := &m.elder; {
	case c.Addr == m.self.Addr:
		if e.claim != nil && e.silentAt == 0 {
			m.askOwnRival(&e.claim.Identity)
		}
	case c.incarnation <= m.params.FirstIncarnation && !m.hadAddress(m.self, c):
		if !e.has(c.Addr) {
			e.silentAt = 0
		}
		e.claim = c.kept()
	}
}

// has reports whether the elder has that address.
func (e *elder) has(addr netip.AddrPort) bool { return e.claim != nil && e.claim.Addr == addr }

// noteDeath forgets the elder if a dead or leave message is about it.
func (e *elder) noteDeath(incarnation uint32) {
	if e.claim != nil && incarnation >= e.claim.incarnation {
		e.claim = nil
	}
}

// awaitElder asks the elder, and reports whether the leave message must wait for
// the result. Until then this node has the incarnation 0, which members ignore.
func (m *Machine) awaitElder() bool {
	e := &m.elder
	if e.claim == nil || e.silentAt != 0 && e.silentAt <= m.clock.now {
		return false
	}
	m.askOwnRival(&e.claim.Identity)
	e.incarnation, m.self.incarnation = m.self.incarnation, 0
	m.timers.set(&e.timer, e, e.silentAt)
	return true
}

// elderAnswered lets a waiting leave message go out with the incarnation 0.
func (m *Machine) elderAnswered() {
	m.elder.silentAt = 0
	if m.elder.isSet() {
		m.timers.clear(&m.elder.timer)
		m.announceLeave()
	}
}

// elderSilent lets the leave message go out with the true incarnation.
func (m *Machine) elderSilent() {
	m.self.incarnation = max(m.self.incarnation, m.elder.incarnation)
	m.announceLeave()
}
