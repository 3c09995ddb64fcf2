package replica

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
	"github.com/memberlist/memberlist/internal/wire"
)

// Prefix starts every message of this package and of package cluster.
const Prefix = wire.SharedDataPrefix

// The kinds of messages. A message consists of Prefix, a byte with its kind,
// and this content:
//
//	broadcast  entry…
//	burst      waited, after, before, n, n identifiers of spaces, entry…
//	requested  waited, head, entry…
//	summary    head, age, digest
//	digests    head, age, (space, state, digest, forgotten)…
//	buckets    head, processes, space, k, 2^k digests
//	hashes     head, processes, space, k, n, n numbers of buckets, (key hash, entry hash)…
//	want       head, space, key hash…
//	receipt    head
//
//	head       name of the sender, flags, token
//	processes  that of the sender, that of the receiver or 0
//	age        origin, contact in seconds, total − contact in seconds
//	space      kind, name, [identifier, if the name is empty]
//	entry      flags, [space], version, [ttl, age], writer, key, value
//
// An item before … can occur several times, and flags say whether one in
// brackets is present. An entry without a space belongs to that of the entry
// before. waited, ttl and the age of an entry are in milliseconds. The keys of a
// space are divided into 2^k buckets.
//
// Strings are preceded by their length. Flags, kinds, states and k have 1 byte,
// n and the numbers of buckets 2, waited, origins and identifiers 4, and digests,
// hashes and processes 8, in little-endian order. All other numbers are varints.
//
// Kinds 1 to 7 are in older.go. Package cluster uses 8, 9, and those from 32 on.
const (
	kindBroadcast = 16 + iota // entries that are gossiped
	kindBurst                 // entries that are relayed: see burst.go
	kindRequested             // entries that the receiver has requested, or lacks according to a comparison
	kindSummary               // begins a comparison of all spaces
	kindDigests               // begins a comparison of some spaces, or answers a summary that differs
	kindBuckets               // answers a digest that differs
	kindHashes                // answers digests of buckets that differ, or other hashes
	kindWant                  // requests entries
	kindReceipt               // answers requested entries with a token: see handover.go
)

// maxMessage is the maximum size of a received message in bytes. The longest
// message that a member sends contains maxHashes pairs of hashes.
const maxMessage = 16*maxHashes + 1<<16

// ErrInvalid is returned for messages that cannot be decoded.
var ErrInvalid = errors.New("invalid message")

// Receive handles a message from another member. msg does not contain Prefix.
// Receive returns ErrInvalid if the message cannot be decoded. Entries before
// the invalid part are stored nevertheless.
func (m *Member) Receive(t Time, msg []byte) error {
	m.begin(t)
	r := &reader{b: msg}
	switch kind := r.byte(); {
	case len(msg) > maxMessage:
		r.fail()
	case m.absence.hasJustResumed(m.now):
	case kind < kindBroadcast:
		m.receiveOlder(kind, r)
	case kind == kindBroadcast:
		for space, e := range r.entries(m.now) {
			m.receiveBroadcast(space, e)
		}
	case kind == kindBurst:
		m.receiveBurst(r)
	default:
		m.receiveDirected(kind, r)
	}
	if m.missing.recheck {
		m.advanceAll()
	}
	if r.failed {
		return ErrInvalid
	}
	return nil
}

// receiveDirected handles the kinds of messages that have a head.
func (m *Member) receiveDirected(kind byte, r *reader) {
	var waited time.Duration
	if kind == kindRequested {
		waited = r.waited()
	}
	from := route{name: r.string(entries.MaxWriter)}
	flags := flags(r.byte())
	from.token, from.stream = r.uvarint(), flags&byStream != 0
	if namesProcesses(kind) {
		from.process = r.uint64()
		if receiver := r.uint64(); receiver != 0 && receiver != m.Process {
			return
		}
	}
	if r.failed || m.declineHandover(kind, from, flags) {
		return
	}
	m.noteAnswer(from.name)
	switch kind {
	case kindRequested:
		m.receiveEntries(from, r.entries(m.now-waited), r)
	case kindSummary:
		if theirs, sum := r.age(), r.uint64(); !r.failed {
			m.receiveSummary(from, flags, theirs, sum)
		}
	case kindDigests:
		if theirs, list := r.age(), r.digests(); !r.failed && m.meet(from, theirs) {
			m.receiveDigests(from, flags, list)
		}
	case kindBuckets:
		m.receiveBuckets(from, flags, r.ref(), r)
	case kindHashes:
		m.receiveHashes(from, flags, r.ref(), r)
	case kindWant:
		m.receiveWant(from, r.ref(), r)
	case kindReceipt:
		m.receiveReceipt(from, flags)
	default:
		r.fail()
	}
}

// namesProcesses reports whether messages of a kind say which processes compare
// their data. Hashes cover only the buckets in which these two differ. A restarted
// process would take them for all that it lacks.
func namesProcesses(kind byte) bool { return kind == kindBuckets || kind == kindHashes }

