package replica

// This file has everything that exists only for older members: those of commit
// 499da43 and before. They differ in these points:
//
//   - Their messages identify a space by a hash of its name, not by the name.
//   - They have their own directory, with a list of all spaces.
//   - They know no summaries, bursts and handovers. For a large value, they
//     broadcast a notice.
//   - They drop the messages of a sender above a limit.
//   - They keep the tombstone of every expired value for TombstoneTTL.
//
// Members of commit cccbd06 read the current format. But they use the older one
// for the directory, and to greet a member.
//
// The other files only call this one, and choose the format by route.older. The
// state is in the fields named older, and in Announcement.olderVersion.

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
)

// The kinds of their messages. space is an identifier, and entry is that of
// disk.go. See message.go for the rest.
//
//	broadcast, requested  entry…
//	digests               from, state, (space, digest)…
//	buckets               from, state, space, k, 2^k digests
//	hashes                from, state, space, k, n, n numbers of buckets, (key hash, entry hash)…
//	want                  from, space, key hash…
//	notice                from, space, key hash, entry hash, version, size of the value
const (
	olderBroadcast = 1 + iota
	olderRequested
	olderDigests
	olderBuckets
	olderHashes
	olderWant
	olderNotice
)

// The state byte has the flags of a head, and in its lowest bits one of these.
const (
	olderLacksData = iota
	olderComplete
	olderCutOff
	olderStateBits = 0x1f
)

// In digests, these identifiers stand in the place of those of spaces, with other
// numbers in the place of digests. So does originID, with age.origin in the upper
// half, and age.contact in seconds in the lower one.
var (
	aloneID      = entries.FNV32("\x00alone")      // age.total − age.contact in seconds, unless it is small
	incompleteID = entries.FNV32("\x00incomplete") // 0 or alsoCurrent; precedes the spaces that are not complete
	forgottenID  = entries.FNV32("\x00forgotten")  // history.forgotten; precedes a map, unless it is 0
)

// alsoCurrent marks a greeting that was also sent in the current format. Only
// older members answer it.
const alsoCurrent = 1

// isOlderField reports whether older members do not take id for that of a space.
func isOlderField(id uint32) bool {
	return id == originID || id == aloneID || id == incompleteID || id == forgottenID
}

// olderDirectoryRef identifies their directory. A value consists of identifiers
// of spaces, and then possibly zoneMark and a zone.
var (
	olderDirectoryRef = entries.NewRef(MemberMap, "\x00spaces")
	zoneMark          = string(binary.LittleEndian.AppendUint32(nil, entries.FNV32("\x00zone")))
)

// olderState is the part of a Member for older members.
type olderState struct {
	directory *Space
	noticed   recentSet // entries that were requested after a notice
}

// initOlder is called by NewMember.
func (m *Member) initOlder() { m.older.directory = m.addDirectory(olderDirectoryRef) }

// olderCounts is the part of a roster for older members.
type olderCounts struct {
	count   int
	holders map[uint32]int // by space: how many of them have it
}

// add adds a member if n is 1, or subtracts it if n is -1. It ignores members that
// are not older ones.
func (o *olderCounts) add(p *peer, n int) {
	if p.shares() && p.Older() {
		if o.holders == nil {
			o.holders = make(map[uint32]int)
		}
		o.count += n
		countSpaces(o.holders, p, n)
	}
}

// Older reports whether the member runs a version that is described in this file.
func (a *Announcement) Older() bool { return a.Process == 0 }

// hasOlder reports whether an older member is alive.
func (m *Member) hasOlder() bool { return m.roster.older.count > 0 }

// hadOlder reports whether an older member was alive within TombstoneTTL.
func (m *Member) hadOlder() bool { return m.older.directory.Count() > 0 }

// welcomeOlder is called when the announcement of a member has changed. The first
// older one makes this member write the older directory.
func (m *Member) welcomeOlder(p *peer) {
	if p.shares() && p.Older() && m.roster.older.count == 1 {
		m.announce()
	}
}

// writesDirectory reports whether a living member keeps its entry in a directory
// up to date.
func (m *Member) writesDirectory(p *peer, sp *Space) bool {
	return sp == m.older.directory || p.shares() && !p.Older()
}

