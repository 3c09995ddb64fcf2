package replica

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"
	"time"
)

const (
	// bucketSize is the approximate number of entries in a bucket. It is
	// exceeded if a space needs more than 2^maxBucketBits buckets.
	bucketSize    = 16
	maxBucketBits = 12
	// maxBatch is the size in bytes at which a message with entries is sent.
	// Further entries are sent in another message.
	maxBatch = 128 << 10
	// maxAnswer limits the total size of the entries that are sent in response
	// to one message, in bytes. The entry that exceeds the limit is still sent,
	// so a response has up to 17 MiB. The remaining entries follow in the next
	// comparison.
	maxAnswer = 16 << 20
	// maxHashes is the maximum number of entries whose hashes are sent in one
	// message.
	maxHashes = 1 << 19
	// If this member lacks more than largeSync entries, it requests them from
	// one member at a time, so that they are not sent several times.
	largeSync = 256
	// pullTimeout is how long this member waits for the next of many requested
	// entries. If none arrives in this time, it may request the missing ones
	// from another member.
	pullTimeout = time.Second
	// maxPullTimeout limits the additional time that this member waits if the link is
	// slow. Package cluster sends a value in at most 10 seconds.
	maxPullTimeout = 20 * time.Second
	// maxWork is the number of entries that comparisons may visit in a second,
	// which limits the load that misbehaving members can cause.
	maxWork = 4 << 20
	// A member normally answers a comparison only if its data differs. So
	// without an answer, this member does not know whether its data is up to
	// date. If it has received no message of a comparison for contactInterval,
	// it asks for an answer in any case.
	contactInterval = 30 * time.Second
	// maxPause is the maximum time between two inputs of a running process.
	// After a longer pause, a member assumes that its process was suspended.
	// Package cluster normally calls Tick more often.
	maxPause = time.Minute
	// staleTime is how long after a suspension received messages are ignored.
	// They may have waited in the buffers of the operating system. The ages of
	// the entries in them would then be too low.
	staleTime = time.Second
)

// state says whether the sender of a message has the data of its cluster. In messages
// about one space, it is about this space. In messages with digests, only earlier
// versions of this package read it: see origin.go. The state byte also contains flags.
type state byte

const (
	stateNew       state = iota // it may lack entries
	stateSettled                // it has all entries
	stateReturning              // it has compared no data for TombstoneTTL

	// replyWanted is a flag. In a message with digests, it asks for the digests
	// of the receiver, instead of a comparison. In a message with hashes, it asks
	// for the hashes of the receiver, so that the sender can request what it
	// lacks and knows when it has everything.
	replyWanted state = 0x80
	// reply is a flag in a message with hashes. It means that the message is an
	// answer to other hashes. The receiver then only requests entries and sends
	// none.
	reply state = 0x40
	// partial is a flag in a message with hashes. It means that this message,
	// or the one that it answers, leaves out some hashes, because there are
	// more than maxHashes.
	partial state = 0x20

	stateFlags = replyWanted | reply | partial
)

// state returns the state of this member, without flags. sp is nil in messages
// about all spaces.
func (s *Store) state(sp *Space) state {
	switch {
	case s.isCutOff():
		return stateReturning
	case sp != nil && sp.synced:
		return stateSettled
	}
	for _, other := range s.spaces {
		if sp == nil && other.synced {
			return stateSettled
		}
	}
	return stateNew
}

// Sync begins a comparison with another member.
func (s *Store) Sync(t Time, with string) {
	s.begin(t)
	s.compareWith(with)
}

// compareWith begins a comparison: it sends the digests of all spaces to
// another member. That member normally answers only if its digests differ. If
// this member does not know whether its data is up to date, it asks for the
// digests of the other one.
func (s *Store) compareWith(with string) {
	uncertain := s.mayBeOutdated || s.now-s.lastCompared > contactInterval
	for _, sp := range s.spaces {
		uncertain = uncertain || !sp.synced
	}
	if uncertain {
		s.sendDigests(with, replyWanted)
	} else {
		s.sendDigests(with, 0)
	}
}