// route says how to send a message to a member.
type route struct {
	name    string
	older   bool   // in the format of older.go
	stream  bool   // the message and all that follow from it are sent over streams
	token   uint64 // not 0: the message belongs to a round of a handover, and is sent over a stream
	process uint64 // not 0: the message answers this process; see namesProcesses
}

// routeTo returns the route of a message that begins a conversation with a member.
func (m *Member) routeTo(p *peer) route {
	return route{name: p.name, older: p.shares() && p.Older(), stream: m.PacketsFail != nil && m.PacketsFail()}
}

// ask returns the route of a message that a member must answer. If it has not
// answered the previous one, every second one takes a stream: either path may be
// the blocked one.
func (m *Member) ask(p *peer) route {
	to := m.routeTo(p)
	to.stream = to.stream || p.unanswered%2 == 1
	p.unanswered++
	return to
}

// plain returns the route for a message to the same member that is no step of
// the same conversation.
func (r route) plain() route { return route{name: r.name, older: r.older, stream: r.stream} }

// send adds a message for one member to the Output.
func (m *Member) send(to route, msg []byte) {
	m.out.Messages = append(m.out.Messages, Message{To: to.name, Msg: msg, Stream: to.stream || to.token != 0})
}

// flags are those in the head of a message.
type flags byte

const (
	// isComplete means that the sender lacks no entries of the space.
	isComplete flags = 0x01
	// byStream asks for the answer over a stream, because packets may be lost.
	byStream flags = 0x02
	// isRefused in a receipt means that the sender could not store all entries.
	isRefused flags = 0x10
	// isPartial means that these hashes, or those that they answer, leave out some
	// entries, because there are more than maxHashes.
	isPartial flags = 0x20
	// isReply means that these hashes answer other hashes. The receiver then only
	// requests entries and sends none.
	isReply flags = 0x40
	// wantsReply asks for the summary, digests or hashes of the receiver, even if
	// they are equal. The receiver leaves the next step to the sender.
	wantsReply flags = 0x80
)

// head returns the beginning of a message. sp is the space that it is about, or
// nil.
func (m *Member) head(to route, kind byte, f flags, sp *Space) []byte {
	if sp != nil && sp.catchUp.state == complete {
		f |= isComplete
	}
	if to.older {
		return m.olderHead(kind, f, sp)
	}
	if to.stream {
		f |= byStream
	}
	b := append([]byte(Prefix), kind)
	if kind == kindRequested {
		b = binary.LittleEndian.AppendUint32(b, 0) // see Delayed
	}
	b = binary.AppendUvarint(append(appendString(b, m.Self), byte(f)), to.token)
	if namesProcesses(kind) {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, m.Process), to.process)
	}
	if sp != nil {
		b = appendRef(b, sp.Ref)
	}
	return b
}

// Delayed returns a message that has waited before it is sent. If it contains
// entries, the result says that they have become older.
func Delayed(msg []byte, waited time.Duration) []byte {
	const at = len(Prefix) + 1
	if kind := msg[at-1]; kind != kindRequested && kind != kindBurst {
		return msg
	}
	msg = slices.Clone(msg)
	waited += (&reader{b: msg[at:]}).waited()
	binary.LittleEndian.PutUint32(msg[at:], uint32(min(waited.Milliseconds(), math.MaxUint32)))
	return msg
}

func (r *reader) waited() time.Duration { return time.Duration(r.uint32()) * time.Millisecond }

// message returns a message of kindBurst with encoded entries.
func (h burstHeader) message(list []byte) []byte {
	b := make([]byte, 0, 64+len(h.after)+len(h.before)+len(list))
	b = binary.LittleEndian.AppendUint32(append(append(b, Prefix...), kindBurst), uint32(h.waited.Milliseconds()))
	b = binary.LittleEndian.AppendUint16(appendString(appendString(b, h.after), h.before), uint16(len(h.audience)))
	for _, id := range h.audience {
		b = binary.LittleEndian.AppendUint32(b, id)
	}
	return append(b, list...)
}

func (r *reader) burstHeader() (h burstHeader) {
	h.waited, h.after, h.before = r.waited(), r.string(MaxValue), r.string(MaxValue)
	n := r.uint16()
	if n > maxAudience {
		r.fail()
		return h
	}
	for range n {
		h.audience = append(h.audience, r.uint32())
	}
	return h
}

func appendRef(b []byte, space entries.Ref) []byte {
	if b = appendString(append(b, byte(space.Kind)), space.Name); space.Name == "" {
		b = binary.LittleEndian.AppendUint32(b, space.ID)
	}
	return b
}

func (r *reader) ref() entries.Ref {
	kind, name := Kind(r.byte()), r.string(MaxName)
	if kind > Topic {
		r.fail()
	}
	if name == "" || r.failed {
		return entries.Ref{ID: r.uint32()}
	}
	return entries.NewRef(kind, name)
}

