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
	// subtracts missCost, down to minScore. The member passes at passScore. So it
	// must answer more than three of four pings. With a link that loses 80 % of
	// the packets, it answers fewer than two of three.
	passScore = 8
	missCost  = 3
	minScore  = -16
	// testPause is the maximum number of probe intervals between a ping without
	// an answer and the next one. There is one interval after the first such
	// ping, two after the second, and so on. The first pauses are short because
	// ARP may need a second to find a host that is back on the network.
	testPause = 5
	// All nodes test a returning member. Each begins after a random delay,
	// which is at most testSpread times the number of members, and never
	// more than testSpreadMost.
	testSpread     = 250 * time.Microsecond
	testSpreadMost = time.Second
	// maxMissed is the number of pings without an answer after which the member
	// stays dead.
	maxMissed = 60
	// maxTests is the maximum number of members that are tested at the same
	// time. Further members return without a test: if so many return together,
	// the network or this node was probably the cause.
	maxTests = 16
)

// returns are the tests of returning members.
type returns struct {
	*asks
	running int
}

// postpones reports whether a claim that a dead member is alive must wait until the
// member has passed a test.
func (rs *returns) postpones(c *claim) bool {
	r := rs.records.find(c.Name)
	if r == nil || r.test == nil && (r.alarm <= rs.clock.now || rs.running >= maxTests || !rs.params.enabled(FlapDamping)) {
		return false
	}
	if r.test != nil && !sameAddress(c.Addr, r.test.claim.Addr) { // the claim comes from another process with the same name
		rs.stop(r)
		return false
	}
	if r.test == nil {
		r.test = &returnTest{}
		rs.running++
		maxDelay := min(multiply(testSpread, len(rs.table.order), 1), testSpreadMost)
		rs.timers.set(&r.test.timer, r.test, rs.clock.now.after(rs.randomBetween(0, maxDelay)))
	}
	if t := r.test; t.claim == nil || c.incarnation > t.claim.incarnation {
		t.claim = c.kept()
	}
	return true
}

// next sends the next ping of a test.
func (rs *returns) next(t *returnTest) {
	if rs.HasLeft() || t.missed >= maxMissed {
		rs.stop(rs.records.find(t.claim.Name))
		return
	}
	t.ask = rs.check(toReturn, nil, &t.claim.Identity, nil, rs.params.ProbeTimeout)
}

// testOf returns the test that waits for an ask, or nil if it has ended.
func (rs *returns) testOf(a *ask) *returnTest {
	if r := rs.records.find(a.identity.Name); r != nil && r.test != nil && r.test.ask == a {
		return r.test
	}
	return nil
}

// passed handles an answer. It returns the claim of the member if the member has
// passed the test.
func (rs *returns) passed(a *ask) *claim {
	t := rs.testOf(a)
	if t == nil {
		return nil
	}
	if t.score++; t.score < passScore {
		rs.next(t)
		return nil
	}
	rs.stop(rs.records.find(t.claim.Name))
	return t.claim
}

// missed handles a ping without an answer: the test continues after a pause.
func (rs *returns) missed(a *ask) {
	t := rs.testOf(a)
	if t == nil {
		return
	}
	if t.missed++; t.missed == 1 {
		rs.emit(Event{Kind: Suppressed, Member: Member{Identity: &t.claim.Identity, State: Dead}})
	}
	t.score = max(t.score-missCost, minScore)
	rs.timers.set(&t.timer, t, rs.clock.now.after(rs.params.intervals(min(t.missed, testPause))))
}

// stop ends the test of a member. It does not change its state.
func (rs *returns) stop(r *record) {
	if r != nil && r.test != nil {
		rs.timers.clear(&r.test.timer)
		r.test = nil
		rs.running--
	}
}
