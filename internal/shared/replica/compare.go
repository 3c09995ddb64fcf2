package replica

// This file finds the entries in which two members differ. Each step is taken
// only if the one before has found a difference:
//
//	summary  one digest of all spaces that both have
//	digests  one for each space
//	buckets  one digest for each bucket of keys
//	hashes   of each entry in the buckets that differ
//
// Then each member sends or requests the entries: see pull.go.

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
)

const (
	// SyncInterval is the average time between the summaries that a member sends.
	SyncInterval = 10 * time.Second
	// changedInterval is the average time after which a space is compared that has
	// changed, or in which a difference was found: messages may have been lost.
	changedInterval = 2 * time.Second
	// afterChange is the number of these comparisons, which may be lost as well.
	afterChange = 2
	// visitors is about how many members compare their data with one that has
	// joined.
	visitors = 3
	// maxBucketBits limits the number of buckets in a message.
	maxBucketBits = 12
	// maxHashes is the maximum number of entries whose hashes are sent in one
	// message.
	maxHashes = 1 << 19
	// maxWork is the number of entries and buckets that comparisons may visit in
	// a second, which limits the load that misbehaving members can cause.
	maxWork = 4 << 20
)

// schedule says when this member begins comparisons.
type schedule struct {
	summaryAt time.Duration
	visit     string // a member that has joined, and receives the next summary

	changedAt time.Duration
	changed   []*Space

	workLeft    int // see maxWork
	workResetAt time.Duration
}

// digest describes one space of a member.
type digest struct {
	space     entries.Ref
	state     state
	sum       uint64 // 0 if there are no entries
	forgotten uint64 // see history
}

func (sp *Space) digest() digest {
	return digest{sp.Ref, sp.catchUp.state, sp.Digest(), sp.Forgotten()}
}

// noteChanged makes this member compare a space soon.
func (m *Member) noteChanged(sp *Space) { m.planComparisons(sp, afterChange) }

// planComparisons makes this member compare a space at least n more times.
func (m *Member) planComparisons(sp *Space, n uint8) {
	s := &m.schedule
	if n <= sp.due || !m.roster.anyMayHave(sp) {
		return
	}
	if sp.due == 0 {
		s.changed = append(s.changed, sp)
	}
	if sp.due = n; s.changedAt == never {
		s.changedAt = m.now + changedInterval/2 + m.random(changedInterval)
	}
}

// planVisit is called when a member has joined. It may return from a partition
// with other data, or have missed the announcements.
func (m *Member) planVisit(name string) {
	if s := &m.schedule; m.phase >= started && m.Rand.IntN(len(m.roster.alive)) < visitors {
		s.visit, s.summaryAt = name, min(s.summaryAt, m.now+JoinDelay)
	}
}

// tickComparisons begins the comparisons that are due.
func (m *Member) tickComparisons() {
	s := &m.schedule
	if m.now >= s.summaryAt {
		s.summaryAt = m.now + SyncInterval/2 + m.random(SyncInterval)
		m.compareAll()
	}
	if m.now >= s.changedAt {
		changed := s.changed
		s.changed, s.changedAt = nil, never
		m.compareChanged(changed)
	}
}

// compareAll begins a comparison of all spaces. The other member is one that has
// joined, or a random one that has a random space.
func (m *Member) compareAll() {
	p := m.roster.alive[m.schedule.visit]
	if m.schedule.visit = ""; p != nil && !p.shares() {
		m.greet(p)
	} else {
		m.greetStrangers()
	}
	if !p.shares() && len(m.opened) > 0 {
		p = m.chooseHolder(m.opened[m.Rand.IntN(len(m.opened))])
	}
	if !p.shares() {
		p = m.chooseHolder(m.directory.Space)
	}
	if p == nil {
		return
	}
	if m.absence.needsContact(m.now) {
		m.sendSummary(m.ask(p), wantsReply)
	} else {
		m.sendSummary(m.routeTo(p), 0)
	}
}