func appendAge(b []byte, a age) []byte {
	b = binary.LittleEndian.AppendUint32(b, a.origin)
	b = binary.AppendUvarint(b, uint64(max(0, a.contact)/time.Second))
	return binary.AppendUvarint(b, uint64(max(0, a.total-a.contact)/time.Second))
}

func (r *reader) age() age {
	a := age{origin: r.uint32(), contact: seconds(r.uvarint())}
	a.total = a.contact + seconds(r.uvarint())
	return a
}

// seconds returns a duration that can be added to others without overflow.
func seconds(n uint64) time.Duration {
	return time.Duration(min(n, uint64(MaxTTL/time.Second))) * time.Second
}

func appendDigest(b []byte, d digest) []byte {
	b = append(appendRef(b, d.space), byte(d.state))
	return binary.AppendUvarint(binary.LittleEndian.AppendUint64(b, d.sum), d.forgotten)
}

func (r *reader) digests() (list []digest) {
	for !r.empty() {
		d := digest{space: r.ref(), state: state(r.byte()), sum: r.uint64(), forgotten: r.uvarint()}
		if d.state > absent {
			r.fail()
		}
		list = append(list, d)
	}
	return list
}

// The flags of an encoded entry.
const (
	flagDeleted = 1 << iota
	flagTTL
	flagCovers // not on disk
	flagSpace  // not on disk
)

// maxEntryHeader is an upper bound for the length of a broadcast with one entry,
// without its strings.
const maxEntryHeader = 40

// entryWriter appends entries to a message.
type entryWriter struct {
	b     []byte
	older bool        // see route
	space entries.Ref // of the latest entry
}

// newBroadcast begins a broadcast.
func newBroadcast(older bool) entryWriter {
	if older {
		return newOlderBroadcast()
	}
	return entryWriter{b: append([]byte(Prefix), kindBroadcast)}
}

func (w *entryWriter) add(space entries.Ref, e *entries.Entry, now time.Duration) {
	switch flags := entryFlags(e) | byte(flag(e.Covers))*flagCovers; {
	case w.older:
		w.b = appendEntry(w.b, space.ID, e, now)
	case space == w.space:
		w.b = appendEntryBody(append(w.b, flags), e, now)
	default:
		w.b, w.space = appendEntryBody(appendRef(append(w.b, flags|flagSpace), space), e, now), space
	}
}

// entries yields the entries in the rest of a message. Their ages are valid at
// the time now.
func (r *reader) entries(now time.Duration) iter.Seq2[entries.Ref, *entries.Entry] {
	return func(yield func(entries.Ref, *entries.Entry) bool) {
		var space entries.Ref
		for first := true; !r.empty(); first = false {
			flags := r.byte()
			if flags&flagSpace != 0 {
				space = r.ref()
			} else if first {
				r.fail()
			}
			e := r.entryBody(flags&^(flagSpace|flagCovers), now)
			if r.failed {
				return
			}
			if e.Covers = flags&flagCovers != 0; !yield(space, e) {
				return
			}
		}
	}
}

func entryFlags(e *entries.Entry) byte {
	return byte(flag(e.Deleted)*flagDeleted | flag(e.TTL > 0)*flagTTL)
}

// appendEntryBody appends what follows the space of an entry.
func appendEntryBody(b []byte, e *entries.Entry, now time.Duration) []byte {
	b = binary.AppendUvarint(b, e.Version)
	if e.TTL > 0 {
		b = binary.AppendUvarint(b, uint64(e.TTL/time.Millisecond))
		b = binary.AppendUvarint(b, uint64(max(0, now-e.Written)/time.Millisecond))
	}
	return appendString(appendString(appendString(b, e.Writer), e.Key), e.Value)
}

// entryBody is the reverse of appendEntryBody. If the entry is invalid, r.failed
// is true afterwards.
func (r *reader) entryBody(flags byte, now time.Duration) *entries.Entry {
	e := &entries.Entry{Version: r.uvarint(), Deleted: flags&flagDeleted != 0}
	if flags&flagTTL != 0 {
		e.TTL = min(r.duration(), MaxTTL)
		e.Written = now - r.duration()
	}
	if writer := r.bytes(entries.MaxWriter); string(writer) != r.writer {
		r.writer = string(writer)
	}
	e.Writer, e.Key, e.Value = r.writer, r.string(MaxKey), r.string(MaxValue)
	badTTL := flags&flagTTL != 0 && e.TTL <= 0
	badTombstone := e.Deleted && (e.Value != "" || e.TTL <= 0) // a tombstone has a lifetime, but no value
	if flags&^(flagDeleted|flagTTL) != 0 || e.Version >= entries.MaxVersion || badTTL || badTombstone {
		r.fail()
	}
	return e
}
