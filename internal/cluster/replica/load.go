package replica

// This file is the part of catching up that concerns a space that is added after
// the start. The application uses it at once, so it must find every change that
// another member has confirmed a moment ago. Announcements are too slow for that,
// and so is gossip between the holders. So a load asks every member, and ends when
// this member has the entries of all.
//
// Usually each answers that it lacks the space, or sends the few entries with its
// answer, so a load takes one round trip. If members do not answer, see
// MissingHolders.
//
// The map's first call waits for the load, and not OpenMap. That cannot fail, so it
// would hand out an empty map while the replicas are unreachable, and Update would
// reset counters.

import (
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

const (
	// LoadTimeout is how long the application waits for a load. Silent members are
	// given up before, so it only limits a transfer.
	LoadTimeout = answerTimeout + 5*time.Second
	// lastAnswerTimeout replaces answerTimeout for the only silent member, if there
	// is a complete copy. A confirmed change is on two members, so the load has it.
	// It allows for three requests.
	lastAnswerTimeout = time.Second
)

// load is the state of a space that asks every member.
type load struct {
	hasCopy   bool              // it has had the entries of a complete copy, or of its own data directory
	differing map[string]answer // by member: those with other entries, until it has them
	missing   []string          // see MissingHolders
	namesake  string            // another name with the same identifier that a member has, or ""
	leavers   []string          // the members that have left after it had their entries

	askAt time.Duration // when it asks again
	pause time.Duration // before that
}

// answer is a digest of another member, and the route on which it has arrived.
type answer struct {
	format.Digest
	route format.Route
}

// IsLoading reports whether the space was added after the start, and still waits
// for its entries.
func (sp *Space) IsLoading() bool { return sp.load != nil }

// LoadEnd returns when LoadTimeout is over, as Time.Now.
func (sp *Space) LoadEnd() time.Duration { return sp.openedAt + LoadTimeout }

// MissingHolders returns the sorted names of the members because of which a load
// cannot end. They are unreachable or silent, and may have confirmed changes that
// no other member has. It is valid after Member.HasData.
func (sp *Space) MissingHolders() []string {
	if sp.load == nil {
		return nil
	}
	return sp.load.missing
}

// beginLoad begins a load, or begins it anew. The next tick sends its requests.
func (m *Member) beginLoad(sp *Space) {
	hasCopy, state := sp.Kind == Map && sp.Writes == entries.WriteOrdinary && !sp.HasGaps, format.Fetching
	if sp.State == format.Outdated {
		hasCopy, state = false, format.Outdated
	}
	m.restartCatchUp(sp, state)
	sp.load, sp.openedAt, sp.HasGaps = &load{hasCopy: hasCopy}, m.now, false
	sp.SetParallel(hasCopy)
	m.missing.checkAt = min(m.missing.checkAt, m.now+minRequestPause)
}

// endLoad is called when a space has its entries, or there is nobody to ask.
func (m *Member) endLoad(sp *Space) {
	if sp.IsLoading() { // it may have been blank
		m.noteUnsavedSpace(sp)
	}
	sp.load = nil
	sp.SetParallel(false)
}

// isBlank reports whether a load has found nothing yet. Such a map is not stored,
// because the next process would take it for a complete copy.
func (sp *Space) isBlank() bool { return sp.IsLoading() && !sp.load.hasCopy && sp.Count() == 0 }

// hasNamesake reports whether a load has found no copy of the application's map, but
// another name with its identifier.
func (sp *Space) hasNamesake() bool {
	return sp.isBlank() && sp.load.namesake != "" && sp.Kind == Map && sp.isOpen && sp.isBare()
}

// asks reports whether a member that shares data is asked for a space.
func (sp *Space) asks(p *peers.Peer) bool { return p.MayHave(sp.ID) || sp.asksAll() && !p.Visitor }

// asksAll reports whether a space also asks the members that do not list it. They may
// just have taken it, or have dropped it: see retire.go.
func (sp *Space) asksAll() bool { return sp.IsLoading() || sp.State == format.Outdated }

// hurryLoads makes all loads ask again in the next tick.
func (m *Member) hurryLoads() {
	for _, sp := range m.missing.spaces {
		if sp.IsLoading() {
			sp.load.askAt, sp.load.pause = m.now, 0
		}
	}
}

// requestLoads asks the members that have not answered, for those of some spaces
// whose load is due. It also asks silent members after answerTimeout, because a
// load may not be able to end without them.
func (m *Member) requestLoads(spaces []*Space) {
	var due []*Space
	for _, sp := range spaces {
		if l := sp.load; l != nil && m.now >= l.askAt && !m.comparer().IsPulling(&sp.Copy) {
			l.pause = min(max(2*l.pause, minRequestPause), maxRequestPause)
			l.askAt = m.now + l.pause
			due = append(due, sp)
		}
	}
	if len(due) == 0 {
		return
	}
	flags := format.WantsReply
	if !m.Visitor { // what a tool reads needs no second copy
		flags |= format.AreLate
	}
	for _, p := range m.roster.Sharing {
		var list []format.Digest
		for _, sp := range due {
			if sp.asks(p) && !sp.catchUp.hasHeard(p.Name) {
				list = append(list, sp.Describe())
			}
		}
		if len(list) > 0 {
			m.sendDigests(m.routeRequest(p), flags, list)
		}
	}
}

// sendSmallSpaces answers the first request of a load with the entries, if they are
// few. That saves the two round trips of a comparison. All members may do so, and
// together they send at most one batch. It reports whether the entries take a
// stream, which the digests should not overtake.
func (m *Member) sendSmallSpaces(request *format.Message) (takeStream bool) {
	const entryOverhead = 40 // of an encoded entry with a usual name of its writer
	room, to := format.MaxBatch/max(1, len(m.roster.Sharing)), request.Back()
	for _, theirs := range request.Digests {
		sp := m.resolve(theirs.Space)
		if sp == nil || sp.State == format.Outdated || theirs.Sum != 0 {
			continue
		}
		size := sp.Bytes() + entryOverhead*sp.Count()
		if size > room {
			continue
		}
		room -= size
		takeStream = takeStream || size > m.MaxBroadcast
		to.Stream = to.Stream || takeStream
		unexpired := slices.DeleteFunc(slices.Collect(sp.Entries), func(e *entries.Entry) bool { return e.Expired })
		msgs, _ := m.comparer().Batches(&sp.Copy, to, slices.Values(unexpired))
		m.sendAll(msgs)
	}
	return takeStream
}

// noteDiffering records that a member has answered with other entries.
func (l *load) noteDiffering(d format.Digest, route format.Route) {
	if l.differing == nil {
		l.differing = make(map[string]answer)
	}
	l.differing[route.To] = answer{d, route}
}

// noteLeave records that a member has left or failed.
func (l *load) noteLeave(name string, wasHeard bool) {
	delete(l.differing, name)
	if wasHeard {
		l.leavers = append(l.leavers, name)
	}
}

// awaitsMover reports whether a load lacks the answer of a member that may be moving.
func (m *Member) awaitsMover(sp *Space) bool {
	if !sp.IsLoading() || m.Movers == nil {
		return false
	}
	for name := range m.Movers {
		if !slices.Contains(sp.load.leavers, name) {
			return true
		}
	}
	return false
}

// finishLoadFrom is called when a load has all entries of a member. From the first
// complete copy on, little is missing, so it compares with the others in parallel.
func (m *Member) finishLoadFrom(sp *Space, from string, isComplete bool) {
	sp.catchUp.noteHeard(from)
	delete(sp.load.differing, from)
	sp.load.hasCopy = sp.load.hasCopy || isComplete
	sp.SetParallel(sp.load.hasCopy)
	m.conclude(sp)
}

// reviewAnswers is called when a load may have received entries. It is done with
// the members whose digest it has reached. If compare is true, it begins to compare
// with the others, whose answers it has put off.
func (m *Member) reviewAnswers(sp *Space, compare bool) {
	if !sp.IsLoading() {
		return
	}
	differing := sp.load.differing
	for _, name := range slices.Sorted(maps.Keys(differing)) {
		switch a := differing[name]; {
		case !sp.IsLoading():
		case a.Sum == sp.Digest():
			m.finishLoadFrom(sp, name, a.State == format.Complete)
		case compare:
			m.apply(sp, m.comparer().Begin(&sp.Copy, a.route, a.State))
		}
	}
}

// skipLastAnswer stops waiting for the only silent member after lastAnswerTimeout.
// A member with shards does not, because a handoff promises the unconfirmed changes
// of the previous owner, too.
func (m *Member) skipLastAnswer(sp *Space) {
	l := sp.load
	if l == nil || !l.hasCopy || len(l.differing) > 0 || m.RunsShards || m.now-sp.catchUp.since < lastAnswerTimeout {
		return
	}
	if silent := slices.Collect(m.awaited(sp)); len(silent) == 1 {
		sp.catchUp.noteHeard(silent[0].Name)
	}
}

// findMissingHolders returns Space.MissingHolders for a load that awaits no answer.
// Without the members that it has not heard, a load of the application's map ends
// unless
//
//   - they outnumber the others, so this member may be the one that is cut off, and
//     they may have confirmed changes to each other; or
//   - it has found no complete copy, and one of them lists the map, or two have too
//     many spaces to list them. One such member does not count, because it cannot be
//     the only one with a confirmed change.
func (m *Member) findMissingHolders(sp *Space) []string {
	if sp.Kind != Map || sp.IsKept() {
		return nil
	}
	answered, silent := 1, make(map[string]*Announcement)
	for _, p := range m.roster.Sharing {
		switch {
		case p.Visitor:
		case sp.catchUp.hasHeard(p.Name):
			answered++
		default:
			silent[p.Name] = &p.Announcement
		}
	}
	if cutOff := append(m.departures.Rivals(m.now, answered), slices.Collect(maps.Keys(silent))...); len(cutOff) > answered {
		return slices.Sorted(slices.Values(cutOff))
	}
	if sp.load.hasCopy {
		return nil
	}
	return m.absentHolders(sp.ID, silent)
}

// absentHolders returns the sorted names of the members that may have all copies of
// a map, among those that are gone and some silent ones.
func (m *Member) absentHolders(id uint32, silent map[string]*Announcement) []string {
	var holders []string
	isListed := false
	add := func(name string, a *Announcement) {
		if a.Lists(id) {
			holders, isListed = append(holders, name), isListed || !a.HasMany
		}
	}
	for name, a := range silent {
		add(name, a)
	}
	for name, d := range m.departures.ByName {
		if d.MayReturn() {
			add(name, &d.Announcement)
		}
	}
	if !isListed && len(holders) < 2 {
		return nil
	}
	return slices.Sorted(slices.Values(holders))
}

// BlockedLoads returns the names of the maps that have MissingHolders, and the names
// of all those members. Both are sorted.
func (m *Member) BlockedLoads() (blocked, holders []string) {
	for _, sp := range m.missing.spaces {
		if missing := sp.MissingHolders(); len(missing) > 0 {
			blocked, holders = append(blocked, sp.Name), append(holders, missing...)
		}
	}
	slices.Sort(blocked)
	slices.Sort(holders)
	return blocked, slices.Compact(holders)
}
