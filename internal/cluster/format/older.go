package format

// This file translates between a Message and the format of version 0.1.0. It
// also finds the protocol of the releases that announce none.

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/field"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
)

// The kinds of their messages. space is an identifier, and entry is that of
// records.
//
//	broadcast, requested  entry…
//	digests               from, state, (space, digest)…
//	buckets               from, state, space, k, 2^k digests
//	hashes                from, state, space, k, n, n numbers of buckets, (key hash, entry hash)…
//	want                  from, space, key hash…
//	notice                from, space, key hash, entry hash, version, size of the value
const (
	olderBroadcast = protocol.KindOlderBroadcast
	olderRequested = protocol.KindOlderRequested
	olderDigests   = protocol.KindOlderDigests
	olderBuckets   = protocol.KindOlderBuckets
	olderHashes    = protocol.KindOlderHashes
	olderWant      = protocol.KindOlderWant
	olderNotice    = protocol.KindOlderNotice
)

// The state byte has the flags of a head, and in its lowest bits one of these.
const (
	olderLacksData = iota
	olderComplete
	olderCutOff
	olderStateBits = 0x1f
)

// In digests, these identifiers stand in the place of those of spaces, with
// other numbers in the place of digests. So does originID, with Age.Origin in
// the upper half, and Age.Contact in seconds in the lower one.
var (
	aloneID      = entries.FNV32("\x00alone")      // Age.Total − Age.Contact in seconds, unless it is small
	incompleteID = entries.FNV32("\x00incomplete") // 0 or alsoCurrent; precedes the spaces that are not complete
	forgottenID  = entries.FNV32("\x00forgotten")  // Digest.Forgotten; precedes a map, unless it is 0
)

// alsoCurrent marks a greeting that was also sent in the current format. Only
// older members answer it.
const alsoCurrent = 1

// IsOlderField reports whether older members do not take id for that of a
// space.
func IsOlderField(id uint32) bool {
	return id == originID || id == aloneID || id == incompleteID || id == forgottenID
}

// OlderDirectory identifies their directory. A value consists of identifiers of
// spaces, and then possibly zoneMark and a zone.
var OlderDirectory = entries.NewRef(entries.KindMemberMap, "\x00spaces")

var zoneMark = string(AppendID(nil, entries.FNV32("\x00zone")))

// EncodeOlderAnnouncement returns a value for OlderDirectory. spaces is like
// Announcement.Spaces, but has no limit.
func EncodeOlderAnnouncement(spaces, zone string) string {
	if zone == "" {
		return spaces
	}
	return spaces + zoneMark + zone
}

// DecodeOlderAnnouncement is the reverse of EncodeOlderAnnouncement.
func DecodeOlderAnnouncement(value string) Announcement {
	for i := 0; i+IDSize <= len(value); i += IDSize {
		if zone, found := strings.CutPrefix(value[i:], zoneMark); found {
			return Announcement{Protocol: protocol.Release010, Spaces: value[:i], Zone: zone}
		}
	}
	return Announcement{Protocol: protocol.Release010, Spaces: value}
}

// protocolInProfile returns the protocol of releases 0.2.0 to 0.4.0, which
// count it from 0 in their profile.
func protocolInProfile(profile string) protocol.Version {
	var p struct{ V protocol.Version }
	_ = json.Unmarshal([]byte(profile), &p) // an invalid profile claims no feature
	return protocol.Release020 + min(p.V, protocol.Release040-protocol.Release020)
}

// OlderEntryGrowth is the most by which an entry is longer in the older format.
// There, each entry has the identifier of its space.
const OlderEntryGrowth = IDSize

// Notice is the Kind of an OlderMessage that announces a large value.
const Notice Kind = olderNotice

// OlderMessage is a Message with what only the older format has. Its spaces
// have no names, and it has no token and no processes.
type OlderMessage struct {
	Message
	IsCutOff bool // the sender has compared no data for TombstoneTTL

	// Only in Digests:
	HasAge bool // false in versions before 0.1.0
	IsCopy bool // the same greeting was also sent in the current format

	// Only in a Notice, which also has a Space:
	Noticed entries.Hashes
	Version uint64
}

// IsOlder reports whether a message without its Prefix has the older format.
func IsOlder(msg []byte) bool { return len(msg) > 0 && Kind(msg[0]) < Broadcast }

// olderKinds has the Kind for each kind of the older format.
var olderKinds = [...]Kind{
	olderBroadcast: Broadcast, olderRequested: Requested, olderDigests: Digests,
	olderBuckets: Buckets, olderHashes: Hashes, olderWant: Want, olderNotice: Notice,
}

