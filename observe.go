package memberlist

import (
	"context"
	"iter"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/telemetry"
)

// Stats are counters and gauges of a node. The counters are 0 when the node is
// created.
type Stats struct {
	Start       time.Time             // when the node was created
	Members     map[NodeStateType]int // by state; see MemberTable
	Suppressed  int                   // members that failed repeatedly, and must answer pings for some time before they are members again
	HealthScore int                   // see Memberlist.GetHealthScore
	Ready       bool                  // see Memberlist.WaitReady

	Packets TrafficStats // datagrams
	Streams TrafficStats // TCP connections

	Probes       uint64 // probes of other members
	FailedProbes uint64 // probes without an answer to any ping: direct, indirect or by stream
	Suspicions   uint64 // of any member, reported by this node or another one
	Refutations  uint64 // by this node, of suspicions or outdated information about itself
	Reconnects   uint64 // of failed members that answered again

	RTT     Histogram         // of direct pings
	Queued  map[string]int    // current lengths of the queues "broadcasts" and "events"
	Dropped map[string]uint64 // discarded items, for example "messages: queue full"
}

// TrafficStats counts packets or streams, and their bytes.
type TrafficStats struct {
	In, InBytes, Out, OutBytes uint64
}

// Histogram is a distribution of durations.
type Histogram struct {
	// Buckets has the number of durations in each bucket. The upper bound of
	// the first bucket is 50 µs, and each further bound is twice the previous
	// one. The last bucket has no upper bound.
	Buckets [16]uint64
	Count   uint64        // number of durations
	Sum     time.Duration // sum of all durations
}

// Bound returns the upper bound of a bucket. The last bucket has no upper
// bound: for it, and for larger numbers, Bound returns twice its lower bound.
// Bound(-1) is 0, the lower bound of the first bucket.
func (h *Histogram) Bound(bucket int) time.Duration { return telemetry.BucketBound(bucket) }

// Quantile estimates the q-quantile of the durations. For example,
// Quantile(0.5) is the median. A q above 1 is a percentage: Quantile(95) is
// Quantile(0.95). The result is 0 if there are no durations.
func (h *Histogram) Quantile(q float64) time.Duration {
	if q > 1 {
		q = min(q/100, 1)
	}
	rank := q * float64(h.Count) // position of the result among the sorted durations
	lower := time.Duration(0)
	for i, n := range h.Buckets {
		upper := h.Bound(i)
		if n > 0 && float64(n) >= rank { // the result is in this bucket
			// Assume that the durations in the bucket are evenly distributed.
			return lower + time.Duration(float64(upper-lower)*rank/float64(n))
		}
		rank -= float64(n) // position among the durations in the remaining buckets
		lower = upper
	}
	return 0
}

// Stats returns the current statistics. They do not require a metrics sink.
// Stats locks the member table while it counts the members.
func (m *Memberlist) Stats() Stats {
	t := m.metrics.Totals()
	s := Stats{
		Start: m.started, Members: make(map[NodeStateType]int), Ready: !m.isShutdown() && m.untilReady() <= 0,
		Packets: TrafficStats{t.PacketsIn, t.PacketBytesIn, t.PacketsOut, t.PacketBytesOut},
		Streams: TrafficStats{t.StreamsIn, t.StreamBytesIn, t.StreamsOut, t.StreamBytesOut},
		Probes:  t.Probes, FailedProbes: t.FailedProbes, Suspicions: t.Suspicions, Refutations: t.Refutations,
		Reconnects: t.Reconnects, RTT: Histogram{Buckets: t.RTT, Sum: t.RTTSum}, Dropped: t.Dropped,
		Queued: map[string]int{"broadcasts": m.engine.Queued(), "events": m.engine.Inbox.Len()},
	}
	for _, n := range t.RTT {
		s.RTT.Count += n
	}
	m.engine.View(func(c *swim.Machine) {
		s.Suppressed, s.HealthScore = c.Suppressed(), c.Health()
		for row := range c.All {
			s.Members[NodeStateType(row.State)]++
		}
		for range c.Failed {
			s.Members[StateDead]++
		}
	})
	return s
}

// MemberStatus is a row of the member table.
type MemberStatus struct {
	Node  *Node     // Node.State may have any value, not only StateAlive
	Since time.Time // when this node learned of Node.State

	// RTT is the round-trip time of the latest direct ping of this node to the
	// member. The node begins to record round-trip times at the first call of
	// MemberTable. So RTT is 0 until the member has answered a later ping.
	RTT time.Duration

	// Cause is the probable cause if the member has failed, is suspected or has
	// just refuted a suspicion, such as "the process has ended". It is "" if it
	// is not known. Explain may find it.
	Cause string
}