// noteReasserted is called when this member has written its entry in a space
// again. Its announcement contains the version of that in the older directory.
func (m *Member) noteReasserted(sp *Space) {
	if sp == m.older.directory {
		m.announce()
	}
}

// olderAnnouncement returns the entry of a member in the older directory, if an
// older process has written it. current is its other announcement, if any.
func (m *Member) olderAnnouncement(name string, current Announcement) (a Announcement, ok bool) {
	e := m.older.directory.Find(name)
	if !e.IsValue() || e.Version <= current.olderVersion || name == m.Self {
		return a, false
	}
	for i := 0; i+4 <= len(e.Value); i += 4 {
		if zone, found := strings.CutPrefix(e.Value[i:], zoneMark); found {
			return Announcement{spaces: e.Value[:i], Zone: zone}, true
		}
	}
	return Announcement{spaces: e.Value}, true
}

// announceToOlder writes this member's entry in the older directory while there
// are older members. It returns the version of the entry, or 0. By this version,
// others know that the entry does not come from an older process.
func (m *Member) announceToOlder() (version uint64) {
	if m.hasOlder() {
		value := spaceIDs(m.opened)
		if m.Zone != "" {
			value += zoneMark + m.Zone
		}
		m.setOwn(m.older.directory, value)
	}
	if e := m.older.directory.Find(m.Self); e.IsValue() {
		return e.Version
	}
	return 0
}

// withdrawFromOlder deletes this member's entry in the older directory when no
// older member is left.
func (m *Member) withdrawFromOlder() {
	if e := m.older.directory.Find(m.Self); e.IsValue() && !m.hasOlder() {
		m.publish(m.older.directory, e.Tombstone(m.now, dismissedTTL(m.TombstoneTTL)))
	}
}

// olderDirectoryReplaces reports whether a space is the directory, and the older
// one shows all members that share data.
func (m *Member) olderDirectoryReplaces(sp *Space) bool {
	return sp == m.directory.Space && m.hasOlder() && m.older.directory.catchUp.state == complete
}

// acceptsOlderBroadcast reports whether an entry without the name of its space is
// used. Otherwise the identifier may be that of another name.
func (m *Member) acceptsOlderBroadcast(space entries.Ref) bool {
	return m.hasOlder() || space.ID == directoryRef.ID || space.ID == olderDirectoryRef.ID
}

func newOlderBroadcast() entryWriter {
	return entryWriter{b: append([]byte(Prefix), olderBroadcast), older: true}
}

// The limits of older members for the messages of one sender in a topic.
const (
	olderTopicMessages = 1024
	olderTopicBytes    = 4 << 20
)

// olderTopic counts the messages that this member has published in a topic.
type olderTopic struct{ messages, bytes int }

// countForOlder counts the messages of this member when an entry has changed.
// before or after may be nil.
func (m *Member) countForOlder(sp *Space, before, after *entries.Entry) {
	if sp.Kind != Topic {
		return
	}
	if before != nil && before.Writer == m.Self {
		sp.older.messages--
		sp.older.bytes -= len(before.Value)
	}
	if after != nil && after.Writer == m.Self {
		sp.older.messages++
		sp.older.bytes += len(after.Value)
	}
}

// exceedsOlderTopicLimit reports whether an older member would drop a message of
// this size.
func (m *Member) exceedsOlderTopicLimit(sp *Space, size int) bool {
	own := sp.older
	return m.roster.older.holders[sp.ID] > 0 && (own.messages >= olderTopicMessages || own.bytes+size > olderTopicBytes)
}

// sendBurstToOlder sends changes to each older member directly.
func (m *Member) sendBurstToOlder(batch []change) {
	if !m.hasOlder() {
		return
	}
	for _, p := range m.roster.sharing {
		if !p.Older() {
			continue
		}
		head := m.olderHead(kindRequested, 0, nil)
		w := entryWriter{b: head, older: true}
		for _, c := range batch {
			if c.space == m.older.directory || p.mayHave(c.space.ID) {
				w.add(c.space.Ref, c.entry, m.now)
			}
		}
		if len(w.b) > len(head) {
			m.send(m.routeTo(p), w.b)
		}
	}
}

