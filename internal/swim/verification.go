package swim

import (
	"slices"
	"time"
)

// Verification. A suspicion lasts long because the accuser may be wrong, and
// because the suspect may recover. If both are unlikely, the suspicion can be
// shorter. So a few random members (see numReacting) ask each new suspect, too.
// One that gets no answer becomes an accuser. If the suspect's host refuses the
// stream ping, the suspect's process has ended. Then the suspicion is shorter if
// there are at least three accusers.
//
// Sweep. When a rack fails, random probes find its members one after another.
// So a node asks several members at once in three cases: it learns of many
// suspicions within a short time, two probes in a row had no answer, or a probe
// had neither an answer nor a nack. In the last case either this node's own
// network has failed, or so many members that no helper was alive. A member that
// answers the sweep becomes a helper for those that do not. As long as most
// members do not answer, the next sweep asks twice as many.
const (
	// maxChecks is the maximum number of suspects that this node asks at the
	// same time. Further ones are not asked, to save packets.
	maxChecks = 8
	// quorum is the number of accusers, including this node, that a shorter
	// suspicion requires. In a cluster with fewer possible accusers, all of
	// them are required.
	quorum = 3
	// A suspect is asked ProbeTimeout/checkDelayParts after the suspicion. A
	// suspect that is alive has usually refuted by then.
	checkDelayParts = 10
)

// verification asks members that are suspect or may have failed.
type verification struct {
	*asks
	sweep sweep
}

// sweep is the next sweep.
type sweep struct {
	timer
	latest     instant // time of the latest suspicion
	suspicions int     // number of recent suspicions
	last       instant // time of the latest sweep
	size       int     // number of members asked in it
	missed     int     // number of these that have not answered
	accused    int     // number of these that are suspected now
}

// searchTime returns how long a node is searched by indirect pings and a stream
// ping: 6/5 of ProbeTimeout. This is long enough for the nacks, which come after
// 4/5 of ProbeTimeout.
func (p *Params) searchTime() time.Duration { return multiply(p.ProbeTimeout, 6, 5) }

// quorumFor returns the number of accusers that can shorten the suspicion of a
// member; 0 means that it must not be shortened.
func (v *verification) quorumFor(x *member) int {
	accusers := v.table.present - 1 // all members except the suspect may become accusers
	r := v.records.find(x.Name)
	if accusers < 2 || !v.params.enabled(Verification) || r != nil && r.alarm > v.clock.now {
		return 0
	}
	return min(quorum, accusers)
}

// check decides whether this node asks a new suspect, too. It does so a moment
// later, because a refutation may be on its way.
func (v *verification) check(x *member) {
	if x.suspicion.quorum == 0 || x.suspicion.accusers[0] == v.self.Name || v.HasLeft() || v.probes(x) ||
		v.count(toVerify) >= maxChecks || !v.chosenToReact() {
		return
	}
	a := v.add(toVerify, x, x.Identity, v.params.searchTime())
	v.timers.set(&a.timer, a, v.clock.now.after(v.params.ProbeTimeout/checkDelayParts))
}

// probes reports whether the current probe is of that member.
func (as *asks) probes(x *member) bool { return as.probe != nil && as.probe.target == x }

// begin asks a suspect in all ways at once, unless it has refuted.
func (v *verification) begin(a *ask) {
	x := a.target
	if x.suspicion == nil || x.incarnation != a.incarnation || v.table.find(a.identity.Name) != x {
		v.end(a)
		return
	}
	if !v.params.ProbeByStream {
		v.out.Packets = append(v.out.Packets, Packet{To: x.target(), Body: v.encodePing(a.seq, x.Name), Extra: v.encodeState(x)})
	}
	v.widen(a)
}

// noteSuspicion counts a new suspicion, and schedules a sweep if there are many.
func (v *verification) noteSuspicion() {
	s := &v.sweep
	if v.clock.since(s.latest) >= churnGap {
		s.suspicions = 0
	}
	s.latest = v.clock.now
	if s.suspicions++; s.suspicions >= v.table.churnSize() {
		v.scheduleSweep()
	}
}

func (v *verification) scheduleSweep() {
	s := &v.sweep
	if s.isSet() || !v.params.enabled(Sweep) {
		return
	}
	pause := 1
	if s.accused == 0 { // the previous sweep was in vain
		pause += s.size / 4
	}
	at := v.clock.now.after(v.params.ProbeTimeout / checkDelayParts)
	v.timers.set(&s.timer, s, max(at, s.last.after(v.params.intervals(pause))))
}

// run asks several random members at once.
func (v *verification) run() {
	s := &v.sweep
	if v.HasLeft() {
		return
	}
	if 2*s.missed < s.size || s.size == 0 {
		s.size = numReacting / 2
	}
	s.size *= 2
	s.suspicions, s.missed, s.accused, s.last = 0, 0, 0, v.clock.now
	v.emit(Event{Kind: Swept})
	for _, x := range slices.Clone(v.sample(s.size, nil, isAlive)) {
		if !v.probes(x) {
			a := v.add(toVerify, x, x.Identity, v.params.searchTime())
			a.sweeps = true
			v.ping(a, nil, v.params.ProbeTimeout/2)
		}
	}
}

// shorten limits the timeout of a suspicion after this node has asked the
// suspect itself. refused is true if the suspect's host has refused a
// connection. Otherwise the timeout is not limited, unless
// Params.SuspicionFloor is set.
func (s *suspicion) shorten(p *Params, refused bool) {
	limit := p.SuspicionFloor // 0: none
	// In this time the process of the suspect can restart and refute.
	if restart := multiply(p.unit(), max(4, p.SuspicionMult), 2); refused && (limit <= 0 || restart < limit) {
		limit = restart
	}
	if s.quorum > 0 && limit > 0 && (s.checked == 0 || limit < s.checked) {
		s.checked = limit
	}
}
