package swim

// This file carries out the push/pulls that inquiry.go decides.

// inquire begins a push/pull with an unknown node that has pinged this one by
// its name. After a join or churn, other push/pulls follow anyway.
func (m *Machine) inquire(with Peer) {
	if m.params.enabled(JoinExchanges) && !m.HasLeft() && !m.antiEntropy.isSet() &&
		m.inquiries.allow(m.clock.now, m.params.unit(), m.pushPulls.interval(m.Len())) {
		m.requestPushPull(with, Inquiry)
	}
}
