package replica

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"strings"
	"time"
)

// Kind is the kind of a space.
type Kind uint8

// The kinds of spaces.
const (
	Map       Kind = iota // any member writes any key
	MemberMap             // the key is the name of the only member that writes it
	Topic                 // entries are messages, which expire after a minute
)

// kindNames are put before the names of spaces, so that a map and a topic with
// the same name have different identifiers.
var kindNames = [...]string{"map/", "member/", "topic/"}

// TopicTTL is how long topic messages are kept.
const TopicTTL = time.Minute

var (
	// ErrFull is returned when an entry would exceed Options.MaxBytes.
	ErrFull = errors.New("the store is full")
	// ErrTopicLimit is returned when this member has published too many messages
	// in a topic within TopicTTL.
	ErrTopicLimit = errors.New("too many messages")
	// ErrTooLarge is returned for keys over 255 bytes and values over 1 MiB.
	ErrTooLarge = errors.New("key or value too large")
	// ErrName is returned for names that are empty, longer than 64 bytes, or
	// have the hash of another space that is open.
	ErrName = errors.New("invalid name")
)

// Time is the time of an input, such as a call of the application or a message
// of another member.
type Time struct {
	// Now is the time since the store was created, including the time for which
	// the computer was suspended. Changes of the system clock do not affect it.
	Now time.Duration
	// Wall is the system clock, in microseconds since 1970. It may be wrong.
	Wall uint64
}

// Options are the settings of a Store.
type Options struct {
	Self         string        // name of the local member
	Zone         string        // failure domain of the local member; see Owners
	MaxBytes     int           // maximum memory of all entries, including tombstones; received data may use twice as much
	TombstoneTTL time.Duration // how long deletions are remembered; equal on all members
	MaxBroadcast int           // longest message that is broadcast; for a longer one, only a notice without the value is broadcast
	Rand         *rand.Rand
	Persistent   bool // the member stores the data on disk: see Unsaved
}

// Store is one member's copy of the shared data. It is not safe for concurrent
// use.
type Store struct {
	Options
	now       time.Duration     // Time.Now of the latest input
	wall      uint64            // Time.Wall of the latest input
	size      int               // memory of all entries, in bytes
	spaces    map[uint32]*Space // by identifier
	timers    timers
	forwarded recentSet // entries that were forwarded although their space is not open here
	fetch     fetches
	out       Output

	unsaved    map[change]struct{}      // changes since the last call of Unsaved; nil if this member does not use Unsaved
	uptime     time.Duration            // how long earlier processes have stored this data, without the time before now: see recordHeader
	earlyLimit func(sp *Space) uint64   // see Member.earlyLimit; nil: no change is early
	met        map[string]time.Duration // the members that have sent messages of a comparison while a space lacks entries, and since when; nil: none does

	origin        uint32        // the cluster from which the data comes, or 0: see origin.go
	contact       time.Duration // see age
	total         time.Duration // see age; without the time since the store was created
	lastCompared  time.Duration // when data was last compared with another member
	mayBeOutdated bool          // the process was suspended, and data was not compared since
	resumedAt     time.Duration // end of the latest suspension of the process; 0: none
	differed      bool          // the latest comparison has found a difference
	workLeft      int           // number of entries that comparisons may still visit in this second: see maxWork
	workResetAt   time.Duration // when workLeft was last set to maxWork
}

// Space is a part of the store with a name and a kind.
type Space struct {
	Name    string // empty if the map was restored from the disk, and the application has not opened it
	Kind    Kind
	id      uint32            // identifies the space in messages: the hash of its kind and name
	entries map[uint64]*entry // by key hash
	senders map[string]*usage // only for topics: usage by sender
	count   int               // number of entries, including tombstones, whose lifetime is not over
	digest  uint64            // sum of the hashes of these entries

	hasReserve bool                // may use directoryReserve; true only for the directory, in which each member lists its spaces
	synced     bool                // this member has once received everything that the others had: see received
	heard      map[string]struct{} // the members of which it has all entries, while synced is false
	outdated   bool                // other members may have forgotten that they have deleted these entries: see setOutdated
	shared     bool                // another member has once had the space open, so it may have deleted entries
	forgotten  uint64              // the highest version of a deletion that this or another member has forgotten
	pull       pull                // entries that were requested and have not arrived

	waitingSince   time.Duration // when synced was last false: since the space was opened, or became outdated
	answerAt       time.Duration // until then, this member waits for the hashes of another one before it compares the space again
	answerComplete bool          // the other one lacks no entries

	early   bool // this member has made early changes, which are not confirmed: see early.go
	ignored bool // entries may have replaced early changes of this member: see Ignored

	removed recentSet // topic messages that are no longer stored, to recognize copies that arrive late
}

