package readiness

// This file keeps the seeds of a node that is not ready, and which of them have
// answered.

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// A List identifies where seeds come from: the calls of Join, or a polled source.
type List int

// Calls is the List of Join and JoinMissing. Those of sources are higher.
const Calls List = 1

// seeds are the seeds that the user has given. The zero value is empty.
type seeds struct {
	all      map[seedKey]*seed
	answered map[netip.AddrPort]bool // in the latest join, if only with a reset
}

type seedKey struct {
	list List
	text string
}

type seed struct {
	givenAt time.Time
	peers   []Peer // empty unless the latest lookup has succeeded
}

// SetSeeds records the seeds of an attempt. Those of a source replace its earlier
// ones. A program may call Join for one seed after another, so those of Calls
// stay until it has not given them for FirstInDoubt.
func (m *Machine) SetSeeds(now time.Time, list List, texts []string) {
	if m.verdict.Ready() && len(m.unheard) == 0 {
		m.seeds = seeds{}
		return
	}
	s := &m.seeds
	if s.all == nil {
		s.all, s.answered = make(map[seedKey]*seed), make(map[netip.AddrPort]bool)
	}
	given := make(map[string]bool, len(texts))
	for _, text := range texts {
		key := seedKey{list, text}
		if s.all[key] == nil {
			s.all[key] = new(seed)
		}
		s.all[key].givenAt, given[text] = now, true
	}
	maps.DeleteFunc(s.all, func(key seedKey, x *seed) bool {
		return key.list == list && !given[key.text] && (list != Calls || now.Sub(x.givenAt) >= FirstInDoubt)
	})
	m.pruneUnheard()
}

// Resolved records the addresses of a seed, which are none after an error.
func (m *Machine) Resolved(list List, text string, peers []Peer) {
	if x := m.seeds.all[seedKey{list, text}]; x != nil {
		x.peers = peers
		m.pruneUnheard()
	}
}

// Tried records whether a join has got any answer from an address.
func (m *Machine) Tried(addr netip.AddrPort, answered bool) {
	if m.seeds.answered != nil {
		m.seeds.answered[addr] = answered
		m.pruneUnheard()
	}
}

// pruneUnheard keeps in m.unheard only what is still a silent seed.
func (m *Machine) pruneUnheard() {
	if len(m.unheard) > 0 {
		m.unheard = m.seeds.silent(func(addr netip.AddrPort) bool { return !slices.Contains(m.unheard, addr) })
	}
}

func (s *seeds) isEmpty() bool { return len(s.all) == 0 }

// texts returns the seeds as the user has given them, sorted.
func (s *seeds) texts() []string { return s.textsWhere(func(*seed) bool { return true }) }

// unresolved returns the seeds without an address, sorted.
func (s *seeds) unresolved() []string {
	return s.textsWhere(func(x *seed) bool { return len(x.peers) == 0 })
}

func (s *seeds) textsWhere(wanted func(*seed) bool) (texts []string) {
	for key, x := range s.all {
		if wanted(x) {
			texts = append(texts, key.text)
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// peers returns the addresses of all seeds, sorted.
func (s *seeds) peers() (all []Peer) {
	for _, x := range s.all {
		all = append(all, x.peers...)
	}
	slices.SortFunc(all, func(a, b Peer) int { return a.Addr.Compare(b.Addr) })
	return slices.CompactFunc(all, func(a, b Peer) bool { return a.Addr == b.Addr })
}

// silent returns the addresses that have not answered, sorted.
func (s *seeds) silent(except func(netip.AddrPort) bool) (addrs []netip.AddrPort) {
	for _, p := range s.peers() {
		if !s.answered[p.Addr] && !except(p.Addr) {
			addrs = append(addrs, p.Addr)
		}
	}
	return addrs
}
