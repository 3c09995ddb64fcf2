package swim

import (
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// suspicion states why and since when a member is suspected. If the member does
// not refute before the timeout, it is declared dead. The timeout starts long,
// because a single accuser may be faulty itself. Each further accuser shortens
// it (Lifeguard, section IV-B).
type suspicion struct {
	timer
	began    instant
	min, max time.Duration
	need     int      // number of further accusers that reduce the timeout to min
	accusers []string // the first one began the suspicion

	// If this node has asked the suspect itself, and there are enough accusers,
	// the timeout is at most checked.
	checked time.Duration // 0: this node has not asked it, or its answer is no reason for a shorter timeout
	enough  int           // number of accusers that this requires, including this node; 0: checked is never set

	refused    bool   // the host of the suspect has refused a connection: its process has ended
	accepted   bool   // the host has accepted a connection: see node.mayBlock
	ended      bool   // see wire.Suspect.Ended
	declaredBy string // who takes it for dead, while this node asks it (see Machine.askBeforeDeath)
}

// timeout returns the total time of the suspicion for the current accusers. self
// is the name of this node, which counts as an accuser when it has checked the
// suspect. The formula is that of Lifeguard, section IV-B.
func (s *suspicion) timeout(self string) time.Duration {
	limit := s.min
	if s.need > 0 {
		share := math.Log(float64(min(s.confirmations(), s.need))+1) / math.Log(float64(s.need)+1)
		limit = max(s.min, s.max-time.Duration(share*float64(s.max-s.min)))
	}
	accusers := len(s.accusers)
	if !slices.Contains(s.accusers, self) {
		accusers++
	}
	if s.checked > 0 && accusers >= s.enough {
		return min(limit, s.checked)
	}
	return limit
}

// expired reports whether the timeout is over.
func (s *suspicion) expired(now instant, self string) bool {
	return now >= s.began.after(s.timeout(self))
}

// due returns the end of the timeout or, if that is earlier, the next time to ask
// the suspect: whenever the shortest timeout has passed again.
func (s *suspicion) due(now instant, self string) instant {
	end := s.began.after(s.timeout(self))
	if s.min <= 0 {
		return end
	}
	return min(end, now.after(s.min-s.age(now)%s.min))
}

// confirmations returns the number of accusers beyond the first, or 0 for nil.
func (s *suspicion) confirmations() int {
	if s == nil {
		return 0
	}
	return len(s.accusers) - 1
}

// accepts reports whether an accuser is a new one that can still shorten the
// suspicion.
func (s *suspicion) accepts(accuser string) bool {
	return s.confirmations() < max(s.need, s.enough-1) && !slices.Contains(s.accusers, accuser)
}

// age returns how long the suspicion has lasted, or 0 for nil.
func (s *suspicion) age(now instant) time.Duration {
	if s == nil {
		return 0
	}
	return time.Duration(now - s.began)
}

// scheduleDeath sets the time at which a suspect is asked again or declared dead.
func (m *Machine) scheduleDeath(x *member) {
	m.timers.set(&x.suspicion.timer, x, x.suspicion.due(m.clock.now, m.self.Name))
}

// suspicionDue asks a suspect for the last time, or declares it dead. A node that
// is isolated for long does neither, see loseContact.
func (m *Machine) suspicionDue(x *member) {
	switch {
	case m.mayMissRefutations():
		m.timers.set(&x.suspicion.timer, x, m.clock.now.after(m.params.unit()))
	case x.suspicion.expired(m.clock.now, m.self.Name):
		m.markDead(x, &wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: m.self.Name})
	default:
		m.askBeforeDeath(x, m.self.Name)
		m.scheduleDeath(x)
	}
}

// fallbackUnit replaces the probe interval if probing is disabled. Such a node
// still receives suspicions from others, and the suspect needs time to refute.
const fallbackUnit = time.Second

// maxSuspicion limits the timeout to values that a float64 represents precisely
// enough.
const maxSuspicion = time.Duration(1) << 60

// unit returns the probe interval, or its substitute if probing is disabled.
func (p *Params) unit() time.Duration {
	if p.ProbeInterval <= 0 {
		return fallbackUnit
	}
	return p.ProbeInterval
}

// intervals returns the duration of n probe intervals.
func (p *Params) intervals(n int) time.Duration { return multiply(p.unit(), n, 1) }

// suspicionBounds returns the minimum and maximum timeout with n members, and
// the number of further accusers that reduce the timeout to the minimum. The
// formulas are those of hashicorp/memberlist.
func (p *Params) suspicionBounds(n int) (shortest, longest time.Duration, need int) {
	scale := max(1, math.Log10(max(1, float64(n))))
	// The factor is truncated to three decimals.
	shortest = multiply(p.intervals(p.SuspicionMult), int(scale*1000), 1000)
	longest = min(multiply(shortest, p.SuspicionMaxTimeoutMult, 1), maxSuspicion)
	need = p.SuspicionMult - 2
	if need < 1 || n-2 < need { // there are too few members besides the suspect and its first accuser
		return shortest, shortest, 0
	}
	return shortest, longest, need
}
