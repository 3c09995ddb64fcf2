package swim

import "time"

// Inquiries. A seed that has restarted joins nobody, but its cluster still lists
// and probes it. It must find the cluster before it is declared dead, and before
// new members that join it form a cluster of their own. So a node that is pinged
// by its name from an unknown node requests the table of that node. If this
// table lists it, a push/pull follows.
//
// Anybody can send such pings, so inquiries are limited.
type inquiries struct {
	next instant // earliest time of the next one
}

// allow reports whether an inquiry may begin now, and records it if so. The
// pause after it is the age of the process, within the given limits: it is a
// new process that needs them.
func (q *inquiries) allow(now instant, least, most time.Duration) bool {
	if now < q.next {
		return false
	}
	q.next = now.after(max(least, min(time.Duration(now), most)))
	return true
}

// inquire begins a push/pull with an unknown node that has pinged this one by
// its name. After a join or churn, other push/pulls follow anyway.
func (m *Machine) inquire(with Peer) {
	if m.params.enabled(JoinExchanges) && !m.HasLeft() && !m.antiEntropy.isSet() &&
		m.inquiries.allow(m.clock.now, m.params.unit(), m.pushPulls.interval(m.Len())) {
		m.requestPushPull(with, Inquiry)
	}
}
