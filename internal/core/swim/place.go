package swim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/vivaldi"
	"github.com/memberlist/memberlist/internal/core/zone"
)

// place is where a member is. A member has one only if something is known.
type place struct {
	zone       string
	coordinate vivaldi.Coordinate // in its latest ack; for this node, its own one
	rtts       roundTrips
}

// located returns the place of a member, and adds one if there is none.
func (x *member) located() *place {
	if x.place == nil {
		x.place = new(place)
	}
	return x.place
}

// forgetDistance is called when a member has moved to another address.
func (x *member) forgetDistance() {
	if x.place != nil {
		*x.place = place{zone: x.place.zone}
	}
}

// roundTrips are the two latest round-trip times in seconds, the latest first. 0
// means none.
type roundTrips [2]float32

func (r *roundTrips) add(rtt time.Duration) {
	*r = roundTrips{float32(max(rtt, 1).Seconds()), r[0]}
}

// usual returns the shorter time, because a single late ack does not show that a
// member is far away. It returns 0 if there is none.
func (r roundTrips) usual() time.Duration {
	if r[1] > 0 {
		r[0] = min(r[0], r[1])
	}
	return time.Duration(float64(r[0]) * float64(time.Second))
}

// hasCoordinate reports whether the coordinate of a member is known. x may be
// nil.
func (x *member) hasCoordinate() bool {
	return x != nil && x.place != nil && x.place.coordinate.Valid()
}

// sendsNoCoordinate reports whether the acks of a member lack a coordinate, as
// those of hashicorp/memberlist do. A single ack does not show that: a node has
// no coordinate before its own first probe.
func (x *member) sendsNoCoordinate() bool {
	return x.place != nil && x.place.rtts[1] > 0 && !x.hasCoordinate()
}

// zone returns the zone of a member, or "".
func (x *member) zone() string {
	if x.place == nil {
		return ""
	}
	return x.place.zone
}

// entry describes a member for package zone.
func (x *member) entry() zone.Placement {
	return zone.Placement{Zone: x.zone(), Name: x.Name, Alive: x.state == Alive}
}

// enterZone adds a member to table.zones, if it has a zone. exitZone removes it.
// They are called around each change of its state or zone.
func (t *table) enterZone(x *member) {
	if x.zone() != "" {
		t.zones.Add(x.entry(), x)
	}
}

func (t *table) exitZone(x *member) {
	if x.zone() != "" {
		t.zones.Remove(x.entry(), x)
	}
}

// setZone sets the zone of a member.
func (t *table) setZone(x *member, name string) {
	if name != x.zone() {
		t.exitZone(x)
		x.located().zone = t.zones.Name(name)
		t.enterZone(x)
		t.version++
	}
}