// sendDigests sends the digests of all spaces. flags is replyWanted or 0.
func (s *Store) sendDigests(with string, flags state) {
	s.send(with, s.appendDigests(s.syncHeader(kindDigests, nil, flags)))
}

// receiveDigests compares the received digests with those of this member's
// spaces. For each space that differs, it answers with the digests of its
// buckets. If the sender asks for digests, receiveDigests only sends these.
func (s *Store) receiveDigests(r *reader, from string, sender state, mustReply bool) {
	theirs := r.readDigests(sender)
	if r.failed || !s.meet(from, sender, theirs) {
		return
	}
	for id, d := range theirs.spaces {
		if sp := s.spaces[id]; sp != nil {
			sp.shared, sp.forgotten = true, max(sp.forgotten, d.forgotten)
		}
	}
	if mustReply {
		s.sendDigests(from, 0)
		return
	}
	for _, sp := range s.sortedSpaces() {
		d, open := theirs.spaces[sp.id]
		switch {
		case !open: // the other member has no entries, or only outdated ones
			sp.received(from, false)
			continue
		case sp.outdated && !d.complete: // the other member may lack the current entries
			continue
		case sp.outdated:
			if !theirs.hasAge && d.sum != 0 { // earlier versions do not send which deletions they have forgotten
				d.forgotten = maxVersion
			}
			s.discard(sp, max(sp.forgotten, d.forgotten))
		}
		if sp.digest == d.sum {
			sp.received(from, d.complete)
			continue
		}
		s.differed = true
		if s.isWaiting(sp, d.complete) { // a comparison would find the entries that are arriving
			continue
		}
		if !s.mayWork(sp.count) {
			return
		}
		sp.answerAt, sp.answerComplete = s.now+pullTimeout, d.complete
		k := sp.bucketBits()
		msg := append(binary.LittleEndian.AppendUint32(s.syncHeader(kindBuckets, sp, 0), sp.id), byte(k))
		for _, d := range sp.buckets(k) {
			msg = binary.LittleEndian.AppendUint64(msg, d)
		}
		s.send(from, msg)
	}
}

// received records that this member has all entries of another one. complete means
// that the other member lacks none: then this member has all entries, too. See
// Member.conclude for the case that all members lack entries.
func (sp *Space) received(from string, complete bool) {
	switch {
	case sp.synced:
	case complete:
		sp.setSynced()
	case sp.heard == nil:
		sp.heard = map[string]struct{}{from: {}}
	default:
		sp.heard[from] = struct{}{}
	}
}

func (sp *Space) setSynced() { sp.synced, sp.heard = true, nil }

// isWaiting reports whether this member waits for entries of a space, or for their
// hashes. complete means that another member could send all entries: it is preferred
// to one that lacks some, unless that one is sending many.
func (s *Store) isWaiting(sp *Space, complete bool) bool {
	if len(s.met) == 1 {
		complete = false // it is the same member, which has learned meanwhile that it lacks none
	}
	if s.isPulling(sp) {
		return sp.pull.complete || !complete || sp.pull.missing > largeSync
	}
	return !sp.synced && s.now < sp.answerAt && (sp.answerComplete || !complete)
}

// bucketBits returns the binary logarithm of the number of buckets for a space.
func (sp *Space) bucketBits() int {
	return min(bits.Len(uint(sp.count/bucketSize)), maxBucketBits)
}

// bucketOf returns the number of the bucket of a key: the first k bits of the
// key's hash.
func bucketOf(keyHash uint64, k int) int { return int(keyHash >> (64 - k)) }

// buckets returns the digest of each of the 2^k buckets: the sum of the hashes
// of its entries. Expired entries are left out.
func (sp *Space) buckets(k int) []uint64 {
	if k == 0 {
		return []uint64{sp.digest}
	}
	digests := make([]uint64, 1<<k)
	for h, e := range sp.entries {
		for ; e != nil; e = e.next {
			if !e.expired {
				digests[bucketOf(h, k)] += e.hash
			}
		}
	}
	return digests
}

