package swim

import "time"

// Takeover. A name belongs to one member at a time. If an alive message has this
// name and another address, the member is pinged. If it answers, it keeps the
// name. Otherwise the process at the other address gets the name if it answers:
// it is the same member, restarted at another address as in Kubernetes.
const (
	// takeoverPause is the time after a rejected takeover in which further
	// claims to the name are rejected without a check.
	takeoverPause = time.Second
	// maxTakeovers is the maximum number of members that are asked at the same
	// time.
	maxTakeovers = 256
)

// takeovers decide which of two processes gets a name.
type takeovers struct{ *asks }

// consider asks the member whose name another process claims, unless it has just
// answered.
func (t *takeovers) consider(x *member, c *claim) {
	r := t.record(x)
	switch {
	case r.rival != nil && !r.rival.rejected: // the member is being asked
		r.rival.claim = c.kept()
		return
	case r.rival != nil && t.clock.since(r.rival.at) < takeoverPause:
		t.emitFor(x, Event{Kind: Conflict, Other: c.identity()})
		return
	case t.count(toKeepName) >= maxTakeovers:
		return
	}
	r.rival = &rival{claim: c.kept()}
	t.check(toKeepName, x, x.Identity, nil, t.params.ProbeTimeout/5) // a short wait: indirect pings follow
}

// keep lets a member keep its name, and reports the conflict unless the claim of
// the other process is outdated.
func (t *takeovers) keep(x *member) {
	r := t.records.find(x.Name)
	if r == nil || r.rival == nil {
		return
	}
	r.rival.rejected, r.rival.at = true, t.clock.now
	if !sameAddress(r.rival.claim.Addr, r.former) {
		t.emitFor(x, Event{Kind: Conflict, Other: &r.rival.claim.Identity})
	}
}

// askRival asks the process that claims the name of a silent member.
func (t *takeovers) askRival(x *member) {
	if r := t.records.find(x.Name); r != nil && r.rival != nil {
		t.check(toTakeName, x, &r.rival.claim.Identity, nil, t.params.ProbeTimeout)
	}
}

// answeredBy returns the claim of the process that has answered instead of the
// silent member, or nil if the name is not free any more.
func (t *takeovers) answeredBy(a *ask) *claim {
	r := t.records.find(a.identity.Name)
	if r == nil || r.rival == nil || t.table.find(a.identity.Name) != a.target || !sameAddress(r.rival.claim.Addr, a.identity.Addr) {
		t.settle(a.identity.Name) // so that the latest claim can be checked
		return nil
	}
	return r.rival.claim
}

// settle ends the dispute about the name of a member.
func (t *takeovers) settle(name string) {
	if r := t.records.find(name); r != nil {
		r.rival = nil
	}
}
