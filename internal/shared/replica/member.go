package replica

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"
)

const (
	// SyncInterval is the average time between the comparisons that a member
	// begins. In a comparison, two members compare their data.
	SyncInterval = 10 * time.Second
	// busyInterval replaces SyncInterval if the data has changed since the last
	// comparison, or if that has found a difference: its messages may be lost.
	busyInterval = 2 * time.Second
	// JoinDelay is how long the other members wait for a new member to announce
	// itself in the directory. If it does not, some of them announce themselves
	// to it.
	JoinDelay = time.Second
	// GoneTimeout is how long the values of a member that is gone remain in
	// member maps. A member map has one value per member.
	GoneTimeout = time.Minute
	// joinPeers is the number of members that begin a comparison with a new
	// member immediately.
	joinPeers = 3
	// directPeers is the number of members to which a change is sent
	// immediately. The others receive it as a broadcast, which waits a few
	// milliseconds for further broadcasts. A change that follows another one
	// within directInterval is only broadcast.
	directPeers    = 4
	directInterval = 25 * time.Millisecond
	// directory is the name of a MemberMap that all members have open. A member
	// announces itself by writing a list of its spaces (maps, member maps and
	// topics) into it. A member that is not in the directory receives only
	// broadcasts and the messages that Introduce sends.
	directory = "\x00spaces"
)

// Member is a Store that keeps its data equal to that of the other members. It
// decides when to compare the data, and with which member. It also removes the
// values of members that are gone. Like Store, it has no clock and no lock.
type Member struct {
	*Store
	directory *Space                   // the spaces of each member: see the constant directory
	alive     map[string]time.Duration // when each living member joined, including this one
	gone      map[owned]time.Duration  // values of processes that are gone, and since when
	profile   string                   // see SetProfile
	started   bool
	joined    bool          // this member has tried to join the others, so it knows them
	compareAt time.Duration // when this member begins the next comparison
	changed   bool          // the data has changed since the last comparison, or another member has other data
	early     bool          // the next comparison is earlier than usual, because of a change
	directAt  time.Duration // when a change may be sent to directPeers members again

	requestAt    time.Duration // when RequestMissing may begin another comparison
	requestPause time.Duration // the pause after that one
	asked        int           // number of members that it has asked
}

// NewMember returns a member with an empty store that has not started.
func NewMember(o Options) *Member {
	m := &Member{Store: New(o), alive: make(map[string]time.Duration)}
	m.Store.earlyLimit = m.earlyLimit
	m.directory, _ = m.Open(MemberMap, directory)
	m.directory.hasReserve = true
	return m
}

// Start announces the member to the others. From now on, it compares its data
// with theirs.
func (m *Member) Start(t Time) {
	m.started = true
	m.compareAt = t.Now + m.random(SyncInterval)
	m.Announce(t)
}

// random returns a duration below d.
func (m *Member) random(d time.Duration) time.Duration { return time.Duration(m.Rand.Int64N(int64(d))) }

// Announce writes the list of this member's spaces into the directory, which
// all members share. It has no effect before Start.
func (m *Member) Announce(t Time) {
	if m.started {
		_ = m.Put(t, m.directory, m.Self, m.announcement(), 0)
	}
}

// Joined records that a member of the cluster is alive. If it was not alive
// before, this member begins its next comparison within JoinDelay.
func (m *Member) Joined(t Time, name string) {
	if _, known := m.alive[name]; !known {
		m.alive[name] = t.Now
		m.compareAt = min(m.compareAt, t.Now+JoinDelay)
	}
}

// Left records that a member of the cluster has left or failed. If this member still
// needed its entries, it asks all others again, because some may have received them.
// It no longer waits for entries that it has requested from the one that left.
func (m *Member) Left(name string) {
	for _, sp := range m.spaces {
		if slices.Contains(slices.Collect(m.unheard(sp)), name) {
			sp.heard = nil
		}
		if sp.pull.from == name {
			sp.pull = pull{}
		}
	}
	delete(m.alive, name)
}

