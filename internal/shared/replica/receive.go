package replica

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"time"
)

// maxMessage is the maximum size of a received message in bytes. The longest
// message that a member sends contains maxHashes pairs of hashes, of 16 bytes
// each, and less than 64 KiB of other data.
const maxMessage = 16*maxHashes + 1<<16

// Receive handles a message from another member. msg does not contain Prefix.
// Receive returns ErrInvalid if the message cannot be decoded. Entries before
// the invalid part are stored nevertheless.
func (s *Store) Receive(t Time, msg []byte) error {
	s.begin(t)
	if len(msg) > maxMessage {
		return ErrInvalid
	}
	if s.resumedAt > 0 && s.now-s.resumedAt < staleTime {
		return nil // the message may have waited while the process was suspended
	}
	r := &reader{b: msg}
	kind := r.byte()
	if kind == kindEntries || kind == kindRequested {
		s.receiveEntries(r, kind == kindEntries, len(msg) <= maxForward)
	} else {
		from := r.string(maxWriter)
		var sender, flags state
		if kind >= kindDigests && kind <= kindHashes && !r.failed {
			b := state(r.byte())
			sender, flags = b&^stateFlags, b&stateFlags
			if kind != kindDigests {
				s.meet(from, sender, nil)
			}
		}
		switch kind {
		case kindDigests:
			s.receiveDigests(r, from, sender, flags&replyWanted != 0)
		case kindBuckets:
			s.receiveBuckets(r, from, sender)
		case kindHashes:
			s.receiveHashes(r, from, sender, flags)
		case kindWant:
			s.receiveWant(r, from)
		case kindNotice:
			s.receiveNotice(r, from)
		default:
			r.fail()
		}
	}
	if r.failed {
		return ErrInvalid
	}
	return nil
}

// New entries in a message to this member alone are broadcast if the message
// has at most maxForward bytes, because other members may lack them as well. A
// longer message is usually the result of a partition. Then every member gets
// the entries in a comparison. A member that does not have all entries yet broadcasts
// none of them: they are known to the others, or outdated.
const maxForward = 4 << 10

// receiveEntries stores the entries in a message and broadcasts those that
// other members may lack. isBroadcast is true if the message is a broadcast.
// isShort is true if it has at most maxForward bytes.
func (s *Store) receiveEntries(r *reader, isBroadcast, isShort bool) {
	for !r.empty() {
		id, e := r.readEntry(s.now)
		if r.failed {
			return
		}
		sp := s.spaces[id]
		if sp == nil {
			s.forwardUnknown(id, e)
			continue
		}
		if sp.synced && !s.isCutOff() { // otherwise the space may be open there only since this member was absent
			sp.shared = sp.shared || e.writer != s.Self
		}
		key := Hash(e.key)
		fetched := s.fetch.end(id, key, s.now) // this member has requested the value because of a notice
		if !isBroadcast {
			s.countMaybeDeleted(sp, e)
		}
		if s.merge(sp, e) && (isBroadcast || sp.synced && (isShort || fetched)) {
			s.announce(sp, e)
		}
		if !isBroadcast {
			s.markArrived(sp, key)
		}
	}
}

// countMaybeDeleted counts a received value if it may have been deleted. This
// is assumed if the value is older than TombstoneTTL and missing here, although
// this member once had all entries of another member. Probably the value was
// deleted while the sender was separated from the others, and the tombstone has
// been removed since.
func (s *Store) countMaybeDeleted(sp *Space, e *entry) {
	age := s.wall - min(s.wall, e.version) // in microseconds, because the version is usually the time of writing
	if sp.synced && sp.Kind == Map && !e.deleted && e.version >= minVersion && age > uint64(s.TombstoneTTL.Microseconds()) && sp.find(e.key) == nil {
		s.out.MaybeDeleted++
	}
}

// merge stores an entry if it is newer than the known one, and reports whether
// it did.
func (s *Store) merge(sp *Space, e *entry) bool {
	if e.ttl > 0 && s.now-e.written >= e.ttl {
		return false // it has expired in transit
	}
	if e.version > s.wall+maxAhead {
		s.drop("version too high")
		return false
	}
	old := sp.find(e.key)
	if !e.newerThan(old) {
		switch {
		case !old.deleted || !old.expired:
		case !e.deleted: // others do not know the deletion any more
			s.renew(sp, old)
		default: // another member remembers a deletion, so all must have the same one until then
			e.version, e.writer = old.version, old.writer
			s.set(sp, old, e)
			return true
		}
		return false
	}
	if sp.Kind == MemberMap {
		if e.key != e.writer {
			s.drop("value of another member")
			return false
		}
		if e.key == s.Self && s.reassert(sp, old, e) {
			return false
		}
	}
	if sp.Kind == Topic && sp.removed.has(e.computeHash()) {
		return false // the message was stored before and has expired
	}
	if sp.Kind == Topic && (old != nil || e.deleted || sp.exceedsTopicLimit(e.writer, len(e.value))) {
		s.drop("topic limit")
		return false
	}
	growth := e.size()
	if old != nil {
		growth -= old.size()
	}
	if growth > 0 && s.size+growth > s.limit(sp, 2*s.MaxBytes) { // the limit for received data is higher: see Options
		s.drop("store full")
		return false
	}
	if old != nil && old.early && s.replaceEarly(sp, old, e) {
		return false
	}
	e.overrode = e.overrode || old != nil && old.overrode
	s.set(sp, old, e)
	return true
}