// Output is what inputs have caused: messages that must be sent, and changes
// that the application must learn of. Each slice is in chronological order.
type Output struct {
	Broadcasts   []Broadcast
	Messages     []Message
	Changes      []Change
	Dropped      []string // reasons for which received data was dropped
	MaybeDeleted int      // number of received values that may have been deleted; see countMaybeDeleted
}

// Broadcast is a message for all members. It replaces a queued broadcast with
// the same name.
type Broadcast struct {
	Name string
	Msg  []byte

	ownEntry bool // the message contains an entry that this member has written
}

// Message is a message for one member.
type Message struct {
	To  string
	Msg []byte
}

// Change is a key whose entry has changed.
type Change struct {
	Space *Space
	Key   string
}

// Value is what the store knows about a key.
type Value struct {
	Data    string
	Writer  string
	Version uint64
	// Written is when the value was written, on the clock of Time.Now. It is 0
	// if the value was received and never expires, because such a value is sent
	// without this time.
	Written time.Duration
}

// New returns an empty store.
func New(o Options) *Store {
	o.TombstoneTTL = max(time.Minute, min(o.TombstoneTTL, MaxTTL)) // members compare their data every few seconds
	s := &Store{Options: o, spaces: make(map[uint32]*Space), workLeft: maxWork}
	if o.Persistent {
		s.unsaved = make(map[change]struct{})
	}
	return s
}

// Take returns what inputs have caused since the last call of Take.
func (s *Store) Take() Output {
	out := s.out
	s.out = Output{Changes: make([]Change, 0, len(out.Changes))} // the next message probably has as many
	return out
}

// Size returns the memory of all entries in bytes.
func (s *Store) Size() int { return s.size }

// Open opens a space. If the space is open already, Open returns it.
func (s *Store) Open(kind Kind, name string) (*Space, error) {
	if name == "" || len(name) > MaxName {
		return nil, ErrName
	}
	id := fnv32(kindNames[kind] + name)
	sp := s.spaces[id]
	switch {
	case id == originID || id == aloneID || id == incompleteID || id == forgottenID:
		return nil, ErrName
	case sp == nil:
		sp = s.add(kind, id)
	case sp.Kind != kind || sp.Name != name && sp.Name != "": // another space has the same hash
		return nil, ErrName
	}
	sp.Name = name
	return sp, nil
}

// add adds an empty space without a name.
func (s *Store) add(kind Kind, id uint32) *Space {
	sp := &Space{Kind: kind, id: id, entries: make(map[uint64]*entry), waitingSince: s.now}
	if s.met == nil {
		s.met = make(map[string]time.Duration)
	}
	s.spaces[id] = sp
	return sp
}

// SpaceIDs returns the identifiers of all open spaces, 4 bytes each.
func (s *Store) SpaceIDs() string {
	var ids []byte
	for _, sp := range s.sortedSpaces() {
		ids = binary.LittleEndian.AppendUint32(ids, sp.id)
	}
	return string(ids)
}

// HasSpace reports whether ids, a result of SpaceIDs, contains the identifier
// of a space.
func HasSpace(ids string, space uint32) bool {
	for ; len(ids) >= 4; ids = ids[4:] {
		if binary.LittleEndian.Uint32([]byte(ids[:4])) == space {
			return true
		}
	}
	return false
}

// find returns the entry of a key, or nil.
func (sp *Space) find(key string) *entry {
	for e := sp.entries[Hash(key)]; e != nil; e = e.next {
		if e.key == key {
			return e
		}
	}
	return nil
}

// Get returns the value of a key. It returns false if the key does not exist,
// was deleted or has expired.
func (sp *Space) Get(key string) (Value, bool) { return sp.find(key).read() }

