package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// Subject is the current state of the member to explain.
type Subject struct {
	Name  string
	Known bool // the member is in the member table, or is a failed one that is still pinged; otherwise State, Addr and Since are not set
	State swim.State
	Addr  netip.AddrPort
	Since time.Time // of the last change of State
	Surroundings

	// Ping pings the member over a TCP stream, and records the result. It is
	// called to find the cause of a failure.
	Ping func(netip.AddrPort)
}

// Explain describes in a few sentences what has happened to a member, and the
// probable cause. It returns "" if nothing is known about it.
func (l *History) Explain(s Subject) string {
	x := explanation{Subject: s, self: l.self, now: time.Now(), entries: l.Of(s.Name)}
	if !s.Known && len(x.entries) == 0 {
		return ""
	}
	if !s.Known {
		x.Addr = x.entries[len(x.entries)-1].Addr
	}
	if s.Ping != nil && (x.fails() || x.hasJustRefuted()) {
		s.Ping(x.Addr)
	}
	l.mu.Lock()
	if c := l.contacts.peek(truncateName(s.Name)); c != nil {
		x.contact, x.cause = *c, l.causeOf(c, s.Surroundings)
		x.lossCause = l.lossCause(blockedCause)
	}
	l.mu.Unlock()
	if refuted := x.contact.refutedAt; x.State == swim.Suspect && refuted.After(x.now) { // during the ping
		s.State, s.Since, s.Ping = swim.Alive, refuted, nil
		return l.Explain(s)
	}
	x.explain()
	return strings.Join(x.text, " ")
}

// explanation collects the sentences about a member.
type explanation struct {
	Subject
	self      string // name of the local node
	now       time.Time
	entries   []Entry // about the member
	contact   contact
	lossCause string   // why it answers only indirectly
	cause     Cause    // of the current or latest failure
	text      []string // the sentences
}

// fails reports whether the member is suspected or has failed.
func (x *explanation) fails() bool { return !x.Known || x.State != swim.Alive && x.State != swim.Left }

// hasJustRefuted reports whether the member has refuted a suspicion so recently
// that it may be suspected again soon.
func (x *explanation) hasJustRefuted() bool {
	i := x.lastIndex(len(x.entries), Refuted)
	return i >= 0 && x.State == swim.Alive && x.now.Sub(x.entries[i].Time) < maxPingAge
}

// say adds a sentence.
func (x *explanation) say(format string, args ...any) {
	x.text = append(x.text, fmt.Sprintf(format, args...))
}

// explain adds all sentences about the member.
func (x *explanation) explain() {
	end := x.lastIndex(len(x.entries), Died, Left) // its last failure or leave
	switch {
	case x.Known && x.State == swim.Suspect:
		x.say("%s is suspected of having failed.", x.Name)
		x.failure(x.entries)
	case x.Known && x.State == swim.Alive:
		x.alive(end)
	case end < 0 && x.Known && x.State == swim.Dead: // later events have replaced its entries
		x.say("%s failed %s, at %s.", x.Name, x.ago(x.Since), clock(x.Since))
		x.failure(x.entries)
	case end < 0:
		x.say("%s is not a member.", x.Name)
		x.failure(x.entries)
	case x.entries[end].Removed:
		x.removed(end)
	case x.entries[end].Kind == Left:
		x.say("%s left the cluster %s, at %s. It did not fail.", x.Name, x.ago(x.entries[end].Time), clock(x.entries[end].Time))
	default:
		x.say("%s failed %s, at %s.", x.Name, x.ago(x.entries[end].Time), clock(x.entries[end].Time))
		x.failure(x.entries[:end+1])
		x.suppressed(end)
	}
	if c := x.contact; x.State == swim.Alive && c.rival.IsValid() && c.rival != c.addr && x.now.Sub(c.rivalAt) < recently {
		x.say("The node at %s is not a member, because it has the same name. Config.Name must be unique.", c.rival)
	}
}

// oftenSuspected is the number of refuted suspicions that are more than chance.
// A restart or a single pause causes one or two.
const oftenSuspected = 3

// lastIndex returns the index of the last entry that has one of the given kinds
// and an index below end, or -1.
func (x *explanation) lastIndex(end int, kinds ...Kind) int {
	for i := end - 1; i >= 0; i-- {
		if slices.Contains(kinds, x.entries[i].Kind) {
			return i
		}
	}
	return -1
}