// mayWork reports whether a comparison may visit n entries now, and subtracts
// them from workLeft. See maxWork.
func (s *Store) mayWork(n int) bool {
	if s.now-s.workResetAt >= time.Second {
		s.workLeft, s.workResetAt = maxWork, s.now
	}
	if s.workLeft <= 0 {
		s.drop("too many comparisons")
		return false
	}
	// workLeft may become negative, so that a space of any size can be
	// compared. Adding bucketSize limits the number of comparisons of empty
	// spaces.
	s.workLeft -= n + bucketSize
	return true
}

// receiveBuckets compares the received digests with those of this member's
// buckets. It answers with the hashes of the entries in the buckets that
// differ.
func (s *Store) receiveBuckets(r *reader, from string, sender state) {
	id, k := r.uint32(), int(r.byte())
	sp := s.spaces[id]
	if r.failed || k > maxBucketBits || len(r.b) != 8<<k {
		r.fail()
		return
	}
	if sp == nil || sp.outdated || !s.mayWork(2*sp.count) { // buckets and sendHashes each visit all entries
		return
	}
	differ := make([]bool, 1<<k)
	for i, digest := range sp.buckets(k) {
		differ[i] = digest != r.uint64()
	}
	if !slices.Contains(differ, true) {
		return
	}
	s.differed = true
	flags := state(0)
	switch {
	case !sp.synced && s.isWaiting(sp, sender != stateNew): // the other member need not offer what this one lacks
		flags = reply
	case !sp.synced && sender != stateNew: // the other member has all entries
		flags = replyWanted
	}
	s.sendHashes(sp, from, k, differ, flags)
}

// sendHashes sends the hashes of the entries in those of the 2^k buckets that
// differ. If there are more than maxHashes entries, it leaves out the last
// buckets.
func (s *Store) sendHashes(sp *Space, to string, k int, differ []bool, flags state) {
	entries := sp.hashesIn(k, differ)
	if len(entries) > maxHashes {
		flags |= partial
		first := bucketOf(entries[0].key, k)
		incomplete := bucketOf(entries[maxHashes].key, k) // not all entries of this bucket fit into the message
		if first < incomplete {
			clear(differ[incomplete:])
			entries = sp.hashesIn(k, differ)
		} else {
			// The first bucket alone has more than maxHashes entries. Some of
			// them are left out. The other member may then send these entries,
			// although this member has them.
			clear(differ[first+1:])
			entries = entries[:maxHashes]
		}
	}
	var numbers []byte // of the buckets
	for i, d := range differ {
		if d {
			numbers = binary.LittleEndian.AppendUint16(numbers, uint16(i))
		}
	}
	msg := append(binary.LittleEndian.AppendUint32(s.syncHeader(kindHashes, sp, flags), sp.id), byte(k))
	msg = append(binary.LittleEndian.AppendUint16(msg, uint16(len(numbers)/2)), numbers...)
	msg = slices.Grow(msg, 16*len(entries))
	for _, e := range entries {
		msg = binary.LittleEndian.AppendUint64(msg, e.key)
		msg = binary.LittleEndian.AppendUint64(msg, e.entry)
	}
	s.send(to, msg)
}

// hashes identify an entry in a comparison.
type hashes struct {
	key   uint64 // hash of the key
	entry uint64 // entry.hash
}

func (h hashes) compare(other hashes) int {
	if c := cmp.Compare(h.key, other.key); c != 0 { // nearly always
		return c
	}
	return cmp.Compare(h.entry, other.entry)
}

// hashesIn returns the hashes of the entries in the selected buckets, sorted, and
// thus by bucket. There are 2^k buckets. Expired entries are left out.
func (sp *Space) hashesIn(k int, selected []bool) (list []hashes) {
	if !slices.Contains(selected, false) {
		list = make([]hashes, 0, sp.count)
	}
	for key, e := range sp.entries {
		for ; e != nil && selected[bucketOf(key, k)]; e = e.next {
			if !e.expired {
				list = append(list, hashes{key, e.hash})
			}
		}
	}
	slices.SortFunc(list, hashes.compare)
	return list
}

