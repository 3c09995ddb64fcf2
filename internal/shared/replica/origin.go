package replica

import (
	"encoding/binary"
	"time"
)

// Members forget deletions after TombstoneTTL. So the entries of a member that was
// stopped or cut off for longer may have been deleted. To notice that, members store
// on disk and send with their digests:
//
//   - origin, a random number that identifies the cluster from which the data comes.
//     Clusters that never met have different origins, so neither of them can have
//     deleted entries of the other. It is 0 in a new member, which adopts that of the
//     first other one.
//   - the age of the data.
//
// When two members meet whose data has the same origin, one of them may be outdated.
// It discards the entries that may have been deleted, and receives the current ones. A
// deletion has a higher version than the entry that it deletes. So these are the entries
// whose version is not higher than Space.forgotten of the other member. Those that the
// outdated member has written while it was cut off remain. It cannot know this of what
// others have written.
//
// If the origins differ, both keep everything, and continue with the older origin.

// age says how current the data of a member is.
type age struct {
	contact time.Duration // how long the cluster had been running when the member was last in contact with another one
	total   time.Duration // how long members have been running with the data, even if each of them was alone
}

// isOutdated reports whether a member with the age other may have forgotten deletions
// that a member with the age a does not know. If both were alone, that is the one
// that was stopped meanwhile.
func (a age) isOutdated(other age, ttl time.Duration) bool {
	ahead := other.contact - a.contact
	return ahead > ttl || ahead > -time.Minute && other.total-a.total > ttl
}

// age returns the age of this member's data.
func (s *Store) age() age { return age{s.contact, s.total + s.now} }

// isCutOff reports whether this member has compared no data for TombstoneTTL.
func (s *Store) isCutOff() bool { return s.now-s.lastCompared > s.TombstoneTTL }

// meet is called for each message of a comparison. theirs is nil unless the message
// has digests. meet returns false if the sender is outdated. It must discard entries
// before the data is compared, so it receives the age of this member's data.
func (s *Store) meet(from string, sender state, theirs *digests) (compare bool) {
	if _, known := s.met[from]; !known && s.met != nil {
		s.met[from] = s.now
	}
	own := s.age()
	if theirs == nil || !theirs.hasAge { // earlier versions do not send an age
		if sender == stateSettled && s.isCutOff() {
			s.setOutdated()
		}
		theirs = &digests{}
	} else if theirs.origin == s.origin || theirs.origin == 0 || s.origin == 0 {
		if theirs.age.isOutdated(own, s.TombstoneTTL) {
			s.sendDigests(from, 0)
			return false
		}
		if own.isOutdated(theirs.age, s.TombstoneTTL) {
			s.setOutdated()
		} else if (own.total - theirs.age.total).Abs() > s.TombstoneTTL {
			// The one was alone for a long time, and the other one in contact with
			// further members, and then stopped. Both keep everything, and so do
			// those members when they return.
			s.origin = s.Rand.Uint32() | 1
		}
	}
	older := theirs.age.total - own.total
	if s.origin == 0 || theirs.origin != 0 && (older > time.Minute || older > -time.Minute && theirs.origin > s.origin) { // less than a minute may be due to delays
		s.origin = theirs.origin
	}
	if s.isCutOff() {
		s.markKnown()
	} else { // no deletion was forgotten in the meantime
		own.contact += s.now - s.lastCompared
	}
	s.contact = max(own.contact, theirs.age.contact)
	s.total = max(own.total, theirs.age.total) - s.now
	s.lastCompared, s.mayBeOutdated = s.now, false
	return true
}

// createOrigin is called when this member has had time to learn the origin of others.
func (s *Store) createOrigin() {
	if s.origin == 0 {
		s.origin = s.Rand.Uint32() | 1
	}
}

// setOutdated records that other members may have deleted entries of this one.
func (s *Store) setOutdated() {
	if s.met == nil {
		s.met = make(map[string]time.Duration)
	}
	for _, sp := range s.spaces {
		if sp.Kind == Map { // the entries of others expire, or are removed when their writers are gone
			sp.waitingSince = s.now
			sp.outdated, sp.synced, sp.heard = sp.outdated || sp.shared && sp.count > 0, false, nil
		}
	}
}