// MemberTable returns, in no particular order, this node, the members, those
// that have left within Config.GossipToTheDeadTime, and those that have failed.
// A failed member is included as long as this node tries to reach it, which is
// Config.ReconcileTimeout unless it returns, leaves or is removed with
// ForceRemove. MemberTable is for status pages; Members costs less.
func (m *Memberlist) MemberTable() (rows []MemberStatus) {
	rttOf := m.notifier.history.RTTs()
	add := func(row swim.Member) bool {
		rows = append(rows, MemberStatus{Node: newNode(row.Identity, NodeStateType(row.State)), Since: row.Since, RTT: rttOf(row.Name)})
		return true
	}
	m.engine.View(func(c *swim.Machine) {
		c.All(add)
		c.Failed(add)
	})
	surroundings := m.surroundings()
	for i := range rows {
		if rows[i].Node.State != StateLeft {
			rows[i].Cause = m.notifier.history.Cause(rows[i].Node.Name, rows[i].Node.State == StateAlive, surroundings)
		}
	}
	return rows
}

// HistoryKind is the kind of a HistoryEntry.
type HistoryKind uint8

// The kinds of history entries.
const (
	HistoryJoined      = HistoryKind(diagnose.Joined)      // the member is new or has returned
	HistoryUpdated     = HistoryKind(diagnose.Updated)     // its metadata or address changed
	HistoryProbeFailed = HistoryKind(diagnose.ProbeFailed) // it did not answer this node
	HistorySuspected   = HistoryKind(diagnose.Suspected)   // some node reported that it does not answer
	HistoryConfirmed   = HistoryKind(diagnose.Confirmed)   // another node reported the same
	HistoryRefuted     = HistoryKind(diagnose.Refuted)     // it refuted the suspicion
	HistoryDied        = HistoryKind(diagnose.Died)        // it did not refute the suspicion in time
	HistoryLeft        = HistoryKind(diagnose.Left)        // it left, or was removed by ForceRemove
	HistorySuppressed  = HistoryKind(diagnose.Suppressed)  // it failed too often, and must answer pings for some time before it is a member again
	HistoryReconnected = HistoryKind(diagnose.Reconnected) // it answered this node again after it had failed
)

// String returns the kind in lower case, for example "probe failed".
func (k HistoryKind) String() string { return diagnose.Kind(k).String() }

// HistoryEntry is an event in the history of a member.
type HistoryEntry struct {
	Time   time.Time
	Member string // its name; only the first 128 bytes
	Kind   HistoryKind

	// By is the name of the member that reported the event. It is the local
	// name if this node detected the event, and empty if the reporter is
	// unknown.
	By string

	// HealthScore is the health score of this node at the time of the event. If
	// it is above 0, a problem of this node may have caused the event.
	HealthScore int

	// Detail describes the event further, for example "no ack in 1 s, 3
	// indirect pings without an ack, tcp: connection refused".
	Detail string

	// Missed is the number of entries before this one that WatchHistory has
	// skipped, because the loop was too slow.
	Missed int
}

// String describes the event without its time, for example "b was suspected by
// c".
func (e *HistoryEntry) String() string {
	text := e.Member + " " + diagnose.Kind(e.Kind).Verb()
	if e.By != "" && e.By != e.Member {
		text += " by " + e.By
	}
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	return text
}

// historyEntry returns the public form of an entry.
func historyEntry(e *diagnose.Entry, missed int) HistoryEntry {
	return HistoryEntry{
		Time: e.Time, Member: e.Member, Kind: HistoryKind(e.Kind), By: e.By,
		HealthScore: int(e.Health), Detail: e.Detail(), Missed: missed,
	}
}

// History returns the events of a member, oldest first, or those of all members
// if the name is empty. The node stores the latest 4,096 events, including
// those of members that have been removed from the member table.
func (m *Memberlist) History(member string) []HistoryEntry {
	entries := m.notifier.history.Of(member)
	if len(entries) == 0 {
		entries = m.notifier.history.Of(strings.TrimSpace(member))
	}
	list := make([]HistoryEntry, len(entries))
	for i := range entries {
		list[i] = historyEntry(&entries[i], 0)
	}
	return list
}

// WatchHistory returns the entries that are added to the history after the
// call. The loop over them ends when ctx is done or the node shuts down.
// Entries are skipped only if the loop is more than 4,096 entries behind; see
// HistoryEntry.Missed.
func (m *Memberlist) WatchHistory(ctx context.Context) iter.Seq[HistoryEntry] {
	begin := m.notifier.history.Position()
	return func(yield func(HistoryEntry) bool) {
		for position := begin; ; {
			e, missed, changed := m.notifier.history.Next(position)
			if changed == nil { // e is the next entry
				position += uint64(missed) + 1
				if ctx.Err() != nil || !yield(historyEntry(&e, missed)) {
					return
				}
				continue
			}
			select {
			case <-changed: // an entry was added
			case <-ctx.Done():
				return
			case <-m.calls.Closed(): // the node shuts down
				return
			}
		}
	}
}

