package swim

import "time"

// Return tests. If the link of a member loses most packets, the member is
// declared dead and returns again and again, and applications react each time.
// So a returning member must first pass a test if it had a false alarm in the
// last ten minutes: it must answer most pings, by any path that a probe uses.
// Until then it stays dead in our table.
//
// Each node decides by its own observations. (RFC 2439 damps routes in a
// similar way.)
const (
	// Each answer adds one to the score of a test, and a ping without an answer
	// subtracts missCost, down to minScore. The member passes at passScore. So
	// it must answer more than three of four pings. With a link that loses 80 %
	// of the packets, it answers fewer than two of three. minScore lets a
	// member whose link has recovered pass after 24 answers.
	passScore = 8
	missCost  = 3
	minScore  = -16
	// testPause is the maximum number of probe intervals between a ping without
	// an answer and the next one. There is one interval after the first such
	// ping, two after the second, and so on. The first pauses are short because
	// ARP may need a second to find a host that is back on the network.
	testPause = 5
	// All nodes test a returning member. Each begins after a random delay,
	// which is at most testSpread times the number of members, and never more
	// than testSpreadMost. So the member gets about 4,000 first pings per
	// second, and not all in one burst.
	testSpread     = 250 * time.Microsecond
	testSpreadMost = time.Second
	// maxMissed is the number of pings without an answer after which the member
	// stays dead. With the pauses between them, they take more than five
	// minutes.
	maxMissed = 60
	// maxTests is the maximum number of members that are tested at the same
	// time. Further members return without a test: if so many return together,
	// the network or this node was probably the cause.
	maxTests = 16
)

// testDelay returns the maximum delay of the first ping of a test, in a table with
// so many rows.
func testDelay(rows int) time.Duration { return min(multiply(testSpread, rows, 1), testSpreadMost) }

// noteClaim records a claim that the tested member is alive.
func (t *returnTest) noteClaim(c *claim) {
	if t.claim == nil || c.incarnation > t.claim.incarnation {
		t.claim = c.kept()
	}
}

// countAnswer counts an answer, and reports whether the member has passed.
func (t *returnTest) countAnswer() (passed bool) {
	t.score++
	return t.score >= passScore
}

// countMiss counts a ping without an answer, and returns the number of probe
// intervals until the next one.
func (t *returnTest) countMiss() (pause int) {
	t.missed++
	t.score = max(t.score-missCost, minScore)
	return min(t.missed, testPause)
}

// failed reports whether the member stays dead.
func (t *returnTest) failed() bool { return t.missed >= maxMissed }

// testsReturn reports whether a claim that a dead member is alive must wait until
// the member has passed a test, and begins the test.
func (m *Machine) testsReturn(c *claim) bool {
	r := m.records.find(c.Name)
	if r == nil || r.test == nil && (r.alarm <= m.clock.now || m.tests >= maxTests || !m.params.enabled(FlapDamping)) {
		return false
	}
	if r.test != nil && c.Addr != r.test.claim.Addr { // the claim comes from another process with the same name
		m.stopTest(r)
		return false
	}
	if r.test == nil {
		r.test = &returnTest{}
		m.tests++
		m.timers.set(&r.test.timer, r.test, m.clock.now.after(m.randomBetween(0, testDelay(m.Len()))))
	}
	r.test.noteClaim(c)
	return true
}

// continueTest sends the next ping of a test.
func (m *Machine) continueTest(t *returnTest) {
	if m.HasLeft() || t.failed() {
		m.stopTest(m.records.find(t.claim.Name))
		return
	}
	t.seq = m.asks.check(pingReturning, nil, &t.claim.Identity, nil, m.params.ProbeTimeout).seq
}

// testAsked handles the end of an ask in a test.
func (m *Machine) testAsked(a *ask, answered bool) {
	r := m.records.find(a.identity.Name)
	if r == nil || r.test == nil || r.test.seq != a.seq { // the test has ended
		return
	}
	switch t := r.test; {
	case !answered:
		if t.missed == 0 {
			m.emit(Event{Kind: Suppressed, Member: Member{Identity: &t.claim.Identity, State: Dead}})
		}
		m.timers.set(&t.timer, t, m.clock.now.after(m.params.intervals(t.countMiss())))
	case t.countAnswer():
		m.stopTest(r)
		m.returned(t.claim)
	default:
		m.continueTest(t)
	}
}

// stopTest ends the test of a member, if there is one. It does not change its
// state.
func (m *Machine) stopTest(r *record) {
	if r != nil && r.test != nil {
		m.timers.clear(&r.test.timer)
		r.test = nil
		m.tests--
	}
}

// returned accepts a member that has passed its test.
func (m *Machine) returned(c *claim) {
	switch x := m.table.find(c.Name); {
	case x == nil: // it was removed from the table in the meantime
		m.addMember(c)
	case x.state == Dead && newer(c.incarnation, x.incarnation) && x.Addr == c.Addr:
		m.markAlive(x, c)
	}
}
