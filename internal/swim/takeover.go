package swim

import "time"

// Takeover. A name belongs to one member at a time. If an alive message has this
// name and another address, the member is pinged. If it answers, it keeps the
// name. Otherwise the process at the other address gets the name if it answers:
// it is the same member, restarted at another address as in Kubernetes.
const (
	// takeoverPause is the time after a rejected takeover in which further
	// claims to the name are rejected without a check. Gossip delivers several
	// copies of one claim within this time.
	takeoverPause = time.Second
	// maxTakeovers is the maximum number of members that are asked at the same
	// time. A rolling restart needs fewer, and forged claims must not cause a
	// flood of pings.
	maxTakeovers = 256
	// maxOwnRivals is the maximum number of processes with the name of this node
	// that are asked at the same time. There is rarely more than one, and the
	// limit keeps forged claims from causing many pings.
	maxOwnRivals = 4
)

// deciding reports whether the processes are being asked. r may be nil.
func (r *rival) deciding() bool { return r != nil && !r.rejected }

// reject records that the member keeps its name.
func (r *rival) reject(now instant) { r.rejected, r.at = true, now }

// justRejected reports whether a further claim needs no check. r may be nil.
func (r *rival) justRejected(now instant) bool {
	return r != nil && r.rejected && now < r.at.after(takeoverPause)
}