// Explain describes the state of a member and the probable cause of this state.
// For example, a member may have left, its process may have ended or be paused,
// its network may be down, or it may advertise a wrong address. The text is for
// people and may change. If this node has not probed a failed member itself,
// Explain opens a connection to it, which takes at most Config.ProbeTimeout.
//
// The argument may also be an address, "ip" or "ip:port". Explain then
// describes why the node there is not a member, for example because it has
// another encryption key.
func (m *Memberlist) Explain(memberOrAddr string) string {
	if !m.subject(memberOrAddr).Known {
		memberOrAddr = strings.TrimSpace(memberOrAddr)
	}
	if memberOrAddr == "" {
		return "The name or address of the member is missing."
	}
	if name := m.memberAt(memberOrAddr); name != "" {
		memberOrAddr = name
	}
	if memberOrAddr == m.conf.Name {
		return m.explainSelf()
	}
	events := m.notifier.history
	if text := events.Explain(m.subject(memberOrAddr)); text != "" {
		return text
	}
	if text := events.ExplainAddress(memberOrAddr, hostOf(memberOrAddr)); text != "" {
		return text
	}
	return events.ExplainUnknown(memberOrAddr)
}

// Problem describes what keeps a node from being a member: see
// Memberlist.Problems.
type Problem struct {
	Time time.Time
	Text string // for people; it may change
}

// Problems returns what has kept nodes from being members in the last 5
// minutes, latest first: messages that this node refused, for example because
// of a wrong key, addresses that it could not join, and nodes with the name of
// another one. If this node has left or shut down, or if its network has a fault,
// that comes first. Members that have failed are not included; see MemberTable.
func (m *Memberlist) Problems() []Problem {
	alive := m.aliveAddrs()
	found := m.notifier.history.Problems(len(alive) <= 1, func(addr netip.AddrPort) bool { return alive[addr] })
	var all []Problem
	if p := m.linkProblem(); p.Text != "" {
		all = append(all, p)
	}
	for _, p := range found {
		all = append(all, Problem(p))
	}
	return all
}

// aliveAddrs returns the addresses of this node and the living members.
func (m *Memberlist) aliveAddrs() map[netip.AddrPort]bool {
	alive := make(map[netip.AddrPort]bool)
	m.engine.View(func(c *swim.Machine) {
		for row := range c.All {
			if row.State <= swim.Suspect {
				alive[unmap(row.Addr)] = true
			}
		}
	})
	return alive
}

// maxUnpinged is the number of probe intervals without any ping after which the
// other members probably cannot reach this node. On average, one ping arrives in
// each interval.
const maxUnpinged = 30

// linkProblem describes why this node and the other members do not reach each
// other. The text is empty if they do. The time is that of the last contact.
func (m *Memberlist) linkProblem() Problem {
	self, interval := m.self(), m.conf.ProbeInterval
	var received, answered time.Time
	var joined time.Time // when this node learned of the first of the members that it lists; zero: it lists only itself
	m.engine.View(func(c *swim.Machine) {
		received, answered = c.LastReceived(), c.LastAnswered()
		for row := range c.All {
			if row.State <= swim.Suspect && row.Name != self.Name && (joined.IsZero() || row.Since.Before(joined)) {
				joined = row.Since
			}
		}
	})
	since := func(t time.Time) time.Duration { return time.Since(later(later(t, joined), self.Since)) }
	pinged := m.notifier.history.LastPing()
	switch {
	case self.State == swim.Left:
		return Problem{self.Since, "This node is not a member, because it has left or was not admitted."}
	case m.isShutdown():
		return Problem{later(received, self.Since), "This node has shut down."}
	case interval <= 0:
	case m.notifier.history.CertificateRefused() || m.notifier.history.HasRival(): // another problem explains it
	case since(answered) >= maxSilence*interval && received.Sub(answered) >= maxSilence*interval/2:
		return Problem{answered, "This node receives messages from other members, but none answers it. " +
			"Probable cause: a firewall or a wrong route blocks what it sends."}
	case m.surroundings().Isolated:
		return Problem{received, "This node receives nothing from the other members. " +
			"Probable cause: it is cut off from the network, or a firewall blocks packets to it."}
	case joined.IsZero() || since(received) >= maxSilence*interval: // the other members have failed
	case pinged.IsZero() && since(m.started) >= max(firstNodeAfter, maxSilence*interval):
		return Problem{later(m.started, joined), "Other members answer, but none has ever reached this node at " + addrPortText(self.Addr) +
			". Probable cause: this is a wrong address to advertise, or a firewall blocks it."}
	case !pinged.IsZero() && since(pinged) >= maxUnpinged*interval:
		return Problem{pinged, "Other members answer, but none reaches this node at " + addrPortText(self.Addr) +
			" any more. Probable cause: a firewall blocks it, or its address has changed."}
	}
	return Problem(m.notifier.history.Blocked())
}

