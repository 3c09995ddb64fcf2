package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/swim"
)

// StreamPing is the result of a ping over a TCP stream. It distinguishes a
// process that has ended from one that is paused, and from a host that cannot
// be reached.
type StreamPing uint8

// The results of a stream ping.
const (
	NoStream   StreamPing = iota // there was none
	Unanswered                   // the host has not answered
	Accepted                     // the host accepted the connection, but the process did not answer
	Refused                      // the host refused the connection: no process listens
	Answered                     // the process answered
	Closed                       // the connection was accepted and then closed without an answer
	Failed                       // there was another error
)

// maxPingAge is the maximum age of a stream ping whose result is still used to
// explain a new failure.
const maxPingAge = 30 * time.Second

// contact is what the local node knows about its latest contacts with a member.
// It names the probable cause of a failure.
type contact struct {
	addr      netip.AddrPort // of the member
	since     time.Time      // of the first sign that it has failed; zero if there is none
	suspected bool           // there was another sign than failed probes
	answered  bool           // see Entry.Answered
	health    uint8          // highest health score of the local node since then

	stream   StreamPing // result of the latest stream ping
	streamAt time.Time
	err      string // why the stream ping Failed

	indirect   int            // consecutive probes that were answered, but not directly
	indirectAt time.Time      // of the first of them
	refutedAt  time.Time      // when the member last refuted a suspicion
	pingedAt   time.Time      // when the local node received the latest ping from the member
	pingedFrom netip.AddrPort // source of this ping; the port is 0 if it came over a stream

	rival   netip.AddrPort // the latest other node that claimed the name of the member
	rivalAt time.Time
	before  string // probable cause of the previous failure
}

// contact returns the contact with a member. It creates one if there is none,
// and removes another one if there are too many. The lock must be held.
func (l *History) contact(member string) *contact {
	c := l.contacts[member]
	if c == nil {
		c = new(contact)
		makeRoom(l.contacts, maxContacts)
		l.contacts[member] = c
	}
	return c
}

// note updates the contact with the member of an entry. The lock must be held.
func (l *History) note(e *Entry) {
	c := l.contacts[e.Member]
	switch e.Kind {
	case Joined, Refuted, Left:
		if c != nil && e.Kind == Refuted {
			c.refutedAt = e.Time
		}
		if c != nil && e.Kind == Joined {
			c.pingedFrom = netip.AddrPort{} // this may be another process, with another port
		}
		if c != nil && !c.since.IsZero() {
			if e.Kind == Joined {
				c.before = l.causeOf(c, Surroundings{}).brief
			}
			c.since, c.suspected, c.health, c.stream, c.err = time.Time{}, false, 0, NoStream, ""
		}
	case ProbeFailed, Suspected, Confirmed, Died:
		c = l.contact(e.Member)
		if e.Kind != ProbeFailed && !c.suspected {
			c.suspected = true
			if c.pingedAt.After(c.since) { // an earlier probe failed for another reason
				c.since, c.health = time.Time{}, 0
			}
			if c.stream == Answered {
				c.stream = NoStream
			}
		}
		if c.since.IsZero() {
			c.since = e.Time
			if e.Time.Sub(c.streamAt) > maxPingAge {
				c.stream = NoStream
			}
		}
		if c.addr != unmap(e.Addr) {
			c.addr, c.answered = unmap(e.Addr), false
		}
		c.answered = c.answered || e.Answered
		c.health = max(c.health, e.Health)
		e.Stream = c.stream
	}
}

// maxIndirect is the number of consecutive probes without a direct answer after
// which the path to a member is probably blocked. Fewer may be due to packet
// loss.
const maxIndirect = 3

// recordAnswered records a probe that a member has answered: directly, or only
// through other members or over a stream.
func (l *History) recordAnswered(e *swim.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.contacts[truncateName(e.Member.Name)]
	if e.Direct {
		if c != nil {
			c.indirect = 0
		}
		return
	}
	if c == nil {
		c = l.contact(truncateName(e.Member.Name))
	}
	if c.indirect++; c.indirect == 1 {
		c.indirectAt = time.Now()
	}
}

// isBlocked reports whether packets between the local node and a living member
// seem to be blocked. A member that was suspected recently may just be slow.
func (c *contact) isBlocked() bool {
	return c.indirect >= maxIndirect && c.since.IsZero() && time.Since(c.refutedAt) > maxPingAge
}