// has reports whether the space contains an entry with these hashes that has not
// expired.
func (sp *Space) has(h hashes) bool {
	for e := sp.entries[h.key]; e != nil; e = e.next {
		if e.hash == h.entry && !e.expired {
			return true
		}
	}
	return false
}

// sortedEntries returns all entries, sorted by key.
func (sp *Space) sortedEntries() []*entry {
	return slices.SortedFunc(sp.each, func(a, b *entry) int { return strings.Compare(a.key, b.key) })
}

// receiveHashes compares the received hashes with those of this member's
// entries. This member requests the entries that it lacks or has in another
// version. It sends the entries that the other member lacks or has in another
// version. If they are many, it sends only their hashes, and the other member
// requests them. If two versions of an entry are sent in opposite directions,
// the older one is ignored on arrival.
func (s *Store) receiveHashes(r *reader, from string, sender, flags state) {
	id, k, n := r.uint32(), int(r.byte()), int(r.uint16())
	sp := s.spaces[id]
	if r.failed || k > maxBucketBits || n > 1<<k || len(r.b) < 2*n || (len(r.b)-2*n)%16 != 0 {
		r.fail()
		return
	}
	if sp == nil || sp.outdated || !s.mayWork(sp.count+len(r.b)/16) {
		return
	}
	differ := make([]bool, 1<<k)
	for range n {
		if i := int(r.uint16()); i < len(differ) {
			differ[i] = true
		}
	}
	theirs := make([]hashes, len(r.b)/16)
	for i := range theirs {
		theirs[i] = hashes{key: r.uint64(), entry: r.uint64()}
	}
	slices.SortFunc(theirs, hashes.compare) // normally, they are sorted already
	switch {
	case flags&reply != 0: // the other member has requested what it lacks already
	case flags&replyWanted != 0: // it will request what it lacks
		s.sendHashes(sp, from, k, differ, reply|flags&partial)
	default:
		lacking := slices.DeleteFunc(sp.hashesIn(k, differ), func(h hashes) bool {
			_, found := slices.BinarySearchFunc(theirs, h, hashes.compare)
			return found
		})
		if len(lacking) > largeSync {
			s.sendHashes(sp, from, k, differ, reply|flags&partial)
		} else {
			s.offer(sp, from, lacking)
		}
	}
	sp.answerAt = 0
	wanted := slices.DeleteFunc(theirs, sp.has)
	// Without partial, wanted contains everything that this member lacks.
	s.request(sp, from, wanted, flags&partial == 0, sender != stateNew)
}

// offer sends entries that another member lacks. For a large entry it sends
// only a notice, because that member may be fetching the value from a third
// member already.
func (s *Store) offer(sp *Space, to string, entries []hashes) {
	out := batch{store: s, to: to}
	for _, h := range entries {
		e := sp.entries[h.key]
		for e.hash != h.entry { // another key with the same hash
			e = e.next
		}
		if len(e.value) <= s.MaxBroadcast {
			out.add(sp, e)
		} else if !s.mayBeOutdated || e.writer == s.Self {
			s.send(to, s.notice(sp, e))
		}
	}
	out.flush()
}

// pull is a set of entries that were requested from another member.
type pull struct {
	from     string        // the other member
	keys     []uint64      // sorted hashes of the keys
	arrived  []bool        // which of them have arrived
	missing  int           // number of the others
	latest   time.Duration // when a requested entry has arrived last, or else when the first request was sent
	until    time.Duration // when the missing entries may be requested from another member
	all      bool          // when they have arrived, this member has all entries of the other member
	complete bool          // the other member lacks no entries
}

// isPulling reports whether many entries are arriving in a space.
func (s *Store) isPulling(sp *Space) bool { return sp.pull.missing > 0 && s.now < sp.pull.until }