// Spaces returns the spaces that the application has opened.
func (m *Member) Spaces() []*Space { return slices.DeleteFunc(m.sortedSpaces(), m.IsDirectory) }

// IsDirectory reports whether a space is the directory, which only this package
// uses.
func (m *Member) IsDirectory(sp *Space) bool { return sp == m.directory }

// Next returns when Tick has to be called next. ok is false if no call is
// necessary.
func (m *Member) Next() (at time.Duration, ok bool) {
	at, ok = m.Store.Next()
	if m.started && (!ok || m.compareAt < at) {
		return m.compareAt, true
	}
	return at, ok
}

// Tick handles all timers that are due. It begins a comparison when it is time
// for the next one.
func (m *Member) Tick(t Time) {
	m.Store.Tick(t)
	if !m.started || m.now < m.compareAt {
		return
	}
	pause := SyncInterval
	if m.changed {
		pause = busyInterval
	}
	m.early, m.changed = m.changed, false
	m.compareAt = m.now + pause/2 + m.random(pause)
	m.removeGone(t)
	m.createOrigin()
	if m.mustAnnounce() {
		m.Announce(t)
	}
	m.Compare(t)
}

// Take returns the messages and changes that inputs have caused since the last
// call.
//
// If no other member is alive, Take returns no broadcasts. They would wait in a
// queue until a member joins, and the ages of their entries would then be
// wrong. The new member does not need them: it receives the data in a
// comparison.
func (m *Member) Take() Output {
	m.conclude()
	m.changed, m.differed = m.changed || m.differed, false
	for _, c := range m.out.Changes {
		if c.Space != m.directory {
			m.changed = true
		} else if m.isJoinPeer(c.Key) {
			m.compareWith(c.Key)
		}
	}
	if m.changed && !m.early && m.started { // begin the next comparison earlier than planned
		m.early = true
		m.compareAt = min(m.compareAt, m.now+busyInterval/2+m.random(busyInterval))
	}
	out := m.Store.Take()
	if len(m.alive) <= 1 { // only this member
		out.Broadcasts = nil
	}
	m.sendDirectly(&out)
	return out
}

// sendDirectly sends a change that this member has made to a few members
// immediately, in addition to the broadcast: see directPeers.
func (m *Member) sendDirectly(out *Output) {
	if len(out.Broadcasts) == 0 || !out.Broadcasts[0].ownEntry {
		return // this member has made no change
	}
	if m.now >= m.directAt {
		for _, to := range m.choose(m.eachPeer, directPeers) {
			out.Messages = append(out.Messages, Message{To: to, Msg: out.Broadcasts[0].Msg})
		}
	}
	m.directAt = m.now + directInterval
}

// isJoinPeer reports whether this member should begin a comparison with a
// member that has just announced itself. Each member has a hash, computed from
// its own name and the name of the new member. Only the joinPeers members with
// the lowest hashes begin a comparison.
func (m *Member) isJoinPeer(newMember string) bool {
	if !m.SharesData(newMember) || newMember == m.Self {
		return false
	}
	hash := func(name string) uint64 { return Hash(name + "\x00" + newMember) }
	own := hash(m.Self)
	lower := 0 // number of members with a lower hash
	for other := range m.eachPeer {
		if other != newMember && hash(other) < own {
			lower++
		}
		if lower >= joinPeers {
			return false
		}
	}
	return true
}

// SharesData reports whether a member shares data: whether it is in the
// directory.
func (m *Member) SharesData(name string) bool {
	_, ok := m.directory.Get(name)
	return ok
}

// eachPeer yields the living members that share data, except this one.
func (m *Member) eachPeer(yield func(name string) bool) {
	for name := range m.directory.All {
		if _, alive := m.alive[name]; alive && name != m.Self && !yield(name) {
			return
		}
	}
}

