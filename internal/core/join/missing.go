package join

// This file counts the seeds at which no member runs.

import (
	"net/netip"
	"slices"
)

// unknownSeeds stands for the seeds of a source that has failed or not yet answered.
const unknownSeeds = "the addresses that the source fails to return"

// MissingSeeds returns the seeds of the polled sources that lead to no member, and the
// number of all their seeds, including this node. Each address of a host name is a
// seed. A name without an address counts as one, and so does a failure of a source.
func (j *Joiner) MissingSeeds() (missing []string, total int) {
	members := j.Node.Addresses()
	j.mu.Lock()
	defer j.mu.Unlock()
	isPresent := make(map[string]bool)
	for _, s := range j.sources {
		if s.kind == polled {
			s.notePresence(isPresent, members, j.status.Self.Addr())
		}
	}
	for text, ok := range isPresent {
		if !ok {
			missing = append(missing, text)
		}
	}
	slices.Sort(missing)
	return missing, len(isPresent)
}

// notePresence adds the seeds of a source to isPresent.
func (s *source) notePresence(isPresent map[string]bool, members map[netip.AddrPort]bool, self netip.Addr) {
	if s.gap != nil || s.latest != nil && s.latest.sourceErr != nil || s.latest == nil && s.answeredAt.IsZero() {
		isPresent[unknownSeeds] = false
	}
	for _, x := range s.seeds.list {
		d := x.describe(self)
		if len(d.Addrs) == 0 && !d.IsInvalid {
			isPresent[d.Text] = false
		}
		for _, addr := range inOneFamily(d.Addrs, self) {
			isPresent[addr.String()] = members[addr] || slices.Contains(x.joined, addr)
		}
	}
}

// inOneFamily returns the addresses in the family of self, or all if there are none.
// Both families of a host name lead to the same hosts.
func inOneFamily(addrs []netip.AddrPort, self netip.Addr) []netip.AddrPort {
	own := slices.DeleteFunc(slices.Clone(addrs), func(addr netip.AddrPort) bool { return addr.Addr().Is4() != self.Is4() })
	if len(own) == 0 {
		return addrs
	}
	return own
}