// read returns the value of an entry. It returns false if e is nil, a tombstone
// or expired.
func (e *entry) read() (Value, bool) {
	if e == nil || e.deleted || e.expired {
		return Value{}, false
	}
	return Value{Data: e.value, Writer: e.writer, Version: e.version, Written: e.written}, true
}

// Lookup is like Get, but it also returns the entry of a key that was deleted
// or has expired. If the key was deleted by a call of Delete, Value.Writer is
// the member that made the call. deleted is also true if the key never existed.
func (sp *Space) Lookup(key string) (v Value, deleted bool) {
	e := sp.find(key)
	if e == nil {
		return Value{}, true
	}
	return Value{Data: e.value, Writer: e.writer, Version: e.version, Written: e.written}, e.deleted || e.expired
}

// Len returns the number of entries, including tombstones, but without expired
// entries.
func (sp *Space) Len() int { return sp.count }

// Digest returns the sum of the hashes of the entries that Len counts. Two
// members with the same entries have the same digest.
func (sp *Space) Digest() uint64 { return sp.digest }

// Synced reports whether this member has once received all entries that the other
// members had.
func (sp *Space) Synced() bool { return sp.synced }

// ID returns the identifier of the space in messages.
func (sp *Space) ID() uint32 { return sp.id }

// All calls yield for each value, in no particular order.
func (sp *Space) All(yield func(key string, v Value) bool) {
	for e := range sp.each {
		if v, ok := e.read(); ok && !yield(e.key, v) {
			return
		}
	}
}

// each yields all entries, including tombstones and expired entries.
func (sp *Space) each(yield func(*entry) bool) {
	for _, e := range sp.entries {
		for ; e != nil; e = e.next {
			if !yield(e) {
				return
			}
		}
	}
}

// Suspended reports whether so much time has passed since the previous input
// that the process must have been suspended.
func (s *Store) Suspended(t Time) bool { return t.Now-s.now > maxPause }

// begin records the time of an input and applies the timers that are due.
func (s *Store) begin(t Time) {
	if s.Suspended(t) && s.lastCompared > 0 {
		s.mayBeOutdated, s.resumedAt = true, t.Now
	}
	s.now, s.wall = max(s.now, t.Now), t.Wall
	s.expire()
}

// seenStep is the minimum difference between the versions of a change and of
// another member's entry that it replaces. So the change also wins over early
// changes of that entry, whose versions increase by at most aloneStep: see early.go.
const seenStep = 100 * aloneStep

// nextVersion returns the version of a new entry: the system clock, or a higher
// number if the given entries would otherwise not be replaced. They may be nil.
func (s *Store) nextVersion(replaced ...*entry) uint64 {
	version := max(s.wall, minVersion)
	for _, e := range replaced {
		switch {
		case e == nil:
		case e.writer == s.Self:
			version = max(version, e.version+1)
		default:
			version = max(version, e.version+seenStep)
		}
	}
	return min(version, maxVersion-1)
}

// Put sets the value of a key. The value expires after ttl, unless ttl is 0.
func (s *Store) Put(t Time, sp *Space, key, value string, ttl time.Duration) error {
	s.begin(t)
	if len(key) > MaxKey || len(value) > MaxValue {
		return ErrTooLarge
	}
	if sp.Kind == Topic {
		ttl = TopicTTL
	}
	old := sp.find(key)
	if sp.Kind == Topic && sp.exceedsTopicLimit(s.Self, len(value)) {
		return ErrTopicLimit
	}
	growth := entryOverhead + len(key) + len(value)
	if old != nil {
		growth -= old.size()
	}
	if growth > 0 && s.size+growth > s.limit(sp, s.MaxBytes) {
		return ErrFull
	}
	version, early := s.version(sp, old)
	e := &entry{key: strings.Clone(key), value: value, writer: s.Self, version: version, early: early, ttl: min(ttl, MaxTTL), written: s.now}
	s.set(sp, old, e)
	s.announce(sp, e)
	return nil
}

// Delete removes a key. Deleting a key that does not exist has no effect.
func (s *Store) Delete(t Time, sp *Space, key string) {
	s.begin(t)
	if old := sp.find(key); old != nil && !old.deleted {
		s.delete(sp, old)
	}
}

