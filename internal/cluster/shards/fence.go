package shards

import "time"

// With voters, the writes of an owner lose to those of all later owners, however
// long it stalls and whatever its wall clock says. Two rules see to that:
//
//   - Their versions come from the clock of the epochs, as far as a majority of
//     the voters knows it. The next epoch comes from one of these voters.
//   - It writes only while these voters remember its lease. A shard that still
//     runs afterwards is overdue, and stays so until its function has returned.
//
// That clock can be ahead of all wall clocks. So a member that runs no shard takes its
// versions from it too, or its later writes would lose to those of the owners.

// Fence restricts the writes of a member. Its times are those of Time.Now.
type Fence struct {
	Until  time.Duration // no write is permitted from then on
	IsIdle bool          // the member runs no shard with voters, so the versions fence nothing
	offset uint64        // of the versions to the monotonic clock; 0: the wall clock gives them
}

// NoFence is the Fence of a member whose shards have no voters.
var NoFence = Fence{Until: never, IsIdle: true}

// Version returns the least version of a write, or 0 if the wall clock gives it. It
// is above the epochs of all shards that run on this member.
func (f Fence) Version(now time.Duration) uint64 {
	if f.offset == 0 {
		return 0
	}
	return uint64(now/time.Microsecond) + f.offset + 1
}

// fence is the state behind a Fence.
type fence struct {
	overdue Set        // part of Machine.runs
	known   epochClock // a majority of the voters has this clock, or one ahead of it

	// told is the clock in all Renews since toldAt. It becomes known when a
	// majority has confirmed one of them.
	told   epochClock
	toldAt time.Duration
}

// noteRenew is called before Renews are sent.
func (f *fence) noteRenew(now time.Duration, clock epochClock) {
	if f.told.offset <= f.known.offset {
		f.told, f.toldAt = clock, now
	}
}

// noteConfirmed records that a majority has confirmed the Renews of some time.
func (f *fence) noteConfirmed(sent time.Duration) {
	if sent >= f.toldAt {
		f.known.offset = max(f.known.offset, f.told.offset)
	}
}

// fenceAt returns when the shards that run become overdue. That is a little before
// the voters forget the lease, which allows for the tolerance of hasJumped.
func (m *Machine) fenceAt() time.Duration {
	l := &m.lease
	if !l.hasVoters() || l.isSoleVoter(m.opts.Self) || m.runs.Empty() {
		return never
	}
	return l.until + l.duration - l.duration/8
}

// Fence returns what restricts the writes of this member until the next input.
func (m *Machine) Fence() Fence {
	switch {
	case !m.lease.hasVoters():
		return NoFence
	case m.runs.Empty():
		return Fence{Until: never, IsIdle: true, offset: m.clock.offset}
	case !m.fence.overdue.Empty():
		return Fence{offset: m.fence.known.offset}
	}
	return Fence{Until: m.fenceAt(), offset: m.fence.known.offset}
}