// ifWithOlder returns r if it is a round with this older member, or else nil. Its
// messages have no token.
func (r *round) ifWithOlder(name string) *round {
	if r.to.older && r.to.name == name {
		return r
	}
	return nil
}

// handOverToOlder sends the hashes of all entries. The older member requests what
// it lacks, and answers with all its hashes: see confirmByOlder.
func (m *Member) handOverToOlder(sp *Space, r *round) {
	m.sendHashes(r.to, wantsReply, sp, entries.Selection{0, []bool{true}})
	m.endRound(r, minRoundTimeout/2)
}

// confirmByOlder reads a copy of the hashes of an older member. If they are all
// that it has, they show whether it lacks a change of this member.
func (m *Member) confirmByOlder(name string, f flags, space entries.Ref, r reader) {
	sp := m.resolve(space)
	differ, theirs := r.hashes()
	if r.failed || sp == nil || sp.catchUp.state == outdated || differ.Bits > 0 || !differ.Selected[0] || f&isPartial != 0 || !m.mayWork() {
		return
	}
	if !slices.ContainsFunc(m.lacking(sp, differ, theirs, math.MaxInt), func(e *entries.Entry) bool { return e.Writer == m.Self && e.End() > m.now+entries.MaxSkew }) {
		m.noteEqual(sp, name)
	}
}

// olderHead is head for older members.
func (m *Member) olderHead(kind byte, f flags, sp *Space) []byte {
	b := []byte(Prefix)
	if m.absence.isCutOff(m.now) {
		f = f&^olderStateBits | olderCutOff
	}
	switch kind {
	case kindRequested:
		return append(b, olderRequested)
	case kindDigests:
		return append(appendString(append(b, olderDigests), m.Self), byte(f))
	case kindBuckets:
		b = append(appendString(append(b, olderBuckets), m.Self), byte(f))
	case kindHashes:
		b = append(appendString(append(b, olderHashes), m.Self), byte(f))
	case kindWant:
		b = appendString(append(b, olderWant), m.Self)
	}
	return binary.LittleEndian.AppendUint32(b, sp.ID)
}

// silentAfter is the number of unanswered greetings after which a member may be
// an older one. The first one may have been lost in a packet.
const silentAfter = 2

// greetOlder asks a member for its digests in the older format, if it has not
// answered in the current one.
func (m *Member) greetOlder(p *peer, to route) {
	if p.unanswered > silentAfter {
		to.older = true
		m.sendOlderDigests(to, wantsReply)
	}
}

// sendOlderDigests sends the digests of all spaces. It leaves out outdated ones,
// whose entries nobody should receive.
func (m *Member) sendOlderDigests(to route, f flags) {
	if m.hasDirectory() {
		f |= olderComplete
	}
	msg := m.olderHead(kindDigests, f, nil)
	add := func(id uint32, number uint64) {
		msg = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint32(msg, id), number)
	}
	own := m.absence.age(m.now)
	add(originID, uint64(own.origin)<<32|uint64(max(0, own.contact)/time.Second))
	if alone := own.total - own.contact; alone > contactInterval {
		add(aloneID, uint64(alone/time.Second))
	}
	spaces := slices.Concat(m.directory.all, m.opened)
	for _, s := range []state{complete, fetching} {
		if s == fetching {
			add(incompleteID, alsoCurrent*flag(f&wantsReply != 0 && !m.roster.alive[to.name].shares()))
		}
		for _, sp := range spaces {
			if sp.catchUp.state != s {
				continue
			}
			if sp.Kind == Map && sp.Forgotten() > 0 {
				add(forgottenID, sp.Forgotten())
			}
			add(sp.ID, sp.Digest())
		}
	}
	m.send(to, msg)
}