// Blocked describes the living members that answer the local node only
// indirectly. The text is empty if there are none.
func (l *History) Blocked() Problem {
	l.mu.Lock()
	defer l.mu.Unlock()
	var names []string
	var first time.Time
	for name, c := range l.contacts {
		if c.isBlocked() {
			if names = append(names, name); first.IsZero() || c.indirectAt.Before(first) {
				first = c.indirectAt
			}
		}
	}
	if names == nil {
		return Problem{}
	}
	return Problem{first, fmt.Sprintf(blockedText, enumerate(names))}
}

const blockedText = "This node gets no answer from %s over UDP, only through other members or over TCP. " +
	"Probable cause: a firewall or a wrong route between them."

// onlySends reports whether a member has refuted a suspicion, but has not
// answered a stream ping since then. So it will be suspected again. A probe that
// began before the refutation may have failed in the meantime.
func (c *contact) onlySends() bool {
	return c.stream == Unanswered && c.streamAt.After(c.refutedAt) && time.Since(c.refutedAt) < maxPingAge &&
		c.since.Sub(c.refutedAt) < time.Second
}

// RecordStreamPing records the result of a stream ping, and its error if it
// Failed. It is called again when there is another result.
func (l *History) RecordStreamPing(member string, result StreamPing, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.contact(truncateName(member))
	if result == Answered && c.since.IsZero() {
		result = NoStream // this ping does not explain a later failure
	}
	c.stream, c.streamAt, c.err = result, time.Now(), ""
	if err != nil {
		c.err = err.Error()
	}
}

// HostResponds reports whether the host of any member has accepted or refused a
// connection since the given time. So the network of the local node works.
func (l *History) HostResponds(since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.contacts {
		if c.streamAt.After(since) && (c.stream == Refused || c.stream == Accepted || c.stream == Closed) {
			return true
		}
	}
	return false
}

// LatestStreamPing returns the result of the latest stream ping of a member, or
// NoStream if there was none since it last answered.
func (l *History) LatestStreamPing(member string) StreamPing {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.contacts[truncateName(member)]; c != nil {
		return c.stream
	}
	return NoStream
}

// RecordPing records that the local node has received a ping from a member. It
// does not keep the string, which may refer to a packet.
func (l *History) RecordPing(member string, from netip.AddrPort) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.contacts[member]
	if c == nil {
		c = l.contact(strings.Clone(member[:min(len(member), maxName)]))
	}
	c.pingedAt = time.Now()
	// The first packet comes from the port at which the member listens, but later
	// ones may come from another port, and a stream from another address of its
	// host.
	from = unmap(from)
	if c.pingedFrom.Port() == 0 || from.Port() != 0 && from.Addr() != c.pingedFrom.Addr() {
		c.pingedFrom = from
	}
}

// LastPing returns when the local node received the latest ping from any member,
// or the zero Time if there was none.
func (l *History) LastPing() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastPing()
}

// lastPing is LastPing. The lock must be held.
func (l *History) lastPing() (last time.Time) {
	for _, c := range l.contacts {
		if c.pingedAt.After(last) {
			last = c.pingedAt
		}
	}
	return last
}

// RecordConflict records that another node claims the name of a member.
func (l *History) RecordConflict(member string, other netip.AddrPort) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.contact(truncateName(member))
	c.rival, c.rivalAt = unmap(other), time.Now()
}

// HasRival reports whether another node has the name of the local one, so that
// the members know only the other one.
func (l *History) HasRival() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasRival()
}

// hasRival is HasRival. After a restart at another address, the rival is the
// ended process of the local node, until the members ping the new address. The
// lock must be held.
func (l *History) hasRival() bool {
	c := l.contacts[truncateName(l.self)]
	return c != nil && c.rival.IsValid() && time.Since(c.rivalAt) < recently && !l.lastPing().After(c.rivalAt)
}

// rivalAt returns the latest node on a host that has claimed the name of another
// member, and that name.
func (l *History) rivalAt(host netip.Addr) (name string, addr netip.AddrPort, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var latest time.Time
	for member, c := range l.contacts {
		if c.rival.IsValid() && c.rival.Addr() == host && c.rivalAt.After(latest) {
			name, addr, latest, ok = member, c.rival, c.rivalAt, true
		}
	}
	return name, addr, ok
}

