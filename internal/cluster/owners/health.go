package owners

import "slices"

// Health is what a member announces about the results of its checks. The zero
// value is that of a member whose checks pass.
type Health struct {
	Unhealthy bool
	Age       Age  // of the value of Unhealthy
	Wavers    bool // one of the latest checks contradicts Unhealthy, or hangs
}

// Age says how long ago a member became unhealthy, or recovered.
type Age uint8

// The ages. Their numbers are sent to other members.
const (
	Old    Age = iota // long ago, or the status is the first of the member
	Recent            // members with the same cause may still be changing
	Fresh             // members with the same cause may not have noticed it
)

// AtWork returns the members of a group that get its work. These are the
// healthy members, and the unhealthy ones that no member relieves.
//
// If all members use one database, they notice its failure and its return at
// different times. The last healthy member, and later the first one, must not
// get all the work. So work leaves an unhealthy member only when it is clear
// that another member is better off: see [Health.relieves]. The result depends
// only on what the members announce, so that all compute the same.
func AtWork[M any](group []M, health func(M) Health) []M {
	var healthy []Health // without duplicates, so there are only a few
	for _, m := range group {
		if h := health(m); !h.Unhealthy && !slices.Contains(healthy, h) {
			healthy = append(healthy, h)
		}
	}
	atWork := make([]M, 0, len(group))
	for _, m := range group {
		own := health(m)
		isRelieved := own.Unhealthy && slices.ContainsFunc(healthy, func(h Health) bool { return h.relieves(own) })
		if !isRelieved {
			atWork = append(atWork, m)
		}
	}
	return atWork
}

// relieves reports whether a healthy member takes the work of an unhealthy one.
// It does unless one of the two has just changed, and the other may follow.
func (h Health) relieves(unhealthy Health) bool {
	return !h.mayFollow(unhealthy) && !unhealthy.mayFollow(h)
}

// mayFollow reports whether a member may be about to make the change that
// another one has made.
func (h Health) mayFollow(other Health) bool {
	return other.Age == Fresh || other.Age == Recent && h.Wavers
}
