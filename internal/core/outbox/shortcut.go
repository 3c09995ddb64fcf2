package outbox

// This file chooses a member's shortcut. Each member is the shortcut of one other.
//
// With zones, the shortcuts wrap around within each zone. Only that of the zone's
// first member leads to the next zone, to the member that would be the shortcut of
// that zone's first member. The ring leaves a zone at its last member, so each zone
// has two entrances, and no member is needed for both.

import (
	"math"
	"slices"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// shortcut returns the index of this node's shortcut in ring.Seats.
func shortcut(ring swim.Ring) int {
	seats, ahead := ring.Seats, stride(len(ring.Seats)+1)
	sizes, position := zoneSizes(ring)
	// Many small zones would take more hops, and a zone of one has only one entrance.
	if len(sizes) == 1 || len(sizes) > ahead || slices.Contains(sizes, 1) {
		return max(0, ahead-1)
	}
	if position == 0 {
		return sizes[0] - 1 + stride(sizes[1])
	}
	target := (position + stride(sizes[0])) % sizes[0]
	if target < position {
		return len(seats) - (position - target)
	}
	return target - position - 1
}

// stride returns how many places ahead the shortcuts lead among so many members.
func stride(members int) int { return min(int(math.Ceil(math.Sqrt(float64(members)))), members-1) }

// zoneSizes returns the sizes of the zones along the ring, beginning with this node's
// zone, and how many members of that zone precede this node.
func zoneSizes(ring swim.Ring) (sizes []int, position int) {
	sizes, zone := []int{1}, ring.Zone
	for _, seat := range ring.Seats {
		if seat.Zone != zone {
			sizes, zone = append(sizes, 0), seat.Zone
		}
		sizes[len(sizes)-1]++
	}
	if last := len(sizes) - 1; last > 0 && zone == ring.Zone {
		position, sizes = sizes[last], sizes[:last]
		sizes[0] += position
	}
	return sizes, position
}