// greetStrangers introduces this member to some that have not announced
// themselves. All planned visits may have failed, and then nothing else connects
// two sides of a partition. About as many members do this as visit a new one.
//
// Silence does not show that a member shares no data, so the greetings never end.
// They become rarer with the time since its join, unless it has shared data before.
func (m *Member) greetStrangers() {
	if len(m.roster.strangers) == 0 || m.Rand.IntN(len(m.roster.sharing)+1) >= visitors {
		return
	}
	rank := func(p *peer) uint64 { return entries.Mix(entries.FNV64(p.name) + uint64(m.now)) } // random, whatever the order of the map
	var due []*peer
	for _, p := range m.roster.strangers {
		isTurn := time.Duration(rank(p)%uint64(m.now-p.joinedAt+1)) < GoneTimeout
		if isTurn || m.hasShared(p) {
			due = append(due, p)
		}
	}
	slices.SortFunc(due, func(a, b *peer) int { return cmp.Compare(rank(a), rank(b)) })
	for _, p := range due[:min(len(due), visitors)] {
		m.greet(p)
	}
}

// chooseHolder returns a random member that may have a space, or nil. It is in
// the zone of this member, except about once among all members of that zone.
func (m *Member) chooseHolder(sp *Space) *peer {
	if !m.roster.anyMayHave(sp) {
		return nil
	}
	holds := func(p *peer) bool { return sp.isDirectory || p.mayHave(sp.ID) }
	if near := m.roster.inZone[m.Zone]; m.Rand.IntN(near+1) > 0 {
		if p := m.roster.choose(m.Rand, func(p *peer) bool { return p.Zone == m.Zone && holds(p) }); p != nil {
			return p
		}
	}
	return m.roster.choose(m.Rand, holds)
}

// compareChanged begins a comparison of changed spaces with one member. Those
// that it does not have are compared next time.
func (m *Member) compareChanged(changed []*Space) {
	p := m.chooseHolder(changed[m.Rand.IntN(len(changed))])
	var list []digest
	for _, sp := range changed {
		due := sp.due
		if p != nil && (sp.isDirectory || p.mayHave(sp.ID)) && !sp.burst.lasts(m.now) {
			list, due = append(list, sp.digest()), due-1
		}
		sp.due = 0
		m.planComparisons(sp, due)
	}
	if len(list) > 0 {
		m.sendDigests(m.routeTo(p), 0, list)
	}
}

// sharedWith returns the spaces that another member may have as well.
func (m *Member) sharedWith(name string) []*Space {
	spaces := slices.Clone(m.directory.all)
	a, _ := m.Announcement(name)
	if a.hasMany {
		return append(spaces, m.opened...)
	}
	for id := range a.spaceIDs {
		if sp := m.spaces[id]; sp != nil && !sp.isDirectory {
			spaces = append(spaces, sp)
		}
	}
	return spaces
}

// summarize returns one digest for several spaces. Empty ones do not count, and
// those that lack entries make it differ from that of other members.
func (m *Member) summarize(spaces []*Space) (sum uint64) {
	for _, sp := range spaces {
		if sp.catchUp.state != complete {
			sum += m.Process
		}
		sum += entries.Mix(sp.Digest()) * (entries.Mix(uint64(sp.ID)) | 1)
	}
	return sum
}

// sendSummary sends the summary of the spaces that another member may have.
func (m *Member) sendSummary(to route, f flags) {
	if to.older {
		m.sendOlderDigests(to, f)
		return
	}
	msg := appendAge(m.head(to, kindSummary, f, nil), m.absence.age(m.now))
	m.send(to, binary.LittleEndian.AppendUint64(msg, m.summarize(m.sharedWith(to.name))))
}

func (m *Member) receiveSummary(from route, f flags, theirs age, sum uint64) {
	if !m.meet(from, theirs) {
		return
	}
	spaces := m.sharedWith(from.name)
	if m.summarize(spaces) != sum {
		m.sendDigests(from, 0, digestsOf(spaces))
		return
	}
	for _, sp := range spaces {
		if sp.Count() > 0 { // otherwise the summary does not show that the sender has it
			sp.repairs = 0
			m.noteShared(sp)
			m.noteEqual(sp, from.name)
		}
	}
	if f&wantsReply != 0 {
		m.sendDigests(from, 0, nil)
	}
}

func digestsOf(spaces []*Space) (list []digest) {
	for _, sp := range spaces {
		list = append(list, sp.digest())
	}
	return list
}

func (m *Member) sendDigests(to route, f flags, list []digest) {
	if to.older {
		m.sendOlderDigests(to, f)
		return
	}
	msg := appendAge(m.head(to, kindDigests, f, nil), m.absence.age(m.now))
	for _, d := range list {
		msg = appendDigest(msg, d)
	}
	m.send(to, msg)
}

