package replica

// This file is the edge to older members: those of version 0.1.0 and before.
// The file older.go of package format has their messages. The other files speak
// only the current format, and call the methods of Member.older. Without older
// members, these calls have no effect, except that a silent member is also
// greeted in the older format. Lower packages have a few names only for this
// file: protocol.NamedSpaces, OlderVersion, Caution.AllTombstones, and
// TokenFor and Restart of package handover.
//
// Older members differ in these points:
//
//   - Their messages identify a space by a hash of its name, not by the name.
//   - They have their own directory, with a list of all spaces.
//   - They know no summaries, bursts and handovers. For a large value, they
//     broadcast a notice.
//   - They drop the messages of a sender in a topic above a limit.
//   - They keep the tombstone of every expired value for TombstoneTTL.
//
// Members of version 0.2.0 read the current format. But they use the older one
// to gossip the directory and to greet a member, and are answered in it.

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/handover"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/cluster/spread"
)

const (
	// silentAfter is the number of unanswered greetings after which a member
	// may be an older one. The first one may have been lost in a packet.
	silentAfter = 2
	// searchTime is enough for three greetings, and for the comparison of the
	// directories that follows the last one.
	searchTime = 2 * time.Second
	// The limits of older members for the messages of one sender in a topic.
	olderTopicMessages = 1024
	olderTopicBytes    = 4 << 20
)

// edge translates between a Member and older members.
type edge struct {
	m           *Member
	directory   *Space
	members     map[string]*peers.Peer // the older ones that are alive
	searchUntil time.Duration          // searchTime after the first member has joined; 0 before
	asker       string                 // the sender of the older message that is being handled, or ""
	noticed     spread.Recent          // entries that were requested after a notice
	published   map[*Space]topicUsage  // by this member
}

// topicUsage counts messages in a topic.
type topicUsage struct{ messages, bytes int }

// newEdge returns the edge of a new member.
func newEdge(m *Member) *edge {
	return &edge{
		m: m, directory: m.addDirectory(format.OlderDirectory),
		members: make(map[string]*peers.Peer), published: make(map[*Space]topicUsage),
	}
}

// isInUse reports whether an older member is alive.
func (o *edge) isInUse() bool { return len(o.members) > 0 }

// wasInUse reports whether an older member was alive within TombstoneTTL.
func (o *edge) wasInUse() bool { return o.directory.Count() > 0 }

// isSearching reports whether a member that has joined may still turn out to be
// an older one. It is not asked in its format at once.
func (o *edge) isSearching() bool { return len(o.m.roster.Unannounced) > 0 && o.m.now < o.searchUntil }

// updateMember is called when a member has joined or left, or its announcement
// has changed. The first older one makes this member write the older directory.
func (o *edge) updateMember(name string) {
	p := o.m.roster.Alive[name]
	if o.searchUntil == 0 {
		o.searchUntil = o.m.now + searchTime
	}
	if !p.Shares() || p.Protocol >= protocol.NamedSpaces {
		delete(o.members, name)
		return
	}
	o.members[name] = p
	if len(o.members) == 1 {
		o.m.announce()
	}
}

// The directory.

// announcement returns the entry of a member in the older directory, if an
// older process has written it. current is its other announcement, if any.
func (o *edge) announcement(name string, current Announcement) (a Announcement, ok bool) {
	e := o.directory.Find(name)
	if !e.IsValue() || e.Version <= current.OlderVersion || name == o.m.Self {
		return a, false
	}
	return format.DecodeOlderAnnouncement(e.Value), true
}

// announce writes this member's entry in the older directory while there are
// older members. It returns the version of the entry, or 0. By this version,
// others know that the entry does not come from an older process.
func (o *edge) announce() (version uint64) {
	if o.isInUse() {
		o.m.setOwn(o.directory, format.EncodeOlderAnnouncement(spaceIDs(o.m.opened), o.m.Zone))
	}
	if e := o.directory.Find(o.m.Self); e.IsValue() {
		return e.Version
	}
	return 0
}

// withdraw deletes this member's entry in the older directory when no older
// member is left.
func (o *edge) withdraw() {
	if e := o.directory.Find(o.m.Self); e.IsValue() && !o.isInUse() {
		o.m.publish(o.directory, e.Tombstone(o.m.now, o.m.TombstoneTTL))
	}
}

// keepsEntry reports whether a living member keeps its entry in a directory up
// to date.
func (o *edge) keepsEntry(p *peers.Peer, directory *Space) bool {
	return directory == o.directory || p.Shares() && p.Protocol >= protocol.NamedSpaces
}