// alive describes a member that is alive. end is the index of the last entry of
// kind Died or Left, or -1.
func (x *explanation) alive(end int) {
	x.say("%s has been alive for %s.", x.Name, span(x.now.Sub(x.Since)))
	if x.contact.isBlocked() {
		x.say(blockedText, "it", x.lossCause)
	}
	if end >= 0 && x.entries[end].Kind == Died {
		x.say("Before that it failed, at %s.", clock(x.entries[end].Time))
		if x.contact.before != "" {
			x.say("Probable cause: %s.", x.contact.before)
		}
		x.story(x.entries[:end+1])
		return
	}
	suspicions := 0
	for i := range x.entries {
		if x.entries[i].Kind == Suspected {
			suspicions++
		}
	}
	if suspicions == 0 {
		return
	}
	last := x.entries[x.lastIndex(len(x.entries), Suspected)]
	often := "once,"
	if suspicions > 1 {
		often = count(suspicions, "time") + ", the last time"
	}
	x.say("It was suspected %s at %s by %s, and refuted it.", often, clock(last.Time), x.name(last.By))
	switch {
	case x.contact.onlySends():
		x.say("But it does not answer this node now. %v", x.cause)
	case !last.Answered:
		x.say("%v", x.cause)
	case suspicions >= oftenSuspected && x.now.Sub(last.Time) < recently:
		x.say("Probable cause: it is overloaded or often paused, or many packets are lost.")
	}
}

// removed describes a member that was removed. end is the index of that entry.
func (x *explanation) removed(end int) {
	at := x.entries[end].Time
	x.say("%s was removed %s, at %s, and is not expected back.", x.Name, x.ago(at), clock(at))
	if i := x.lastIndex(end, Died, Left); i >= 0 && x.entries[i].Kind == Died {
		// Gossip has the same message for a removal and for a Leave.
		x.say("It had been unreachable since %s. Then ForceRemove named it, or its own Leave became known.", clock(x.entries[i].Time))
	}
}

// suppressed explains that flap damping delays the return of a failed member.
// end is the index of its failure. If no Suppressed entry follows, suppressed
// adds no sentence.
func (x *explanation) suppressed(end int) {
	if i := x.lastIndex(len(x.entries), Suppressed); i > end {
		x.say("It has returned, but has failed before. So it must answer several pings to be a member again.")
	}
}

// failure describes the probable cause of the latest suspicion in entries, and
// how it was detected.
func (x *explanation) failure(entries []Entry) {
	x.say("%v", x.cause)
	// If the host has accepted or refused a connection, this node can reach it.
	// So the health of this node is not the cause.
	if c := x.contact; c.health > 0 && c.stream != Refused && c.stream != Accepted {
		x.say("This node had problems too (health score %d), so the fault may be its own.", c.health)
	}
	x.story(entries)
}

// story describes how the latest suspicion in entries began and ended. It uses
// only the entries after the member last joined or refuted a suspicion.
func (x *explanation) story(entries []Entry) {
	if i := x.lastIndex(len(entries), Joined, Refuted); i >= 0 {
		entries = entries[i+1:]
	}
	var suspected, probe, died *Entry
	var confirmed []string
	for i := range entries {
		switch e := &entries[i]; e.Kind {
		case ProbeFailed:
			probe = e
		case Suspected:
			suspected = e
		case Confirmed:
			confirmed = append(confirmed, x.name(e.By))
		case Died:
			died = e
		}
	}
	if suspected != nil {
		x.say("%s suspected it at %s%s.", upper(x.name(suspected.By)), clock(suspected.Time), confirmedBy(confirmed))
	}
	if probe != nil {
		x.say("A probe by this node at %s failed: %s.", clock(probe.Time), probe.Detail())
	}
	switch {
	case died != nil && died.Silent:
		x.say("Its host gave %s no sign of life within HostTimeout.", x.name(died.By))
	case died != nil && died.For > 0:
		x.say("It did not refute the suspicion within %s.", span(died.For))
	}
}

// name returns the text for a member in a sentence.
func (x *explanation) name(member string) string {
	switch member {
	case x.self:
		return "this node"
	case "":
		return "another member"
	}
	return member
}

func (x *explanation) ago(t time.Time) string { return ago(x.now.Sub(t)) }

// Detail returns details of an entry that depend on its kind, for example
// "suspected for 5 s". It returns "" if there are none.
func (e *Entry) Detail() string {
	switch e.Kind {
	case Joined:
		return "at " + e.Addr.String()
	case ProbeFailed:
		text := "no ack in " + span(e.For)
		if e.Asked > 0 {
			text += fmt.Sprintf(", %s without an ack", count(int(e.Asked), "indirect ping"))
		}
		return text + streamDetails[e.Stream]
	case Died:
		if e.Crashed {
			return "its connection ended, a new one failed, and pings had no answer"
		}
		if e.Silent {
			return "its host answered no ping and no connection within HostTimeout"
		}
		if e.For > 0 {
			return "suspected for " + span(e.For)
		}
	case Left:
		if e.Removed {
			return "removed, and not expected back"
		}
	case Suppressed:
		return "must answer several pings"
	}
	return ""
}

var streamDetails = [...]string{
	NoStream: "", Unanswered: ", tcp: no answer", Accepted: ", tcp: connected, but no answer", Refused: ", tcp: connection refused",
	Answered: ", tcp: answered", Closed: ", tcp: connected, but closed without an answer", Failed: ", tcp: error",
	OtherNode: ", tcp: another process answered",
}

// confirmedBy returns the end of a sentence about a suspicion, for example
// "; b, c and d confirmed it".
func confirmedBy(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "; " + enumerate(names) + " confirmed it"
}