// EncodeOlder returns the bytes of a Broadcast, Requested, Digests, Buckets,
// Hashes or Want in the older format, beginning with Prefix.
func EncodeOlder(m *OlderMessage) []byte {
	b := append([]byte(Prefix), byte(slices.Index(olderKinds[:], m.Kind)))
	if m.Kind == Broadcast || m.Kind == Requested {
		_ = m.Entries.Each(0, func(space entries.Ref, e *entries.Entry) { b = appendEntry(b, space.ID, e, 0) }) // this member has encoded them
		return b
	}
	b = field.AppendString(b, m.From)
	if m.Kind != Want {
		state := m.Flags
		if m.IsCutOff {
			state = state&^olderStateBits | olderCutOff
		}
		b = append(b, byte(state))
	}
	if m.Kind == Digests {
		return appendOlderDigests(b, m)
	}
	return appendStep(AppendID(b, m.Space.ID), &m.Message)
}

// appendOlderDigests leaves out outdated spaces, whose entries nobody should
// receive.
func appendOlderDigests(b []byte, m *OlderMessage) []byte {
	const minAlone = 30 * time.Second // a shorter time only shows that comparisons are rare
	add := func(id uint32, number uint64) { b = appendNumbers(AppendID(b, id), number) }
	addSpaces := func(state State) {
		for _, d := range m.Digests {
			if d.State != state {
				continue
			}
			if d.Space.Kind == entries.KindMap && d.Forgotten > 0 {
				add(forgottenID, d.Forgotten)
			}
			add(d.Space.ID, d.Sum)
		}
	}
	add(originID, uint64(m.Age.Origin)<<32|uint64(max(0, m.Age.Contact)/time.Second))
	if alone := m.Age.Total - m.Age.Contact; alone > minAlone {
		add(aloneID, uint64(alone/time.Second))
	}
	addSpaces(Complete)
	add(incompleteID, uint64(flagIf(m.IsCopy, alsoCurrent)))
	addSpaces(Fetching)
	return b
}

// DecodeOlder is Decode for the older format.
func DecodeOlder(b []byte) (m OlderMessage, err error) {
	r := newReader(b)
	if kind := int(r.Byte()); kind < len(olderKinds) {
		m.Kind = olderKinds[kind]
	}
	switch m.Kind {
	case Broadcast, Requested:
		for !r.Empty() {
			id, e := r.entry(0)
			m.Entries.Add(entries.Ref{ID: id}, e, 0)
		}
	case Digests:
		r.olderHead(&m)
		r.olderDigests(&m)
	case Buckets, Hashes, Want:
		r.olderHead(&m)
		m.Space.ID = r.Uint32()
		r.step(&m.Message)
	case Notice:
		r.olderHead(&m)
		m.Space.ID = r.Uint32()
		m.Noticed, m.Version = entries.Hashes{Key: r.Uint64(), Entry: r.Uint64()}, r.Uvarint()
		r.Uvarint() // the size of the value
	default:
		r.Fail()
	}
	if r.Failed() || len(b) > MaxMessage {
		return OlderMessage{}, ErrInvalid
	}
	return m, nil
}

func (r *reader) olderHead(m *OlderMessage) {
	m.From = r.String(entries.MaxWriter)
	if m.Kind == Want || m.Kind == Notice {
		return
	}
	flags := Flags(r.Byte())
	state := flags & olderStateBits
	m.Flags = flags &^ olderStateBits
	if state != olderLacksData {
		m.Flags |= IsComplete
	}
	m.IsCutOff = state > olderComplete
}

func (r *reader) olderDigests(m *OlderMessage) {
	next := Digest{State: Fetching}
	if m.Flags.Has(IsComplete) { // counts only without an age
		next.State = Complete
	}
	for !r.Empty() {
		switch id, number := r.Uint32(), r.Uint64(); id {
		case originID:
			contact := seconds(uint64(uint32(number)))
			m.Age, m.HasAge = Age{uint32(number >> 32), contact, contact}, true
			next.State = Complete
		case aloneID:
			m.Age.Total = m.Age.Contact + seconds(uint64(uint32(number)))
		case incompleteID:
			next.State, m.IsCopy = Fetching, number == alsoCurrent
		case forgottenID:
			next.Forgotten = number
		default:
			next.Space.ID, next.Sum = id, number
			m.Digests = append(m.Digests, next)
			next.Forgotten = 0
		}
	}
}