func (m *Member) hasPeer() bool {
	for range m.eachPeer {
		return true
	}
	return false
}

// Peers returns the sorted names of the living members that share data, except
// this one.
func (m *Member) Peers() []string { return slices.Sorted(m.eachPeer) }

// owned identifies the value of a member in a member map.
type owned struct {
	space *Space
	owner string
}

// removeGone removes values from the member maps if the processes that wrote
// them have been gone for GoneTimeout.
func (m *Member) removeGone(t Time) {
	gone := make(map[owned]time.Duration)
	for _, sp := range m.sortedSpaces() {
		if sp.Kind != MemberMap {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(maps.Collect(sp.All))) {
			if name == m.Self || m.maintains(name, sp) {
				continue
			}
			value := owned{sp, name}
			since, known := m.gone[value]
			if !known { // the process was not gone at the last call
				since = m.now
			}
			gone[value] = since
			if m.now-since >= GoneTimeout {
				m.RemoveOwned(t, sp, name)
			}
		}
	}
	m.gone = gone
}

// maintains reports whether another member is alive and has a member map open.
// If a member was restarted and does not open the map again, its value there is
// that of the previous process.
func (m *Member) maintains(name string, sp *Space) bool {
	spaces, _ := m.directory.Get(name)
	_, alive := m.alive[name]
	return alive && (sp == m.directory || HasSpace(spaces.Data, sp.id))
}

// mustAnnounce reports whether this member should announce itself again.
//
// After a long partition, the directory of each side lacks the members of the
// other side. An announcement makes some of these members begin a comparison,
// which completes the directory. To save messages, only about joinPeers members
// of each side announce themselves. They are selected at random.
func (m *Member) mustAnnounce() bool {
	listed, recent := 1, false // living members in the directory, including this one
	for name, joined := range m.alive {
		if name == m.Self {
			continue
		}
		if m.SharesData(name) {
			listed++
		} else if m.now-joined < GoneTimeout { // later, it probably shares no data
			recent = true
		}
	}
	return recent && m.Rand.IntN(listed) < joinPeers
}

// choose returns up to n random names. The result does not depend on the order
// in which names yields them. This order is random for the keys of a Go map,
// but simulations must be repeatable.
func (m *Member) choose(names iter.Seq[string], n int) []string {
	salt := m.Rand.Uint64()
	rank := func(name string) uint64 { return mix(fnv64(name) + salt) }
	var chosen []string // the names with the lowest ranks, sorted by rank
	for name := range names {
		i, _ := slices.BinarySearchFunc(chosen, name, func(a, b string) int {
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
		})
		if i < n {
			chosen = slices.Insert(chosen, i, name)
			chosen = chosen[:min(n, len(chosen))]
		}
	}
	return chosen
}

// randomPeer returns a random living member that has the given space open.
func (m *Member) randomPeer(space *Space) (name string, ok bool) {
	withSpace := func(yield func(name string) bool) {
		for name := range m.eachPeer {
			spaceIDs, _ := m.directory.Get(name)
			if (space == m.directory || HasSpace(spaceIDs.Data, space.id)) && !yield(name) {
				return
			}
		}
	}
	chosen := m.choose(withSpace, 1)
	if len(chosen) == 0 {
		return "", false
	}
	return chosen[0], true
}

// Compare begins a comparison of all spaces with one other member. First it
// selects one of this member's spaces at random. Then it selects a random
// member that has this space open, or any member if there is none.
func (m *Member) Compare(t Time) {
	space := m.directory
	if spaces := m.Spaces(); len(spaces) > 0 {
		space = spaces[m.Rand.IntN(len(spaces))]
	}
	to, ok := m.randomPeer(space)
	if !ok {
		to, ok = m.randomPeer(m.directory) // all members have the directory open
	}
	if ok {
		m.Sync(t, to)
	}
}