// receiveDigests compares the digests of another member with those of this one.
func (m *Member) receiveDigests(from route, f flags, list []digest) {
	for i, theirs := range list {
		sp := m.resolve(theirs.space)
		if sp == nil {
			list[i] = digest{space: theirs.space, state: absent}
			continue
		}
		switch differs := m.compareDigest(sp, from.name, theirs); {
		case f&wantsReply != 0:
		case m.continueHandover(sp, from, theirs):
		case differs && m.mayCompare(sp, from.name, theirs.state == complete):
			sp.pull.expect(m.now, from.name, theirs.state == complete)
			to := from.plain()
			to.stream = to.stream || sp.repairs%2 == 1 // the previous repair may have been lost in a long packet
			sp.repairs++
			m.sendBuckets(to, sp)
		}
		list[i] = sp.digest()
	}
	if f&wantsReply != 0 {
		m.sendDigests(from, 0, list)
	}
}

// compareDigest learns from the digest of another member, and reports whether
// their entries should be compared.
func (m *Member) compareDigest(sp *Space, from string, theirs digest) (differs bool) {
	if theirs.state == absent || theirs.state == outdated {
		m.noteHeard(sp, from, false)
		return false
	}
	m.noteShared(sp)
	m.noteForgotten(sp, theirs.forgotten)
	if sp.catchUp.state == outdated {
		if theirs.state != complete { // it may lack the current entries
			return false
		}
		m.discard(sp)
	}
	if sp.Digest() != theirs.sum {
		m.noteChanged(sp)
		return true
	}
	sp.repairs = 0
	m.noteEqual(sp, from)
	m.noteHeard(sp, from, theirs.state == complete)
	return false
}

// mayCompare reports whether a comparison of a space with a member is useful
// now. It is not while the entries that it would find are arriving.
func (m *Member) mayCompare(sp *Space, with string, isComplete bool) bool {
	lacksData := sp.catchUp.state != complete
	if !lacksData && isComplete && sp.burst.delaysComparison(m.now) {
		return false
	}
	return !sp.pull.isWaiting(m.now, with, isComplete, lacksData)
}

// mayWork reports whether a comparison may continue. See maxWork.
func (m *Member) mayWork() bool {
	s := &m.schedule
	if m.now-s.workResetAt >= time.Second {
		s.workLeft, s.workResetAt = maxWork, m.now
	}
	if s.workLeft <= 0 {
		m.drop("too many comparisons")
	}
	return s.workLeft > 0
}

func (m *Member) sendBuckets(to route, sp *Space) {
	if !m.mayWork() {
		return
	}
	k := min(bits.Len(uint(sp.Count()/entries.BucketSize)), maxBucketBits)
	m.schedule.workLeft -= sp.NumBuckets() + entries.BucketSize
	msg := slices.Grow(append(m.head(to, kindBuckets, 0, sp), byte(k)), 8<<k)
	for _, d := range sp.Digests(k) {
		msg = binary.LittleEndian.AppendUint64(msg, d)
	}
	m.send(to, msg)
}

// receiveBuckets answers with the hashes of the entries in the buckets that
// differ.
func (m *Member) receiveBuckets(from route, f flags, space entries.Ref, r *reader) {
	k := int(r.byte())
	if r.failed || k > maxBucketBits || len(r.b) != 8<<k {
		r.fail()
		return
	}
	sp := m.resolve(space)
	if sp == nil || sp.catchUp.state == outdated || !m.mayWork() {
		return
	}
	differ := entries.Selection{k, make([]bool, 1<<k)}
	for i, digest := range sp.Digests(k) {
		differ.Selected[i] = digest != r.uint64()
	}
	m.schedule.workLeft -= sp.NumBuckets() + len(differ.Selected)
	lacksData, senderIsComplete := sp.catchUp.state != complete, f&isComplete != 0
	switch {
	case from.token != 0:
		m.sendHashes(from, 0, sp, differ)
	case !slices.Contains(differ.Selected, true) && senderIsComplete:
	case !lacksData && senderIsComplete && sp.burst.delaysComparison(m.now):
	case lacksData && sp.pull.isWaiting(m.now, from.name, senderIsComplete, true): // the sender need not offer what this member lacks
		m.sendHashes(from, isReply, sp, differ)
	case lacksData && senderIsComplete:
		m.sendHashes(from, wantsReply, sp, differ)
	default:
		m.sendHashes(from, 0, sp, differ)
	}
	if slices.Contains(differ.Selected, true) {
		m.noteChanged(sp)
	}
}