// renew gives the tombstone of a key a new lifetime.
func (s *Store) renew(sp *Space, old *entry) {
	e := *old
	e.expired, e.written, e.next = false, s.now, nil
	s.set(sp, old, &e)
	s.announce(sp, &e)
}

// reassert overrides a received entry about this member that is newer than the
// known one (old). Either a previous process with the same name has written the
// entry, or others have deleted the value because they considered this member
// dead.
//
// reassert writes the current value again with a higher version. If this
// process has no value, reassert deletes the received one, or returns false if
// the received entry is a deletion.
func (s *Store) reassert(sp *Space, old, received *entry) bool {
	v, hasValue := old.read()
	if !hasValue && received.deleted {
		return false
	}
	e := &entry{key: s.Self, writer: s.Self, version: s.nextVersion(old, received)}
	if hasValue {
		e.value, e.ttl, e.written = v.Data, old.ttl, old.written
	} else {
		e.deleted, e.ttl, e.written = true, s.TombstoneTTL, s.now
	}
	s.set(sp, old, e)
	s.announce(sp, e)
	return true
}

// drop records that received data was discarded.
func (s *Store) drop(reason string) { s.out.Dropped = append(s.out.Dropped, reason) }

// announce broadcasts an entry, or a notice if it is too large for a packet. If
// the data of this member may be outdated, it broadcasts only entries that it
// has written itself.
func (s *Store) announce(sp *Space, e *entry) {
	if s.mayBeOutdated && e.writer != s.Self {
		return
	}
	msg := appendEntry(append([]byte(Prefix), kindEntries), sp.id, e, s.now)
	ownEntry := e.writer == s.Self
	if len(msg) > s.MaxBroadcast {
		msg, ownEntry = s.notice(sp, e), false
	}
	s.out.Broadcasts = append(s.out.Broadcasts, Broadcast{Name: broadcastName(sp.id, e.key), Msg: msg, ownEntry: ownEntry})
}

// broadcastName returns the name of all broadcasts about a key. In the send
// queue, a broadcast replaces an older one with the same name.
func broadcastName(space uint32, key string) string {
	return string(binary.LittleEndian.AppendUint32(nil, space)) + key
}

// notice returns a message that announces an entry without its value.
func (s *Store) notice(sp *Space, e *entry) []byte {
	msg := binary.LittleEndian.AppendUint32(s.header(kindNotice), sp.id)
	msg = binary.LittleEndian.AppendUint64(msg, Hash(e.key))
	msg = binary.LittleEndian.AppendUint64(msg, e.hash)
	msg = binary.AppendUvarint(msg, e.version)
	return binary.AppendUvarint(msg, uint64(len(e.value)))
}

// recentSize is the maximum number of hashes in a recentSet.
const recentSize = 4096

// recentSet is a set of entry hashes. When it is full, a new hash replaces the
// oldest one.
type recentSet struct {
	hashes map[uint64]struct{}
	order  []uint64 // ring buffer of the hashes
	oldest int      // index of the oldest hash, if order is full
}

func (r *recentSet) has(hash uint64) bool {
	_, ok := r.hashes[hash]
	return ok
}

// add adds the hash of an entry. It returns false if the set already contains
// the hash.
func (r *recentSet) add(hash uint64) bool {
	if r.has(hash) {
		return false
	}
	if r.hashes == nil {
		r.hashes = make(map[uint64]struct{})
	}
	if len(r.order) < recentSize {
		r.order = append(r.order, hash)
	} else {
		delete(r.hashes, r.order[r.oldest])
		r.order[r.oldest] = hash
		r.oldest = (r.oldest + 1) % recentSize
	}
	r.hashes[hash] = struct{}{}
	return true
}

// forwardUnknown broadcasts an entry of a space that this member has not
// opened, because other members may have the space open. The entry is not
// stored. Further copies of the entry are ignored.
func (s *Store) forwardUnknown(id uint32, e *entry) {
	if e.ttl > 0 && s.now-e.written >= e.ttl { // expired
		return
	}
	e.hash = e.computeHash()
	msg := appendEntry(append([]byte(Prefix), kindEntries), id, e, s.now)
	if len(msg) <= s.MaxBroadcast && s.forwarded.add(e.hash+uint64(id)) {
		s.out.Broadcasts = append(s.out.Broadcasts, Broadcast{Name: broadcastName(id, e.key), Msg: msg})
	}
}

const (
	// fetchTimeout is how long this member waits for a value that it has
	// requested, plus one second for each fetchRate bytes of the value. After
	// that, it requests the value from another member. fetchRate is low,
	// because the sender may send to several members over a slow link.
	fetchTimeout = time.Second
	fetchRate    = 256 << 10 // bytes per second
	// maxFetches is the maximum number of values that are fetched at the same
	// time. Further values arrive in comparisons.
	maxFetches = 1024
	// maxSources is the maximum number of members that are stored as sources of
	// a value.
	maxSources = 8
)

