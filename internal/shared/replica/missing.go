package replica

import (
	"iter"
	"maps"
	"time"
)

// A new member has the data of a space when it has received the entries of a member
// that has this data. If there is none, because all members are new, it needs the
// entries of all of them.

const (
	// minRequestPause and maxRequestPause are the first and the longest pause
	// between the calls of RequestMissing that have an effect.
	minRequestPause = 250 * time.Millisecond
	maxRequestPause = 4 * time.Second
	// minAsked is the number of members that RequestMissing asks first. If they lack
	// entries, too, it asks more: when all members are new, it needs the answers of all.
	minAsked = 16
	// answerTimeout is how long a new member waits for another one that is alive, but
	// has never answered. That member may share no data.
	answerTimeout = 10 * time.Second
)

// Opened records when the application has opened a space. Member waits for the entries
// of others from this time on. Without it, that is the time of the input before Open.
func (sp *Space) Opened(t Time) { sp.waitingSince = t.Now }

// unheard yields the other members that may have entries of a space that this
// member has not received.
func (m *Member) unheard(sp *Space) iter.Seq[string] {
	return func(yield func(name string) bool) {
		if sp.synced {
			return
		}
		for name, joined := range m.alive {
			if _, heard := sp.heard[name]; heard || name == m.Self {
				continue
			}
			known := m.now - max(joined, sp.waitingSince)
			_, answers := m.met[name]
			spaces, announced := m.directory.Get(name)
			var mayHave bool
			switch {
			case announced && sp == m.directory: // its entry is there
			case announced:
				mayHave = HasSpace(spaces.Data, sp.id) && (answers || known < answerTimeout)
			case m.directory.synced: // it is new, or shares no data
				mayHave = known < JoinDelay
			default:
				mayHave = known < answerTimeout
			}
			if mayHave && !yield(name) {
				return
			}
		}
	}
}

// HasData reports whether this member has the entries of a space that the other
// members have, except those that do not answer.
func (m *Member) HasData(sp *Space) bool {
	for range m.unheard(sp) {
		return false
	}
	return m.started
}

// conclude is called after each input. It marks the spaces for which this member
// has received the entries of all others.
func (m *Member) conclude() {
	if !m.joined {
		return
	}
	if !m.directory.synced {
		if !m.hasPeer() || !m.HasData(m.directory) {
			return
		}
		m.directory.setSynced()
	}
	all := true
	for _, sp := range m.spaces {
		if !sp.synced && m.HasData(sp) {
			sp.setSynced()
			sp.outdated = false // no member that answers has newer entries
		}
		if sp.synced && sp.early {
			m.confirm(sp)
		}
		all = all && sp.synced
	}
	if all {
		m.met = nil
	}
}

// Found reports whether this member knows another one that shares data, and
// whether it has all data of the others.
func (m *Member) Found() (other, all bool) {
	for _, sp := range m.spaces {
		if !sp.synced {
			return m.hasPeer(), false
		}
	}
	return m.hasPeer(), m.hasPeer()
}

// Request asks the members that may have entries of a space that this member
// lacks.
func (m *Member) Request(t Time, sp *Space) {
	for _, name := range m.choose(m.unheard(sp), minAsked) {
		m.Sync(t, name)
	}
}

// RequestMissing asks for the data that this member lacks. After a join, it is
// called repeatedly until no data is missing. A comparison visits all entries
// several times. So RequestMissing does nothing while requested entries arrive, and
// its comparisons become less frequent. Otherwise the work would grow with the
// square of the number of entries.
func (m *Member) RequestMissing(t Time) {
	m.begin(t)
	if !m.joined {
		m.joined = true
		m.Announce(t) // nobody received the announcement of Start
	}
	missing := make(map[string]struct{}) // members that may have it
	for _, sp := range m.spaces {
		if m.isPulling(sp) {
			m.requestPause, m.asked = 0, 0
			return
		}
		for name := range m.unheard(sp) {
			missing[name] = struct{}{}
		}
	}
	if t.Now < m.requestAt {
		return
	}
	m.requestAt = t.Now + m.requestPause
	m.requestPause = min(2*m.requestPause+minRequestPause, maxRequestPause)
	m.asked = max(minAsked, 8*m.asked)
	for _, name := range m.choose(maps.Keys(missing), m.asked) {
		m.Sync(t, name)
	}
}
