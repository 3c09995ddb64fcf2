package packet

// With zones, the first sender of a large broadcast sends one copy to each other
// zone, and the members forward it inside of their zones. The last bytes of the
// identifier tell them so. Earlier versions see only an identifier.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/swim"
)

// route is the end of an identifier. Any value but these two means that members
// forward the message without regard to zones.
type route [4]byte

var (
	// byZones means that the first sender serves all zones.
	byZones = route{0xf1, 'z', 'o', 'n'}
	// detour means that it could not reach one of them. The message is
	// forwarded again, without regard to zones.
	detour = route{0xf1, 'd', 'e', 't'}
)

// maxZones limits the copies that the first sender sends. With more zones, a
// message is forwarded without regard to them.
const maxZones = 32

func (i id) route() route { return route(i[len(i)-len(route{}):]) }

func (i id) with(r route) id {
	copy(i[len(i)-len(r):], r[:])
	return i
}

// zones are the living members by zone. Those without one have the zone "".
type zones struct {
	own     string // "" if this node does not use zones
	members map[string][]swim.Peer
}

func (b *Broadcaster) zones() (z zones) {
	if b.Zones != nil {
		z.own, z.members = b.Zones()
	}
	return z
}

// worthwhile reports whether a new message should be sent by zones. It is not if
// the first sender would have to send it to most members itself.
func (z zones) worthwhile() bool {
	n := 0
	for _, members := range z.members {
		n += len(members)
	}
	return z.own != "" && len(z.members) <= min(maxZones, n/2)
}

// spreadInZone forwards a message inside of our zone. Members without a zone
// receive it from those that would send it to them without zones.
func (t *transfer) spreadInZone(z zones) {
	t.spread(z.members[z.own], nil)
	if zoneless := z.members[""]; len(zoneless) > 0 {
		t.spread(t.Members(), func(p swim.Peer) bool { return !slices.Contains(zoneless, p) })
	}
}

// cross sends a message to one member of each other zone. failed is called for
// each zone in which no member accepts it.
func (t *transfer) cross(z zones, failed func()) {
	for name, members := range z.members {
		if name == z.own || name == "" {
			continue
		}
		r := newRing(members, t.Self, t.id)
		t.start(func() {
			if !t.deliver(r, false, nil) {
				failed()
			}
		})
	}
}
