package shards

import "time"

// Side is the size of the group in which a member was before a partition ended.
// The side with more participants keeps its shards, and then the one with more
// members. In a tie, the older owner stays. If the winner has the lower epoch,
// its shard stops gracefully, and restarts with what its callback has stored.
type Side struct {
	Participants int
	Members      int // with the observers
}

// recentSide remembers a Side while the view grows.
type recentSide struct {
	Side
	until time.Duration
}

// sideTime returns how long a member remembers its Side. It is enough for all
// views to agree after a partition.
func (m *Machine) sideTime() time.Duration { return 2 * m.settleTime() }

// noteGrowth is called when the view has gained a process. before is the Side of
// the previous view.
func (m *Machine) noteGrowth(before Side) {
	switch {
	case m.runs.Empty(): // it has no copy that could meet another
	case m.now >= m.side.until:
		m.side = recentSide{before, m.now + m.sideTime()}
	default:
		m.side.Side = Side{min(m.side.Participants, before.Participants), min(m.side.Members, before.Members)}
	}
}

// ownSide returns the Side of this member.
func (m *Machine) ownSide() Side {
	if m.now < m.side.until {
		return m.side.Side
	}
	return Side{len(m.participants), len(m.members)}
}

// instance is one of two copies of a shard that run at the same time.
type instance struct {
	member string
	epoch  uint64
	side   Side
}

// outlives reports whether a stays and b is lost. The copy of the larger side
// has probably served more requests. total is the number of participants on all
// sides.
func (a instance) outlives(b instance, total int) bool {
	if a.epoch < b.epoch || a.epoch == b.epoch && a.member < b.member {
		return !b.outlives(a, total)
	}
	newer, older := a.side, b.side
	if newer.Participants+older.Participants > total {
		// A round has confirmed the side of the newer copy. So the member with
		// the older copy has not noticed all of the partition.
		older = Side{total - newer.Participants, older.Members - newer.Members}
	}
	if newer.Participants != older.Participants {
		return newer.Participants > older.Participants
	}
	return newer.Members > older.Members // the older copy has the memory from before the partition
}
