package join

// This file decides when a forwarder is tried again. Behind a load balancer,
// another cluster may answer next time, and behind a NAT another process.

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// recheckAfter is how long a forwarder is left out if nothing happens.
	recheckAfter = time.Hour
	// maxRechecks is the number of forwarders that a young source tries again in
	// one attempt. That covers a usual list of seeds. If each member has a second
	// address, trying all would cost the cluster N² connections in each round.
	maxRechecks = 3
)

// forwarders are addresses that have led to this node's cluster, but that no member
// advertises. The zero value is empty. It is safe for concurrent use.
type forwarders struct {
	mu      sync.Mutex // no other lock is acquired while it is held
	triedAt map[netip.AddrPort]time.Time
}

func (f *forwarders) add(addr netip.AddrPort) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.triedAt == nil {
		f.triedAt = make(map[netip.AddrPort]time.Time)
	}
	now := time.Now()
	maps.DeleteFunc(f.triedAt, func(_ netip.AddrPort, at time.Time) bool { return now.Sub(at) >= recheckAfter })
	f.triedAt[addr] = now
}

func (f *forwarders) has(addr netip.AddrPort) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.triedAt[addr]) < recheckAfter
}

func (f *forwarders) remove(addr netip.AddrPort) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.triedAt, addr)
}

// removeOldest removes the maxRechecks candidates that were tried longest ago. It
// reorders candidates.
func (f *forwarders) removeOldest(candidates []netip.AddrPort) {
	f.mu.Lock()
	defer f.mu.Unlock()
	slices.SortStableFunc(candidates, func(a, b netip.AddrPort) int { return f.triedAt[a].Compare(f.triedAt[b]) })
	for _, addr := range candidates[:min(len(candidates), maxRechecks)] {
		delete(f.triedAt, addr)
	}
}

// isDualStack reports whether a member advertises an address of a host name in the
// other family than addr. Both families lead to the same hosts, so addr is no load
// balancer, and a new process there is found at the advertised address.
func isDualStack(addr netip.AddrPort, ofName []netip.AddrPort, members map[netip.AddrPort]bool) bool {
	return slices.ContainsFunc(ofName, func(other netip.AddrPort) bool {
		return other.Addr().Is4() != addr.Addr().Is4() && members[other]
	})
}

// forgetForwarders forgets all forwarders of the source, also those that attempts
// in progress will add.
func (s *source) forgetForwarders() { s.forwarders.Store(new(forwarders)) }

// doubtForwarders is called when the member at addr has departed. Any forwarder may
// have led to it.
func (s *source) doubtForwarders(addr netip.AddrPort) {
	s.forwarders.Load().remove(addr)
	switch {
	case s.kind == called: // JoinMissing must count each address that is missing now
		s.forgetForwarders()
	case s.kind == polled && len(s.seeds.toRecheck()) > 0:
		s.resetPause()
	}
}

// recheckForwarders selects the forwarders that the next regular attempt tries again.
func (j *Joiner) recheckForwarders(s *source, f *facts) {
	switch {
	case f.manyDeparted: // the members that would share the search may be gone
		s.forgetForwarders()
	case f.isYoung(), f.halfLost && s.kind == remembered:
		s.forwarders.Load().removeOldest(shuffled(s.seeds.toRecheck(), j.Rand))
	}
}