// receiveOlder handles a message in the format of older members.
func (m *Member) receiveOlder(kind byte, r *reader) {
	switch kind {
	case olderBroadcast:
		for space, e := range r.olderEntries(m.now) {
			if m.acceptsOlderBroadcast(space) {
				m.receiveBroadcast(space, e)
			}
		}
		return
	case olderRequested:
		m.receiveEntries(route{}, r.olderEntries(m.now), r)
		return
	}
	from, f := route{name: r.string(entries.MaxWriter), older: true}, flags(0)
	if kind >= olderDigests && kind <= olderHashes {
		f = flags(r.byte())
	}
	state := f & olderStateBits
	if f &^= olderStateBits; state != olderLacksData {
		f |= isComplete
	}
	m.noteAnswer(from.name)
	switch kind {
	case olderDigests:
		m.receiveOlderDigests(from, f, state == olderComplete, r)
	case olderBuckets:
		m.receiveBuckets(from, f, entries.Ref{ID: r.uint32()}, r)
	case olderHashes:
		space := entries.Ref{ID: r.uint32()}
		m.confirmByOlder(from.name, f, space, *r)
		m.receiveHashes(from, f, space, r)
	case olderWant:
		m.receiveWant(from, entries.Ref{ID: r.uint32()}, r)
	case olderNotice:
		m.receiveNotice(from, r)
	default:
		r.fail()
	}
}

// olderEntries is entries for the messages of older members.
func (r *reader) olderEntries(now time.Duration) iter.Seq2[entries.Ref, *entries.Entry] {
	return func(yield func(entries.Ref, *entries.Entry) bool) {
		for !r.empty() {
			if id, e := r.entry(now); r.failed || !yield(entries.Ref{ID: id}, e) {
				return
			}
		}
	}
}

// receiveOlderDigests handles digests without names. Unless the sender is an
// older member, only the directories are compared. Then the two know each other.
func (m *Member) receiveOlderDigests(from route, f flags, isSettled bool, r *reader) {
	theirs, hasAge, isCopy, byID := r.olderDigests(f)
	if r.failed || isCopy {
		return
	}
	if !hasAge { // a version before 499da43
		if theirs = m.absence.age(m.now); isSettled && m.absence.isCutOff(m.now) {
			m.setOutdated()
		}
	}
	if !m.meet(from, theirs) {
		return
	}
	a, isKnown := m.Announcement(from.name)
	spaces := slices.Clone(m.directory.all)
	if isKnown && a.Older() {
		spaces = append(spaces, m.opened...)
	}
	var list []digest
	for _, sp := range spaces {
		d, listed := byID[sp.ID]
		if !listed {
			d.state = absent
		} else if !hasAge && d.sum != 0 && sp.catchUp.state == outdated {
			d.forgotten = m.wall // it does not say which deletions it has forgotten
		}
		d.space = sp.Ref
		list = append(list, d)
	}
	m.receiveDigests(from, f, list)
}

// olderDigests reads the rest of a message of the kind olderDigests.
func (r *reader) olderDigests(f flags) (a age, hasAge, isCopy bool, byID map[uint32]digest) {
	byID = make(map[uint32]digest)
	next := digest{state: fetching}
	if f&isComplete != 0 { // counts only without an age
		next.state = complete
	}
	for !r.empty() {
		switch id, number := r.uint32(), r.uint64(); id {
		case originID:
			contact := seconds(uint64(uint32(number)))
			a, hasAge, next.state = age{uint32(number >> 32), contact, contact}, true, complete
		case aloneID:
			a.total = a.contact + seconds(uint64(uint32(number)))
		case incompleteID:
			next.state, isCopy = fetching, number == alsoCurrent
		case forgottenID:
			next.forgotten = number
		default:
			next.sum = number
			byID[id], next.forgotten = next, 0
		}
	}
	return a, hasAge, isCopy, byID
}

// receiveNotice requests a large value, unless this member has it or a newer one,
// or has requested it before. If it does not arrive, a comparison brings it.
func (m *Member) receiveNotice(from route, r *reader) {
	sp, key, hash, version := m.spaces[r.uint32()], r.uint64(), r.uint64(), r.uvarint()
	if r.uvarint(); r.failed || sp == nil {
		return
	}
	for e := range sp.WithKeyHash(key) {
		if e.Hash == hash || e.Version > version {
			return
		}
	}
	if m.older.noticed.add(hash + uint64(m.now/SyncInterval)) {
		m.send(from, binary.LittleEndian.AppendUint64(m.olderHead(kindWant, 0, sp), key))
	}
}
