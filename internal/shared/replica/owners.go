package replica

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
)

// zoneMark precedes the name of a member's zone in the directory. The
// identifiers of its spaces come first. Members that do not know zones take the
// rest for further identifiers, which does no harm.
var zoneMark = binary.LittleEndian.AppendUint32(nil, fnv32("\x00zone"))

// announcement returns the value of this member in the directory.
func (m *Member) announcement() string {
	if m.Zone == "" {
		return m.SpaceIDs()
	}
	return m.SpaceIDs() + string(zoneMark) + m.Zone
}

// zone returns the zone in an announcement, or "".
func zone(announcement string) string {
	for ; len(announcement) >= 4; announcement = announcement[4:] {
		if announcement[:4] == string(zoneMark) {
			return announcement[4:]
		}
	}
	return ""
}

// candidate is a member that may own a key.
type candidate struct {
	name, zone string
	rank       uint64
	round      int // number of better candidates in the same zone
}

// Owners returns the names of up to n members that own a key, the first owner
// first. It uses rendezvous hashing: for each member, it hashes the name of the
// member together with the key. The members with the highest hashes own the key.
// So if a member joins or leaves, only its own keys get new owners. A zone has a
// second owner only if each other zone has one.
func (m *Member) Owners(key string, n int) (names []string) {
	var all []candidate
	add := func(name, zone string) {
		all = append(all, candidate{name: name, zone: zone, rank: Hash(name + "\x00" + key)})
	}
	add(m.Self, m.Zone)
	for name := range m.eachPeer {
		announcement, _ := m.directory.Get(name)
		add(name, zone(announcement.Data))
	}
	byRank := func(a, b candidate) int { return cmp.Or(cmp.Compare(b.rank, a.rank), strings.Compare(a.name, b.name)) }
	slices.SortFunc(all, byRank)
	inZone := make(map[string]int)
	for i := range all {
		if all[i].zone != "" {
			all[i].round = inZone[all[i].zone]
			inZone[all[i].zone]++
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.round, b.round) })
	for _, c := range all[:min(max(0, n), len(all))] {
		names = append(names, c.name)
	}
	return names
}
