package advertise

import (
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/core/sockets"
	"github.com/memberlist/memberlist/internal/core/swim"
)

const (
	// firstPause follows the first trial without a result. It is enough for a
	// restart. Each further pause is twice as long, up to maxPause.
	firstPause = 4 * time.Second
	// maxPause is also the time between two looks at the route to a member.
	maxPause = 5 * time.Minute
	// maxHosts limits the memory for members that have gone.
	maxHosts = 1 << 14
)

// survey applies rule 4 to one advertised address: it chooses the trials.
type survey struct {
	host    Host
	cluster cluster

	trial    *trial                   // nil if none is running
	reached  map[netip.Addr]bool      // hosts that have reached the address; their later outages must not move the node
	rejected map[netip.Addr]bool      // candidates that a member has not reached, even if it has gone since
	nextLook map[netip.Addr]time.Time // when any other host may be a witness again
	pause    time.Duration            // after the latest trial without a result
	resumeAt time.Time                // no trial begins earlier
	isOver   bool                     // the address is itself the result of a trial
}

func newSurvey(host Host, c cluster) survey {
	return survey{
		host: host, cluster: c,
		reached: make(map[netip.Addr]bool), rejected: make(map[netip.Addr]bool), nextLook: make(map[netip.Addr]time.Time),
	}
}

// check returns the address to which the node must move, or the zero Addr.
func (s *survey) check(n node) netip.Addr {
	if s.trial == nil && !s.isOver && !n.now.Before(s.resumeAt) {
		s.trial = s.nextTrial(n)
	}
	t := s.trial
	if t == nil {
		return netip.Addr{}
	}
	switch witness := t.witness.Addr.Addr(); t.round() {
	case undecided:
		return netip.Addr{}
	case allReach:
		return t.candidate
	case witnessReaches:
		s.reached[witness] = true
	case witnessIsSilent:
		s.nextLook[witness] = n.now.Add(s.nextPause())
	case memberIsSilent:
		s.resumeAt = n.now.Add(s.nextPause())
		s.nextLook[witness] = s.resumeAt
	case memberNeedsIt:
		s.rejected[t.candidate] = true
	}
	s.trial = nil
	return netip.Addr{}
}

// interrupt discards the running trial, because the host has lost the address.
func (s *survey) interrupt() {
	s.trial = nil
	s.forgetRoutes()
}

// forgetRoutes makes the survey look at the routes to the members again.
func (s *survey) forgetRoutes() { clear(s.nextLook) }

// nextPause returns the pause after a trial without a result.
func (s *survey) nextPause() time.Duration {
	s.pause = min(max(2*s.pause, firstPause), maxPause)
	return s.pause
}

// nextTrial looks at the routes to some members. It returns nil unless one of them
// starts at a candidate.
func (s *survey) nextTrial(n node) *trial {
	if max(len(s.reached), len(s.nextLook)) > maxHosts {
		clear(s.reached)
		clear(s.nextLook)
	}
	isDue := func(x swim.Member) bool {
		return !s.reached[x.Addr.Addr()] && !n.now.Before(s.nextLook[x.Addr.Addr()])
	}
	for _, x := range sampleLiving(s.cluster, isDue) {
		member := x.Addr.Addr()
		s.nextLook[member] = n.now.Add(maxPause)
		if source := s.host.SourceAddr(member); s.isCandidate(source, n.addr) && s.host.IsForeign(member) {
			return &trial{
				host: s.host, cluster: s.cluster, advertised: n.addr, candidate: source,
				witness: x, reports: make(map[netip.Addr]*report),
			}
		}
	}
	return nil
}

// isCandidate reports whether a local address may replace the advertised one. A
// public address never replaces a private one, which may be what protects the gossip.
func (s *survey) isCandidate(addr, advertised netip.Addr) bool {
	return addr != advertised && !s.rejected[addr] && sockets.ScopeOf(addr) >= max(sockets.Public, sockets.ScopeOf(advertised))
}
