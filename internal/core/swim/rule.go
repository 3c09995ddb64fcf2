package swim

// Rule is a set of extensions of SWIM, with one bit for each. All rules are
// enabled by default. Params.Without disables some of them, to measure their
// effect.
type Rule uint16

// The rules. None changes the wire format: nodes with and without them are
// compatible.
const (
	Buddy         Rule = 1 << iota // a ping to a suspect carries the suspicion (Lifeguard, section IV-C)
	Corroboration                  // a suspicion requires a nack, or another sign that the fault is not our own
	Verification                   // a few members check each new suspect, and may shorten the suspicion if they agree
	Forward                        // new broadcasts are forwarded without waiting for the next gossip round
	JoinExchanges                  // additional push/pulls after a join, after churn, and after an outage
	HoldDown                       // a node whose link has failed in one direction delays its refutations
	FlapDamping                    // a member that fails again and again must answer pings before it is alive again
	Reconcile                      // failed members are pinged and reconnected
	Contradiction                  // a member that sends outdated claims is sent its state in our table
	Tombstones                     // an outdated table of another node does not bring back removed members
	LeaveNotices                   // a leave notice is sent directly to some members
	Sweep                          // when many members are suspected, each node pings a few that are not
	Takeover                       // a process that restarts at another address gets its name back quickly

	NumRules = iota
	AllRules = Takeover<<1 - 1
	// NonPaperRules contains the rules that are not in the SWIM and Lifeguard
	// papers: all except Buddy.
	NonPaperRules = AllRules &^ Buddy

	// Separation is the rule in separation.go, by which separate clusters stay
	// separate. It is not in AllRules, because it concerns several clusters.
	// Nodes with a label do without it.
	Separation = Takeover << 1
)

// disableUnusable disables the rules that need a part of the protocol that is
// disabled.
func (p *Params) disableUnusable() {
	for _, x := range []struct {
		disabled bool
		rules    Rule
	}{
		{p.ProbeInterval <= 0, Corroboration | Verification | Sweep | FlapDamping | Takeover},
		{p.ProbeByStream, HoldDown | LeaveNotices},
		{p.GossipInterval <= 0, Forward | LeaveNotices},
		{p.GossipNodes <= 0, Forward},
		{p.PushPullInterval <= 0, JoinExchanges},
		{p.ReconcileTimeout <= 0, Reconcile},
	} {
		if x.disabled {
			p.Without |= x.rules
		}
	}
	if p.ProbeInterval <= 0 || p.ProbeByStream || p.DisableStreamPings { // a check needs both kinds of pings
		p.Watches = NoWatches
	}
	if p.Watches != WatchToDeclare {
		p.HostTimeout = 0
	}
}

// enabled reports whether a rule is enabled.
func (p *Params) enabled(r Rule) bool { return p.Without&r == 0 }