// sendHashes sends the hashes of the entries in the selected buckets. If they
// are more than maxHashes, it leaves out the last ones. If that cuts a bucket,
// the other member may send entries that this one has.
func (m *Member) sendHashes(to route, f flags, sp *Space, differ entries.Selection) {
	var list []byte
	for key, e := range sp.Select(differ) {
		if len(list) == 16*maxHashes {
			f |= isPartial
			differ.Selected = slices.Clone(differ.Selected)
			clear(differ.Selected[entries.BucketOf(key, differ.Bits)+1:])
			break
		}
		list = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(list, key), e.Hash)
	}
	m.schedule.workLeft -= len(list) / 16
	var numbers []byte
	for i, selected := range differ.Selected {
		if selected {
			numbers = binary.LittleEndian.AppendUint16(numbers, uint16(i))
		}
	}
	head := binary.LittleEndian.AppendUint16(append(m.head(to, kindHashes, f, sp), byte(differ.Bits)), uint16(len(numbers)/2))
	m.send(to, slices.Concat(head, numbers, list))
}

// hashes reads the rest of a message of kindHashes. The result is sorted.
func (r *reader) hashes() (differ entries.Selection, list []entries.Hashes) {
	k, n := int(r.byte()), int(r.uint16())
	if r.failed || k > maxBucketBits || n > 1<<k || len(r.b) < 2*n || (len(r.b)-2*n)%16 != 0 {
		r.fail()
		return differ, nil
	}
	differ = entries.Selection{k, make([]bool, 1<<k)}
	for range n {
		if i := int(r.uint16()); i < len(differ.Selected) {
			differ.Selected[i] = true
		}
	}
	list = make([]entries.Hashes, len(r.b)/16)
	for i := range list {
		list[i] = entries.Hashes{Key: r.uint64(), Entry: r.uint64()}
	}
	slices.SortFunc(list, entries.Hashes.Compare) // normally, they are sorted already
	return differ, list
}

// receiveHashes requests the entries that this member lacks or has in another
// version, and sends those that the other member lacks or has in another version.
// If these are many, it sends only their hashes, and the other member requests
// them. If two versions of an entry cross, the older one is ignored on arrival.
func (m *Member) receiveHashes(from route, f flags, space entries.Ref, r *reader) {
	differ, theirs := r.hashes()
	sp := m.resolve(space)
	if r.failed || sp == nil || sp.catchUp.state == outdated || !m.mayWork() {
		return
	}
	if from.token != 0 {
		m.Store.Revive(&sp.Map, theirs)
		m.handleEvents()
		m.handOver(sp, from, m.lacking(sp, differ, theirs, math.MaxInt), f&isPartial == 0)
		return
	}
	if f&isReply == 0 { // otherwise the other member has requested what it lacks already
		if lacking := m.lacking(sp, differ, theirs, largePull+1); f&wantsReply != 0 || len(lacking) > largePull {
			m.sendHashes(from, isReply|f&isPartial, sp, differ)
		} else {
			m.sendEntries(from, sp, slices.Values(lacking))
		}
	}
	m.schedule.workLeft -= len(theirs)
	m.want(sp, from, f, slices.DeleteFunc(theirs, sp.Has))
}

// lacking returns up to limit entries in the selected buckets that are not among
// the sorted hashes of another member.
func (m *Member) lacking(sp *Space, differ entries.Selection, theirs []entries.Hashes, limit int) (list []*entries.Entry) {
	m.schedule.workLeft -= sp.NumBuckets()
	for key, e := range sp.Select(differ) {
		m.schedule.workLeft--
		for len(theirs) > 0 && theirs[0].Key < key {
			theirs = theirs[1:]
		}
		i := 0
		for i < len(theirs) && theirs[i].Key == key && theirs[i].Entry != e.Hash {
			i++
		}
		if i == len(theirs) || theirs[i].Key != key {
			if list = append(list, e); len(list) == limit {
				break
			}
		}
	}
	return list
}