// Surroundings is what the local node knows about the rest of the cluster.
type Surroundings struct {
	// Isolated means that the local node receives nothing from any member.
	Isolated bool
	// Round is the time within which each running member pings the local node
	// once, on average. 0 means that it is not known.
	Round time.Duration
}

// Cause returns the probable cause of a member's failure in a few words, or ""
// if it is not known yet. A living member has a cause only if it has just
// refuted a suspicion, but does not answer.
func (l *History) Cause(member string, alive bool, s Surroundings) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.contacts[truncateName(member)]; c != nil && (c.onlySends() || !alive && !c.since.IsZero()) {
		return l.causeOf(c, s).brief
	}
	return ""
}

// causeOf returns the probable cause of a failure. If the local node refuses
// the packets of the member, that is the cause. The port is compared, too:
// other nodes may run on the same host. A member that has restarted, for example
// with an old key, sends no packets, because it knows no other member. It only
// opens streams, and closes those of the local node. The lock must be held.
func (l *History) causeOf(c *contact, s Surroundings) cause {
	for _, r := range l.refused[c.addr.Addr()] {
		isMember := r.Packet == c.addr || !r.Packet.IsValid() && c.stream == Closed
		if (isMember || r.isRemote()) && r.Time.After(c.since) {
			return r.cause()
		}
	}
	return c.cause(s)
}

// recently is how long a message of another node explains the state of a
// member.
const recently = 5 * time.Minute

// cause is the probable cause of a failure.
type cause struct {
	brief    string // such as "the process has ended"; "" if it is unknown
	evidence string // a sentence
}

// String returns the cause as sentences.
func (c cause) String() string {
	if c.brief == "" {
		return c.evidence
	}
	return "Probable cause: " + c.brief + ". " + c.evidence
}

// cause returns the probable cause of the failure. A ping that arrives after the
// first sign of the failure shows that the process runs: this sign comes a probe
// timeout after the failure, so the ping was sent later.
func (c *contact) cause(s Surroundings) cause {
	runs := !c.since.IsZero() && c.pingedAt.After(c.since) || c.onlySends()
	if c.rival.IsValid() && c.rival != c.addr && c.rivalAt.After(c.since.Add(-recently)) {
		return cause{"two nodes have the same name", fmt.Sprintf("The other one is at %s. Config.Name must be unique.", c.rival)}
	}
	switch {
	case c.stream == Answered:
		return cause{"it was paused, cut off or restarted", "It answers now, and will return soon."}
	case c.pingedFromElsewhere() && (runs || !c.answered):
		return cause{"it advertises a wrong address", fmt.Sprintf("It runs at %s, but advertises %s, where it does not answer.", c.pingedFrom.Addr(), c.addr)}
	case runs && c.stream == Refused:
		return cause{"a firewall refuses connections to it", fmt.Sprintf("The process runs and pings this node, but connections to %s are refused.", c.addr)}
	case runs && c.stream == Accepted:
		return cause{"the process is overloaded", "It pings this node, and accepts connections, but does not answer in time."}
	case runs:
		return cause{"packets pass in one direction only", fmt.Sprintf("The process runs and sends to this node, but nothing that is sent to %s is answered. A firewall or a wrong route is likely.", c.addr)}
	case s.Isolated && c.stream != Refused && c.stream != Accepted && c.stream != Closed:
		return cause{"this node itself is cut off from the network", "It receives nothing from any other member. They may also have failed all at once."}
	}
	return c.silentCause(!c.since.IsZero() && s.Round > 0 && time.Since(c.since) > 2*s.Round)
}

// pingedFromElsewhere reports whether the member has pinged the local node from
// another address than it advertises. If the member has never answered, another
// port counts, too, and so does the source of a stream.
func (c *contact) pingedFromElsewhere() bool {
	from := c.pingedFrom
	if from.Port() == 0 { // a stream, or no ping at all
		return from.IsValid() && from.Addr() != c.addr.Addr() && !c.answered
	}
	return from.Addr() != c.addr.Addr() || from.Port() != c.addr.Port() && !c.answered
}

