package spread

import (
	"slices"
	"sort"
	"strings"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

// fanOut is the number of members to which a member forwards a burst. It needs
// five hops for 1,000 members, and no member sends much more than it receives.
const fanOut = 4

// Receiver is another member that stores and forwards bursts.
type Receiver struct {
	Name string
	*format.Announcement

	position string
}

// isIn reports whether the member may have a space of an audience.
func (r Receiver) isIn(audience []uint32) bool {
	return audience == nil || slices.ContainsFunc(audience, r.Lists)
}

// zoneEnd returns a position between a zone and the next one.
func zoneEnd(zone string) string { return zone + "\x01" }

// position orders members by zone, and then by name.
func position(zone, name string) string { return zone + "\x00" + name }

// Tree sends a burst to each member once, even if the members do not agree on
// who is alive. The sender divides the members into a few ranges, and sends the
// burst to the first member of each. That one does the same with the rest of
// its range. The members are ordered by zone, so a burst enters each zone once.
//
// If that first member fails or is silent, the sender calls PassOn in its
// place. If it is slow, the sender calls Bypass. A member that answers pings
// while its streams hang is neither, and one that fails after it has accepted
// the burst goes unnoticed. Anti-entropy then brings the changes to its range
// some seconds later.
type Tree struct {
	self, zone string
	receivers  []Receiver // sorted by position
}

// NewTree returns the tree as the member self in a zone sees it. It keeps and
// changes receivers.
func NewTree(self, zone string, receivers []Receiver) *Tree {
	for i, r := range receivers {
		receivers[i].position = position(r.Zone, r.Name)
	}
	slices.SortFunc(receivers, func(a, b Receiver) int { return strings.Compare(a.position, b.position) })
	return &Tree{self, zone, receivers}
}

// Begin returns the messages that bring changes of this member to all others
// that may have a space of the audience. If that is nil, they go to all.
func (t *Tree) Begin(changes format.Entries, audience []uint32) (msgs []format.Message) {
	// The ranges are the zones before that of this member, its own zone before
	// and after itself, and the zones after it. Without zones, two of them have
	// members, so each gets half of fanOut.
	limits := []string{"", position(t.zone, ""), position(t.zone, t.self), zoneEnd(t.zone), ""}
	for i := range len(limits) - 1 {
		members := format.Range{After: limits[i], Before: limits[i+1], Audience: audience}
		msgs = append(msgs, t.divide(format.Message{Kind: format.Burst, Range: members, Entries: changes}, fanOut/2)...)
	}
	return msgs
}

// PassOn returns the messages that bring a burst to the members of its range.
func (t *Tree) PassOn(burst *format.Message) []format.Message { return t.divide(*burst, fanOut) }

// Bypass returns the messages that bring a burst to its range without the help
// of its slow receiver. In that member's zone, the last member of the range takes
// its place, so the sender's line carries only one more copy. If both ends of
// the range are slow, all of it is probably behind one slow line. A second copy
// would then do harm, and the result is nil.
func (t *Tree) Bypass(burst *format.Message, isSlow func(name string) bool) []format.Message {
	zone, _, _ := strings.Cut(burst.Range.After, "\x00")
	inZone, beyond := *burst, *burst
	beyond.Range.After = zoneEnd(zone)
	msgs := t.PassOn(&beyond)
	for _, r := range slices.Backward(t.Within(burst.Range)) {
		if r.Zone != zone || !r.isIn(burst.Range.Audience) {
			continue
		}
		if isSlow(r.Name) {
			return nil
		}
		inZone.To, inZone.Range.Before = r.Name, r.position
		return append(msgs, inZone)
	}
	return msgs
}

// divide returns copies of a burst for up to n members, among which it divides
// the range.
func (t *Tree) divide(burst format.Message, n int) (msgs []format.Message) {
	for rest := t.Within(burst.Range); len(rest) > 0; n-- {
		length := firstPart(rest, n, t.zone)
		part, msg := rest[:length], burst
		rest = rest[length:]
		if len(rest) > 0 {
			msg.Range.Before = rest[0].position
		}
		first := slices.IndexFunc(part, func(r Receiver) bool { return r.isIn(burst.Range.Audience) })
		if first >= 0 {
			msg.To, msg.Range.After = part[first].Name, part[first].position
			msgs = append(msgs, msg)
		}
	}
	return msgs
}

// WithReceiver returns the range of a burst, extended by the burst's receiver. That
// member borders on the range: at its beginning, or after Bypass at its end.
func WithReceiver(r format.Range, zone, name string) format.Range {
	at := position(zone, name)
	if r.Before == at {
		r.Before += "\x00"
	}
	if last := len(at) - 1; r.After == at { // no name in UTF-8 is between the new limit and the receiver
		r.After = at[:last] + string([]byte{at[last] - 1, 0xff})
	}
	return r
}

// Within returns the receivers whose positions are in a range. The result must
// not be modified.
func (t *Tree) Within(r format.Range) []Receiver {
	all := t.receivers
	all = all[sort.Search(len(all), func(i int) bool { return all[i].position > r.After }):]
	if r.Before != "" {
		all = all[:sort.Search(len(all), func(i int) bool { return all[i].position >= r.Before })]
	}
	return all
}

// firstPart returns the length of the first of up to n parts. Only the zone of
// the sender is divided.
func firstPart(all []Receiver, n int, ownZone string) int {
	even, isOneZone := (len(all)+n-1)/n, all[0].Zone == all[len(all)-1].Zone
	switch {
	case isOneZone && all[0].Zone == ownZone:
		return even
	case isOneZone || n == 1:
		return len(all)
	}
	zone := all[even-1].Zone
	if zone == all[len(all)-1].Zone { // end before this zone, so that there is a further part
		return sort.Search(even, func(i int) bool { return all[i].Zone == zone })
	}
	return even + sort.Search(len(all)-even, func(i int) bool { return all[even+i].Zone != zone })
}