// later returns the later one of two times.
func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// subject returns the data that diagnose.History.Explain needs about a member: its
// row in the member table, and a function that pings it.
func (m *Memberlist) subject(name string) diagnose.Subject {
	s := diagnose.Subject{Name: name, Surroundings: m.surroundings()}
	s.Ping = func(addr netip.AddrPort) { m.streamPingNow(swim.Peer{Name: name, Addr: addr}) }
	m.engine.View(func(c *swim.Machine) {
		if row, ok := c.Lookup(name); ok {
			s.Known, s.State, s.Since = true, row.State, row.Since
		}
	})
	return s
}

// maxSilence is the number of probe intervals without any message after which a
// node that knows other members is probably cut off from the network.
const maxSilence = 10

// surroundings returns what this node knows about the rest of the cluster. It is
// isolated if it receives nothing although it knows several other members, or
// has known them before they failed.
func (m *Memberlist) surroundings() (s diagnose.Surroundings) {
	var others, failed int
	var last time.Time
	m.engine.View(func(c *swim.Machine) { others, failed, last = c.NumAlive()-1, c.NumFailed(), c.LastReceived() })
	interval := m.conf.ProbeInterval
	s.Isolated = interval > 0 && others+failed > 1 && time.Since(last) >= maxSilence*interval && !m.notifier.history.HostResponds(last)
	s.Round = time.Duration(max(others, 1)) * interval
	return s
}

// streamPingNow sends a stream ping, unless stream pings to the node are
// disabled. Its result is recorded in the history.
func (m *Memberlist) streamPingNow(to swim.Peer) {
	disabledFor := m.conf.DisableTcpPingsForNode
	if !m.conf.ProbeByStream && (m.conf.DisableTcpPings || disabledFor != nil && disabledFor(to.Name)) {
		return
	}
	for range 2 { // if a packet is lost, TCP repeats it only after a second
		ctx, cancel := context.WithTimeout(context.Background(), m.conf.ProbeTimeout)
		_ = m.streams.Ping(ctx, swim.StreamPing{Peer: to})
		cancel()
		if m.notifier.history.LatestStreamPing(to.Name) != diagnose.Unanswered {
			return
		}
	}
}

// memberAt returns the name of the member with an address, "ip" or "ip:port". It
// returns "" if there is none, or if several members have that IP address.
func (m *Memberlist) memberAt(addr string) string {
	host := hostOf(addr).Unmap()
	if !host.IsValid() {
		return ""
	}
	want, err := netip.ParseAddrPort(addr)
	anyPort := err != nil
	var names []string
	m.engine.View(func(c *swim.Machine) {
		for row := range c.All {
			if row.Addr.Addr().Unmap() == host && (anyPort || row.Addr.Port() == want.Port()) {
				names = append(names, row.Name)
			}
		}
	})
	if len(names) != 1 {
		return ""
	}
	return names[0]
}

// hostOf returns the IP address in "ip" or "ip:port", or the zero Addr for any
// other text.
func hostOf(addr string) netip.Addr {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	ip, _ := netip.ParseAddr(strings.Trim(addr, "[]"))
	return ip
}

// maxExplained is the maximum number of problems in the explanation of the local
// node.
const maxExplained = 3

// explainSelf explains the state of the local node.
func (m *Memberlist) explainSelf() string {
	self, s := m.self(), m.Stats()
	others := s.Members[StateAlive] + s.Members[StateSuspect] - 1 // without this node
	failed := s.Members[StateDead]
	text := []string{self.Name + " is this node."}
	switch {
	case m.linkProblem().Text != "" || m.notifier.history.HasRival() || m.notifier.history.CertificateRefused(): // described by Problems
	case others == 0 && failed > 1:
		text = append(text, "All other members have failed.")
	case others == 0 && failed > 0:
		text = append(text, "It is alone, because the only other member has failed or cannot be reached.")
	case others == 0:
		text = append(text, "It is alone.")
	case m.notifier.history.LastPing().IsZero():
		text = append(text, "It knows other members, but none has reached it yet.")
	default:
		text = append(text, "It is a member. Another one last reached it "+diagnose.Ago(m.notifier.history.LastPing())+".")
	}
	if s.HealthScore > 0 {
		text = append(text, "It may have problems: it missed answers or was suspected recently (its health score is above 0).")
	}
	for i, p := range m.Problems() {
		if i < maxExplained {
			text = append(text, p.Text)
		}
	}
	return strings.Join(text, " ")
}