// silentCause returns the probable cause if no ping of the member has arrived
// since it failed. ended means that one would have arrived if its process still
// ran and could send.
func (c *contact) silentCause(ended bool) cause {
	switch {
	case c.stream == Refused && c.answered && ended:
		return cause{"the process has ended", fmt.Sprintf("It crashed, was killed or was stopped without Leave. Its host is up, but refuses connections to %s, and no ping from it has arrived since then.", c.addr)}
	case c.stream == Refused && c.answered:
		return cause{"the process has ended", fmt.Sprintf("Its host is up, but refuses connections to %s: no process listens there, or a firewall refuses them.", c.addr)}
	case c.stream == Refused && ended:
		return cause{"the process ended soon after its start", fmt.Sprintf("No process listens on %s, and none has pinged this node since then.", c.addr)}
	case c.stream == Refused:
		return cause{"the process ended soon after its start, or it advertises a wrong address", fmt.Sprintf("Connections to %s, the address that it advertises, are refused. It has never answered there.", c.addr)}
	case c.stream == Accepted:
		return cause{"the process is paused or hangs", fmt.Sprintf("Its host accepts connections to %s, but the process does not answer.", c.addr)}
	case c.stream == Closed:
		return cause{"the process has ended, and another one uses its address", fmt.Sprintf("Connections to %s are accepted, and then closed without an answer. A proxy, or a member with another key or label, may do that, too.", c.addr)}
	case c.stream == Failed && strings.Contains(c.err, "certificate"):
		return certificateCause(c.err)
	case c.stream == Failed:
		return cause{"connections to it fail", fmt.Sprintf("Error: %s.", c.err)}
	case c.stream == NoStream:
		return cause{"", "It does not answer pings over UDP, and was not pinged over TCP, so the cause is unknown."}
	case c.pingedFromElsewhere():
		return cause{"its host is down, it is cut off, or it advertises a wrong address", fmt.Sprintf("Nothing answers at %s, the address that it advertises. Earlier it pinged this node from %s.", c.addr, c.pingedFrom.Addr())}
	case c.answered:
		return cause{"the host is down, or cut off from the network", fmt.Sprintf("It answered until then. Now nothing at %s answers, neither over UDP nor over TCP.", c.addr)}
	}
	return cause{"it advertises a wrong address, or a firewall blocks it", fmt.Sprintf("Nothing has ever answered at %s, the address that it advertises.", c.addr)}
}

// maxErr is the length in bytes to which longer errors are truncated.
const maxErr = 300

// Refusal describes the messages from a host that were refused for the same
// cause. Several nodes may run on a host or behind the same NAT, and each of
// them may have another problem.
type Refusal struct {
	Time   time.Time      // of the latest refused message
	Count  int            // number of refused messages
	Packet netip.AddrPort // source of the latest refused packet; invalid if only streams were refused
	Layer  string         // the protocol layer that refused the latest message, see wire.Layer
	Reason string         // why it was refused
	Err    string         // details, if the message came over a stream
}

// RecordRefusal records a refused packet, or a stream that ended with err. layer
// and reason describe why it was refused, in the same words as the metrics. err
// is nil for a packet.
func (l *History) RecordRefusal(from netip.AddrPort, layer, reason string, err error) {
	host := from.Addr().Unmap()
	if !host.IsValid() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refused[host] == nil {
		makeRoom(l.refused, maxSources)
	}
	latest := Refusal{Time: time.Now(), Layer: layer, Reason: reason}
	if err == nil {
		latest.Packet = netip.AddrPortFrom(host, from.Port())
	} else {
		text := err.Error()
		latest.Err = strings.Clone(text[:min(len(text), maxErr)])
	}
	l.refused[host] = addRefusal(l.refused[host], latest)
}

// addRefusal adds a refused message to the refusals of a host, of which there
// is one for each cause. The result begins with the latest one.
func addRefusal(list []Refusal, latest Refusal) []Refusal {
	if i := slices.IndexFunc(list, latest.sameCause); i >= 0 {
		latest.Count = list[i].Count
		if !latest.Packet.IsValid() {
			latest.Packet = list[i].Packet
		}
		list = slices.Delete(list, i, i+1)
	}
	latest.Count++
	return slices.Insert(list, 0, latest)
}

