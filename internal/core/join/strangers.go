package join

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"time"
)

const (
	// maxSpared is the longest mean time between two attempts of a cluster at
	// the address of a stranger. Its problem lasts 5 minutes after each. So a
	// stranger that stays shows the problem a twelfth of the time, and one that
	// is corrected is still found.
	maxSpared = time.Hour
	// mistakeTime is the time in which a wrong label or key of a seed is usually
	// corrected. A node that refuses for longer is there to stay.
	mistakeTime = 10 * time.Minute
	// maxSharing is the number of members that are assumed to have the same
	// seed. There may be more, but also only one.
	maxSharing = 10
	// maxStrangers limits the memory of strangers. Further addresses are not
	// spared.
	maxStrangers = 1024
)

// strangers are the addresses at which a node has refused this one, or was
// refused. It usually belongs to another cluster, which has got the address of a
// former member, and logs a warning for each attempt. So the members together
// spare an address for about as long as the stranger has been there, and
// after mistakeTime for maxSpared.
type strangers map[netip.AddrPort]sparing

// sparing is the time in which the loop leaves an address out.
type sparing struct {
	first time.Time // the first of the successive refusals
	until time.Time
}

// add records a refusal. members is the size of the cluster of this node.
func (all strangers) add(addr netip.AddrPort, now time.Time, members int, random *rand.Rand) {
	if len(all) >= maxStrangers {
		maps.DeleteFunc(all, func(_ netip.AddrPort, s sparing) bool { return now.After(s.until.Add(maxSpared)) })
	}
	s, known := all[addr]
	if !known && len(all) >= maxStrangers {
		return
	}
	if !known {
		s.first = now
	}
	spared := now.Sub(s.first)
	if spared >= mistakeTime {
		spared = maxSpared
	}
	mean := spared * time.Duration(min(members, maxSharing))
	s.until = now.Add(mean/2 + time.Duration(random.Int64N(int64(mean)+1)))
	all[addr] = s
}

// spares reports whether an address is left out now.
func (all strangers) spares(addr netip.AddrPort, now time.Time) bool {
	return now.Before(all[addr].until)
}