// directoryReserve is memory in bytes that only the directory may use. The
// directory is the map in which each member lists its spaces. Without the
// reserve, new members could not be added to it when the store is full.
const directoryReserve = 4 << 20

// limit returns the maximum size of the store in bytes after an entry is added
// to a space. This is maxBytes, except for the directory, which has a higher
// limit.
func (s *Store) limit(sp *Space, maxBytes int) int {
	if sp.hasReserve {
		return 2*s.MaxBytes + directoryReserve
	}
	return maxBytes
}

// delete replaces an entry by a tombstone with a higher version.
func (s *Store) delete(sp *Space, old *entry) {
	version, early := s.version(sp, old)
	e := &entry{key: old.key, writer: s.Self, version: version, early: early, deleted: true, ttl: s.TombstoneTTL, written: s.now}
	s.set(sp, old, e)
	s.announce(sp, e)
}

// set stores an entry. It replaces oldEntry, unless that is nil.
func (s *Store) set(sp *Space, oldEntry, e *entry) {
	e.hash = e.computeHash()
	if oldEntry != nil {
		s.remove(sp, oldEntry)
	}
	h := Hash(e.key)
	e.next = sp.entries[h]
	sp.entries[h] = e
	s.size += e.size()
	sp.updateTotals(e, 1)
	s.schedule(sp, e)
	s.noteUnsaved(sp, e.key)
	s.out.Changes = append(s.out.Changes, Change{sp, e.key})
}

// remove removes an entry without leaving a tombstone.
func (s *Store) remove(sp *Space, e *entry) {
	sp.updateTotals(e, -1)
	s.size -= e.size()
	h := Hash(e.key)
	if sp.entries[h] == e {
		if e.next == nil {
			delete(sp.entries, h)
		} else {
			sp.entries[h] = e.next
		}
		return
	}
	for x := sp.entries[h]; x != nil; x = x.next { // other keys with the same hash
		if x.next == e {
			x.next = e.next
			return
		}
	}
}

// updateTotals adds an entry to the count, digest and senders of the space if n
// is 1, or subtracts it if n is -1. It ignores expired entries.
func (sp *Space) updateTotals(e *entry, n int) {
	if e.expired {
		return
	}
	sp.count += n
	sp.digest += uint64(n) * e.hash
	if sp.Kind != Topic {
		return
	}
	u := sp.senders[e.writer]
	if u == nil {
		if sp.senders == nil {
			sp.senders = make(map[string]*usage)
		}
		u = new(usage)
		sp.senders[e.writer] = u
	}
	if u.messages, u.bytes = u.messages+n, u.bytes+n*len(e.value); u.messages == 0 {
		delete(sp.senders, e.writer)
	}
}

// The limits for the messages of one member in a topic, within TopicTTL.
const (
	maxTopicMessages = 1024
	maxTopicBytes    = 4 << 20
)

// usage is the number of messages of one member in a topic, and their total
// size in bytes.
type usage struct{ messages, bytes int }

// exceedsTopicLimit reports whether another message of this size would exceed
// the limits for its sender.
func (sp *Space) exceedsTopicLimit(sender string, size int) bool {
	u := sp.senders[sender]
	return u != nil && (u.messages >= maxTopicMessages || u.bytes+size > maxTopicBytes)
}

// RemoveOwned deletes the value of another member in a member map, because the
// process that wrote it is gone. The deletion has the version of the deleted
// value. So if several members call RemoveOwned, their entries are still equal.
// If the other member still has the value, it overrides the deletion.
func (s *Store) RemoveOwned(t Time, sp *Space, name string) {
	s.begin(t)
	if e := sp.find(name); e != nil && !e.deleted && name != s.Self {
		s.replaceByTombstone(sp, e, s.now)
	}
}

// replaceByTombstone replaces a value by a tombstone with the same version. The
// lifetime of the tombstone begins at the time deletedAt.
//
// If the age of the value is estimated, the tombstone has no writer. So it
// replaces older versions, but not the same value on members that know its age.
func (s *Store) replaceByTombstone(sp *Space, e *entry, deletedAt time.Duration) {
	writer := e.writer
	if e.estimated {
		writer = ""
	}
	s.set(sp, e, &entry{key: e.key, writer: writer, version: e.version, deleted: true, ttl: s.TombstoneTTL, written: deletedAt})
}