// sameCause reports whether two messages were refused for the same cause. The
// first comparison makes it fast if many equal messages arrive.
func (r *Refusal) sameCause(other Refusal) bool {
	return r.Layer == other.Layer && r.Reason == other.Reason && r.Err == other.Err || r.cause().brief == other.cause().brief
}

// RefusedFrom returns the refusals of a host, latest first.
func (l *History) RefusedFrom(host netip.Addr) []Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.refused[host.Unmap()])
}

// hostRefusal is a Refusal of a host.
type hostRefusal struct {
	host netip.Addr
	Refusal
}

// latestRefusals returns the latest refusals, at most limit.
func (l *History) latestRefusals(limit int) (latest []hostRefusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for host, refusals := range l.refused {
		for _, r := range refusals {
			latest = append(latest, hostRefusal{host, r})
		}
	}
	slices.SortFunc(latest, func(a, b hostRefusal) int { return b.Time.Compare(a.Time) })
	return latest[:min(len(latest), limit)]
}

// refusals are the refusals of several hosts for the same cause.
type refusals struct {
	Refusal // the latest one, with the number of all messages
	hosts   []string
}

// recentRefusals returns the recent refusals by cause. The lock must be held.
func (l *History) recentRefusals() map[cause]*refusals {
	groups := make(map[cause]*refusals)
	for host, list := range l.refused {
		for _, r := range list {
			if time.Since(r.Time) >= recently {
				continue
			}
			key := r.cause()
			if key.brief != "" {
				key.evidence = "" // it may contain an address or a time
			}
			g := groups[key]
			if g == nil {
				g = new(refusals)
				groups[key] = g
			}
			r.Count += g.Count
			if r.Time.Before(g.Time) {
				g.Count = r.Count
			} else {
				g.Refusal = r
			}
			g.hosts = append(g.hosts, host.String())
		}
	}
	return groups
}

// CertificateRefused reports whether other nodes have recently refused the TLS
// certificate of the local node.
func (l *History) CertificateRefused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.recentRefusals() {
		if r.isRemote() {
			return true
		}
	}
	return false
}

// FailedJoin is an address that the local node could not join.
type FailedJoin struct {
	Time time.Time
	Addr string
	Err  string
}

// RecordJoin records whether an address could be joined. After a success, an
// earlier failure does not matter any more.
func (l *History) RecordJoin(addr string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.failedJoins, addr)
	if err != nil {
		makeRoom(l.failedJoins, maxFailedJoins)
		l.failedJoins[addr] = FailedJoin{Time: time.Now(), Addr: addr, Err: err.Error()}
	}
}

// latestFailedJoin returns the latest failed join of an address.
func (l *History) latestFailedJoin(addr string) (f FailedJoin, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, ok = l.failedJoins[addr]
	return f, ok
}

// Problem describes what keeps a node from being a member.
type Problem struct {
	Time time.Time
	Text string
}

// Problems returns what has recently kept nodes from being members, latest
// first. isMember reports whether there is a member at an address now. If the
// local node is alone, its failed joins are always recent.
func (l *History) Problems(alone bool, isMember func(netip.AddrPort) bool) (all []Problem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	add := func(at time.Time, format string, args ...any) {
		all = append(all, Problem{at, fmt.Sprintf(format, args...)})
	}
	recent := func(t time.Time) bool { return time.Since(t) < recently }
	for _, r := range l.recentRefusals() {
		add(r.Time, "%s. %v", r.from(enumerate(r.hosts)), r.cause())
	}
	for name, c := range l.contacts {
		switch {
		case name == truncateName(l.self):
			if l.hasRival() {
				add(c.rivalAt, "Another node, at %s, has the name of this one, so the cluster sees only one of them. Config.Name must be unique.", c.rival)
			}
		case c.rival.IsValid() && recent(c.rivalAt) && !isMember(c.rival):
			add(c.rivalAt, "The node at %s is not a member, because another one has the same name, %s. Config.Name must be unique.", c.rival, name)
		}
	}
	for _, f := range l.failedJoins {
		addr, _ := netip.ParseAddrPort(f.Addr)
		if (alone || recent(f.Time)) && !isMember(addr) {
			add(f.Time, "This node could not join %s: %s.", f.Addr, f.Err)
		}
	}
	slices.SortFunc(all, func(a, b Problem) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Text, b.Text)) })
	return all
}
