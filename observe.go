package memberlist

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/address"
)

// MemberStatus is a row of [Memberlist.MemberTable]: what this node has
// observed of a member. It is unrelated to Status of package cluster.
type MemberStatus struct {
	Node  *Node     // Node.State may have any value, not only StateAlive
	Since time.Time // when this node learned of Node.State

	// RTT is the round-trip time of the latest direct ping of this node to the
	// member. It is 0 until the member has answered a ping after the first call
	// of [Memberlist.MemberTable].
	RTT time.Duration

	// Zone and Distance are the results of [Memberlist.Zone] and of
	// [Memberlist.Distance] from this node. They are zero if they are not known.
	Zone     string
	Distance time.Duration

	// Cause is the probable cause if the member has failed, is suspected or has
	// just refuted a suspicion, such as "the process has ended". Cause is "" if it
	// is not known. Explain may then find the cause.
	Cause string
	// CauseCode is the [Code] of the Cause, such as [CodeProcessEnded].
	CauseCode string
}

// MemberTable returns the current members, the members that have just left, and
// the failed members that this node still tries to reach, in no particular
// order. It is for status pages; [Memberlist.Members] costs less.
func (m *Memberlist) MemberTable() (rows []MemberStatus) {
	rttOf := m.notifier.history.RTTs()
	m.engine.View(func(c *swim.Machine) {
		add := func(row swim.Member) bool {
			distance, _ := c.Distance(m.conf.Name, row.Name)
			rows = append(rows, MemberStatus{
				Node: newNode(row.Identity, NodeStateType(row.State)), Since: row.Since,
				RTT: rttOf(row.Name), Zone: c.Zone(row.Name), Distance: distance,
			})
			return true
		}
		c.All(add)
		c.Failed(add)
	})
	surroundings := m.notifier.history.Surroundings(m.condition())
	for i := range rows {
		if rows[i].Node.State != StateLeft {
			cause := m.notifier.history.Cause(rows[i].Node.Name, rows[i].Node.State == StateAlive, surroundings)
			rows[i].Cause, rows[i].CauseCode = cause.Brief, string(cause.Code)
		}
	}
	return rows
}

// Explain returns a text for people that says whether a member is alive, and
// the probable cause if it has failed. Given an address, "ip" or "ip:port",
// Explain describes the member that has or had that address, or says why the
// node at that address is not a member. Explain may open a connection to a
// failed member, which takes at most twice [Config.ProbeTimeout].
func (m *Memberlist) Explain(memberOrAddr string) string {
	if !m.subject(memberOrAddr).Known {
		memberOrAddr = strings.TrimSpace(memberOrAddr)
	}
	if memberOrAddr == "" {
		return "The name or address of the member is missing."
	}
	events := m.notifier.history
	switch name, removed := m.memberAt(memberOrAddr); {
	case removed: // another node may run there now
		text := m.withStatus(name, events.Explain(m.subject(name)))
		return strings.TrimSpace(text + " " + events.ExplainAddress(memberOrAddr, hostOf(memberOrAddr)))
	case name != "":
		memberOrAddr = name
	}
	if memberOrAddr == m.conf.Name {
		return m.withStatus(memberOrAddr, events.ExplainNode(m.condition()))
	}
	if text := events.Explain(m.subject(memberOrAddr)); text != "" {
		return m.withStatus(memberOrAddr, text)
	}
	if text := events.ExplainAddress(memberOrAddr, hostOf(memberOrAddr)); text != "" {
		return text
	}
	return events.ExplainUnknown(memberOrAddr)
}

// withStatus adds the status of a member of package cluster to its explanation.
func (m *Memberlist) withStatus(member, text string) string {
	return strings.TrimSuffix(text+" "+m.layer.ExplainStatus(member), " ")
}

// subject returns the data that diagnose.History.Explain needs about a member: its
// row in the member table, and a function that pings it.
func (m *Memberlist) subject(name string) diagnose.Subject {
	s := diagnose.Subject{Name: name, Surroundings: m.notifier.history.Surroundings(m.condition())}
	s.Ping = func(addr netip.AddrPort) { m.streamPingNow(context.Background(), swim.Peer{Name: name, Addr: addr}) }
	if row, ok := m.lookup(name); ok {
		s.Known, s.State, s.Addr, s.Since = true, row.State, row.Addr, row.Since
	}
	return s
}

// lookup returns a member of the table, or a failed one that has left the table.
func (m *Memberlist) lookup(name string) (row swim.Member, ok bool) {
	m.engine.View(func(c *swim.Machine) {
		if row, ok = c.Lookup(name); !ok {
			c.Failed(func(failed swim.Member) bool {
				row, ok = failed, failed.Name == name
				return !ok
			})
		}
	})
	return row, ok
}

// streamPingNow sends a stream ping, unless stream pings to the node are
// disabled. Its result is recorded in the history.
func (m *Memberlist) streamPingNow(ctx context.Context, to swim.Peer) {
	disabledFor := m.conf.DisableTcpPingsForNode
	if !m.conf.ProbeByStream && (m.conf.DisableTcpPings || disabledFor != nil && disabledFor(to.Name)) {
		return
	}
	for range 2 { // if a packet is lost, TCP repeats it only after a second
		if ctx.Err() != nil {
			return
		}
		limited, cancel := context.WithTimeout(ctx, m.conf.ProbeTimeout)
		_ = m.streams.Ping(limited, swim.StreamPing{Peer: to})
		cancel()
		if m.notifier.history.LatestStreamPing(to.Name) != diagnose.Unanswered {
			return
		}
	}
}

// memberAt returns the name of the member with an address, "ip" or "ip:port". If
// the table has none, it is the removed member that had the address last. The name
// is "" if there is none, or if several members have that IP address.
func (m *Memberlist) memberAt(addr string) (name string, removed bool) {
	host := hostOf(addr)
	if !host.IsValid() {
		return "", false
	}
	want, err := netip.ParseAddrPort(addr)
	anyPort := err != nil
	matches := func(a netip.AddrPort) bool { return a.Addr() == host && (anyPort || a.Port() == want.Port()) }
	var names []string
	m.engine.View(func(c *swim.Machine) {
		for row := range c.All {
			if matches(row.Addr) {
				names = append(names, row.Name)
			}
		}
	})
	switch len(names) {
	case 0:
		name = m.lastRemovedAt(matches)
		return name, name != ""
	case 1:
		return names[0], false
	}
	return "", false
}

// lastRemovedAt returns the name of the latest member in the history that is not
// in the table and whose last address matches, or "".
func (m *Memberlist) lastRemovedAt(matches func(netip.AddrPort) bool) string {
	removed := make(map[string]diagnose.Entry) // the latest entry of each
	for _, e := range m.notifier.history.Of("") {
		removed[e.Member] = e
	}
	m.engine.View(func(c *swim.Machine) {
		for row := range c.All {
			delete(removed, row.Name)
		}
	})
	var last diagnose.Entry
	for _, e := range removed {
		if matches(e.Addr) && e.Time.After(last.Time) {
			last = e
		}
	}
	return last.Member
}

// hostOf returns the IP address in "ip" or "ip:port", or the zero Addr for any
// other text.
func hostOf(addr string) netip.Addr {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	ip, _ := address.ParseIP(strings.Trim(addr, "[]"))
	return ip
}