// replaces reports whether a space is the directory, and the older one shows
// all members that share data.
func (o *edge) replaces(sp *Space) bool {
	return sp == o.m.directory.Space && o.isInUse() && !o.directory.LacksData()
}

// handleEvent is called for each event of the store.
func (o *edge) handleEvent(sp *Space, e *entries.Event) {
	switch {
	case e.Kind == entries.Changed && sp.Kind == Topic:
		o.countMessage(sp, e.Before, -1)
		o.countMessage(sp, e.After, 1)
	case e.Kind == entries.Published && sp == o.directory: // the announcement has the version of this entry
		o.m.announce()
	}
}

// Topics.

// countMessage adds an entry, which may be nil, to the messages of this member
// if n is 1, or subtracts it if n is -1.
func (o *edge) countMessage(sp *Space, e *entries.Entry, n int) {
	if e != nil && e.Writer == o.m.Self {
		used := o.published[sp]
		o.published[sp] = topicUsage{used.messages + n, used.bytes + n*len(e.Value)}
	}
}

// wouldDrop reports whether an older member would drop a message of this size.
func (o *edge) wouldDrop(sp *Space, size int) bool {
	if used := o.published[sp]; used.messages < olderTopicMessages && used.bytes+size <= olderTopicBytes {
		return false
	}
	for _, p := range o.members {
		if p.Lists(sp.ID) {
			return true
		}
	}
	return false
}

// Sending.

// reads reports whether a message to a member must have the older format.
func (o *edge) reads(name string) bool {
	return o.members[name] != nil || name == o.asker && name != ""
}

// send translates a message to an older member, and sends it.
func (o *edge) send(msg format.Message) {
	switch {
	case msg.Kind == format.Broadcast: // an announcement, which they do not read
	case msg.Kind == format.Summary || msg.Kind == format.Digests:
		o.sendDigests(msg.Route, msg.Flags, false)
	case msg.Kind == format.Buckets && msg.Token != 0:
		o.handOver(o.m.spaces[msg.Space.ID], msg.Route)
	default:
		o.post(format.OlderMessage{Message: msg})
	}
}

func (o *edge) post(msg format.OlderMessage) {
	msg.From, msg.IsCutOff = o.m.Self, o.m.absence.isCutOff(o.m.now)
	o.m.post(&msg.Message, format.EncodeOlder(&msg))
}

// sendDigests sends the digests of all spaces: an older member takes a space
// that is not listed for absent.
func (o *edge) sendDigests(to format.Route, f format.Flags, isCopy bool) {
	if o.m.hasDirectory() {
		f |= format.IsComplete
	}
	all := digestsOf(slices.Concat(o.m.directory.all, o.m.opened))
	msg := format.Message{Kind: format.Digests, Route: to, Flags: f, Age: o.m.absence.age(o.m.now), Digests: all}
	o.post(format.OlderMessage{Message: msg, IsCopy: isCopy})
}

// greet repeats a greeting in the older format, if the member has stayed
// silent.
func (o *edge) greet(p *peers.Peer, to format.Route) {
	if p.Unanswered > silentAfter {
		o.sendDigests(to, format.WantsReply, true)
	}
}

// broadcastFormat returns the encoder of broadcasts, and by how much it may
// make an entry longer. A broadcast can go to any member, and each must be able
// to forward it.
func (o *edge) broadcastFormat() (encode func(*format.Message) []byte, growth int) {
	if !o.isInUse() {
		return format.Encode, 0
	}
	return func(msg *format.Message) []byte {
		return format.EncodeOlder(&format.OlderMessage{Message: *msg})
	}, format.OlderEntryGrowth
}

// sendBurst sends changes to each older member directly.
func (o *edge) sendBurst(batch []spread.Item) {
	for _, name := range slices.Sorted(maps.Keys(o.members)) {
		msg := format.Message{Kind: format.Requested, Route: o.m.routeTo(o.members[name])}
		for _, item := range batch {
			if item.Space == format.OlderDirectory || o.members[name].Lists(item.Space.ID) {
				msg.Entries.Add(item.Space, item.Entry, o.m.now)
			}
		}
		if msg.Entries.Len() > 0 {
			o.send(msg)
		}
	}
}

// handOver replaces the rest of an attempt of a handover. It sends the hashes of
// all entries. The older member requests what it lacks, and answers with all
// its hashes: see confirm.
func (o *edge) handOver(sp *Space, to format.Route) {
	all := entries.Selection{Selected: []bool{true}}
	o.send(o.m.comparer().Hashes(&sp.Copy, to, format.WantsReply, all))
	o.m.handovers.Restart(sp.handover, to, o.m.now+handover.MinTimeout/2)
}