// markKnown is called when this member was cut off.
func (s *Store) markKnown() {
	for _, sp := range s.spaces {
		for e := range sp.each {
			e.known = e.known || e.written <= s.lastCompared
		}
	}
}

// discard removes the entries of an outdated map that may have been deleted. forgotten is
// Space.forgotten of the other members. The comparison that follows brings the current
// entries.
func (s *Store) discard(sp *Space, forgotten uint64) {
	sp.outdated = false
	removed := false
	for _, e := range sp.sortedEntries() {
		if e.version <= forgotten && (e.writer != s.Self || e.known) {
			s.remove(sp, e)
			s.noteUnsaved(sp, e.key)
			s.out.Changes = append(s.out.Changes, Change{sp, e.key})
			removed = true
		}
	}
	if removed {
		s.drop("stored data older than TombstoneTTL")
	}
}

// These identifiers are sent in the place of those of spaces, with other numbers in
// the place of digests. Earlier versions ignore them, because they have no such
// space.
var (
	originID     = fnv32("\x00origin")     // the origin in the upper half, and age.contact in seconds in the lower one
	aloneID      = fnv32("\x00alone")      // the difference between age.total and age.contact in seconds, unless it is small
	incompleteID = fnv32("\x00incomplete") // 0; precedes the digests of the spaces in which the sender may lack entries
	forgottenID  = fnv32("\x00forgotten")  // Space.forgotten; precedes the digest of a map, unless it is 0
)

// appendDigests appends the origin and the digests of all spaces to a message. It
// leaves out outdated ones: nobody should receive their entries.
func (s *Store) appendDigests(msg []byte) []byte {
	add := func(id uint32, digest uint64) {
		msg = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint32(msg, id), digest)
	}
	own := s.age()
	add(originID, uint64(s.origin)<<32|uint64(max(0, own.contact)/time.Second))
	if alone := own.total - own.contact; alone > contactInterval {
		add(aloneID, uint64(alone/time.Second))
	}
	addSpace := func(sp *Space) {
		if sp.Kind == Map && sp.forgotten > 0 {
			add(forgottenID, sp.forgotten)
		}
		add(sp.id, sp.digest)
	}
	var incomplete []*Space
	for _, sp := range s.sortedSpaces() {
		switch {
		case sp.outdated:
		case sp.synced:
			addSpace(sp)
		default:
			incomplete = append(incomplete, sp)
		}
	}
	if incomplete != nil {
		add(incompleteID, 0)
	}
	for _, sp := range incomplete {
		addSpace(sp)
	}
	return msg
}

// digests are the contents of a message with digests.
type digests struct {
	hasAge bool // false if an earlier version has sent the message: then the next two fields are 0
	origin uint32
	age    age
	spaces map[uint32]digest
}

// digest is that of one space of the sender.
type digest struct {
	sum       uint64 // 0 if the sender has no entries
	complete  bool   // the sender lacks no entries
	forgotten uint64 // see Space.forgotten
}

// readDigests reads the rest of a message with digests.
func (r *reader) readDigests(sender state) *digests {
	d := &digests{spaces: make(map[uint32]digest)}
	complete, forgotten := sender != stateNew, uint64(0) // says an earlier version
	for !r.empty() {
		switch id, sum := r.uint32(), r.uint64(); id {
		case originID:
			d.hasAge, d.origin, complete = true, uint32(sum>>32), true
			d.age.contact = min(time.Duration(uint32(sum))*time.Second, MaxTTL)
			d.age.total = d.age.contact
		case aloneID:
			d.age.total = d.age.contact + min(time.Duration(uint32(sum))*time.Second, MaxTTL)
		case incompleteID:
			complete = false
		case forgottenID:
			forgotten = sum
		default:
			d.spaces[id] = digest{sum, complete, forgotten}
			forgotten = 0
		}
	}
	return d
}