// fetches are the values that this member has requested after a notice, and
// that have not arrived yet.
type fetches struct {
	byKey   map[fetchKey]*fetch
	retryAt time.Duration // when retryFetches is due; not later than the earliest timeout
}

// fetchKey identifies a value by its space and the hash of its key.
type fetchKey struct {
	space uint32
	key   uint64
}

// fetch is a value that is being fetched.
type fetch struct {
	hash    uint64 // of the entry
	version uint64
	size    int           // bytes of the value
	from    string        // the member that was asked
	askedAt time.Duration // when it was asked
	retryAt time.Duration // when the value is requested from the next source
	sources []string      // further members that have the value
}

// timeout returns how long a member may take to send the value.
func (f *fetch) timeout() time.Duration {
	return fetchTimeout + time.Duration(f.size)*time.Second/fetchRate
}

// next returns when retryFetches has to be called next. ok is false if no value
// is being fetched.
func (f *fetches) next() (at time.Duration, ok bool) { return f.retryAt, len(f.byKey) > 0 }

// isPending reports whether a value has been requested and its timeout has not
// passed.
func (f *fetches) isPending(space uint32, key uint64, now time.Duration) bool {
	x := f.byKey[fetchKey{space, key}]
	return x != nil && now < x.retryAt
}

// end ends the fetch of a value, if there is one. It reports whether there was
// one. A member sends the requested values one after the other, so the timeouts of
// the next ones begin now.
func (f *fetches) end(space uint32, key uint64, now time.Duration) bool {
	k := fetchKey{space, key}
	ended := f.byKey[k]
	if ended == nil {
		return false
	}
	delete(f.byKey, k)
	for _, next := range f.byKey {
		if next.from == ended.from && next.askedAt >= ended.askedAt {
			next.retryAt = now + next.timeout()
		}
	}
	return true
}

// receiveNotice handles a notice, which announces a large value. It requests
// the value, unless this member has it or a newer one, or has requested it
// already.
func (s *Store) receiveNotice(r *reader, from string) {
	id, key, hash := r.uint32(), r.uint64(), r.uint64()
	version, size := r.uvarint(), r.uvarint()
	sp := s.spaces[id]
	if r.failed || sp == nil || size > MaxValue || version >= maxVersion || from == s.Self {
		return
	}
	for e := sp.entries[key]; e != nil; e = e.next {
		if e.hash == hash || e.version > version {
			return
		}
	}
	k := fetchKey{id, key}
	switch f := s.fetch.byKey[k]; {
	case f == nil && len(s.fetch.byKey) >= maxFetches:
		s.drop("too many values to fetch")
		return
	case f != nil && f.hash == hash: // requested already
		if len(f.sources) < maxSources {
			f.sources = append(f.sources, from)
		}
		return
	case f != nil && f.version > version: // a newer value was requested
		return
	}
	s.startFetch(k, fetch{hash: hash, version: version, size: int(size), sources: []string{from}})
}

// startFetch requests a value from the first source.
func (s *Store) startFetch(k fetchKey, f fetch) {
	f.from, f.sources = f.sources[0], f.sources[1:]
	f.askedAt, f.retryAt = s.now, s.now+f.timeout()
	if len(s.fetch.byKey) == 0 {
		s.fetch = fetches{byKey: make(map[fetchKey]*fetch), retryAt: f.retryAt}
	}
	s.fetch.byKey[k] = &f
	s.fetch.retryAt = min(s.fetch.retryAt, f.retryAt)
	msg := binary.LittleEndian.AppendUint32(s.header(kindWant), k.space)
	s.send(f.from, binary.LittleEndian.AppendUint64(msg, k.key))
}

// retryFetches handles the values that have not arrived in time. It requests
// each from its next source, or gives up if there is none.
func (s *Store) retryFetches() {
	if len(s.fetch.byKey) == 0 || s.now < s.fetch.retryAt {
		return
	}
	var late []fetchKey
	s.fetch.retryAt = math.MaxInt64
	for k, f := range s.fetch.byKey {
		if f.retryAt <= s.now {
			late = append(late, k)
		} else {
			s.fetch.retryAt = min(s.fetch.retryAt, f.retryAt)
		}
	}
	// Equal inputs must cause equal outputs, but the order of a Go map is
	// random.
	slices.SortFunc(late, func(a, b fetchKey) int { return cmp.Or(cmp.Compare(a.space, b.space), cmp.Compare(a.key, b.key)) })
	for _, k := range late {
		f := s.fetch.byKey[k]
		delete(s.fetch.byKey, k)
		if len(f.sources) > 0 {
			s.startFetch(k, *f)
		}
	}
}

// send adds a message for one member to the Output.
func (s *Store) send(to string, msg []byte) {
	s.out.Messages = append(s.out.Messages, Message{To: to, Msg: msg})
}