// Receiving.

// receive handles a message in the older format. The answers have the same
// format.
func (o *edge) receive(b []byte) error {
	msg, err := format.DecodeOlder(b)
	if err != nil {
		return err
	}
	o.asker = msg.From
	defer func() { o.asker = "" }()
	switch msg.Kind {
	case format.Broadcast:
		return msg.Entries.Each(o.m.now, o.receiveBroadcast)
	case format.Digests:
		o.receiveDigests(&msg)
		return nil
	case format.Notice:
		o.receiveNotice(&msg)
		return nil
	case format.Hashes:
		o.confirm(&msg.Message)
	}
	return o.m.receive(&msg.Message)
}

// receiveBroadcast ignores an entry without the name of its space if nobody
// needs to send it so: the identifier may be that of another name.
func (o *edge) receiveBroadcast(space entries.Ref, e *entries.Entry) {
	if o.isInUse() || space.ID == directoryRef.ID || space.ID == format.OlderDirectory.ID {
		o.m.receiveBroadcast(space, e)
	}
}

// receiveDigests handles digests without names.
func (o *edge) receiveDigests(msg *format.OlderMessage) {
	if msg.IsCopy {
		return
	}
	o.m.noteAnswer(msg.From)
	if !msg.HasAge {
		msg.Age = o.m.absence.age(o.m.now)
		if msg.Flags.Has(format.IsComplete) && !msg.IsCutOff && o.m.absence.isCutOff(o.m.now) {
			o.m.setOutdated()
		}
	}
	if !o.m.meet(msg.Back(), msg.Age) {
		return
	}
	msg.Digests = o.nameDigests(msg)
	if msg.Flags.Has(format.WantsReply) {
		o.m.receiveDigests(&msg.Message)
		return
	}
	for _, d := range msg.Digests { // each one answers the attempt that waits for it, if any
		one := msg.Message
		one.Digests, one.Token = []format.Digest{d}, o.m.spaces[d.Space.ID].handover.TokenFor(msg.From)
		o.m.receiveDigests(&one)
	}
}

// nameDigests returns the digests of a message for the spaces of this member.
// Unless the sender is an older member, these are only the directories. Then
// the two know each other, and compare the rest by name.
func (o *edge) nameDigests(msg *format.OlderMessage) (list []format.Digest) {
	byID := make(map[uint32]format.Digest)
	for _, d := range msg.Digests {
		byID[d.Space.ID] = d
	}
	spaces := o.m.directory.all
	if a, isKnown := o.m.Announcement(msg.From); isKnown && a.Protocol < protocol.NamedSpaces {
		spaces = slices.Concat(spaces, o.m.opened)
	}
	for _, sp := range spaces {
		d, listed := byID[sp.ID]
		if !listed {
			d.State = format.Absent
		} else if !msg.HasAge && d.Sum != 0 && sp.State == format.Outdated {
			d.Forgotten = o.m.wall // it does not say which deletions it has forgotten
		}
		d.Space = sp.Ref
		list = append(list, d)
	}
	return list
}

// confirm reads the hashes of an older member. If they are all that it has,
// they show whether it lacks a change of this member.
func (o *edge) confirm(msg *format.Message) {
	sp := o.m.resolve(msg.Space)
	isAll := msg.Selection.Bits == 0 && msg.Selection.Selected[0] && !msg.Flags.Has(format.IsPartial)
	if sp == nil || sp.State == format.Outdated || !isAll || !o.m.comparer().MayWork() {
		return
	}
	isOwn := func(e *entries.Entry) bool { return e.Writer == o.m.Self && e.End() > o.m.now+entries.MaxSkew }
	if !slices.ContainsFunc(o.m.comparer().Lacking(&sp.Copy, msg, math.MaxInt), isOwn) {
		o.m.confirmEqual(sp, msg.From)
	}
}

// receiveNotice requests a large value, unless this member has it or a newer
// one, or has requested it before. If it does not arrive, a comparison brings
// it.
func (o *edge) receiveNotice(msg *format.OlderMessage) {
	o.m.noteAnswer(msg.From)
	sp := o.m.spaces[msg.Space.ID]
	if sp == nil {
		return
	}
	for e := range sp.WithKeyHash(msg.Noticed.Key) {
		if e.Hash == msg.Noticed.Entry || e.Version > msg.Version {
			return
		}
	}
	if o.noticed.Add(msg.Noticed.Entry + uint64(o.m.now/SyncInterval)) {
		o.send(format.Message{Kind: format.Want, Route: msg.Back(), Space: sp.Ref, Keys: []uint64{msg.Noticed.Key}})
	}
}