// request requests entries from another member. They are sorted. all means that,
// apart from these entries, this member has all entries of the other member, and
// complete that the other member lacks none.
func (s *Store) request(sp *Space, from string, entries []hashes, all, complete bool) {
	if len(entries) == 0 {
		if all {
			sp.received(from, complete)
		}
		return
	}
	if len(entries) > largeSync || all && !sp.synced {
		if s.isPulling(sp) && s.isWaiting(sp, complete) {
			return // another member is sending them
		}
		keys := make([]uint64, len(entries))
		for i, h := range entries {
			keys[i] = h.key
		}
		latest := s.now
		if sp.pull.from == from && sp.pull.missing == len(sp.pull.keys) { // the response to the previous request may still arrive
			latest = sp.pull.latest
		}
		sp.pull = pull{
			from: from, keys: keys, arrived: make([]bool, len(keys)), missing: len(keys),
			latest: latest, until: s.now + pullTimeout, all: all, complete: complete,
		}
	}
	// Large values may have been requested already, because of a notice.
	entries = slices.DeleteFunc(entries, func(h hashes) bool { return s.fetch.isPending(sp.id, h.key, s.now) })
	if len(entries) == 0 {
		return
	}
	msg := binary.LittleEndian.AppendUint32(s.header(kindWant), sp.id)
	msg = slices.Grow(msg, 8*len(entries))
	for _, h := range entries {
		msg = binary.LittleEndian.AppendUint64(msg, h.key)
	}
	s.send(from, msg)
}

// markArrived is called when an entry has arrived. If it was the last missing
// entry of sp.pull, this member may now have all entries of the other member.
func (s *Store) markArrived(sp *Space, key uint64) {
	i, requested := slices.BinarySearch(sp.pull.keys, key)
	if !requested {
		return
	}
	// Over a slow link, the next entry may take as long as this one.
	wait := pullTimeout + min(2*(s.now-sp.pull.latest), maxPullTimeout)
	sp.pull.latest, sp.pull.until = s.now, max(sp.pull.until, s.now+wait)
	if sp.pull.arrived[i] {
		return
	}
	sp.pull.arrived[i] = true
	sp.pull.missing--
	if sp.pull.missing == 0 {
		if sp.pull.all {
			sp.received(sp.pull.from, sp.pull.complete)
		}
		sp.pull = pull{}
	}
}

// receiveWant sends the entries that another member requests. If one has expired
// meanwhile, that member does not store it, but need not wait for it either.
func (s *Store) receiveWant(r *reader, from string) {
	sp := s.spaces[r.uint32()]
	out := batch{store: s, to: from}
	for !r.empty() && out.size < maxAnswer {
		key := r.uint64()
		if r.failed || sp == nil {
			return
		}
		for e := sp.entries[key]; e != nil; e = e.next {
			out.add(sp, e)
		}
	}
	out.flush()
}

// batch sends entries to another member, in messages of about maxBatch bytes.
type batch struct {
	store *Store
	to    string
	msg   []byte // the next message
	size  int    // total size of all entries
}

// add adds an entry to the next message. When the message has maxBatch bytes,
// add sends it. If the data of this member may be outdated, add ignores entries
// written by others.
func (b *batch) add(sp *Space, e *entry) {
	if b.store.mayBeOutdated && e.writer != b.store.Self {
		return
	}
	if b.msg == nil {
		b.msg = make([]byte, 0, min(b.size, maxBatch+maxBatch/8)) // probably as long as the message before
		b.msg = append(append(b.msg, Prefix...), kindRequested)
	}
	before := len(b.msg)
	b.msg = appendEntry(b.msg, sp.id, e, b.store.now)
	b.size += len(b.msg) - before
	if len(b.msg) >= maxBatch {
		b.flush()
	}
}

// flush sends the next message, unless it is empty.
func (b *batch) flush() {
	if b.msg != nil {
		b.store.send(b.to, b.msg)
		b.msg = nil
	}
}
